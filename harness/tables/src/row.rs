//! One row of a table: its fields as text, as numbers and as counts.

use std::borrow::Cow;

use csv::ByteRecord;

use crate::error::{TableError, quoted};
use crate::number::{Decimals, Reading, reading};
use crate::records::trimmed;
use crate::text::not_text;

/// A row that owns its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The line it begins in, from 1.
    pub line: u64,
    /// One text for each column that is known so far.
    pub fields: Vec<String>,
    /// In JSON Lines, the type of each field; otherwise empty.
    pub types: Vec<JsonType>,
}

/// The type of a field in JSON Lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JsonType {
    /// The object lacks the key; the text is empty.
    #[default]
    Missing,
    /// `null`; the text is empty.
    Null,
    /// The text is the string's content.
    String,
    /// A number, boolean, array or object; the text is its JSON.
    Other,
}

/// The row of a table that was read last. Columns are numbers from [`crate::Table::column`].
#[derive(Clone, Copy, Debug)]
pub struct Record<'t> {
    pub(crate) line: u64,
    pub(crate) fields: &'t ByteRecord,
    pub(crate) headers: &'t [String],
    pub(crate) file: Option<&'t str>,
    pub(crate) decimals: Decimals,
    /// For each field, how many bytes at its start were quoted; none in JSON Lines, where all are.
    pub(crate) quoted_lengths: Option<&'t [usize]>,
}

impl<'t> Record<'t> {
    /// The line it begins in, from 1.
    pub const fn line(&self) -> u64 {
        self.line
    }

    /// A problem with a field of this row.
    pub fn problem(&self, column: usize, message: impl Into<String>, help: impl Into<String>) -> TableError {
        let name = self.headers.get(column).filter(|name| !name.is_empty());
        let name = name.map_or_else(|| format!("number {}", column + 1), String::clone);
        TableError::new(message, help)
            .at_line(self.line)
            .in_column(&name)
            .in_file(self.file)
    }

    /// The bytes of a field without blanks at its ends; nothing where the row is shorter than the header.
    fn bytes(&self, column: usize) -> &'t [u8] {
        self.fields.get(column).unwrap_or_default().trim_ascii()
    }

    /// The text of a field, without the blanks around it unless they are quoted.
    ///
    /// # Errors
    /// If it is not UTF-8.
    pub fn text(&self, column: usize) -> Result<Cow<'t, str>, TableError> {
        let field = self.fields.get(column).unwrap_or_default();
        let quoted_length = match self.quoted_lengths {
            Some(lengths) => lengths.get(column).copied().unwrap_or(0),
            None => field.len(),
        };
        self.decode(column, trimmed(field, quoted_length))
    }

    fn decode(&self, column: usize, bytes: &'t [u8]) -> Result<Cow<'t, str>, TableError> {
        str::from_utf8(bytes).map(Cow::Borrowed).map_err(|_| {
            let TableError { message, help, .. } = not_text();
            self.problem(column, message, help)
        })
    }

    /// The number in a field.
    ///
    /// # Errors
    /// If the field is not a number, or is ambiguous.
    pub fn number(&self, column: usize) -> Result<f64, TableError> {
        let text = self.decode(column, self.bytes(column))?;
        let Some(reading) = reading(&text) else {
            return Err(self.type_error(column, &text, "a number"));
        };
        self.decimals.value(&text, reading).ok_or_else(|| {
            let message = format!("{} can be {}", quoted(&text), describe_readings(reading));
            self.problem(
                column,
                message,
                "write the thousands without a mark, or one more decimal",
            )
        })
    }

    /// The non-negative integer in a field, which may be written `363.0` or `3.63E+02`.
    ///
    /// # Errors
    /// If the field is not such a number.
    pub fn count(&self, column: usize) -> Result<u64, TableError> {
        let bytes = self.bytes(column);
        // The common case: plain digits, of which 18 cannot overflow.
        if (1..=18).contains(&bytes.len()) && bytes.iter().all(u8::is_ascii_digit) {
            return Ok(bytes
                .iter()
                .fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0')));
        }
        let text = self.decode(column, bytes)?;
        // From 2^53 on, an `f64` no longer holds every whole number.
        let is_count = |value: &f64| *value >= 0.0 && value.fract() == 0.0 && *value < 2_f64.powi(53);
        // An ambiguous separator is taken to separate thousands, because a count has no decimals.
        let value = reading(&text).and_then(|reading| match (self.decimals.value(&text, reading), reading) {
            (None, Reading::Ambiguous { thousands, .. }) => Some(thousands),
            (value, _) => value,
        });
        match value.filter(is_count) {
            Some(value) => Ok(value as u64),
            None => Err(self.type_error(column, &text, "a whole number from 0")),
        }
    }

    fn type_error(&self, column: usize, text: &str, expected: &str) -> TableError {
        if text.is_empty() {
            return self.problem(
                column,
                format!("this is empty, not {expected}"),
                "fill it in, or leave out the row",
            );
        }
        self.problem(
            column,
            format!("{} is not {expected}", quoted(text)),
            "correct it, or leave out the row",
        )
    }
}

fn describe_readings(reading: Reading) -> String {
    match reading {
        Reading::Unambiguous(value) => value.to_string(),
        Reading::Ambiguous { decimal, thousands } => format!("{thousands} or {decimal}"),
    }
}
