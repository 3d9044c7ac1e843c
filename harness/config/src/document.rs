//! A TOML document as a tree in which every value knows its place in the file.

use tally_base::{Diagnostic, Span};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::diagnose::{Diagnostics, Place};

/// The whole file.
#[derive(Clone, Debug)]
pub(crate) struct Document {
    pub(crate) entries: Vec<Entry>,
}

/// A key and its value.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The key, as written.
    pub key: String,
    /// Where the key is.
    pub key_place: Place,
    /// The value.
    pub node: Node,
}

/// A value and its place.
#[derive(Clone, Debug)]
pub struct Node {
    /// Where it is.
    pub place: Place,
    pub value: Value,
}

/// A TOML value.
#[derive(Clone, Debug)]
pub enum Value {
    /// A string. `start` is its position in the file if it is written there without escapes.
    Text {
        text: String,
        start: Option<usize>,
    },
    Integer(i64),
    /// An integer that does not fit `i64`, as written.
    HugeInteger(String),
    Float(f64),
    Boolean(bool),
    Datetime,
    Array(Vec<Node>),
    Table(Vec<Entry>),
}

impl Value {
    /// The name of the value's type with an article, for messages: "a string".
    pub(crate) const fn describe(&self) -> &'static str {
        match self {
            Self::Text { .. } => "a string",
            Self::Integer(_) | Self::HugeInteger(_) => "an integer",
            Self::Float(_) => "a number",
            Self::Boolean(_) => "true or false",
            Self::Datetime => "a date",
            Self::Array(_) => "a list",
            Self::Table(_) => "a table",
        }
    }
}

impl Node {
    /// The string, if it is one.
    pub fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Text { text, .. } => Some(text),
            _ => None,
        }
    }

    /// Replaces its string, if it is one, by the result of `edit`.
    pub(crate) fn edit_text(&mut self, edit: impl FnOnce(&str) -> String) {
        if let Value::Text { text, start } = &mut self.value {
            let edited = edit(text);
            if edited != *text {
                *text = edited;
                // Offsets in the new text no longer match the file.
                *start = None;
            }
        }
    }

    /// All strings in it, at any depth.
    pub(crate) fn texts(&self) -> Vec<&str> {
        match &self.value {
            Value::Array(items) => items.iter().flat_map(Self::texts).collect(),
            Value::Table(entries) => entries.iter().flat_map(|entry| entry.node.texts()).collect(),
            _ => Vec::from_iter(self.text()),
        }
    }

    /// This node, with a number or a boolean converted to a string: `5` becomes `"5"`.
    pub(crate) fn coerced_to_text(&self) -> std::borrow::Cow<'_, Self> {
        let text = match &self.value {
            Value::Integer(number) => number.to_string(),
            // `Debug` keeps the decimal point of `1.0`.
            Value::Float(number) if number.is_finite() => format!("{number:?}"),
            Value::HugeInteger(text) => text.clone(),
            Value::Boolean(flag) => flag.to_string(),
            _ => return std::borrow::Cow::Borrowed(self),
        };
        std::borrow::Cow::Owned(Self {
            place: self.place.clone(),
            value: Value::Text { text, start: None },
        })
    }

    /// The elements of a list; anything else is a list of one.
    pub(crate) fn elements(&self) -> &[Self] {
        match &self.value {
            Value::Array(items) => items,
            _ => std::slice::from_ref(self),
        }
    }

    /// The value of a key of a table.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Value::Table(entries) = &self.value else {
            return None;
        };
        entries
            .iter()
            .find(|entry| entry.key == key)
            .map(|entry| &entry.node)
    }

    /// Reports that it has the wrong type, and returns `None`.
    pub fn wrong_type<T>(&self, help: impl Into<String>, diagnostics: &mut Diagnostics) -> Option<T> {
        let message = format!("this is {}", self.value.describe());
        diagnostics
            .at(&self.place, "F0203", message)
            .label("wrong type")
            .help(help);
        None
    }

    /// Reports a diagnostic about this string at its place in the file.
    pub fn report(&self, diagnostic: Diagnostic, diagnostics: &mut Diagnostics) {
        let span = diagnostic
            .span
            .unwrap_or(Span::new(0, self.text().map_or(0, str::len)));
        let mut draft = diagnostics.at(
            &self.place_of_range(span.start, span.end),
            &diagnostic.code,
            diagnostic.message,
        );
        if let Some(label) = diagnostic.label {
            draft = draft.label(label);
        }
        if let Some(help) = diagnostic.help {
            draft.help(help);
        }
    }

    /// The place of bytes `start..end` of this string, or of the whole string if it has escapes.
    pub(crate) fn place_of_range(&self, start: usize, end: usize) -> Place {
        match &self.value {
            Value::Text {
                start: Some(content_start),
                ..
            } if self.place.span.is_some() => {
                Place::in_file(Span::new(content_start + start, content_start + end))
            }
            _ => self.place.clone(),
        }
    }
}

impl Document {
    /// Reads as much as can be read and reports what cannot.
    pub(crate) fn parse(source: &str, diagnostics: &mut Diagnostics) -> Self {
        let (table, errors) = DeTable::parse_recoverable(source);
        for error in errors {
            let span = error
                .span()
                .map_or(Span::new(0, 0), |span| Span::new(span.start, span.end));
            let message = error.message().lines().next().unwrap_or("not TOML").to_owned();
            diagnostics.push(
                Diagnostic::new("F0101", message)
                    .at(span)
                    .help(syntax_help(source, span)),
            );
        }
        Self {
            entries: convert_table(table.get_ref(), source),
        }
    }
}

/// The help for a line that is not TOML, such as typographic quotes copied from a web page.
fn syntax_help(source: &str, span: Span) -> &'static str {
    let before = source.get(..span.start).unwrap_or_default();
    let line_start = before.rfind('\n').map_or(0, |end| end + 1);
    let line = source
        .get(line_start..)
        .unwrap_or_default()
        .lines()
        .next()
        .unwrap_or_default();
    if line.trim_start().starts_with("```") {
        "this line is a Markdown code fence: remove it"
    } else if line.contains(['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}']) {
        "this line has curly quotes: type straight ones"
    } else if line.contains(|c: char| c.is_whitespace() && !matches!(c, ' ' | '\t')) {
        "this line has a character that only looks like a space, such as a no-break space: type it again"
    } else {
        "the file is TOML: https://toml.io"
    }
}

/// Reads the value of an override: as TOML if possible, otherwise as a string.
pub(crate) fn override_value(key: &str, text: &str) -> Node {
    let place = Place {
        span: None,
        set: Some(format!("{key}={text}")),
    };
    let mut node = match DeValue::parse(text) {
        // No key takes a date, so what looks like one stays a string.
        Ok(value) if !matches!(value.get_ref(), DeValue::Datetime(_)) => convert_value(&value, text),
        _ => Node {
            place: Place::default(),
            value: Value::Text {
                text: text.to_owned(),
                start: None,
            },
        },
    };
    relocate(&mut node, &place);
    node
}

/// Sets the place of `node` and of everything inside it.
fn relocate(node: &mut Node, place: &Place) {
    node.place = place.clone();
    match &mut node.value {
        Value::Text { start, .. } => *start = None,
        Value::Array(items) => items.iter_mut().for_each(|item| relocate(item, place)),
        Value::Table(entries) => {
            for entry in entries {
                entry.key_place = place.clone();
                relocate(&mut entry.node, place);
            }
        }
        Value::Integer(_) | Value::HugeInteger(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime => {
        }
    }
}

fn place_of<T>(spanned: &Spanned<T>) -> Place {
    let span = spanned.span();
    Place::in_file(Span::new(span.start, span.end))
}

fn convert_table(table: &DeTable<'_>, source: &str) -> Vec<Entry> {
    let mut entries: Vec<Entry> = table
        .iter()
        .map(|(key, value)| Entry {
            key: key.get_ref().to_string(),
            key_place: place_of(key),
            node: convert_value(value, source),
        })
        .collect();
    entries.sort_by_key(|entry| entry.key_place.span);
    entries
}

/// Converts a value of the TOML parser. The recursion is bounded, since that parser allows only 80 levels.
fn convert_value(spanned: &Spanned<DeValue<'_>>, source: &str) -> Node {
    let place = place_of(spanned);
    let value = match spanned.get_ref() {
        DeValue::String(text) => {
            let start = place.span.and_then(|span| verbatim_start(source, span, text));
            Value::Text {
                text: text.to_string(),
                start,
            }
        }
        DeValue::Integer(number) => match i64::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) => Value::Integer(number),
            Err(_) => Value::HugeInteger(number.to_string()),
        },
        DeValue::Float(number) => Value::Float(number.as_str().parse().unwrap_or(f64::NAN)),
        DeValue::Boolean(flag) => Value::Boolean(*flag),
        DeValue::Datetime(_) => Value::Datetime,
        DeValue::Array(items) => Value::Array(items.iter().map(|item| convert_value(item, source)).collect()),
        DeValue::Table(table) => Value::Table(convert_table(table, source)),
    };
    Node { place, value }
}

/// Where the content of a quoted string begins; none if it has escapes.
fn verbatim_start(source: &str, span: Span, text: &str) -> Option<usize> {
    let written = source.get(span.start..span.end)?;
    // A TOML string has one or three quotes on each side.
    [1, 3]
        .into_iter()
        .find(|quote_count| {
            written
                .get(*quote_count..)
                .is_some_and(|rest| rest.len() == text.len() + quote_count && rest.starts_with(text))
        })
        .map(|quote_count| span.start + quote_count)
}
