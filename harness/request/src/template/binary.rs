//! The filters that work on bytes: digests, HMAC, Base64 and hexadecimal.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use ring::{digest, hmac};

use crate::cell::{Cell, CellType};

/// A hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Algorithm {
    Sha1,
    Sha256,
    Sha512,
}

impl Algorithm {
    pub(super) fn digest(self, message: &Cell) -> Cell {
        let algorithm = match self {
            Self::Sha1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        };
        Cell::of_bytes(digest::digest(algorithm, &message.bytes()).as_ref())
    }

    pub(super) fn hmac(self, key: &Cell, message: &Cell) -> Cell {
        let algorithm = match self {
            Self::Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        let key = hmac::Key::new(algorithm, &key.bytes());
        Cell::of_bytes(hmac::sign(&key, &message.bytes()).as_ref())
    }
}

/// A way to write bytes as text (RFC 4648).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Base64,
    /// Without padding, as JWT and PKCE have it.
    Base64Url,
    Hex,
}

impl Encoding {
    /// The result is a string, even if it has only digits.
    pub(super) fn encode(self, value: &Cell) -> Cell {
        let text = match self {
            Self::Base64 => STANDARD.encode(value.bytes()),
            Self::Base64Url => URL_SAFE_NO_PAD.encode(value.bytes()),
            Self::Hex => hex::encode(value.bytes()),
        };
        Cell::new(text, CellType::String)
    }

    /// None if `text` is not in this encoding. Base64 may have either alphabet, with or without padding.
    pub(super) fn decode(self, text: &str) -> Option<Cell> {
        let text = text.trim();
        let bytes = match self {
            Self::Base64 | Self::Base64Url => {
                let standard = text.trim_end_matches('=').replace('-', "+").replace('_', "/");
                STANDARD_NO_PAD.decode(standard).ok()?
            }
            Self::Hex => hex::decode(text).ok()?,
        };

        Some(match String::from_utf8(bytes) {
            Ok(text) => Cell::new(text, CellType::String),
            Err(error) => Cell::of_bytes(error.as_bytes()),
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::{Cell, Scope, Template, Values, Within};

    fn scope() -> Scope {
        let environment = [("KEY", "Jefe".to_owned()), ("BINARY", "aa".repeat(20))];
        Scope {
            environment: environment.map(|(name, value)| (name.to_owned(), value)).into(),
            variables: vec!["v".to_owned()],
            ..Scope::default()
        }
    }

    fn evaluate(template: &str, within: Within, variable: Cell) -> Cell {
        let bound = Template::parse(template).unwrap().bind(&scope(), within).unwrap();
        bound.cell(&Values {
            variables: &[variable],
            ..Values::NONE
        })
    }

    #[test]
    fn filters_give_the_published_test_vectors() {
        let question = "what do ya want for nothing?";
        for (template, value, expected) in [
            // FIPS 180-4.
            (
                "{{ v | sha1 }}",
                "abc",
                "a9993e364706816aba3e25717850c26c9cd0d89d",
            ),
            (
                "{{ 'abc' | sha256 | hex }}",
                "",
                "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
            ),
            ("{{ v | sha512 | slice(0, 16) }}", "abc", "ddaf35a193617aba"),
            // RFC 2202 and RFC 4231, case 2.
            (
                "{{ v | hmac_sha1(env.KEY) }}",
                question,
                "effcdf6ae5eb2fa2d27416d5f184df9c259a7c79",
            ),
            (
                "{{ v | hmac_sha256(env.KEY) }}",
                question,
                "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843",
            ),
            (
                "{{ v | hmac_sha512(env.KEY) | slice(0, 16) }}",
                question,
                "164b7a7bfcf819e2",
            ),
            // RFC 7636, appendix B.
            (
                "{{ v | sha256 | base64url }}",
                "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk",
                "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM",
            ),
            (
                r#"{{ '{"alg":"HS256"}' | base64url }}"#,
                "",
                "eyJhbGciOiJIUzI1NiJ9",
            ),
            ("{{ v | base64decode }}", "Zm9vYg", "foob"),
            ("{{ v | base64decode | base64 }}", "-_8=", "+/8="),
            ("{{ v | hexdecode | sha256 }}", "no hex", ""),
        ] {
            assert_eq!(
                evaluate(template, Within::Text, value.into()).text(),
                expected,
                "{template}"
            );
        }
    }

    /// RFC 4231, case 3, whose key and message are not text.
    #[test]
    fn a_variable_keeps_its_bytes() {
        let key = evaluate("{{ env.BINARY | hexdecode }}", Within::Text, "".into());
        let template = format!("{{{{ '{}' | hexdecode | hmac_sha256(v) }}}}", "dd".repeat(50));
        assert_eq!(
            evaluate(&template, Within::Text, key).text(),
            "773ea91e36800e46854db8ebd09181a72959098b3ef8c122d9635514ced565fe"
        );
    }

    #[test]
    fn a_result_is_escaped_for_its_context() {
        assert_eq!(
            evaluate("[{{ v | hex }}]", Within::Json, "12".into()).text(),
            r#"["3132"]"#
        );
        assert_eq!(
            evaluate("/{{ v | url | sha1 | base64 }}", Within::Url, "abc".into()).text(),
            "/qZk%2BNkcGgWq6PiVxeFDCbJzQ2J0%3D"
        );
    }

    #[test]
    fn a_key_that_cannot_be_used_is_refused_without_being_quoted() {
        let error = Template::parse("{{ id | hmac_sha256('hunter2000') }}").unwrap_err();
        assert!(
            error.help.contains("env.KEY") && !error.to_string().contains("hunter"),
            "{error}"
        );

        let template = Template::parse("{{ env.KEY | hexdecode }}").unwrap();
        let error = template.bind(&scope(), Within::Text).unwrap_err();
        assert!(
            error.message.contains("decoded") && !error.to_string().contains("Jefe"),
            "{error}"
        );
    }
}
