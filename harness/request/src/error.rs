//! The errors of this crate: a mistake in a template or a check, with its place, and what a body does not yield.

use std::fmt;

/// What is wrong, where, and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    /// Where it begins, in bytes of the text.
    pub start: usize,
    /// Where it ends.
    pub end: usize,
    /// What is wrong.
    pub message: String,
    /// What to do.
    pub help: String,
}

impl ParseError {
    pub(crate) fn new(start: usize, end: usize, message: impl Into<String>, help: impl Into<String>) -> Self {
        Self {
            start,
            end,
            message: message.into(),
            help: help.into(),
        }
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.message, self.help)
    }
}

impl std::error::Error for ParseError {}

/// Why a body cannot be decoded: its encoding, its framing or its schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Undecodable(pub String);

/// Why an expression has no value for a response. Each variant has the whole message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvaluationError {
    /// The cause lies with Tally or the experiment: an encoding, a schema, a limit, or a path with several matches.
    #[error("{0}")]
    Undecided(String),
    /// The service sent something other than JSON.
    #[error("{0}")]
    NotJson(String),
    /// The value is there, but a number is needed.
    #[error("{0}")]
    NotNumber(String),
}

impl From<Undecodable> for EvaluationError {
    fn from(error: Undecodable) -> Self {
        Self::Undecided(error.0)
    }
}

/// Why JSON makes no message of a gRPC call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// What does not fit the schema, and in which field.
    #[error("{0}")]
    Invalid(String),
    /// Its length does not fit in the frame.
    #[error("it is longer than 4 GiB")]
    TooLong,
    /// It cannot be encoded.
    #[error("it does not fit into memory")]
    OutOfMemory,
}

/// The known name that `word` is probably a misspelling of. Very long words are skipped, because comparing them is slow.
pub(crate) fn closest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    const MAX_WORD_BYTES: usize = 100;
    if word.len() > MAX_WORD_BYTES {
        return None;
    }
    tally_base::did_you_mean(word, known)
}

/// Help for an unknown `word`: the closest known name, or else all of them.
pub(crate) fn suggest(word: &str, known: &[&str], help_if_empty: &str) -> String {
    match closest(word, known.iter().copied()) {
        Some(name) => format!("did you mean `{name}`?"),
        None if known.is_empty() => help_if_empty.to_owned(),
        None => format!("there is {}", known.join(", ")),
    }
}
