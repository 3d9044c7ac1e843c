//! Finds credentials that Tally has not met before, by their name or form: `"api_key": "..."`, the password of a URL, a JSON Web
//! Token. Logs, evidence, copied files and imports all use this rule.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use rustc_hash::FxHashMap;

use crate::automaton::{automaton, caseless_automaton};
use crate::conceal::is_credential;
use crate::forms::{is_distinctive, token_after_scheme};
use crate::names::{is_credential_field, is_key_name, may_name_issued_key};
use crate::scan::{SYNTAX_CUES, is_name_char, scan, value_named};
use crate::shape::looks_generated;
use crate::tokens::{ISSUER_PREFIXES, JWT_PREFIX};

/// Every name of a credential has one of these, in some case. They spare most names the slower tests.
const NAME_PARTS: &str =
    "token secret key pass pw auth cookie credential signature session salt jwt srf nonce sectok";
/// How the name of a field that issues a credential ends, without a letter that may be a capital. A bare `key` is data.
const ISSUING_ENDINGS: &str = "oken OKEN ecret ECRET Key KEY _key -key ikey assword ASSWORD assphrase essionid essionId ession_id redential jwt srf SRF nonce Nonce sectok sskey";

static NAME_PART: LazyLock<AhoCorasick> = LazyLock::new(|| caseless_automaton(NAME_PARTS.split(' ')));
/// Text that has none of these has no credential. That is most of a log.
static CUE: LazyLock<AhoCorasick> = LazyLock::new(|| {
    let forms = SYNTAX_CUES.into_iter().chain(ISSUER_PREFIXES).chain([JWT_PREFIX]);
    caseless_automaton(NAME_PARTS.split(' ').chain(forms))
});
static ISSUING_ENDING: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(ISSUING_ENDINGS.split(' ')));

fn is_credential_name(name: &str) -> bool {
    NAME_PART.is_match(name) && is_credential(name)
}

/// The place of each credential in `text`.
pub(crate) fn credentials(text: &str) -> impl Iterator<Item = Range<usize>> {
    let text = if CUE.is_match(text) { text } else { "" };
    let places = scan(text, is_credential_name).into_iter().map(|(_, place)| place);
    places.chain(after_colons(text)).filter(|place| {
        // Errors name these fields too, as in `"password": "is too short"`, and `PWD` is a directory.
        let value = &text[place.clone()];
        let is_prose_or_path = value.contains(' ') || value.starts_with('/');
        let token = token_after_scheme(value).unwrap_or(value);
        let is_masked = value.contains("***");
        !is_masked && (looks_generated(token) || is_distinctive(value) && !is_prose_or_path)
    })
}

/// The generated words that follow the name of a credential and a colon. [`scan`] takes those only from the start of a line,
/// where a log has its time.
fn after_colons(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices(": ").filter_map(|(colon, separator)| {
        let name = text[..colon]
            .rsplit(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c))
            .next()?;
        if !is_credential_name(name) {
            return None;
        }
        let start = colon + separator.len();
        let word = text[start..]
            .split(|c: char| c.is_whitespace() || "\"',;)]}".contains(c))
            .next()?;
        looks_generated(word).then_some(start..start + word.len())
    })
}

/// Whether `text` has a credential that Tally knows, or that its name or form gives away.
pub fn has_credential(text: &str) -> bool {
    crate::mask(text) != text || text.contains("PRIVATE KEY-----") || credentials(text).next().is_some()
}

/// The tokens of pages and cursors are left out, because they would crowd out the credentials.
fn is_issuing_name(name: &str) -> bool {
    is_credential_field(name) || is_key_name(name) || may_name_issued_key(name)
}

/// The place of each name in `text` that ends like that of an issued credential.
fn issuing_names(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let ends = ISSUING_ENDING.find_iter(text).map(|found| found.end());
    ends.filter(|end| text.get(*end).is_some_and(|next| b"\"':=>\\".contains(next)))
        .map(|end| {
            let name = text[..end]
                .iter()
                .rev()
                .take_while(|byte| is_name_char(char::from(**byte)));
            end - name.count()..end
        })
}

/// Learns the generated values that the head or the body of a response names as credentials, except those with `own_id`. The
/// service may repeat them without their names. Only what follows such a name is parsed, so a large body is cheap.
pub fn learn_named(bytes: &[u8], own_id: &str) {
    if issuing_names(bytes).next().is_none() {
        return;
    }
    // The strict decoder is many times faster.
    let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
    let mut read_until = 0;
    // A list repeats its few names, and testing one is slow.
    let mut is_issuing = FxHashMap::default();
    let values = issuing_names(text.as_bytes()).filter_map(|name| {
        // A name within the last value is part of it, and reading each to its end would take quadratic time.
        let written = &text[name.clone()];
        if name.start < read_until
            || !*is_issuing
                .entry(written)
                .or_insert_with(|| is_issuing_name(written))
        {
            return None;
        }
        let value = value_named(&text, name.clone(), |_| true)?;
        read_until = name.end + value.len();
        Some(token_after_scheme(value).unwrap_or(value))
    });
    crate::learned::learn(values.filter(|value| looks_generated(value)), own_id);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quote;

    #[test]
    fn a_credential_that_nobody_registered_is_masked_by_its_name_or_form() {
        for masked in [
            r#"{"scope": "read", "api_key": "***"}"#,
            "connecting to postgres://shop:***@db/shop",
            "GET /in?access_token=***&page=2",
            "env: {'MAIL_PASSWORD': '***'}",
            "<clientSecret>***</clientSecret>",
            "rejected Bearer *** for ann",
            "running curl -u ann:*** now",
            "user app on >*** ~*",
            "12:00:01 INFO stripe_secret_key: ***, retries: 3",
        ] {
            assert_eq!(quote(&masked.replace("***", "k4Wd9Fs2Hq7n"), 200), masked);
        }
    }

    #[test]
    fn messages_about_credentials_stay_readable() {
        for text in [
            r#"{"password": "is too short", "token": "bad", "key": "k4Wd9Fs2Hq7m"}"#,
            "PWD=/srv/orders token_ttl=86400000",
            "password={{ env.PASSWORD }}",
        ] {
            assert_eq!(quote(text, 200), text);
        }
    }

    #[test]
    fn every_credential_of_a_long_list_a_page_and_a_head_is_learned() {
        let keys: Vec<String> = (0..1000)
            .map(|number| format!("w{number}Qz7Rk{number}x"))
            .collect();
        let list: Vec<_> = keys
            .iter()
            .map(|key| serde_json::json!({ "api_key": key }))
            .collect();
        learn_named(serde_json::json!(list).to_string().as_bytes(), "");
        learn_named(
            b"<p>\xe4</p><meta name=\"csrf-token\" content=\"h3Jd8Ls5Gw2c\">",
            "",
        );
        learn_named(
            b"HTTP/1.1 200 OK\r\nX-Auth-Token: b6Tn1Yf9Zp4e\r\nServer: a\r\n\r\n",
            "",
        );
        for key in keys
            .iter()
            .map(String::as_str)
            .chain(["h3Jd8Ls5Gw2c", "b6Tn1Yf9Zp4e"])
        {
            assert_eq!(quote(key, 200), "***", "{key}");
        }
    }

    #[test]
    fn the_token_of_a_form_is_learned_under_the_names_that_frameworks_give_it() {
        let names = "sectok sesskey form_key _wpnonce _csrf _xsrf _token __RequestVerificationToken authenticity_token";
        for (number, name) in names.split(' ').enumerate() {
            let token = format!("c{number}f7e09b4{number}d2a6");
            learn_named(
                format!(r#"<input type="hidden" name="{name}" value="{token}" />"#).as_bytes(),
                "",
            );
            assert_eq!(quote(&token, 200), "***", "{name}");
        }
    }

    #[test]
    fn an_issued_key_is_masked_unless_its_name_is_that_of_data() {
        let credentials = "edit_key deleteKey X-Stream-Key RECOVERY_KEY paid_key";
        let data = "key Key _key monkey sort_key objectKey Idempotency-Key LastEvaluatedKey";
        for (names, is_masked) in [(credentials, true), (data, false)] {
            for (number, name) in names.split(' ').enumerate() {
                let value = format!("r{number}Vq8{is_masked}Zx{number}m3");
                learn_named(serde_json::json!({ name: value }).to_string().as_bytes(), "");
                assert_eq!(quote(&value, 200) == "***", is_masked, "{name}");
            }
        }
    }

    #[test]
    fn an_issued_credential_is_masked_without_its_name() {
        learn_named(
            br#"{"apiKey": "t8Gv3Nc6Yb1x", "next_page_token": "p5Jm2Rz7Lk4w"}"#,
            "",
        );
        assert_eq!(quote("t8Gv3Nc6Yb1x p5Jm2Rz7Lk4w", 200), "*** p5Jm2Rz7Lk4w");
    }
}
