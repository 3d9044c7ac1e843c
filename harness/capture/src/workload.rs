//! `workload.jsonl`: what was heard of a workload on Kubernetes while it was tested.
//!
//! A line is dated by when the watch of the API server told it: the times in objects are whole seconds by the clock of whoever wrote
//! them. Only trials of a workload have this file.

mod pods;
mod reaction;

use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::Result;
use crate::lines::LineWriter;

pub use reaction::{WorkloadRise, WorkloadStage, WorkloadSummary};

/// Its name in the folder of a trial.
pub(crate) const FILE: &str = "workload.jsonl";

/// Begins the file in the folder of a trial.
///
/// # Errors
/// If it is there already or the disk refuses.
pub fn write_workload(trial: &Path) -> Result<LineWriter<WorkloadLine>> {
    LineWriter::create(&trial.join(FILE))
}

/// One line.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkloadLine {
    /// When, in nanoseconds since the trial began; below 0 for what was so before.
    pub at: i64,
    /// What.
    #[serde(flatten)]
    pub fact: WorkloadFact,
}

/// What a line tells.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkloadFact {
    /// What is tested.
    Tested {
        /// `shop/deployment/checkout`.
        workload: String,
        /// Where the load goes: `http://172.18.0.2:30123/`.
        door: String,
        /// The version of the API server: `v1.20.2`.
        server: String,
    },
    /// The workload's numbers of pods, when one of them has changed.
    Size {
        /// Asked for (`spec.replicas`).
        wanted: u32,
        /// There, ready or not.
        there: u32,
        /// Ready.
        ready: u32,
    },
    /// Its autoscaler, when its spec is new or has changed.
    Rule {
        /// The object's name.
        name: String,
        /// Its `spec`, as the server has it; null once it is deleted.
        spec: Value,
    },
    /// What its autoscaler says, when that has changed.
    Look {
        /// `desiredReplicas`.
        desired: u32,
        /// The largest of its metrics over its target: above 1 it wants more pods. None before it has read one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pressure: Option<f64>,
        /// How old the oldest sample was that it can have read, in nanoseconds; none where nobody says.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        age: Option<u64>,
        /// `currentMetrics`, as the server has them.
        metrics: Value,
        /// Its conditions.
        conditions: Vec<HpaCondition>,
    },
    /// A pod of the workload, when it has changed.
    Pod(PodState),
    /// The kubelet has the image of one container of a pod.
    Pulled {
        /// The uid of the pod.
        uid: String,
    },
    /// A pod that is gone.
    Gone {
        /// Its uid.
        uid: String,
    },
}

/// The kind of the condition that says why the user's program, in the place of the autoscaler, did not decide.
pub const PROGRAM: &str = "Program";

/// One condition of an autoscaler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HpaCondition {
    /// `ScalingActive`.
    pub kind: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// The reason's name.
    pub reason: String,
    /// For people.
    pub message: String,
}

/// How far a pod has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodState {
    /// Its name.
    pub name: String,
    /// Never used again, unlike the name.
    pub uid: String,
    /// The machine it is on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// All of its containers run.
    pub started: bool,
    /// It takes requests.
    pub ready: bool,
    /// It is being deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaving: bool,
    /// How often its containers were restarted.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub restarts: u32,
    /// Why it does not go on: `Unschedulable: 0/2 nodes are available`; empty while it does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub stuck: String,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands over a reference")]
const fn is_zero(number: &u32) -> bool {
    *number == 0
}
