//! Writes a slot such as `{{ row.name | base64 }}`: looks the value up, applies the filters, and escapes the result for
//! the surrounding format: a URL, a header, JSON or XML.

use super::Within;
use super::filter::{BoundFilter, Operation, escape_json};
use crate::cell::{Cell, CellType};
use crate::location::{encode_illegal, encode_value};
use crate::scope::{Bound, Values};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    /// Where the value comes from.
    pub(super) value: Bound,
    pub(super) filters: Vec<BoundFilter>,
    /// The surrounding format, which decides the escaping.
    pub(super) within: Within,
    /// Inside a JSON string or a CDATA section.
    pub(super) quoted: bool,
    /// Whether the template consists of this placeholder alone.
    pub(super) is_whole: bool,
}

impl Slot {
    /// Whether it has the same value for all requests.
    pub(super) fn is_fixed(&self) -> bool {
        matches!(self.value, Bound::Text(_)) && self.filters.iter().all(BoundFilter::is_fixed)
    }

    /// Whether a filter of a fixed slot gets a text that it cannot decode.
    pub(super) fn fails_to_decode(&self) -> bool {
        let mut value = self.value.cell(&Values::NONE);
        self.filters.iter().any(|filter| {
            value = filter.apply(&value, &Values::NONE);
            matches!(filter.operation, Operation::Decode(_)) && value.kind() == CellType::Null
        })
    }

    /// Its value after the filters, without escaping.
    pub(super) fn cell(&self, values: &Values<'_>) -> Cell {
        let disguise = self.first_disguising_filter();
        let (mut value, mut is_secret) = (self.value.cell(values), false);
        for (index, filter) in self.filters.iter().enumerate() {
            is_secret |= disguise == Some(index) && tally_secrets::is_secret(value.text());
            value = filter.apply(&value, values);
        }
        if is_secret {
            tally_secrets::learn_token(value.text());
        }
        value
    }

    /// The filter from which on masking would not recognise a secret in a variable. It sees through a single encoding,
    /// and a hash reveals nothing, so the usual placeholders cost no search.
    fn first_disguising_filter(&self) -> Option<usize> {
        if !matches!(
            self.value,
            Bound::Variable(_) | Bound::Column(_) | Bound::Captured
        ) || self.filters.iter().any(BoundFilter::is_hash)
        {
            return None;
        }
        let operations = self.filters.iter().map(|filter| filter.operation).enumerate();
        let mut changes = operations.filter(|(_, operation)| {
            matches!(
                operation,
                Operation::Encode(_) | Operation::Decode(_) | Operation::Slice(..)
            )
        });
        let (index, first) = changes.next()?;
        (!matches!(first, Operation::Encode(_)) || changes.next().is_some()).then_some(index)
    }

    /// Whether `text` is the body itself, and not a value in it.
    fn is_document(&self, text: &str) -> bool {
        self.is_whole
            && match self.within {
                Within::Json => text.trim_start().starts_with(['{', '[']),
                Within::Xml => text.trim_start().starts_with('<') && text.trim_end().ends_with('>'),
                // Fixed text stays a value even with a `=`: it may be an environment variable in a database's URL.
                Within::Form => text.contains('=') && !matches!(self.value, Bound::Text(_)),
                Within::Url | Within::Header | Within::Text => false,
            }
    }

    pub(super) fn write(&self, values: &Values<'_>, out: &mut String) {
        let is_bare_id_or_number = matches!(self.value, Bound::Id | Bound::Number) && self.filters.is_empty();
        let needs_json_quotes = || self.within == Within::Json && !self.quoted && self.value == Bound::Id;
        // Ids and numbers contain nothing to escape.
        if is_bare_id_or_number && !needs_json_quotes() {
            return self.value.write(values, out);
        }
        // An unfiltered variable or column is borrowed, which saves a copy per request.
        let owned;
        let cell = match self.value {
            Bound::Variable(index) if self.filters.is_empty() && index < values.variables.len() => {
                &values.variables[index]
            }
            Bound::Column(index) if self.filters.is_empty() && index < values.row.len() => &values.row[index],
            _ => {
                owned = self.cell(values);
                &owned
            }
        };
        let text = cell.text();
        // A filter such as `url` replaces the escaping of the context, unless a hash was taken of its result.
        let mut filters_after_last_hash = self.filters.iter().rev().take_while(|filter| !filter.is_hash());
        let is_escaped = filters_after_last_hash.any(BoundFilter::overrides_escaping);
        match self.within {
            Within::Header => out.extend(text.chars().map(|c| if breaks_header(c) { ' ' } else { c })),
            Within::Url if is_escaped => out.push_str(&encode_illegal(text)),
            _ if is_escaped || self.is_document(text) => out.push_str(text),
            Within::Text => out.push_str(text),
            Within::Url | Within::Form => out.push_str(&encode_value(text)),
            // `]]>` would end the CDATA section, so it is split across two sections.
            Within::Xml if self.quoted => out.push_str(&text.replace("]]>", "]]]]><![CDATA[>")),
            Within::Xml => escape_xml(text, out),
            Within::Json if self.quoted => out.push_str(&escape_json(text)),
            Within::Json => out.push_str(&cell.to_json()),
        }
    }
}

/// Whether a header value may not contain `c` (RFC 9110, section 5.5).
pub(super) fn breaks_header(c: char) -> bool {
    c.is_ascii_control() && c != '\t'
}

/// Escapes text for content and attributes alike. Parsers normalize literal tabs and line breaks, so these become references too.
fn escape_xml(text: &str, out: &mut String) {
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' | '\'' | '\t' | '\n' | '\r' => out.push_str(&format!("&#{};", u32::from(c))),
            _ => out.push(c),
        }
    }
}
