//! Undoes the encodings in which a service may repeat a token, far enough to compare its letters and digits.

use std::ops::Range;

use crate::forms::MIN_PART_BYTES;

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
