//! Binds a template before the load starts, and renders it for each request.
//!
//! Binding turns a placeholder with a constant value, such as `{{ env.TOKEN }}`, into literal text. Any other, such as
//! `{{ id }}`, becomes a slot, which is filled in when the template is written.

use std::sync::Arc;

use bytes::Bytes;

use super::filter::Operation;
use super::slot::Slot;
use super::{Part, Template, Within, has_default};
use crate::cell::{Cell, CellType};
use crate::error::ParseError;
use crate::generated::MIN_MARK_LENGTH;
use crate::location::encode_illegal;
use crate::scope::{Bound, Name, Scope, Values};

impl Template {
    /// Resolves the names that are the same for all requests.
    ///
    /// # Errors
    /// If it contains an unknown name.
    pub fn bind(&self, scope: &Scope, within: Within) -> Result<BoundTemplate, ParseError> {
        let mut bound = BoundTemplate::from_pieces(Vec::with_capacity(self.parts.len()));
        let mut quotes = QuoteTracker::default();
        let is_one_value = self.is_one_value();

        for (index, part) in self.parts.iter().enumerate() {
            let (name, filters, start, end) = match part {
                Part::Value {
                    name,
                    filters,
                    start,
                    end,
                } => (name, filters, *start, *end),
                Part::Literal(text) if within == Within::Url => {
                    // A fragment is never sent, so the template ends at its first `#`.
                    let before_fragment = text.split('#').next().unwrap_or_default();
                    let encoded = encode_illegal(before_fragment);
                    bound.push_literal(if encoded == text.as_str() {
                        Arc::clone(text)
                    } else {
                        Arc::new(encoded.into_owned())
                    });
                    if text.contains('#') {
                        break;
                    }
                    continue;
                }
                Part::Literal(text) => {
                    quotes.advance(text, within);
                    bound.push_literal(Arc::clone(text));
                    continue;
                }
            };

            // A value that is the whole path or URL is escaped differently, so it stays a slot even if it is constant.
            let is_whole_url = within == Within::Url && index == 0 && self.starts_with_url();
            let is_unset_variable =
                matches!(name, Name::Environment(name) if !scope.environment.contains_key(name));
            let value = if is_unset_variable && has_default(filters) && !scope.allows_unset_environment {
                // The `default` filter replaces an empty value.
                Bound::Text(String::new())
            } else if is_unset_variable && is_whole_url && scope.allows_unset_environment {
                // Nothing will be sent, but the stand-in for the unset variable must be a valid path.
                Bound::Text("/".to_owned())
            } else {
                name.bind(scope, start, end)?
            };
            let slot = Slot {
                value,
                filters: filters
                    .iter()
                    .map(|filter| filter.bind(scope))
                    .collect::<Result<_, _>>()?,
                within,
                quoted: quotes.quoted,
                is_whole: is_one_value,
            };
            if is_whole_url || !slot.is_fixed() {
                bound.pieces.push(Piece::Slot(slot));
                continue;
            }

            if !is_unset_variable && slot.fails_to_decode() {
                return Err(ParseError::new(
                    start,
                    end,
                    format!("`{}` cannot be decoded", &self.text[start..end]),
                    "give it a value in the encoding that the filter names, without a prefix such as `whsec_`",
                ));
            }
            // A lone constant keeps its type, so that a digest stays bytes and a string of digits stays a string.
            let kind = slot.cell(&Values::NONE).kind();
            if self.parts.len() == 1 && matches!(kind, CellType::Bytes | CellType::String) {
                bound.fixed_type = kind;
            }
            let mut text = String::new();
            slot.write(&Values::NONE, &mut text);
            bound.push_literal(Arc::new(text));
        }
        Ok(bound)
    }
}

/// Tracks whether the next value is inside a JSON string or a CDATA section.
#[derive(Default)]
struct QuoteTracker {
    quoted: bool,
    escaped: bool,
}

impl QuoteTracker {
    fn advance(&mut self, text: &str, within: Within) {
        if within == Within::Xml {
            match (text.rfind("<![CDATA["), text.rfind("]]>")) {
                (None, None) => {}
                // The later marker decides; `None` is less than any position.
                (last_open, last_close) => self.quoted = last_open > last_close,
            }
            return;
        }
        for byte in text.bytes() {
            match byte {
                _ if self.escaped => self.escaped = false,
                b'\\' if self.quoted => self.escaped = true,
                b'"' => self.quoted = !self.quoted,
                _ => {}
            }
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Literal(Arc<String>),
    Slot(Slot),
}

/// A template with everything resolved except the per-request values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundTemplate {
    pieces: Vec<Piece>,
    /// The type that [`Self::cell`] gives the text, unless the template is a single slot.
    fixed_type: CellType,
}

impl BoundTemplate {
    const fn from_pieces(pieces: Vec<Piece>) -> Self {
        Self {
            pieces,
            fixed_type: CellType::Untyped,
        }
    }

    fn push_literal(&mut self, text: Arc<String>) {
        match self.pieces.last_mut() {
            Some(Piece::Literal(before)) => Arc::make_mut(before).push_str(&text),
            _ => self.pieces.push(Piece::Literal(text)),
        }
    }

    /// Appends the text for a request.
    pub fn write(&self, values: &Values<'_>, out: &mut String) {
        for piece in &self.pieces {
            match piece {
                Piece::Literal(text) => out.push_str(text),
                Piece::Slot(slot) => slot.write(values, out),
            }
        }
    }

    /// The text as the value of a variable. A lone placeholder keeps its type.
    pub fn cell(&self, values: &Values<'_>) -> Cell {
        if let [Piece::Slot(slot)] = &self.pieces[..] {
            return slot.cell(values);
        }
        let mut text = String::new();
        self.write(values, &mut text);
        Cell::new(text, self.fixed_type)
    }

    /// The [marks](crate::Generator::is_mark) that it sends: those that it generates, and the values of the variables with these
    /// indices.
    pub(crate) fn marks<'a>(
        &'a self,
        values: &'a Values<'a>,
        variables: &'a [usize],
    ) -> impl Iterator<Item = String> {
        self.pieces.iter().filter_map(move |piece| {
            let Piece::Slot(Slot { value, .. }) = piece else {
                return None;
            };
            let is_mark = match value {
                Bound::Generated(generator, _) => generator.is_mark(),
                Bound::Variable(index) => variables.contains(index),
                _ => false,
            };
            is_mark.then(|| {
                let mut mark = String::new();
                value.write(values, &mut mark);
                // A service may show only the beginning of a long text.
                if mark.bytes().all(|byte| byte.is_ascii_lowercase()) {
                    mark.truncate(MIN_MARK_LENGTH);
                }
                mark
            })
        })
    }

    /// Splits a URL template that begins with a whole path or URL, such as `{{ captured }}?full=1`, into that value and the
    /// rest. If `captures_url` says that the captured value is a URL, a slash before it is ignored.
    pub(crate) fn split_leading_url(&self, captures_url: bool) -> Option<(Self, Self)> {
        let (slot, rest) = match &self.pieces[..] {
            [Piece::Slot(slot), rest @ ..] => (slot, rest),
            [Piece::Literal(slash), Piece::Slot(slot), rest @ ..]
                if **slash == "/" && captures_url && slot.value == Bound::Captured =>
            {
                (slot, rest)
            }
            _ => return None,
        };
        let is_encoded = slot.filters.iter().any(|filter| {
            matches!(
                filter.operation,
                Operation::Encode(_) | Operation::Url | Operation::Json
            )
        });
        // Neither an encoded value nor a whole row, which is a JSON object, can be a URL.
        if is_encoded || matches!(slot.value, Bound::Row(_)) {
            return None;
        }
        let unescaped = Slot {
            within: Within::Text,
            ..slot.clone()
        };
        Some((
            Self::from_pieces(vec![Piece::Slot(unescaped)]),
            Self::from_pieces(rest.to_vec()),
        ))
    }

    /// Whether it begins with a value that the user gave, and that no response can change.
    pub(crate) fn starts_with_user_supplied_value(&self) -> bool {
        matches!(
            self.pieces.first(),
            Some(Piece::Slot(Slot {
                value: Bound::Column(_) | Bound::Text(_) | Bound::Generated(..),
                ..
            }))
        )
    }

    /// Whether a URL template percent-encodes `{{ captured }}` into a segment of its path.
    pub(crate) fn has_captured_segment(&self) -> bool {
        let starts_query = |piece: &Piece| matches!(piece, Piece::Literal(text) if text.contains('?'));
        let mut path = self.pieces.iter().take_while(|piece| !starts_query(piece));
        path.any(|piece| match piece {
            Piece::Slot(slot) => slot.value == Bound::Captured && slot.filters.is_empty(),
            Piece::Literal(_) => false,
        })
    }

    /// The text for a request as one argument of a command; none if it is a null cell.
    pub fn argument<'a>(&'a self, values: &Values<'_>, buffer: &'a mut String) -> Option<&'a str> {
        match &self.pieces[..] {
            [Piece::Literal(text)] => Some(text.as_str()),
            [Piece::Slot(slot)] if slot.value.kind(values) == CellType::Null => None,
            _ => {
                buffer.clear();
                self.write(values, buffer);
                Some(buffer)
            }
        }
    }

    /// [`Self::fixed`] without a copy, unless it is empty.
    pub(crate) fn shared(&self) -> Option<Bytes> {
        struct Text(Arc<String>);
        impl AsRef<[u8]> for Text {
            fn as_ref(&self) -> &[u8] {
                self.0.as_bytes()
            }
        }
        match &self.pieces[..] {
            [Piece::Literal(text)] => Some(Bytes::from_owner(Text(Arc::clone(text)))),
            _ => None,
        }
    }

    /// The text, if it is the same for all requests.
    pub fn fixed(&self) -> Option<&str> {
        match &self.pieces[..] {
            [] => Some(""),
            [Piece::Literal(text)] => Some(text.as_str()),
            _ => None,
        }
    }
}
