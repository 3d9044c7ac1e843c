//! Finds the secrets of an experiment: the values of the variables that it names, and credentials that are written in it.
//!
//! Typed credentials are passed around as pairs of name and value.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::Secret;
use crate::environment::{self, is_existing_path};
use crate::forms::{encodings, forms, is_distinctive, is_word, token_after_scheme};
use crate::headers::is_harmless_header;
use crate::names::{is_credential_field, is_credential_variable, is_key_name};
use crate::scan::{is_credential_flag, scan};
use crate::shape::looks_generated;
use crate::sources::Sources;

/// The most typed credentials that are masked.
const MAX_TYPED: usize = 256;

/// The secrets of `experiment`, given in its serialised form. `environment` looks a variable up. A value that is a part of
/// `public`, the paths and names that Tally must be able to print, is no secret. If variables were filled into its URLs,
/// `written` has its strings as the user wrote them.
pub fn discover(
    experiment: &Value,
    written: &[String],
    environment: &dyn Fn(&str) -> Option<String>,
    public: &str,
) -> Vec<Secret> {
    let mut texts = Vec::new();
    let mut typed = Vec::new();
    collect_strings(experiment, &mut texts, &mut typed);
    typed.extend(Sources::of(experiment, &texts, &typed).literals);
    let (headers, fields) = possible_credentials(experiment, &texts);
    let whole_values = [&typed[..], &headers].concat();
    typed.extend(texts.iter().flat_map(|text| credentials_in(text)));
    let certain: BTreeSet<&str> = typed.iter().map(|(_, value)| *value).collect();
    typed.extend(
        headers
            .into_iter()
            .chain(fields)
            .filter(|(_, value)| !certain.contains(value)),
    );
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

    let written: Vec<&str> = written.iter().map(String::as_str).collect();
    let mut secrets = environment::secrets(
        &texts,
        if written.is_empty() { &texts } else { &written },
        environment,
    );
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
        secrets.extend(basic_password(written));
    }

    secrets.retain(|secret| !public.contains(&secret.value) && !is_existing_path(&secret.value));
    // A token may be found both by the name of its header and by its form.
    let mut seen = BTreeSet::new();
    secrets.retain(|secret| seen.insert(secret.value.clone()));
    secrets
}

/// The credentials in the `source` of an experiment that its serialised form lacks: those in comments, and those that a flag
/// has replaced. The source is stored all the same.
pub fn discover_unused(source: &str, experiment: &str, public: &str) -> Vec<Secret> {
    let mut secrets = Vec::new();
    let may_be_credential = |name: &str| {
        let key = name.rsplit('.').next().unwrap_or(name);
        let is_header = name.contains("headers.") || key.starts_with("x-") || key.starts_with("X-");
        crate::conceal::is_credential(name) || is_header && !is_harmless_header(key)
    };
    for (name, place) in scan(source, may_be_credential).into_iter().take(MAX_TYPED) {
        let value = token_after_scheme(&source[place.clone()]).unwrap_or(&source[place]);
        // An expression or an escape is spelled differently once it is parsed.
        let is_token = looks_generated(value) && !value.contains(['(', '\\', ' ']);
        if is_token
            && !public.contains(value)
            && !encodings(value).iter().any(|(_, form)| experiment.contains(form))
        {
            secrets.extend(typed_secrets(name, value, value.to_owned()));
        }
    }
    secrets
}

type Pairs<'a> = Vec<(&'a str, &'a str)>;

/// The headers that are not known to be harmless, and the fields and settings that are named like keys.
///
/// Without such a name, a value that is also in a path, a body or a check is left out. It is data, and the stored experiment
/// could not run with a variable in its place.
fn possible_credentials<'a>(experiment: &'a Value, texts: &[&'a str]) -> (Pairs<'a>, Pairs<'a>) {
    let (mut headers, mut settings) = (Vec::new(), Vec::new());
    collect_headers(experiment, "", &mut headers, &mut settings);
    let mut fields = Vec::new();
    for text in texts {
        // These names are those of data, except in a query.
        let is_ambiguous = |name: &str| ["key", "code", "sig", "auth", "ticket"].contains(&name);
        let query = text.split_once('?').map_or("", |(_, query)| query);
        let parameters = query.split('&').filter_map(|field| field.split_once('='));
        let logins = (parameters.clone()).filter(|(name, _)| ["login", "user", "credentials"].contains(name));
        fields.extend(logins.filter_map(|(_, pair)| Some(("password", pair.split_once(':')?.1))));
        fields.extend(
            parameters.filter(|(name, value)| is_ambiguous(name) && !value.contains([' ', '"', '\''])),
        );
        let named = scan(text, is_key_name)
            .into_iter()
            .filter(|(name, _)| is_key_name(name));
        fields.extend(named.map(|(name, place)| (name, &text[place])));
    }
    fields.extend(crate::settings::keys(experiment));
    settings.extend(headers.iter().chain(&fields).map(|(_, value)| *value));

    // A header with a recognised credential inside keeps the rest of its value.
    headers.retain(|(name, value)| !is_harmless_header(name) && credentials_in(value).next().is_none());
    for pairs in [&mut headers, &mut fields] {
        let mut seen = BTreeSet::new();
        pairs.retain(|(name, value)| {
            (is_key_name(name) && is_distinctive(value) || looks_generated(value))
                && !value.contains("{{")
                && seen.insert(*value)
        });
        pairs.truncate(MAX_TYPED);
        let (everywhere, in_settings) = (count_each(texts, pairs), count_each(&settings, pairs));
        pairs.retain(|(name, value)| {
            is_key_name(name) && looks_generated(value) || everywhere.get(value) <= in_settings.get(value)
        });
    }
    (headers, fields)
}

/// How often each value of `pairs` occurs in `texts`. It takes one pass, because a file may have a million requests.
fn count_each<'a>(texts: &[&str], pairs: &[(&str, &'a str)]) -> BTreeMap<&'a str, usize> {
    let finder = crate::automaton::automaton(pairs.iter().map(|(_, value)| (*value).to_owned()));
    let mut counts = BTreeMap::new();
    for found in texts.iter().flat_map(|text| finder.find_iter(*text)) {
        *counts.entry(pairs[found.pattern().as_usize()].1).or_default() += 1;
    }
    counts
}

/// Collects the headers below `key`, and the `settings` of programs: their arguments and variables.
fn collect_headers<'a>(value: &'a Value, key: &str, headers: &mut Pairs<'a>, settings: &mut Vec<&'a str>) {
    match value {
        Value::String(text) if matches!(key, "command" | "environment") => settings.push(text),
        Value::Array(items) => match &items[..] {
            [Value::String(name), Value::String(value)] if key == "headers" => headers.push((name, value)),
            // An override is a dotted key and a TOML value.
            [Value::String(path), Value::String(value)] if path.contains(".headers.") => {
                headers.push((
                    path.rsplit('.').next().unwrap_or(path),
                    value.trim_matches(['"', '\'']),
                ));
            }
            _ => {
                for pair in items
                    .windows(2)
                    .filter(|pair| pair[0] == "-H" || pair[0] == "--header")
                {
                    headers.extend(pair[1].as_str().and_then(|line| line.split_once(": ")));
                }
                for item in items {
                    collect_headers(item, key, headers, settings);
                }
            }
        },
        Value::Object(fields) => {
            for (key, field) in fields {
                collect_headers(field, key, headers, settings);
            }
        }
        _ => {}
    }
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

/// The password in `Basic YW5uOmh1bnRlcjI=`, which a program's settings may have in clear.
fn basic_password(header: &str) -> Option<Secret> {
    let (scheme, token) = header.split_once(' ')?;
    let pair = String::from_utf8(STANDARD.decode(token.trim()).ok()?).ok()?;
    let (_, password) = pair.split_once(':')?;
    (scheme.eq_ignore_ascii_case("basic") && is_distinctive(password) && !is_word(password)).then(|| Secret {
        variable: variable_for("password"),
        value: password.to_owned(),
        typed: true,
    })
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn found(experiment: &Value, environment: &[(&str, &str)]) -> Vec<String> {
        let lookup = |name: &str| {
            let variable = environment.iter().find(|(known, _)| *known == name);
            variable.map(|(_, value)| (*value).to_owned())
        };
        let secrets = discover(experiment, &[], &lookup, "/srv/alexander/runs").into_iter();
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
    fn a_credential_that_is_an_operand_becomes_a_variable() {
        let texts = [
            "Basic {{ 'ann:Wq7hunter2pass' | base64 }}",
            "GET /?login=ann:Hd3Wf6Tg1Ys0",
        ];
        let experiment = json!({ "headers": [["authorization", texts[0]]], "request": texts[1] });
        let masker = crate::masker::Masker::new(discover(&experiment, &[], &|_| None, ""));
        assert_eq!(
            texts.map(|text| masker.mask_text(text, crate::masker::Words::Masked)),
            [
                "Basic {{ env.TALLY_AUTHORIZATION | base64 }}",
                "GET /?login=ann:{{ env.TALLY_PASSWORD }}"
            ]
        );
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
    fn an_unknown_header_is_a_credential_unless_it_is_plain_or_also_data() {
        let experiment = json!({
            "headers": [["X-Gate", "q7Zr4Lm9"], ["X-Shop", "s8Hp2Lk4"], ["X-Client", "load-test-client"], ["If-Match", "e7Tg9Aa1"]],
            "environment": [["GATE", "q7Zr4Lm9"]],
            "check": "body == 's8Hp2Lk4'",
            "path": "/a?private_token=p3Rv8Tk1&next_token=n3Xt8Tk1&code=f4Nc7Cd2&key=colours",
        });
        assert_eq!(
            found(&experiment, &[]),
            [
                "TALLY_X_GATE=q7Zr4Lm9",
                "TALLY_CODE=f4Nc7Cd2",
                "TALLY_PRIVATE_TOKEN=p3Rv8Tk1"
            ]
        );
    }

    #[test]
    fn a_generated_key_is_a_secret_in_any_setting_of_a_program() {
        let places: [fn(&str, &str) -> Value; 6] = [
            |name, value| json!({ "files": [{ "path": "a.ini", "text": format!("[app]\n{name} = {value}\n") }] }),
            |name, value| json!({ "files": [{ "path": "a.yaml", "text": format!("app:\n  {name}: {value}\n") }] }),
            |name, value| json!({ "files": [{ "path": "a.json", "text": format!(r#"{{"{name}": "{value}"}}"#) }] }),
            |name, value| json!({ "environment": [[name, value]] }),
            |name, value| json!({ "command": ["shop", format!("--{name}"), value] }),
            |name, value| json!({ "command": ["shop", format!("--{name}={value}")] }),
        ];
        let key = "8Jq1vXk29qLm7Hd3Wf6T";
        for place in places {
            for (name, value, is_secret) in [
                ("session.encrypt_key", key, true),
                ("hash-salt", key, true),
                ("sort_key", "creation-time", false),
                ("key_file", key, false),
                ("cluster_id", key, false),
                ("kek", "dGhpcnR5X3R3b19ieXRlX2tleWJsYWhibGFoYmxhaGg=", true),
                ("instance", "0b9f6f0e-5a53-4c0b-9d0c-7f1f3c2a8e41", false),
                ("data", "/srv/x8Kq2Lm9/f4Nc7Cd2/p3Rv8Tk1/n3Xt8Tk1", false),
            ] {
                let experiment = place(name, value);
                let is_found = found(&experiment, &[])
                    .iter()
                    .any(|secret| secret.ends_with(value));
                assert_eq!(is_found, is_secret, "{experiment}");
            }
        }
        assert_eq!(found(&json!({ "body": format!("sort_key={key}") }), &[]), [""; 0]);
    }

    #[test]
    fn a_credential_that_only_the_source_has_is_found() {
        let source =
            "# token = 'o1Ld7Tk3'\nheaders = { x-door = 'r3Pl4Cd8', x-shop = 's8Hp2Lk4' }\nfor = '10m30s'";
        let found = discover_unused(source, r#"[["x-shop", "s8Hp2Lk4"]]"#, "");
        assert_eq!(
            found
                .iter()
                .map(|secret| secret.value.as_str())
                .collect::<Vec<_>>(),
            ["o1Ld7Tk3", "r3Pl4Cd8"]
        );
    }

    #[test]
    fn the_password_in_a_basic_header_is_a_secret_too() {
        let experiment = json!({ "headers": [["Authorization", "Basic YWxpY2U6aHVudGVyMnNlY3JldA=="]] });
        assert!(found(&experiment, &[]).contains(&"TALLY_PASSWORD=hunter2secret".to_owned()));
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

    #[test]
    fn the_text_around_a_placeholder_is_part_of_the_credential() {
        let places: [fn(&str) -> Value; 4] = [
            |password| json!({ "form": [["password", password]] }),
            |password| json!({ "body": format!(r#"{{"user":"u{{{{ u }}}}","Password":"{password}"}}"#) }),
            |password| json!({ "path": format!("/login?password={password}&page=2") }),
            |password| json!({ "url": format!("pg://ann:{password}@db/x") }),
        ];
        for place in places {
            let secrets_of = |password: &str| found(&place(password), &[]);
            assert_eq!(secrets_of("Tbl{{ u }}pw-Xk29qLm"), ["TALLY_PASSWORD=pw-Xk29qLm"]);
            assert_eq!(secrets_of("Xk29qLm7{{ u }}{{ v }}"), ["TALLY_PASSWORD=Xk29qLm7"]);
            for harmless in ["{{ row.Xk29qLm7 }}", "password-{{ u }}", "Xk29qLm7={{ u }}"] {
                assert_eq!(secrets_of(harmless), [""; 0], "{harmless}");
            }
        }
    }
}
