//! Undoes the encodings in which a service may repeat a token, far enough to compare its letters and digits.

use std::ops::Range;

use crate::forms::MIN_PART_BYTES;

/// Text without the escapes of URLs, JSON and XML.
pub(super) struct Unescaped {
    /// An escaped character outside ASCII may be any punctuation here.
    pub(super) bytes: Vec<u8>,
    /// Where each byte begins in the original, followed by the original's length.
    pub(super) offsets: Vec<usize>,
}

pub(super) fn unescape(original: &[u8]) -> Unescaped {
    let (mut bytes, mut offsets) = (
        Vec::with_capacity(original.len()),
        Vec::with_capacity(original.len() + 1),
    );
    let mut at = 0;
    while at < original.len() {
        let (byte, length) = escape(&original[at..]).unwrap_or((original[at], 1));
        bytes.push(byte);
        offsets.push(at);
        at += length;
    }
    offsets.push(at);
    Unescaped { bytes, offsets }
}

/// The character and the length of the escape that `text` begins with.
fn escape(text: &[u8]) -> Option<(u8, usize)> {
    let number = |digits: &[u8], radix| {
        let code = u32::from_str_radix(std::str::from_utf8(digits).ok()?, radix).ok()?;
        Some(u8::try_from(code).unwrap_or(b'?'))
    };
    let hexadecimal = |place: Range<usize>| Some((number(text.get(place.clone())?, 16)?, place.end));
    match text {
        // A URL within a URL is encoded twice.
        [b'%', b'2', b'5', ..] => hexadecimal(3..5).or(Some((b'%', 3))),
        [b'%', ..] => hexadecimal(1..3),
        [b'\\', b'u', ..] => hexadecimal(2..6),
        [b'\\', b'/', ..] => Some((b'/', 2)),
        [b'&', rest @ ..] => {
            let name = &rest[..rest.iter().take(8).position(|byte| *byte == b';')?];
            let byte = match name {
                [b'#', b'x', digits @ ..] => number(digits, 16)?,
                [b'#', digits @ ..] => number(digits, 10)?,
                b"amp" | b"lt" | b"gt" | b"quot" | b"apos" => b'?',
                _ => return None,
            };
            Some((byte, name.len() + "&;".len()))
        }
        _ => None,
    }
}

/// The place of each run of base64 or hexadecimal digits in `text`, with its bytes for each digit at which it may start.
pub(super) fn encoded_runs(text: &[u8]) -> Vec<(Range<usize>, Vec<u8>)> {
    let mut runs = Vec::new();
    let hex_digit: fn(u8) -> Option<u32> = |byte| char::from(byte).to_digit(16);
    for (digit, bits, group) in [(hex_digit, 4, 2), (base64_digit, 6, 4)] {
        let mut start = 0;
        for run in text.split(|byte| digit(*byte).is_none()) {
            if run.len() * bits >= MIN_PART_BYTES * 8 {
                for skipped in 0..group {
                    let digits = run[skipped..].iter().filter_map(|byte| digit(*byte));
                    runs.push((start..start + run.len(), pack(digits, bits)));
                }
            }
            start += run.len() + 1;
        }
    }
    runs
}

/// The value of a digit in either alphabet of RFC 4648.
fn base64_digit(byte: u8) -> Option<u32> {
    let value = match byte {
        b'A'..=b'Z' => byte - b'A',
        b'a'..=b'z' => byte - b'a' + 26,
        b'0'..=b'9' => byte - b'0' + 52,
        b'+' | b'-' => 62,
        b'/' | b'_' => 63,
        _ => return None,
    };
    Some(value.into())
}

/// Joins digits of so many `bits` into bytes. Unlike a strict decoder, it accepts a run that ends anywhere.
fn pack(digits: impl Iterator<Item = u32>, bits: usize) -> Vec<u8> {
    let (mut bytes, mut buffer, mut buffered) = (Vec::new(), 0_u32, 0);
    for digit in digits {
        buffer = (buffer << bits) | digit;
        buffered += bits;
        if buffered >= 8 {
            buffered -= 8;
            bytes.push((buffer >> buffered).to_le_bytes()[0]);
        }
    }
    bytes
}
