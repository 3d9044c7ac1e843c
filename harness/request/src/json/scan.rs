//! Validates a JSON text (RFC 8259) and notes where each value is, in one pass and without recursion.
//!
//! `serde_json` tells no positions, so it would have to read a container again for each step of each path.

use super::MAX_DEPTH;

/// A number with fewer digits before its point, and at most two in its exponent, is a finite float.
const SAFE_DIGITS: usize = 200;

/// Why a text has no index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScanError {
    NotJson,
    /// Its offsets do not fit in 32 bits.
    TooLong,
}

/// A value, or the name of a member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Token {
    /// Its range in the text.
    pub(super) start: u32,
    pub(super) end: u32,
    /// The position of the first token that is not part of it.
    pub(super) next: u32,
    pub(super) first_byte: u8,
    /// Whether it is a string with a backslash.
    pub(super) has_escape: bool,
}

/// The tokens of a text, in the order in which they begin.
#[derive(Clone, Debug)]
pub(super) struct Index {
    pub(super) tokens: Vec<Token>,
    /// Whether it may be beyond what RFC 8259 calls interoperable: nested [`MAX_DEPTH`] deep, or with half a surrogate pair, or
    /// with a number that is too large for a float.
    pub(super) is_extreme: bool,
}

pub(super) fn scan(text: &[u8]) -> Result<Index, ScanError> {
    u32::try_from(text.len()).map_err(|_| ScanError::TooLong)?;
    let mut scanner = Scanner {
        text,
        index: Index {
            // A typical response has a token for every 6 to 10 bytes.
            tokens: Vec::with_capacity(text.len() / 6 + 1),
            is_extreme: false,
        },
    };
    scanner.document().ok_or(ScanError::NotJson)?;
    Ok(scanner.index)
}

/// Validates many short texts, with one buffer for all their tokens.
#[derive(Debug, Default)]
pub(crate) struct Validator(Vec<Token>);

impl Validator {
    pub(crate) fn accepts(&mut self, text: &str) -> bool {
        self.0.clear();
        let index = Index {
            tokens: std::mem::take(&mut self.0),
            is_extreme: false,
        };
        let text = text.as_bytes();
        let mut scanner = Scanner { text, index };
        let is_valid = u32::try_from(text.len()).is_ok() && scanner.document().is_some();
        self.0 = scanner.index.tokens;
        is_valid
    }
}

/// Each method takes the offset at which its part begins, and returns the offset after it; none if the text is invalid.
struct Scanner<'a> {
    text: &'a [u8],
    index: Index,
}

impl Scanner<'_> {
    fn document(&mut self) -> Option<()> {
        // The innermost open container, and its closing bracket. While one is open, its `next` is the one around it.
        let (mut container, mut closer, mut depth) = (0, 0, 0);
        let mut at = 0;
        loop {
            at = self.blanks(at);
            if let opener @ (b'[' | b'{') = *self.text.get(at)? {
                self.push(at, at, false);
                let opened = self.index.tokens.len() - 1;
                self.index.tokens[opened].next = container as u32;
                (container, closer, depth) = (opened, closer_of(opener), depth + 1);
                self.index.is_extreme |= depth >= MAX_DEPTH;
                at = self.blanks(at + 1);
                if *self.text.get(at)? != closer {
                    at = self.name_if(closer == b'}', at)?;
                    continue;
                }
            } else {
                at = self.scalar(at)?;
            }

            // After a value, containers close until a comma announces the next.
            loop {
                at = self.blanks(at);
                if depth == 0 {
                    return (at == self.text.len()).then_some(());
                }
                let byte = *self.text.get(at)?;
                at += 1;
                if byte == b',' {
                    at = self.name_if(closer == b'}', at)?;
                    break;
                } else if byte != closer {
                    return None;
                }
                let next = self.index.tokens.len() as u32;
                let closed = &mut self.index.tokens[container];
                closed.end = at as u32;
                container = std::mem::replace(&mut closed.next, next) as usize;
                (closer, depth) = (closer_of(self.index.tokens[container].first_byte), depth - 1);
            }
        }
    }

    #[inline]
    fn push(&mut self, start: usize, end: usize, has_escape: bool) {
        self.index.tokens.push(Token {
            start: start as u32,
            end: end as u32,
            next: self.index.tokens.len() as u32 + 1,
            first_byte: self.text[start],
            has_escape,
        });
    }

    #[inline]
    fn blanks(&self, mut at: usize) -> usize {
        while let Some(b' ' | b'\n' | b'\t' | b'\r') = self.text.get(at) {
            at += 1;
        }
        at
    }

    /// In an object: the name of a member, and its colon.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "as for `string`")]
    fn name_if(&mut self, is_in_object: bool, at: usize) -> Option<usize> {
        if !is_in_object {
            return Some(at);
        }
        let at = self.blanks(at);
        if *self.text.get(at)? != b'"' {
            return None;
        }
        let end = self.string(at)?;
        let colon = self.blanks(end);
        (*self.text.get(colon)? == b':').then_some(colon + 1)
    }

    #[inline]
    fn scalar(&mut self, start: usize) -> Option<usize> {
        let end = match &self.text[start..] {
            [b'"', ..] => return self.string(start),
            [b't', b'r', b'u', b'e', ..] | [b'n', b'u', b'l', b'l', ..] => start + 4,
            [b'f', b'a', b'l', b's', b'e', ..] => start + 5,
            [b'-', ..] => self.unsigned_number(start + 1)?,
            _ => self.unsigned_number(start)?,
        };
        self.push(start, end, false);
        Some(end)
    }

    #[inline]
    fn unsigned_number(&mut self, start: usize) -> Option<usize> {
        let mut at = self.digits(start)?;
        if self.text[start] == b'0' && at > start + 1 {
            return None;
        }
        self.index.is_extreme |= at - start >= SAFE_DIGITS;
        if self.text.get(at) == Some(&b'.') {
            at = self.digits(at + 1)?;
        }
        if let Some(b'e' | b'E') = self.text.get(at) {
            let exponent = at + 1 + usize::from(matches!(self.text.get(at + 1), Some(b'+' | b'-')));
            at = self.digits(exponent)?;
            self.index.is_extreme |= at - exponent > 2;
        }
        Some(at)
    }

    /// One or more digits.
    #[inline]
    fn digits(&self, start: usize) -> Option<usize> {
        let mut at = start;
        while let Some(b'0'..=b'9') = self.text.get(at) {
            at += 1;
        }
        (at > start).then_some(at)
    }

    #[inline(always)]
    #[expect(
        clippy::inline_always,
        reason = "most tokens are short strings, for which the call costs as much as the scan"
    )]
    fn string(&mut self, start: usize) -> Option<usize> {
        let (mut at, mut has_escape) = (start + 1, false);
        loop {
            at = self.plain_characters(at);
            match self.text.get(at)? {
                b'"' => break,
                b'\\' => (at, has_escape) = (self.escape(at)?, true),
                _ => return None,
            }
        }
        self.push(start, at + 1, has_escape);
        Some(at + 1)
    }

    /// Everything up to a quote, a backslash or a control character.
    #[inline]
    fn plain_characters(&self, mut at: usize) -> usize {
        const ONES: u64 = u64::from_le_bytes([1; 8]);
        // Sets the high bit of each byte that is below `limit`. A borrow can set it wrongly only after the first such byte.
        let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES << 7);
        let equal = |word: u64, byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
        while let Some(bytes) = self.text[at..].first_chunk() {
            let word = u64::from_le_bytes(*bytes);
            let special = equal(word, b'"') | equal(word, b'\\') | below(word, 0x20);
            if special != 0 {
                return at + special.trailing_zeros() as usize / 8;
            }
            at += 8;
        }
        let is_plain = |byte: &&u8| !matches!(byte, b'"' | b'\\' | ..0x20);
        at + self.text[at..].iter().take_while(is_plain).count()
    }

    fn escape(&mut self, at: usize) -> Option<usize> {
        if b"\"\\/bfnrt".contains(self.text.get(at + 1)?) {
            return Some(at + 2);
        }
        match self.code_unit(at)? {
            0xd800..0xdc00 if matches!(self.code_unit(at + 6), Some(0xdc00..0xe000)) => return Some(at + 12),
            0xd800..0xe000 => self.index.is_extreme = true,
            _ => {}
        }
        Some(at + 6)
    }

    /// The value of the escape `\uXXXX` at `at`.
    fn code_unit(&self, at: usize) -> Option<u32> {
        let digits = self.text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0, |unit, digit| {
            Some(unit * 16 + char::from(*digit).to_digit(16)?)
        })
    }
}

const fn closer_of(opener: u8) -> u8 {
    if opener == b'[' { b']' } else { b'}' }
}
