//! Finds the secrets of an experiment: the values of the variables that it names, and credentials that are written in it.
//!
//! A credential is called typed if the user wrote its value into the experiment, instead of referring to a variable
//! with `{{ env.NAME }}`. Typed credentials are passed around as pairs of name and value.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::Secret;
use crate::forms::{forms, is_distinctive, is_word, token_after_scheme};
use crate::names::{is_credential_field, is_credential_variable};
use crate::scan::{is_credential_flag, scan};
use crate::sources::Sources;

/// The most typed credentials that are masked.
const MAX_TYPED: usize = 256;

/// The secrets of `experiment`, given in its serialised form. `environment` looks a variable up. A value that is a part of
/// `public`, the paths and names that Tally must be able to print, is no secret.
pub fn discover(
    experiment: &Value,
    environment: &dyn Fn(&str) -> Option<String>,
    public: &str,
) -> Vec<Secret> {
    let mut texts = Vec::new();
    let mut typed = Vec::new();
    collect_strings(experiment, &mut texts, &mut typed);
    typed.extend(Sources::of(experiment, &texts, &typed).literals);
    let whole_values = typed.clone();
    typed.extend(texts.iter().flat_map(|text| credentials_in(text)));
    // `{{ token }}` and `$TOKEN` only refer to a credential.
    typed.retain(|(_, value)| !value.contains("{{") && !value.starts_with('$'));

    // A file of requests may have a token for each of them, and every secret costs time on every record.
    let mut distinct = BTreeSet::new();
    for (_, value) in &typed {
        if distinct.len() < MAX_TYPED {
            distinct.insert(*value);
        }
    }
    typed.retain(|(_, value)| distinct.contains(value));

    let mut secrets = environment_secrets(&texts, environment);
    for (name, written) in &typed {
        let is_first_occurrence = distinct.remove(written);
        if !is_first_occurrence {
            continue;
        }
        let value = token_after_scheme(written)
            .filter(|token| is_distinctive(token))
            .unwrap_or(written);

        // A password such as `postgres` may also be the name of a program.
        let uses_as_credential = typed.iter().filter(|(_, other)| other == written).count();
        let is_also_ordinary_word = is_word(value) && count_occurrences(&texts, value) > uses_as_credential;
        if !is_distinctive(value) || is_also_ordinary_word {
            continue;
        }

        // A credential within a longer text, such as a URL or a form, may be percent-encoded.
        let decoded = if whole_values.contains(&(name, written)) {
            value.to_owned()
        } else {
            percent_encoding::percent_decode_str(value)
                .decode_utf8_lossy()
                .into_owned()
        };
        secrets.extend(typed_secrets(name, value, decoded));
    }

    let is_path = |value: &str| value.starts_with('/') && Path::new(value).exists();
    secrets.retain(|secret| !public.contains(&secret.value) && !is_path(&secret.value));
    // A token may be found both by the name of its header and by its form.
    let mut seen = BTreeSet::new();
    secrets.retain(|secret| seen.insert(secret.value.clone()));
    secrets
}

/// The values of the environment variables that `texts` refer to, except those whose masking would hide ordinary text.
fn environment_secrets(texts: &[&str], environment: &dyn Fn(&str) -> Option<String>) -> Vec<Secret> {
    let mut secrets = Vec::new();
    for name in texts
        .iter()
        .flat_map(|text| environment_variables(text))
        .collect::<BTreeSet<_>>()
    {
        let Some(value) = environment(name) else { continue };
        let has_credential_name =
            is_credential(name) || ["KEY", "PASS", "LOGIN"].iter().any(|end| name.ends_with(end));
        // A setting that the file also spells out is stored with the file.
        let is_spelled_out =
            count_occurrences(texts, &value) > 0 && (!has_credential_name || is_word(&value));
        // Masking the password of `postgres://postgres:postgres@db` would also mask the name of the protocol.
        let has_common_password = value.contains("://")
            && credentials_in(&value)
                .into_iter()
                .any(|(_, password)| is_word(password) && count_occurrences(texts, password) > 0);

        let is_maskable = is_distinctive(&value) || (has_credential_name && value.len() >= 4);
        if is_maskable && !is_spelled_out && !has_common_password {
            secrets.push(Secret {
                variable: name.to_owned(),
                value,
                typed: false,
            });
        }
    }

    secrets
}

/// The secret for the `decoded` value of a typed credential. If it is `written` in an encoding that masking would not
/// recognise, that text becomes a second secret.
fn typed_secrets(name: &str, written: &str, decoded: String) -> Vec<Secret> {
    let secret = Secret {
        variable: variable_for(name),
        value: decoded,
        typed: true,
    };
    if forms(&secret).iter().any(|(form, _)| form == written) {
        return vec![secret];
    }
    let as_written = Secret {
        variable: secret.variable.clone(),
        value: written.to_owned(),
        typed: true,
    };
    vec![secret, as_written]
}

fn count_occurrences(texts: &[&str], value: &str) -> usize {
    texts.iter().map(|text| text.matches(value).count()).sum()
}

/// The placeholders whose values end up in a credential of `part`, which is serialised like an experiment: `basic`, `row.pw`.
pub fn credential_sources(part: &Value) -> BTreeSet<&str> {
    let (mut texts, mut typed) = (Vec::new(), Vec::new());
    collect_strings(part, &mut texts, &mut typed);
    Sources::of(part, &texts, &typed).names
}

/// The credential in the argument that follows `flag`, with its name.
fn credential_after_flag<'a>(flag: &'a str, value: &'a str) -> Option<(&'a str, &'a str)> {
    match (flag, value.split_once(':')) {
        // The flags of curl: `-u USER:PASSWORD` (not `-u https://...`) and `-H "NAME: VALUE"`.
        ("-u" | "--user", Some((_, password))) if !password.starts_with("//") => Some(("password", password)),
        ("-H" | "--header", Some((name, value))) if is_credential(name) => Some((name, value.trim())),
        _ => (is_name(flag) && is_credential_flag(flag) && !value.starts_with('-')).then_some((flag, value)),
    }
}

fn is_name(text: &str) -> bool {
    text.chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

fn is_credential(name: &str) -> bool {
    is_name(name) && is_credential_variable(name)
}

/// The variable that stands for a credential in the stored experiment: `x-api-key` becomes `TALLY_X_API_KEY`.
pub(crate) fn variable_for(name: &str) -> String {
    let words = name
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    format!(
        "TALLY_{}",
        words.collect::<Vec<_>>().join("_").to_ascii_uppercase()
    )
}

/// Collects all strings, and the credentials among pairs of name and value: headers, the environment of programs,
/// their flags, and the overrides of arms (the variants of a comparison).
fn collect_strings<'a>(value: &'a Value, texts: &mut Vec<&'a str>, typed: &mut Vec<(&'a str, &'a str)>) {
    match value {
        Value::String(text) => texts.push(text),
        Value::Array(items) => {
            if let [Value::String(name), Value::String(value)] = &items[..]
                && is_credential(name)
            {
                // An override is a dotted key and a TOML value.
                let name = name.rsplit('.').next().unwrap_or(name);
                typed.push((name, value.trim_matches(['"', '\''])));
            }
            for pair in items.windows(2) {
                if let [Value::String(flag), Value::String(value)] = pair {
                    typed.extend(credential_after_flag(flag, value));
                }
            }
            for item in items {
                collect_strings(item, texts, typed);
            }
        }
        Value::Object(fields) => {
            // A part of a multipart body.
            let part = value["name"].as_str().zip(value["value"].as_str());
            typed.extend(part.filter(|(name, _)| is_credential_field(name)));
            for field in fields.values() {
                collect_strings(field, texts, typed);
            }
        }
        _ => {}
    }
}

/// The credentials within a text, each with its name.
fn credentials_in(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let found = scan(text, is_credential_field).into_iter();
    found.map(|(name, place)| (name, &text[place]))
}

/// The names that follow `env.` in templates and checks.
fn environment_variables(text: &str) -> impl Iterator<Item = &str> {
    let rests = text.split("env.").skip(1);
    rests
        .filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next())
        .filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn found(experiment: &Value, environment: &[(&str, &str)]) -> Vec<String> {
        let lookup = |name: &str| {
            let variable = environment.iter().find(|(known, _)| *known == name);
            variable.map(|(_, value)| (*value).to_owned())
        };
        let secrets = discover(experiment, &lookup, "/srv/alexander/runs").into_iter();
        secrets
            .map(|secret| format!("{}={}", secret.variable, secret.value))
            .collect()
    }

    #[test]
    fn variables_are_secret_unless_masking_them_would_hit_other_text() {
        let environment = [
            ("X", "opensesame"),
            ("DB_PASS", "root"),
            ("UNNAMED", "never-used-1"),
            ("WORKERS", "1"),
            ("SYNC", "always"),
            ("TOKEN", "ab"),
            ("USER", "alexander"),
            ("SHELL", "/dev/null"),
            ("HOST", "127.0.0.1"),
        ];
        let experiment = json!([
            "body == env.X",
            "{{env.DB_PASS|base64}} {{ env.WORKERS }} {{ env.SYNC }} {{ env.TOKEN }} {{ env.USER }} {{ env.SHELL }}",
            "{{ env.HOST }} {{ env.UNSET }} http://127.0.0.1",
        ]);
        assert_eq!(found(&experiment, &environment), ["DB_PASS=root", "X=opensesame"]);
    }

    #[test]
    fn the_key_of_a_signature_is_a_secret_and_its_message_is_not() {
        let experiment = json!({
            "set": [["k", "literal-key-1"], ["event", "order-created-1"], ["derived", "{{ event | hmac_sha256(k) }}"]],
            "headers": [["x-signature", "{{ event | hmac_sha256(derived) }}"], ["b", "{{ id | hmac_sha1(row.c) }}"]],
        });
        assert_eq!(found(&experiment, &[]), ["TALLY_K=literal-key-1"]);
        assert_eq!(
            Vec::from_iter(credential_sources(&experiment)),
            ["derived", "k", "row.c"]
        );
    }

    #[test]
    fn typed_credentials_are_found_by_their_names() {
        let experiment = json!({
            "headers": [["Authorization", "Bearer abc12345"], ["X-Api-Key", "k3y-123"], ["Accept", "application/json"],
                        ["Cookie", "id={{ row.session }}"]],
            "environment": [["POSTGRES_PASSWORD", "postgres"], ["TOKEN_TTL", "100000000"], ["DB", "pg://ann:hunter2000@db/x"]],
            "name": "postgres",
            "path": "/a?page_token=12345678&access_token=a%2Fb%2Fc%2Fd1",
            "body": "{\"n\": {{ n }}, \"password\": \"correct horse\"}",
        });
        let mut found = found(&experiment, &[]);
        found.sort();
        let expected = [
            "TALLY_ACCESS_TOKEN=a/b/c/d1",
            "TALLY_AUTHORIZATION=abc12345",
            "TALLY_PASSWORD=correct horse",
            "TALLY_PASSWORD=hunter2000",
            "TALLY_X_API_KEY=k3y-123",
        ];
        assert_eq!(found, expected);
    }
}
