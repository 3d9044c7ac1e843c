//! Why an import fails, and why it leaves an operation out.

use std::collections::BTreeMap;

use thiserror::Error;

/// Why there is no experiment. Each message ends in its remedy.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Error {
    /// The text cannot be parsed, or exceeds a limit of the parser.
    #[error("this is not valid {format}: {message}")]
    Syntax {
        /// `JSON` or `YAML`.
        format: &'static str,
        /// The parser's words, with the line and the column.
        message: String,
    },
    /// It does not state a version that is known.
    #[error(
        "it has no `openapi: 3.x` and no `swagger: \"2.0\"` at its top level; import the description's main file"
    )]
    Version,
    /// It describes no request.
    #[error("it has no operation under `paths`")]
    NoOperations,
    /// A value of `--only` or `--skip` is probably misspelt.
    #[error("`{}` matches no operation; write a tag, an operation's id, a method, `/path` or `METHOD /path`", .0.escape_debug())]
    NoMatch(String),
    /// All that `--only` chose was left out. This is the first of them.
    #[error("none of the chosen operations can be sent: {}: {}", .0.operation, .0.reason)]
    NothingToSend(LeftOut),
    /// A service that loses everything would pass the kill.
    #[error(
        "no write can be read back, so a kill could not show a loss; import it without the command to see why and add a `[[check]]`, or choose reads with `--only GET`"
    )]
    NoReadBack,
    /// The load would not reach the program that is killed.
    #[error("nothing says where the command listens; give --url, or put `{{{{ port }}}}` into the command")]
    NoPort,
}

/// An operation that the experiment does not send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    /// Its method and path, on one line.
    pub operation: String,
    /// Why not.
    pub reason: Reason,
}

impl LeftOut {
    /// The operations of `all`, grouped by their reasons. The rarest come first, because they say the most.
    pub fn by_reason(all: &[Self]) -> Vec<(&Reason, Vec<&str>)> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for left_out in all {
            groups
                .entry(&left_out.reason)
                .or_default()
                .push(&*left_out.operation);
        }
        let mut groups = Vec::from_iter(groups);
        groups.sort_by_key(|(_, operations)| operations.len());
        groups
    }
}

/// Why an operation is left out. Text from the description in it is short and on one line.
#[derive(Clone, Debug, Error, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    #[error("not chosen")]
    NotChosen,
    #[error("only reads; --only takes it")]
    OnlyReads,
    #[error("may change what the iteration did not create; name it with --only")]
    MayHarm,
    #[error("may change settings, grant access or make the service call others; name it with --only")]
    Sensitive,
    #[error("needs a value that no operation creates; name it with --only, and it becomes a variable")]
    NeedsValue,
    #[error("needs the item of {0}, which is left out")]
    NeedsItem(String),
    #[error("the creation of its item is left out")]
    NoItem,
    #[error("the items that it needs depend on each other, or are too many")]
    Circular,
    #[error("no field can carry a unique value that a read shows")]
    NoMark,
    #[error("cannot change the value that the read-back compares")]
    KeepsMark,
    #[error("another operation updates the item")]
    OtherUpdate,
    #[error("its response does not seem to have the item's `{0}`")]
    NoKey(String),
    #[error("no value is known that satisfies `{0}`; give it an example")]
    NoValue(String),
    #[error("its body is `{0}`, and not JSON, a form or text")]
    MediaType(String),
    #[error("its security scheme is not a token, a key or a password")]
    Security,
    #[error("`{0}` cannot be sent in a request")]
    Malformed(String),
    #[error("`$ref: {0}` {1}")]
    Reference(String, Unreadable),
    #[error("its schema is endless or too large")]
    TooLarge,
    #[error("the experiment is full; choose with --only")]
    Full,
}

/// Why a reference is not followed.
#[derive(Clone, Debug, Error, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unreadable {
    #[error("points to nothing")]
    Missing,
    #[error("leads back to itself")]
    Cycle,
    #[error("is a URL, which is never fetched")]
    Remote,
    #[error("is outside the description's folder")]
    Outside,
    #[error("is in another file, and the description came from no folder")]
    NoFolder,
    #[error("exceeds the limit on files")]
    TooMuch,
    #[error("cannot be read: {0}")]
    File(String),
}
