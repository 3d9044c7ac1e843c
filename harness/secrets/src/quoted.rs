//! Masks quoted text. Evidence and stored logs get the same treatment.
//!
//! By Valgrind's counts on x86-64, masking a log takes about 40 instructions for each byte, 80 with secrets and 220
//! with learned tokens. Searching a response for tokens takes about 800, and one more for each byte of its body.

use std::borrow::Cow;

use crate::conceal::hide;
use crate::fragments::is_cut_from;
use crate::learned::{self, BLOCK_BYTES};
use crate::masker::Masker;
use crate::recognised;
use crate::tokens::KeyLines;

/// `text` without secrets of any kind, for quoting its first `shown_chars` characters. It may be cut somewhere after those.
pub fn quote(text: &str, shown_chars: usize) -> Cow<'_, str> {
    /// A block that begins in the part that is shown ends within this many characters, however it is encoded.
    const MARGIN: usize = 8 * BLOCK_BYTES;
    let text = crate::mask(text);
    let masker = crate::masker();
    let mut registered = masker.iter().flat_map(|masker| &masker.secrets);
    if crate::issued::is_fragment(&text) || registered.any(|secret| is_cut_from(&secret.value, &text)) {
        return "***".into();
    }
    // Masking shortens the text, so the search widens until enough is left.
    let needed = shown_chars.saturating_add(MARGIN);
    let mut searched = needed;
    loop {
        searched = searched.saturating_mul(2);
        let start = &text[..text.floor_char_boundary(searched)];
        let masked = mask_foreign(start.as_bytes(), masker.as_deref());
        let masked = String::from_utf8_lossy(&masked);
        if start.len() == text.len() || masked.chars().count() >= needed {
            return masked.into_owned().into();
        }
    }
}

/// `bytes` with `***` for learned tokens, for fragments of the secrets of `masker`, and for credentials that their name or
/// form gives away. Whole secrets must be masked already. Bytes that are not UTF-8 stay as they are.
pub(crate) fn mask_foreign<'a>(bytes: &'a [u8], masker: Option<&Masker>) -> Cow<'a, [u8]> {
    // All are sought in the same text. Two tokens of one issuer begin alike, and masking that part of one would hide its form.
    let (mut places, mut offset) = (learned::places(bytes), 0);
    let mut search = |text: &str, skipped: usize| {
        let fragments = masker.iter().flat_map(|masker| masker.fragments().find(text));
        let found = recognised::credentials(text).chain(fragments);
        places.extend(found.map(|place| place.start + offset..place.end + offset));
        offset += text.len() + skipped;
    };
    // The strict decoder is many times faster.
    match str::from_utf8(bytes) {
        Ok(text) => search(text, 0),
        Err(_) => (bytes.utf8_chunks()).for_each(|chunk| search(chunk.valid(), chunk.invalid().len())),
    }
    if places.is_empty() {
        return bytes.into();
    }
    hide(bytes, places).into()
}

/// A whole `log`, with each line masked by [`mask_foreign`], and without the private keys that span lines.
pub(crate) fn mask_log(log: &[u8], masker: Option<&Masker>) -> Vec<u8> {
    let (mut masked, mut key) = (Vec::with_capacity(log.len()), KeyLines::default());
    for line in log.split_inclusive(|byte| *byte == b'\n') {
        let without_key = key
            .part_of(line)
            .map(|place| [&line[..place.start], b"***", &line[place.end..]].concat());
        let mut rest = without_key.as_deref().unwrap_or(line);
        while !rest.is_empty() {
            let (part, after) = rest.split_at(part_length(rest));
            masked.extend_from_slice(&mask_foreign(part, masker));
            rest = after;
        }
    }
    masked
}

/// How much of a `line` to search at once, since the search takes many times that in memory. A cut after a comma separates no
/// name from its value.
fn part_length(line: &[u8]) -> usize {
    const MAX_PART_BYTES: usize = 1 << 20;
    if line.len() <= MAX_PART_BYTES {
        return line.len();
    }
    let last = |separator: u8| line[..MAX_PART_BYTES].iter().rposition(|byte| *byte == separator);
    last(b',')
        .or_else(|| last(b' '))
        .map_or(MAX_PART_BYTES, |at| at + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(log: &str) -> String {
        String::from_utf8(mask_log(log.as_bytes(), None)).unwrap()
    }

    #[test]
    fn a_private_key_is_masked_in_each_line_of_a_log() {
        let log = concat!(
            "12:00 loaded -----BEGIN RSA ",
            "PRIVATE KEY-----\n12:00 ***\r\n12:00 ***\n12:00 -----END RSA PRIVATE KEY-----\nbuild 0123456789abcdef01\n"
        );
        assert_eq!(
            masked(&log.replace("***", "TUlJRXZRSUJBREFO+kJna3Foa2lHOXcw")),
            log
        );
    }

    #[test]
    fn a_token_is_masked_whole_although_it_begins_like_a_learned_one() {
        let start = "eyJhbGciOiJIUzM4NCIsImtpZCI6InF1b3RlZCJ9.eyJyb2xlIjoi";
        crate::learn_token(&format!("{start}dXNlciJ9.Zk3Qw8Lp2Vn6Rt9Yb4Hc7Jm1"));
        let line = format!(
            "open /install/{start}YWRtaW4iLCJleHAiOjE3OTk5OTk5OTl9.Gx5Td1Ws7Ke3Ua8Nf2Mq6Pz0Bv4Ci9Ly\n"
        );
        assert_eq!(masked(&line), "open /install/***\n");
        assert_eq!(
            mask_log(&[b"\xff ", line.as_bytes()].concat(), None),
            b"\xff open /install/***\n"
        );
    }

    #[test]
    fn a_credential_is_masked_wherever_a_long_line_is_cut() {
        for shift in [4, 14, 20] {
            let line = format!(r#"{},"api_key": "***"}}"#, "x".repeat((1 << 20) - shift));
            assert!(masked(&line.replace("***", "k4Wd9Fs2Hq7n")) == line, "{shift}");
        }
    }
}
