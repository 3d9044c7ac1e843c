//! What a request or a task can end in, in one canonical encoding that replicas vote on.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

/// Every way to fail that has a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failure {
    /// The text is not an expression.
    Syntax,
    /// More than 64 KiB of text or 8,192 nodes.
    TooLarge,
    /// Nested deeper than 256.
    TooDeep,
    /// A number in a notation that is not supported.
    UnsupportedNumber,
    /// A divisor evaluated to 0.
    DivByZero,
    /// A numerator or denominator beyond 4,096 bits.
    Overflow,
    /// A call was stopped after [`crate::PlatformConfig::call_time_limit`]. Members differ in speed, so it is never certified.
    Deadline,
    /// Received five times without success.
    DeadLettered,
    /// The replica set could not certify in time. No request ends in this failure: a task is retried on other sets
    /// until one certifies it.
    QuorumUnavailable,
    /// The answer, with the certificates of its tasks, is larger than a message of its queue may be.
    AnswerTooLarge,
    /// Refused because a bound was reached: with status 429, and no outcome.
    RefusedBusy,
    /// A bug of ours.
    Internal,
    /// A function trapped, for example because its stack overflowed.
    Trap,
    /// A function exited with a status other than 0.
    Exit,
    /// A function executed too many instructions.
    OutOfFuel,
    /// A function's output is too long or is not text.
    BadOutput,
    /// Arithmetic on a result that is not a number.
    NotANumber,
}

impl Failure {
    /// Every failure.
    pub const ALL: [Self; 17] = [
        Self::Syntax,
        Self::TooLarge,
        Self::TooDeep,
        Self::UnsupportedNumber,
        Self::DivByZero,
        Self::Overflow,
        Self::Deadline,
        Self::DeadLettered,
        Self::QuorumUnavailable,
        Self::AnswerTooLarge,
        Self::RefusedBusy,
        Self::Internal,
        Self::Trap,
        Self::Exit,
        Self::OutOfFuel,
        Self::BadOutput,
        Self::NotANumber,
    ];

    /// The name used in answers, histories and experiment files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Syntax => "syntax",
            Self::TooLarge => "too_large",
            Self::TooDeep => "too_deep",
            Self::UnsupportedNumber => "unsupported_number",
            Self::DivByZero => "div_by_zero",
            Self::Overflow => "overflow",
            Self::Deadline => "deadline",
            Self::DeadLettered => "dead_lettered",
            Self::QuorumUnavailable => "quorum_unavailable",
            Self::AnswerTooLarge => "answer_too_large",
            Self::RefusedBusy => "refused_busy",
            Self::Internal => "internal",
            Self::Trap => "trap",
            Self::Exit => "exit",
            Self::OutOfFuel => "out_of_fuel",
            Self::BadOutput => "bad_output",
            Self::NotANumber => "not_a_number",
        }
    }

    /// The reverse of [`Failure::name`].
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|failure| failure.name() == name)
    }

    /// Whether only an expression that calls a function can end in it.
    pub const fn needs_a_call(self) -> bool {
        matches!(
            self,
            Self::Trap | Self::Exit | Self::OutOfFuel | Self::BadOutput | Self::NotANumber
        )
    }

    /// True when the request alone decides it, so that every correct replica must answer the same.
    pub const fn is_deterministic(self) -> bool {
        match self {
            Self::Syntax
            | Self::TooLarge
            | Self::TooDeep
            | Self::UnsupportedNumber
            | Self::DivByZero
            | Self::Overflow
            | Self::Trap
            | Self::Exit
            | Self::OutOfFuel
            | Self::BadOutput
            | Self::NotANumber => true,
            Self::Deadline
            | Self::DeadLettered
            | Self::QuorumUnavailable
            | Self::AnswerTooLarge
            | Self::RefusedBusy
            | Self::Internal => false,
        }
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// The end of a task or of a request.
///
/// Its text form is canonical: a value is a rational in lowest terms (`16`, `-1/3`), a failure is `error:` and its
/// name. Two outcomes are equal exactly when their texts are.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Outcome {
    /// An exact rational: decimal numerator, and `/` denominator unless it is 1.
    Value(String),
    /// A named failure.
    Error(Failure),
    /// A function's result that is not a canonical rational: `text:` and the text.
    Text(String),
    /// A failed call with its cause and standard error: `error:NAME:` and that text. Its request ends in [`Outcome::Error`].
    FailedCall(Failure, String),
}

impl Outcome {
    /// Its text form.
    pub fn text(&self) -> Cow<'_, str> {
        match self {
            Self::Value(text) => Cow::Borrowed(text),
            Self::Error(failure) => Cow::Owned(format!("error:{failure}")),
            Self::Text(text) => Cow::Owned(format!("text:{text}")),
            Self::FailedCall(failure, detail) => Cow::Owned(format!("error:{failure}:{detail}")),
        }
    }

    /// The number or text.
    ///
    /// # Errors
    /// The failure, if it is one.
    pub fn value(&self) -> Result<&str, Failure> {
        match self {
            Self::Value(text) | Self::Text(text) => Ok(text),
            Self::Error(failure) | Self::FailedCall(failure, _) => Err(*failure),
        }
    }

    /// The text that a function put into it, which can be far longer than the operands; empty for other outcomes.
    pub fn function_output(&self) -> &str {
        match self {
            Self::Text(text) | Self::FailedCall(_, text) => text,
            Self::Value(_) | Self::Error(_) => "",
        }
    }

    /// The bytes that are hashed, signed and voted on.
    pub fn canonical_bytes(&self) -> Vec<u8> {
        self.text().into_owned().into_bytes()
    }
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text())
    }
}

impl From<Outcome> for String {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Value(text) => text,
            _ => outcome.to_string(),
        }
    }
}

impl TryFrom<String> for Outcome {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        if let Some(text) = text.strip_prefix("text:") {
            return Ok(Self::Text(text.to_owned()));
        }
        if let Some((name, detail)) = text.strip_prefix("error:").and_then(|rest| rest.split_once(':'))
            && let Some(failure) = Failure::from_name(name)
        {
            return Ok(Self::FailedCall(failure, detail.to_owned()));
        }

        match text.strip_prefix("error:") {
            None if text.is_empty() => {
                Err("an outcome is a number or `error:NAME`, not an empty text".into())
            }
            None => Ok(Self::Value(text)),
            Some(name) => Failure::from_name(name)
                .map(Self::Error)
                .ok_or_else(|| format!("`{name}` is not the name of a failure")),
        }
    }
}
