//! Reduces all spellings of a text to one, for comparison.
//!
//! The escapes of URLs, JSON, XML and string literals are undone until none is left, so they may be mixed and nested.
//! A character of Latin-1 becomes its one byte, which also undoes reading UTF-8 as Latin-1.

/// The length of a surrogate pair in JSON.
pub(crate) const MAX_ESCAPE_BYTES: usize = 12;

/// Text without escapes. It need not be UTF-8.
pub(crate) struct Unescaped {
    pub(crate) bytes: Vec<u8>,
    /// Where each escape ends, in `bytes` and in the original.
    ends: Vec<(usize, usize)>,
}

impl Unescaped {
    /// The offset in the original that corresponds to `at`.
    pub(crate) fn offset(&self, at: usize) -> usize {
        let earlier = &self.ends[..self.ends.partition_point(|(end, _)| *end <= at)];
        earlier.last().map_or(at, |(end, original)| original + (at - end))
    }

    /// Undoes an escape at the end, which is the offset `read` of the original. Returns whether there was one.
    fn reduce(&mut self, read: usize) -> bool {
        let Some((character, length)) = final_escape(&self.bytes) else {
            return false;
        };
        let start = self.bytes.len() - length;
        self.bytes.truncate(start);
        while self.ends.last().is_some_and(|(end, _)| *end > start) {
            self.ends.pop();
        }
        match u8::try_from(character) {
            Ok(byte) => self.bytes.push(byte),
            Err(_) => self.bytes.extend(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
        self.ends.push((self.bytes.len(), read));
        true
    }
}

pub(crate) const fn starts_escape(byte: u8) -> bool {
    matches!(byte, b'%' | b'\\' | b'&' | 0xc2 | 0xc3)
}

pub(crate) fn unescape(original: &[u8]) -> Unescaped {
    let mut text = Unescaped {
        bytes: Vec::with_capacity(original.len()),
        ends: Vec::new(),
    };
    let plain = original
        .iter()
        .position(|byte| starts_escape(*byte))
        .unwrap_or(original.len());
    text.bytes.extend_from_slice(&original[..plain]);
    // No escape that has begun can end later than this.
    let mut open_until = 0;
    for (at, byte) in original.iter().enumerate().skip(plain) {
        text.bytes.push(*byte);
        if starts_escape(*byte) {
            open_until = at + MAX_ESCAPE_BYTES;
        }
        while at < open_until && text.reduce(at + 1) {
            open_until = at + MAX_ESCAPE_BYTES;
        }
    }
    text
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    digits.iter().try_fold(0_u32, |sum, digit| {
        sum.checked_mul(radix)?
            .checked_add(char::from(*digit).to_digit(radix)?)
    })
}

/// The character and the length of the escape that `text` ends with.
fn final_escape(text: &[u8]) -> Option<(char, usize)> {
    let last_digits = |count: usize| number(&text[text.len() - count..], 16);
    let (code, length) = match text {
        [.., lead @ (0xc2 | 0xc3), last @ 0x80..=0xbf] => (u32::from((lead << 6) | (last & 0x3f)), 2),
        [.., b'\\', last @ (b'\\' | b'/' | b'"' | b'\'')] => (u32::from(*last), 2),
        [before @ .., b';'] => {
            let length = before
                .iter()
                .rev()
                .take(MAX_ESCAPE_BYTES - 1)
                .position(|byte| *byte == b'&')?;
            (entity(&before[before.len() - length..])?, length + "&;".len())
        }
        [.., b'%', _, _] => (last_digits(2)?, 3),
        [.., b'\\', b'x', _, _] => (last_digits(2)?, 4),
        [
            ..,
            b'\\',
            b'u',
            a @ (b'd' | b'D'),
            b,
            c,
            d,
            b'\\',
            b'u',
            _,
            _,
            _,
            _,
        ] => {
            let pair = [number(&[*a, *b, *c, *d], 16)? as u16, last_digits(4)? as u16];
            (char::decode_utf16(pair).next()?.ok()?.into(), MAX_ESCAPE_BYTES)
        }
        [.., b'\\', b'u', _, _, _, _] => (last_digits(4)?, 6),
        _ => return None,
    };
    Some((char::from_u32(code)?, length))
}

/// The character of `&name;`.
fn entity(name: &[u8]) -> Option<u32> {
    match name {
        [b'#', b'x' | b'X', digits @ ..] => number(digits, 16),
        [b'#', digits @ ..] => number(digits, 10),
        b"amp" => Some('&'.into()),
        b"lt" => Some('<'.into()),
        b"gt" => Some('>'.into()),
        b"quot" => Some('"'.into()),
        b"apos" => Some('\''.into()),
        _ => None,
    }
}
