//! What the history holds about a load with a `model`.
//!
//! A checker of `tally-consistency` compares the recorded inputs and outputs with that model.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tally_consistency::{AnyModel, Dependency};

use crate::is_default;
use crate::time::TrialTime;

/// The document with the reads that follow the load, as request records. It is written last, so it also shows that the history has
/// every operation.
pub const FINAL_READS: &str = "final-reads.json";

/// The document with the numbers of the requests of `load` whose replies were taken as results, but may be errors. There is none
/// without such replies.
pub fn doubtful_replies(load: u16) -> String {
    format!("doubtful-replies-{load}.json")
}

/// The promise about a load with a model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModelContract {
    #[serde(flatten)]
    pub model: AnyModel,
    /// The longest that an operation can take.
    #[serde(with = "crate::time::nanoseconds")]
    pub deadline: Duration,
}

/// [`Op::input`](crate::Op::input), in Jepsen's terms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ModelInput {
    /// The function: `read`, `cas`, `txn`.
    pub f: String,
    /// The number of the key; none for a transaction.
    #[serde(skip_serializing_if = "is_default")]
    pub key: Option<u32>,
    /// The argument.
    #[serde(skip_serializing_if = "is_default")]
    pub value: Value,
    /// The virtual user; none for reads after the load.
    #[serde(skip_serializing_if = "is_default")]
    pub client: Option<u64>,
    /// When the operation began, if that was before this request.
    #[serde(skip_serializing_if = "is_default")]
    pub since: Option<TrialTime>,
    /// When the operation completed, if that was after its request had timed out.
    #[serde(skip_serializing_if = "is_default")]
    pub until: Option<TrialTime>,
    /// A driver never completed this dequeue, so it may still hold an element.
    #[serde(rename = "open", skip_serializing_if = "is_default")]
    pub is_open: bool,
    /// What this read misses is lost.
    #[serde(rename = "final", skip_serializing_if = "is_default")]
    pub is_final: bool,
}

/// [`Completion::output`](crate::Completion::output), if the response shows what the operation did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ModelOutput {
    /// It took effect.
    Applied,
    /// It took effect, and Jepsen's completion would have this value.
    Value(Value),
    /// It had no effect: a compare-and-set found another value, or a lock was taken.
    NotApplied,
}

/// An operation of a model as evidence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ModelStep {
    /// Its arguments and result: `cas 3 to 4`. The steps of a transaction are separated by `; `.
    pub summary: String,
    /// Who sent it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub client: Option<u64>,
    /// The node that received it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub node: Option<String>,
    /// In a cycle, why it precedes the next operation.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dependency: Option<Dependency>,
}
