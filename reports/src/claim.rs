//! The claims from which a verdict follows.

use serde::{Deserialize, Serialize};
use tally_history::InvalidReason;

/// Something that has to be true for a trial to pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The number of the trial.
    pub trial: u32,
    /// What it is about.
    pub subject: ClaimSubject,
    /// The expectation, checker or fault; empty for other subjects.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Whether it held.
    #[serde(flatten)]
    pub state: ClaimState,
    /// What was observed, as a clause.
    pub text: String,
    /// What to do about it. A claim with a remedy is also shown as a warning.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub remedy: String,
}

/// What a claim is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClaimSubject {
    /// An expectation holds.
    Expectation,
    /// The checkers find no violation.
    Checker,
    /// A fault took effect, and ended.
    Fault,
    /// The programs keep running.
    Program,
    /// The trial ran as planned, and its record is whole.
    Trial,
}

/// Whether a claim held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "state", content = "reason")]
pub enum ClaimState {
    /// It was tested, and is true.
    Held,
    /// It is false.
    Violated(Reason),
    /// Tally cannot tell.
    Unknown(Reason),
}

/// Why a claim did not hold, or the kind of a warning. The order matters: an earlier variant explains more, so it is
/// reported first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// A result was lost, wrong, duplicated or conflicting.
    Unsafe,
    /// A program did not come back after a fault.
    StayedDown,
    /// The service was unhealthy when the first fault was due.
    Unhealthy,
    /// An expectation is false.
    Missed,
    /// A checker found a broken promise that costs no data.
    Broken,
    /// A program exited by itself.
    Exited,
    /// The trial was stopped early, or has no result.
    Stopped,
    /// Requests or responses are missing in the record.
    RecordIncomplete,
    /// Tally could not see what the service did, or whether it recovered.
    Unchecked,
    /// No situation occurred that would have shown a violation.
    Untested,
    /// A fault never started, or its effect or its end is not confirmed.
    FaultUnconfirmed,
    /// The end of an outage was not observed, or not precisely enough.
    NoRecovery,
    /// A fault caught requests that had long been waiting, so their own outcome is unknown.
    Stalled,
    /// No failover was observed.
    NoFailover,
    /// A metric has no data.
    NoData,
    /// A sampled or scraped metric may lie on either side of its limit.
    Imprecise,
    /// A closed load ran out of requests.
    NoMoreRequests,
    /// The autoscaler was changed during the trial.
    SettingsChanged,
    /// The driver, not the service, had stopped working.
    Driver,
    /// Requests were sent late, or never.
    GeneratorLate,
    /// Tally dropped or held up the traffic of the nodes.
    PacketsDropped,
    /// Tally competed with the service for CPUs.
    Crowded,
    /// Tally's tunnel added to the latency.
    Tunnel,
    /// Other processes took the CPUs.
    BusyMachine,
    /// Something could not be removed.
    Cleanup,
    /// A warning that no claim rests on.
    #[default]
    #[serde(other)]
    Note,
}

impl From<InvalidReason> for Reason {
    fn from(reason: InvalidReason) -> Self {
        match reason {
            InvalidReason::GeneratorLate => Self::GeneratorLate,
            InvalidReason::NoMoreRequests => Self::NoMoreRequests,
            InvalidReason::RecordIncomplete => Self::RecordIncomplete,
            InvalidReason::SettingsChanged => Self::SettingsChanged,
            InvalidReason::PacketsDropped => Self::PacketsDropped,
        }
    }
}

impl Claim {
    /// A claim without a name or a remedy.
    pub fn new(subject: ClaimSubject, state: ClaimState, text: impl Into<String>) -> Self {
        Self {
            trial: 1,
            subject,
            name: String::new(),
            state,
            text: text.into(),
            remedy: String::new(),
        }
    }

    /// The same claim, about `name`.
    pub fn named(self, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..self
        }
    }

    /// The same claim, with a remedy.
    pub fn with_remedy(self, remedy: &str) -> Self {
        Self {
            remedy: remedy.to_owned(),
            ..self
        }
    }

    /// Why it did not hold.
    pub const fn reason(&self) -> Option<Reason> {
        match self.state {
            ClaimState::Held => None,
            ClaimState::Violated(reason) | ClaimState::Unknown(reason) => Some(reason),
        }
    }
}
