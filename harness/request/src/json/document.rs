//! A JSON text with the position of each of its values, so that any number of paths can be followed after one scan.

use std::borrow::Cow;

use super::scan::{Index, ScanError, Token, scan};
use super::{Json, Kind};

/// A valid JSON text and its index.
#[derive(Clone, Debug)]
pub(crate) struct Document {
    text: String,
    index: Index,
}

impl Document {
    /// Validates and indexes `text`.
    pub(crate) fn parse(text: impl AsRef<str> + Into<String>) -> Result<Self, ScanError> {
        let index = scan(text.as_ref().as_bytes())?;
        Ok(Self {
            text: text.into(),
            index,
        })
    }

    pub(crate) const fn root(&self) -> Node<'_> {
        Node {
            document: self,
            at: 0,
        }
    }

    /// See [`Index::is_extreme`].
    pub(crate) const fn is_extreme(&self) -> bool {
        self.index.is_extreme
    }
}

/// A value in a [`Document`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Node<'a> {
    document: &'a Document,
    /// The position of its token.
    at: u32,
}

impl<'a> Node<'a> {
    fn token(self) -> Token {
        self.document.index.tokens[self.at as usize]
    }

    const fn moved_to(self, at: u32) -> Self {
        Self { at, ..self }
    }

    /// As the service wrote it.
    pub(crate) fn json(self) -> Json<'a> {
        let Token { start, end, .. } = self.token();
        Json(&self.document.text[start as usize..end as usize])
    }

    /// The first byte of its text, which shows its type.
    pub(crate) fn first_byte(self) -> u8 {
        self.token().first_byte
    }

    pub(crate) fn is_array(self) -> bool {
        self.first_byte() == b'['
    }

    pub(crate) fn is_object(self) -> bool {
        self.first_byte() == b'{'
    }

    /// The content of a string; empty for any other value.
    pub(crate) fn string(self) -> Cow<'a, str> {
        let json = self.json();
        if self.first_byte() == b'"' && !self.token().has_escape {
            return json.0[1..json.0.len() - 1].into();
        }
        match json.kind() {
            Kind::String(text) => text,
            _ => "".into(),
        }
    }

    /// Whether this string has the content `text`.
    fn spells(self, text: &str) -> bool {
        let token = self.token();
        let has_other_length = !token.has_escape && (token.end - token.start) as usize != text.len() + 2;
        !has_other_length && self.string() == text
    }

    /// The elements of an array, or the values of an object, in the order of the text and with any that a later one of the same
    /// name replaces.
    pub(crate) fn written_children(self) -> impl Iterator<Item = Self> {
        // In an object, the token of a name precedes each value.
        let name_tokens = u32::from(self.is_object());
        let (mut at, end) = (self.at + 1, self.token().next);
        std::iter::from_fn(move || {
            let child = (at < end).then(|| self.moved_to(at + name_tokens))?;
            at = child.token().next;
            Some(child)
        })
    }

    /// The name of this value of an object.
    const fn name(self) -> Self {
        self.moved_to(self.at - 1)
    }

    /// The member of an object. Of several with one name the last counts, as in JavaScript.
    pub(crate) fn member(self, name: &str) -> Option<Self> {
        let values = self.is_object().then(|| self.written_children())?;
        values.filter(|value| value.name().spells(name)).last()
    }

    /// The element of an array. A negative `index` counts from the end.
    pub(crate) fn element(self, index: i64) -> Option<Self> {
        let mut elements = self.is_array().then(|| self.written_children())?;
        let from_start = if index < 0 {
            index + self.written_children().count() as i64
        } else {
            index
        };
        elements.nth(from_start.try_into().ok()?)
    }

    /// The elements of an array, or the members of an object in the order of their names.
    pub(crate) fn children(self) -> Vec<Self> {
        let mut children: Vec<Self> = self.written_children().collect();
        if self.is_object() {
            // The sort is stable, so the last of one name comes first, and stays.
            children.reverse();
            children.sort_by_key(|value| value.name().string());
            children.dedup_by_key(|value| value.name().string());
        }
        children
    }
}
