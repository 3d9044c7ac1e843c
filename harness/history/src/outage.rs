//! An outage as `check.json` and `results.json` store it.

use serde::{Deserialize, Serialize};

use crate::time::TrialTime;

/// Why an outage keeps a trial from passing, from the mildest to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lapse {
    /// No request shows whether it had ended by the deadline.
    Unobserved,
    /// It went on until a later fault restarted the service.
    EndedByRestart,
    /// Failures outlasted the deadline, but chance or another fault may explain them, or they are rejections.
    Suspected,
    /// The service certainly failed after the deadline.
    Proven,
}

/// A time in which more requests failed than the error budget explains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// The loads, steps, nodes and read-backs that had it, as messages name them. The first is the one that fared worst,
    /// and the other fields describe that one.
    #[serde(rename = "lanes")]
    pub groups: Vec<String>,
    /// When its first failed request was sent.
    pub began: TrialTime,
    /// When its last failed request was sent.
    pub last_failure: TrialTime,
    /// When the first success after it arrived; none if it was not seen to end.
    pub recovered: Option<TrialTime>,
    /// When it had to be over; none if the service may stay down.
    pub deadline: Option<TrialTime>,
    /// How many requests failed from `began` to `last_failure`.
    pub failed: u64,
    /// How many succeeded in that time.
    pub served: u64,
    /// The faults that may have caused it. Empty if it began after the deadlines of all earlier faults.
    pub suspects: Vec<String>,
    /// The other faults that were in effect while it lasted.
    pub circumstances: Vec<String>,
    /// Why it keeps the trial from passing; none if it does not.
    pub lapse: Option<Lapse>,
    /// All of this in one clause.
    pub text: String,
}
