//! What had to occur in a trial for a pass to mean something, and how often it did.

use std::fmt;

use serde::{Deserialize, Serialize};

/// One situation that tests a promise, with the number of times that it occurred.
///
/// A lock that nobody contended for shows no violation however broken it is. So a checker names the situations in which a
/// violation would have shown, and its result is "cannot tell" if a required one never occurred.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// A plural noun phrase that can follow "no": `acquires while another client held the lock`.
    pub situation: String,
    /// How often it occurred.
    pub count: u64,
    /// For a required situation that never occurred: the change to the experiment that would make it occur.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
}

impl Coverage {
    /// A situation without which a pass would mean nothing.
    pub fn required(situation: impl Into<String>, count: u64, remedy: impl Into<String>) -> Self {
        Self {
            remedy: (count == 0).then(|| remedy.into()),
            ..Self::optional(situation, count)
        }
    }

    /// A situation that is worth reporting, but that a pass does not need.
    pub fn optional(situation: impl Into<String>, count: u64) -> Self {
        Self {
            situation: situation.into(),
            count,
            remedy: None,
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.situation, self.count)
    }
}
