//! What an analysis keeps of a request to Tally's own platform: the rest of its line is skipped.

use serde::de::{Deserialize, Deserializer, Error, Visitor};
use tally_model::{Failure, Outcome};

use crate::record::Fate;
use crate::row::{End, Row, since};

/// See [`super::Operation`].
#[derive(serde::Deserialize)]
pub(crate) struct Times {
    intended: u64,
    #[serde(default)]
    sent: Option<u64>,
    #[serde(default)]
    first_byte: Option<u64>,
    #[serde(default)]
    done: Option<u64>,
    fate: Fate,
    accepted: bool,
    #[serde(default)]
    outcome: Option<Kind>,
    attempts: u32,
}

/// An outcome without its text.
enum Kind {
    Value,
    Error(Failure),
}

impl<'de> Deserialize<'de> for Kind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;
        impl Visitor<'_> for Text {
            type Value = Kind;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an outcome: a number or `error:NAME`")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Kind, E> {
                if !text.is_empty() && !text.starts_with("error:") {
                    return Ok(Kind::Value);
                }
                match Outcome::try_from(text.to_owned()).map_err(E::custom)? {
                    Outcome::Value(_) => Ok(Kind::Value),
                    Outcome::Error(failure) => Ok(Kind::Error(failure)),
                }
            }
        }
        deserializer.deserialize_str(Text)
    }
}

impl Row {
    /// Only answers that the arithmetic decides count as answers.
    pub(crate) fn of(op: &Times) -> Self {
        let end = match (&op.outcome, op.fate) {
            (Some(Kind::Error(Failure::DeadLettered)), _) => End::DeadLettered,
            (Some(Kind::Error(failure)), _) if !failure.is_deterministic() => End::Failed,
            (Some(_), _) => End::Answered,
            (None, _) if op.sent.is_none() => End::Dropped,
            (None, Fate::Fail) => End::Refused,
            (None, _) => End::Unanswered,
        };
        Self {
            intended: op.intended,
            lag: since(op.sent, Some(op.intended)),
            first_byte: since(op.first_byte, op.sent),
            latency: since(op.done, Some(op.intended)),
            end,
            accepted: op.accepted,
            retried: op.attempts > 1,
        }
    }
}
