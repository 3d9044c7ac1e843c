//! Finds credentials that Tally has not met before, by their name or form: `"api_key": "..."`, the password of a URL, a JSON Web
//! Token. Logs, evidence, copied files and imports all use this rule.

use std::ops::Range;
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;

use crate::automaton::automaton;
use crate::conceal::is_credential;
use crate::forms::{is_distinctive, token_after_scheme};
use crate::names::{is_credential_field, is_key_name};
use crate::scan::scan;
use crate::shape::looks_generated;

/// Every name of a credential has one of these, in some case. They spare most names the slower tests.
const NAME_PARTS: &str = "token secret key pass pwd auth cookie credential signature session salt jwt";
/// How the name of a field that issues a credential ends, without a letter that may be a capital. A bare `key` is data.
const ISSUING_ENDINGS: &str = "oken OKEN ecret ECRET Key KEY _key -key ikey assword ASSWORD assphrase essionid essionId ession_id redential jwt";

static NAME_PART: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(NAME_PARTS.split(' ')));
static ISSUING_ENDING: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(ISSUING_ENDINGS.split(' ')));

fn is_credential_name(name: &str) -> bool {
    NAME_PART.is_match(&name.to_ascii_lowercase()) && is_credential(name)
}

/// The place of each credential in `text`.
pub(crate) fn credentials(text: &str) -> impl Iterator<Item = Range<usize>> {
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

/// Learns the generated values that the `body` of a response names as credentials, except those with `own_id`. The service may
/// repeat them without their names. It is cheap for a body that has none.
pub fn learn_named(body: &[u8], own_id: &str) {
    let ends_name = |end: usize| body.get(end).is_some_and(|next| b"\"':=>".contains(next));
    if !ISSUING_ENDING.find_iter(body).any(|found| ends_name(found.end())) {
        return;
    }
    let text = String::from_utf8_lossy(body);
    // These tests leave out the tokens of pages and cursors, which would crowd out the credentials.
    let found = scan(&text, |name| is_credential_field(name) || is_key_name(name));
    let values = found.into_iter().map(|(_, place)| &text[place]);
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
    fn an_issued_credential_is_masked_without_its_name() {
        learn_named(
            br#"{"apiKey": "t8Gv3Nc6Yb1x", "next_page_token": "p5Jm2Rz7Lk4w"}"#,
            "",
        );
        assert_eq!(quote("t8Gv3Nc6Yb1x p5Jm2Rz7Lk4w", 200), "*** p5Jm2Rz7Lk4w");
    }
}
