//! Decodes the shell's ANSI-C quoting, `$'a\nb'`, which browsers use for special characters in "Copy as cURL".

use std::iter::Peekable;
use std::str::CharIndices;

/// Text that is assembled from characters, raw bytes and UTF-16 surrogates.
#[derive(Debug, Default)]
struct Unescaped {
    text: String,
    /// Bytes above 127, which may be UTF-8.
    pending_bytes: Vec<u8>,
    /// A pending high surrogate.
    high_surrogate: Option<u16>,
    has_bytes: bool,
    has_unknown_escape: bool,
}

/// The content of `$'...'`.
pub(super) struct Quoted {
    pub(super) text: String,
    /// It has bytes that are not UTF-8, which `text` has as Latin-1.
    pub(super) has_bytes: bool,
    /// It has `\cX`, which is not decoded, or a NUL, at which bash cuts the word.
    pub(super) is_inexact: bool,
}

impl Unescaped {
    fn push(&mut self, character: char) {
        self.flush_pending();
        self.text.push(character);
    }

    /// Decodes the pending bytes. `\xe9` is a byte to a shell, but Firefox means that code point; the bytes are then not valid
    /// UTF-8.
    fn flush_pending(&mut self) {
        if !self.pending_bytes.is_empty() {
            match std::str::from_utf8(&self.pending_bytes) {
                Ok(text) => self.text.push_str(text),
                Err(_) => {
                    self.has_bytes = true;
                    self.text
                        .extend(self.pending_bytes.iter().copied().map(char::from));
                }
            }
            self.pending_bytes.clear();
        }
        if self.high_surrogate.take().is_some() {
            self.text.push(char::REPLACEMENT_CHARACTER);
        }
    }

    fn push_byte(&mut self, byte: u8) {
        if byte.is_ascii() {
            self.push(byte.into());
        } else {
            self.pending_bytes.push(byte);
        }
    }

    /// Adds the number after `\u`: a character or a surrogate.
    fn push_code_point(&mut self, number: u32) {
        match (number, self.high_surrogate) {
            // A low surrogate completes the pair.
            (0xdc00..=0xdfff, Some(high)) => {
                self.high_surrogate = None;
                let both = char::decode_utf16([high, number as u16]).next();
                self.push(both.and_then(Result::ok).unwrap_or(char::REPLACEMENT_CHARACTER));
            }
            // A high surrogate waits for its partner.
            (0xd800..=0xdbff, _) => {
                self.flush_pending();
                self.high_surrogate = Some(number as u16);
            }
            _ => self.push(char::from_u32(number).unwrap_or(char::REPLACEMENT_CHARACTER)),
        }
    }
}

/// Decodes the text after the opening quote and consumes the closing quote; `None` if that is missing.
pub(super) fn read(characters: &mut Peekable<CharIndices<'_>>) -> Option<Quoted> {
    let mut out = Unescaped::default();
    loop {
        match characters.next()?.1 {
            '\'' => {
                out.flush_pending();
                return Some(Quoted {
                    has_bytes: out.has_bytes,
                    is_inexact: out.has_unknown_escape || out.text.contains('\0'),
                    text: out.text,
                });
            }
            '\\' => read_escape(characters, &mut out)?,
            other => out.push(other),
        }
    }
}

/// What follows a backslash (Bash Reference Manual, section 3.1.2.4).
fn read_escape(characters: &mut Peekable<CharIndices<'_>>, out: &mut Unescaped) -> Option<()> {
    let (_, letter) = characters.next()?;
    let mut read_digits = |radix: u32, max_digits: usize, initial_value: u32| {
        let (mut value, mut count) = (initial_value, 0);
        while count < max_digits
            && let Some(digit) = characters.peek().and_then(|(_, next)| next.to_digit(radix))
        {
            value = value.wrapping_mul(radix).wrapping_add(digit);
            count += 1;
            characters.next();
        }
        value
    };
    match letter {
        'n' => out.push('\n'),
        'r' => out.push('\r'),
        't' => out.push('\t'),
        'a' => out.push('\x07'),
        'b' => out.push('\x08'),
        'e' | 'E' => out.push('\x1b'),
        'f' => out.push('\x0c'),
        'v' => out.push('\x0b'),
        'x' => out.push_byte(read_digits(16, 2, 0) as u8),
        'u' => out.push_code_point(read_digits(16, 4, 0)),
        'U' => out.push_code_point(read_digits(16, 8, 0)),
        '0'..='7' => {
            let first = letter.to_digit(8).unwrap_or_default();
            out.push_byte(read_digits(8, 2, first) as u8);
        }
        '\\' | '\'' | '"' | '?' => out.push(letter),
        other => {
            out.has_unknown_escape |= other == 'c';
            out.push('\\');
            out.push(other);
        }
    }
    Some(())
}
