//! The lines of the run directory's files: `history.jsonl.zst`, `faults.jsonl`, `events.jsonl`, `series.jsonl`.
//!
//! All times are nanoseconds since the start of the trial, by the harness's monotonic clock. `events.jsonl` has the
//! platform's own observations (`tally_model::Observation`), shifted to the same start.

use serde::{Deserialize, Serialize};

use crate::op::{Outcome, RequestRecord};
use crate::platform::{Operation, Read, Stray};
use crate::read_back::ReadBack;

/// Version of all files in a run directory. Within a version, fields are only added.
pub const SCHEMA_VERSION: u32 = 1;

/// [`Outcome`] in the platform's records, where an "outcome" is the value of an expression. A named error counts as `Ok` there.
pub type Fate = Outcome;

/// One line of `history.jsonl.zst`: `{"op":{...}}`, `{"read":{...}}`, `{"stray":{...}}`; of a service `{"asked":{...}}`, `{"kept":{...}}`.
///
/// The kind is the outer key, so that a reader knows it before it parses the rest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(
    clippy::large_enum_variant,
    reason = "almost every line is an operation, so a box would cost an allocation each"
)]
pub enum HistoryLine {
    /// A planned request.
    Op(Operation),
    /// A later read or delivery of an outcome.
    Read(Read),
    /// An answer under an id that no request is known to have.
    Stray(Stray),
    /// A request to a service of the user's own.
    #[serde(rename = "asked")]
    Request(RequestRecord),
    /// The read-back of an acknowledged request to such a service.
    #[serde(rename = "kept")]
    ReadBack(ReadBack),
}

/// An observed effect, with its time and evidence.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Effect {
    /// When it was seen.
    pub at: u64,
    /// What was seen: "process 4711 is gone (exit signal 9)".
    pub evidence: String,
}

/// One line of `faults.jsonl`: the ledger of one fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// Its name in the experiment.
    pub name: String,
    /// Its kind: `kill`, `pause`.
    pub kind: String,
    /// The role it was aimed at: `worker`, `leader`, `follower`, `control-plane`.
    pub role: String,
    /// The place it hit: `add-0/replica-2`.
    pub target: String,
    /// When it was planned.
    pub planned: u64,
    /// How long it was to last.
    pub duration: u64,
    /// When the injection was asked for.
    pub requested: Option<u64>,
    /// When it was seen to have taken effect.
    pub effective: Option<Effect>,
    /// First failed or late request that it explains.
    pub symptom: Option<Effect>,
    /// When the platform noticed.
    pub detected: Option<Effect>,
    /// When the platform had recovered: a replacement serves, or the first answer came.
    pub recovered: Option<Effect>,
    /// When the fault itself had ended (process resumed, restarted or replaced).
    pub healed: Option<Effect>,
    /// Why a step is missing.
    pub problem: Option<String>,
}

impl FaultRecord {
    /// A planned fault that has not begun. Times are nanoseconds since the start of the trial.
    pub fn planned(name: &str, kind: &str, role: impl Into<String>, at: u64, duration: u64) -> Self {
        Self {
            name: name.to_owned(),
            kind: kind.to_owned(),
            role: role.into(),
            target: String::new(),
            planned: at,
            duration,
            requested: None,
            effective: None,
            symptom: None,
            detected: None,
            recovered: None,
            healed: None,
            problem: None,
        }
    }
}

/// One line of `series.jsonl`: the platform's status at one moment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// When the sample was taken.
    pub at: u64,
    /// Visible messages per layer, in the order of `tally_model::Operation::ALL`.
    pub visible: [u64; 4],
    /// Messages in flight per layer.
    pub in_flight: [u64; 4],
    /// Sets that take tasks, per layer.
    pub ready: [u32; 4],
    /// Sets that are starting, per layer.
    pub starting: [u32; 4],
    /// Accepted requests without an outcome.
    pub pending: u64,
    /// Resident memory in bytes: control plane, largest worker or replica, harness.
    pub rss: [u64; 3],
}
