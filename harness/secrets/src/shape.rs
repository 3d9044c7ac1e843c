//! Tells the values that may stay readable, such as `eu-west-1` and `db:5432`, from those that look generated.

use std::net::{IpAddr, SocketAddr};

use crate::forms::is_distinctive;

/// A longer value may be a passphrase, even if it is made of words.
const MAX_SHORT_BYTES: usize = 16;
/// The length of `authentication`.
const MAX_WORD_BYTES: usize = 14;
/// The length of a Unix time in milliseconds.
const MAX_NUMBER_BYTES: usize = 13;
/// The last labels by which a dotted name is taken for a host.
const USUAL_DOMAINS: [&str; 12] = [
    "com",
    "org",
    "net",
    "io",
    "dev",
    "app",
    "test",
    "example",
    "local",
    "localhost",
    "internal",
    "svc",
];

/// Whether `text` consists of words, numbers and times, with any punctuation between them.
fn is_plain(text: &str) -> bool {
    let mut mixed_pieces = 0;
    let mut pieces = text.split(|c: char| !c.is_ascii_alphanumeric());
    pieces.all(|piece| {
        // `T` and `Z` are the letters of an RFC 3339 time.
        let is_numeric = piece
            .bytes()
            .all(|byte| byte.is_ascii_digit() || b"TZ".contains(&byte));
        let is_short = piece.len() <= MAX_NUMBER_BYTES;
        if is_numeric && is_short || is_spelled(piece) {
            return true;
        }
        // `v2` and `30s` are usual, but a row of such pieces is a licence key.
        mixed_pieces += 1;
        mixed_pieces <= 2 && (is_spelled(without_index(piece)) || is_quantity(piece) && is_short)
    })
}

/// Whether `piece` is a word, or several as in `accessToken`.
fn is_spelled(piece: &str) -> bool {
    let bytes = piece.as_bytes();
    let is_word = |word: &[u8]| {
        let mut consonants = word.split(|letter| b"aeiouy".contains(&letter.to_ascii_lowercase()));
        word.len() <= MAX_WORD_BYTES && consonants.all(|row| row.len() < 6)
    };
    if bytes.iter().all(u8::is_ascii_uppercase) {
        return is_word(bytes);
    }
    let mut words = bytes.chunk_by(|_, next| next.is_ascii_lowercase());
    bytes.iter().all(u8::is_ascii_alphabetic)
        && words.clone().filter(|word| word.len() < 3).count() <= 1
        && words.all(is_word)
}

/// Whether `text` looks like a token or a password, and is long enough to be masked.
pub fn looks_generated(text: &str) -> bool {
    is_distinctive(text) && !is_plain(text)
}

/// Whether `text` is a few words or numbers: `eu-west-1`, `2024-06-20`.
pub(crate) fn is_short_and_plain(text: &str) -> bool {
    let is_usual = |c: char| c.is_alphanumeric() || " -_./,:".contains(c);
    text.len() <= MAX_SHORT_BYTES && text.chars().all(is_usual) && !looks_generated(text)
}

/// Whether `text` is an IP address or evidently a host name, with or without a port.
pub(crate) fn is_host(text: &str) -> bool {
    let (name, has_port) = match text.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => (name, true),
        _ => (text, false),
    };
    let is_name = name
        .chars()
        .all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-' | '.'))
        && is_plain(name);
    let has_domain = name
        .rsplit_once('.')
        .is_some_and(|(_, domain)| has_port || USUAL_DOMAINS.contains(&domain));
    name == "localhost"
        || is_name && has_domain
        || text.parse::<IpAddr>().is_ok()
        || text.parse::<SocketAddr>().is_ok()
}

/// The words of `text` that look generated.
pub(crate) fn generated_words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"+-._~%/".contains(c));
    let segments = words.flat_map(|word| {
        // Elsewhere a slash is a digit of base64.
        let is_path = word.starts_with('/');
        word.split(move |c| is_path && c == '/')
    });
    segments.filter(|word| looks_generated(word))
}

/// Strips a number of at most two digits from the end: `node12` becomes `node`.
pub(crate) fn without_index(piece: &str) -> &str {
    let stem = piece.trim_end_matches(|c: char| c.is_ascii_digit());
    if piece.len() - stem.len() <= 2 {
        stem
    } else {
        piece
    }
}

/// A number, with or without a unit: `1048576`, `512mb`, `30000ms`.
pub(crate) fn is_quantity(text: &str) -> bool {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    !number.is_empty() && number.chars().all(|c| c.is_ascii_digit()) && text.len() - number.len() <= 3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_times_and_addresses_do_not_look_generated() {
        let plain = "eu-west-1 accessTokenId INVALID_CREDENTIALS 2027-01-02T11:06:54.123Z /api/v2/orders 1798888014000";
        assert_eq!(generated_words(plain).next(), None);
        for token in
            "hunter2000 qZrLmXwKpVtb kqzvbmxwtr ab12-cd34-ef56 4111111111111111 q7/Zr4+Lm9X".split(' ')
        {
            assert_eq!(
                generated_words(&format!("t=\"{token}\"")).collect::<Vec<_>>(),
                [token]
            );
        }
        assert!(
            ["10.0.0.7", "[::1]:80", "shop.example.com", "db.shop:5432"]
                .into_iter()
                .all(is_host)
        );
        assert!(
            !["ann:12345", "correct.horse", "q7zr4lm9xw.com"]
                .into_iter()
                .any(is_host)
        );
    }
}
