//! What is wrong with a file, where, and what helps.

use std::fmt;

/// A place in a file that is unreadable or ambiguous.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableError {
    /// The file, as it was named when it was opened.
    pub file: Option<String>,
    /// Line, from 1.
    pub line: Option<u64>,
    /// Name of the column.
    pub column: Option<String>,
    /// What is wrong.
    pub message: String,
    /// What to do about it.
    pub help: String,
}

impl TableError {
    /// An error with advice on how to fix it; `help` may be empty.
    pub fn new(message: impl Into<String>, help: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            help: help.into(),
            ..Self::default()
        }
    }

    /// With its line.
    pub fn at_line(mut self, line: u64) -> Self {
        self.line = Some(line);
        self
    }

    /// With the name of its column.
    pub fn in_column(mut self, name: &str) -> Self {
        self.column = Some(name.to_owned());
        self
    }

    /// With its file.
    pub fn in_file(mut self, file: Option<&str>) -> Self {
        self.file = file.map(str::to_owned);
        self
    }
}

impl fmt::Display for TableError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(file) = &self.file {
            write!(f, "{file}: ")?;
        }
        match (self.line, &self.column) {
            (Some(line), Some(column)) => write!(f, "line {line}, column {}: ", quoted(column))?,
            (Some(line), None) => write!(f, "line {line}: ")?,
            (None, Some(column)) => write!(f, "column {}: ", quoted(column))?,
            (None, None) => {}
        }
        f.write_str(&self.message)?;
        if !self.help.is_empty() {
            write!(f, "; {}", self.help)?;
        }
        Ok(())
    }
}

impl std::error::Error for TableError {}

pub(crate) fn unreadable(error: std::io::Error) -> TableError {
    TableError::new(format!("cannot be read: {error}"), "")
}

/// The longest piece of a file that a message repeats, in characters.
const MAX_QUOTED_CHARS: usize = 60;

/// Quotes text from the file for a message: escaped, and shortened if it is long.
pub(crate) fn quoted(text: &str) -> String {
    let shown: String = text.chars().take(MAX_QUOTED_CHARS).collect();
    let ellipsis = if shown.len() < text.len() { "..." } else { "" };
    format!("`{}{ellipsis}`", shown.escape_debug())
}
