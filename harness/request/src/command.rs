//! Requests that are commands with arguments, separated by `;`, such as those of Redis or SQL statements.
//!
//! The text is split before any value is filled in, so a value can never end an argument or begin a command.

mod parameter;
mod sql;
mod untyped;
mod words;

use serde::{Deserialize, Serialize};

use crate::error::ParseError;
use crate::piece::{leading_placeholder, replace_placeholders};
use crate::template::{Template, Within};

/// The longest text of a request.
const MAX_BYTES: usize = 1 << 20;

/// How the text of a request is split into commands and arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Syntax {
    /// Words between whitespace, which may be quoted.
    Words,
    /// SQL. A command is the statement followed by its parameters.
    Sql,
}

impl Syntax {
    /// The arguments of each command of `text`, which is a valid template.
    ///
    /// # Errors
    /// The first mistake in it.
    pub fn split(self, text: &str) -> Result<Vec<Vec<Template>>, ParseError> {
        check_size_and_braces(text)?;
        let commands = match self {
            Self::Words => words::split(text)?,
            Self::Sql => sql::split(text)?,
        };
        if commands.is_empty() {
            return Err(ParseError::new(
                0,
                text.len(),
                "the request is empty",
                "write a command",
            ));
        }
        if self == Self::Sql
            && let Some((message, help)) = sql::unsupported(&commands)
        {
            return Err(ParseError::new(0, text.len(), message, help));
        }
        let parse = |command: &Vec<String>| command.iter().map(|word| Template::parse(word)).collect();
        commands.iter().map(parse).collect()
    }
}

/// Refuses a text that is too long, or has a `{{` that is not closed: searching for its end again and again would be quadratic.
fn check_size_and_braces(text: &str) -> Result<(), ParseError> {
    if text.len() > MAX_BYTES {
        let help = "put long values into a `data` file, and write `{{ row.COLUMN }}`";
        return Err(ParseError::new(0, 0, "a request has at most 1 MiB", help));
    }
    Template::parse(text).map(drop)
}

/// Lets a line of [`Syntax::Words`] begin a new command if `is_command` accepts its first word. Offsets stay the same.
///
/// # Errors
/// The first mistake in `text`.
pub fn separate_lines(text: &str, is_command: &dyn Fn(&str) -> bool) -> Result<String, ParseError> {
    check_size_and_braces(text)?;
    words::separate_lines(text, is_command)
}

/// How values are escaped in an argument: for JSON if it is a JSON document with a string in it, and otherwise not at all. That
/// leaves out PostgreSQL's arrays and ranges, and text such as `[{{ level }}]`.
pub(crate) fn argument_format(argument: &Template) -> Within {
    let text = argument.text();
    if Within::guess(text) != Some(Within::Json) || argument.names().next().is_none() {
        return Within::Text;
    }
    // With `1` in place of each placeholder, the text can be tested for being valid JSON.
    let sample = replace_placeholders(text, |_| Some("1".to_owned()));
    if sample.contains('"') && serde_json::from_str::<serde::de::IgnoredAny>(&sample).is_ok() {
        Within::Json
    } else {
        Within::Text
    }
}

/// The first symbol of `text`: a whole `{{ placeholder }}`, or else one character.
fn next_symbol(text: &str) -> Option<&str> {
    leading_placeholder(text).or_else(|| text.chars().next().map(|first| &text[..first.len_utf8()]))
}

/// The error for a quote or comment that opens at `start` and lacks its `terminator`.
fn unclosed(start: usize, text: &str, terminator: &str) -> ParseError {
    ParseError::new(
        start,
        text.len(),
        "this is not closed",
        format!("end it with `{terminator}`"),
    )
}

#[cfg(test)]
mod tests;
