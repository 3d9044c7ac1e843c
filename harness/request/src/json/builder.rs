//! Writes a JSON text together with its index, so that nothing in it is scanned twice.

use serde_json::Value;

use super::document::Document;
use super::scan::{Index, ScanError, Token, scan_from};

/// The caller writes the commas and colons, with [`Self::punctuate`].
#[derive(Debug)]
pub(crate) struct Builder {
    text: String,
    index: Index,
    /// The tokens of the containers that are not closed yet.
    open: Vec<usize>,
}

impl Builder {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self {
            text: String::with_capacity(bytes),
            index: Index::for_length(bytes),
            open: Vec::new(),
        }
    }

    #[inline]
    pub(crate) fn punctuate(&mut self, mark: char) {
        self.text.push(mark);
    }

    /// Appends `json`, which is a bracket or a scalar without a backslash.
    #[inline]
    pub(crate) fn literal(&mut self, json: &str) {
        let start = self.text.len();
        self.text.push_str(json);
        self.note(start, false);
    }

    /// Notes the token that reaches from `start` to the end of the text.
    #[inline]
    fn note(&mut self, start: usize, has_escape: bool) {
        self.index.tokens.push(Token {
            start: start as u32,
            end: self.text.len() as u32,
            next: self.index.tokens.len() as u32 + 1,
            first_byte: self.text.as_bytes()[start],
            has_escape,
        });
    }

    pub(crate) fn open(&mut self, bracket: &str) {
        self.open.push(self.index.tokens.len());
        self.literal(bracket);
    }

    pub(crate) fn close(&mut self, bracket: char) {
        self.text.push(bracket);
        let next = self.index.tokens.len() as u32;
        if let Some(opened) = self.open.pop() {
            let token = &mut self.index.tokens[opened];
            (token.end, token.next) = (self.text.len() as u32, next);
        }
    }

    /// Appends `text` as a string.
    pub(crate) fn string(&mut self, text: &str) {
        let start = self.text.len();
        let has_escape = text.bytes().any(|byte| matches!(byte, b'"' | b'\\' | ..0x20));
        if has_escape {
            self.text.push_str(&Value::from(text).to_string());
        } else {
            self.text.extend(["\"", text, "\""]);
        }
        self.note(start, has_escape);
    }

    /// Appends `text` as it is if it is JSON, and otherwise as a string.
    pub(crate) fn json_or_string(&mut self, text: &str) {
        let (start, tokens, is_extreme) = (self.text.len(), self.index.tokens.len(), self.index.is_extreme);
        self.text.push_str(text);
        if scan_from(self.text.as_bytes(), start, self.open.len(), &mut self.index).is_err() {
            self.text.truncate(start);
            self.index.tokens.truncate(tokens);
            self.index.is_extreme = is_extreme;
            self.string(text);
        }
    }

    pub(crate) fn finish(self) -> Result<Document, ScanError> {
        let Self { text, index, .. } = self;
        u32::try_from(text.len()).map_err(|_| ScanError::TooLong)?;
        Ok(Document { text, index })
    }
}
