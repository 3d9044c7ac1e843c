//! The iterations of virtual users, as the history records them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::TrialTime;

/// An iteration. The record of its last request has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Iteration {
    /// The number of its user in the load, from 0.
    pub user: u32,
    /// When it began.
    pub began: TrialTime,
    /// For how long it occupied its user, with all pauses.
    #[serde(with = "crate::time::nanoseconds")]
    pub took: Duration,
    /// How it ended.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub ending: Ending,
}

/// How an iteration ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// All its steps succeeded.
    #[default]
    Completed,
    /// A step failed.
    Failed,
    /// The trial ended first.
    Interrupted,
    /// Tally could not tell how it goes on, or a loop did not end; the record's reason says which.
    Stuck,
}
