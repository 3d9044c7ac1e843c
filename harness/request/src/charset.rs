//! Reads the body of a response as text, in the charset that its `Content-Type` or its byte order mark declares.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

#[derive(Debug)]
pub(crate) struct BodyText {
    pub(crate) text: String,
    /// It declares no charset and is not UTF-8, so only its ASCII characters are certain.
    pub(crate) is_only_ascii_known: bool,
}

/// The text of `bytes` without a byte order mark, if they are UTF-8.
pub(crate) fn borrow_utf8(bytes: &[u8]) -> Option<&str> {
    match UTF_8.decode_with_bom_removal(bytes) {
        (Cow::Borrowed(text), _) => Some(text),
        (Cow::Owned(_), _) => None,
    }
}

/// Bytes that are invalid in the charset become U+FFFD. The error says why the body cannot be read at all.
pub(crate) fn decode(bytes: &[u8], content_type: &str) -> Result<BodyText, String> {
    let mut parameters = content_type.split([';', ',']);
    let is_json = parameters
        .next()
        .is_some_and(|media_type| media_type.trim_end().ends_with("json"));
    let label = parameters
        .filter_map(|parameter| parameter.split_once('='))
        .find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))
        .map(|(_, label)| label.trim().trim_matches(['"', '\'']))
        // `file --mime` gives this name to what has no charset.
        .filter(|label| !label.is_empty() && *label != "binary");

    let may_be_utf8 = || !bytes.contains(&0) && str::from_utf8(bytes).is_ok();
    let encoding = match label.map(|label| (label, Encoding::for_label_no_replacement(label.as_bytes()))) {
        None => UTF_8,
        // Servers append their default charset to JSON, for which it has no effect (RFC 8259, section 11).
        Some((_, known)) if known == Some(UTF_8) || ((is_json || known.is_none()) && may_be_utf8()) => UTF_8,
        Some((label, None)) => {
            return Err(format!(
                "the body is in the charset `{}`, which Tally cannot decode",
                label.escape_debug()
            ));
        }
        Some((label, Some(utf16))) if utf16 == UTF_16LE || utf16 == UTF_16BE => {
            // Read as UTF-16, such a body would contain nothing that a check looks for.
            if !bytes.is_empty() && may_be_utf8() {
                return Err(format!(
                    "the body is declared as `{label}`, but seems to be UTF-8"
                ));
            }
            // Without a mark, `utf-16` is big-endian by RFC 2781, and little-endian for browsers.
            if label.eq_ignore_ascii_case("utf-16") && bytes.starts_with(&[0]) {
                UTF_16BE
            } else {
                utf16
            }
        }
        Some((_, Some(encoding))) => encoding,
    };
    let (text, _, has_errors) = encoding.decode(bytes);
    Ok(BodyText {
        text: text.into_owned(),
        is_only_ascii_known: has_errors && label.is_none(),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::{Check, CheckOutcome, Headers, ResponseView, Scope, Values};

    const BODY: &str = "{\"fault\": \"Gr\u{f6}\u{df}e\"}";

    fn judge(check: &str, content_type: &'static str, body: &[u8]) -> CheckOutcome {
        let headers: &Headers<'_> = &|_| Some(content_type);
        let response = ResponseView::new(200, headers, body, Duration::ZERO);
        let check = Check::parse(check).unwrap().bind(&Scope::default()).unwrap();
        check.judge(&response, &Values::NONE)
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    fn latin1(text: &str) -> Vec<u8> {
        text.chars().map(|character| character as u8).collect()
    }

    #[test]
    fn a_check_reads_a_body_in_its_declared_charset() {
        let marked = format!("\u{feff}{BODY}");
        for (content_type, body) in [
            ("text/xml; charset=utf-16", utf16(&marked, u16::to_be_bytes)),
            ("text/xml; charset=utf-16", utf16(BODY, u16::to_be_bytes)),
            ("text/xml; charset=utf-16", utf16(BODY, u16::to_le_bytes)),
            ("text/xml", utf16(&marked, u16::to_le_bytes)),
            ("text/html;Charset=\"ISO-8859-1\"", latin1(BODY)),
            ("application/json; charset=ISO-8859-1", latin1(BODY)),
            ("application/json; charset=ISO-8859-1", BODY.into()),
            ("text/plain; charset=utf8mb4", BODY.into()),
        ] {
            for check in [
                "body contains 'fault'",
                "body contains 'Gr\u{f6}\u{df}e'",
                "body matches 'Gr..e'",
                "regex('Gr(.)') == '\u{f6}'",
                "json('$.fault') == 'Gr\u{f6}\u{df}e'",
            ] {
                assert_eq!(
                    judge(check, content_type, &body),
                    CheckOutcome::Passed,
                    "{content_type}: {check}"
                );
                let opposite = judge(&format!("!({check})"), content_type, &body);
                assert!(
                    matches!(opposite, CheckOutcome::Failed(_)),
                    "{content_type}: {opposite:?}"
                );
            }
        }
    }

    #[test]
    fn what_cannot_be_decoded_passes_no_check() {
        let utf32: Vec<u8> = BODY.chars().flat_map(|c| u32::from(c).to_be_bytes()).collect();
        for (content_type, body, check) in [
            ("text/xml; charset=utf-32", utf32, "!(body contains 'fault')"),
            (
                "text/xml; charset=utf-16",
                BODY.into(),
                "!(body contains 'fault')",
            ),
            ("text/html", latin1(BODY), "!(body contains '\u{f6}')"),
            ("text/html", latin1(BODY), "!regex('\u{f6}')"),
        ] {
            let outcome = judge(check, content_type, &body);
            assert!(
                matches!(outcome, CheckOutcome::Undecided(_)),
                "{content_type}: {outcome:?}"
            );
        }
        assert_eq!(
            judge("body contains 'fault'", "text/html", &latin1(BODY)),
            CheckOutcome::Passed
        );
    }
}
