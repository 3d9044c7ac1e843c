//! `workload.jsonl`: the events observed for a Kubernetes workload while it was tested.
//!
//! Each line has the time at which the API server's watch delivered it, because timestamps in objects are whole seconds and use
//! their writer's clock. Only trials of a workload have this file.

mod reaction;
mod status;

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::Result;
use crate::lines::LineWriter;
use crate::time::TrialTime;

pub use reaction::{WorkloadRise, WorkloadStage, WorkloadSummary};

/// The file's name in a trial's folder.
pub(crate) const FILE: &str = "workload.jsonl";

/// Creates `workload.jsonl` in the folder of a trial.
///
/// # Errors
/// If it is there already or writing to disk fails.
pub fn write_workload(trial: &Path) -> Result<LineWriter> {
    LineWriter::create(&trial.join(FILE))
}

/// One line of `workload.jsonl`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkloadLine {
    /// Nanoseconds since the trial began; negative for the state before it.
    pub at: i64,
    /// The recorded event.
    #[serde(flatten)]
    pub fact: WorkloadFact,
}

impl WorkloadLine {
    /// Its time within the trial: the start, for the state before that.
    pub fn time(&self) -> TrialTime {
        TrialTime(self.at.max(0).unsigned_abs())
    }
}

/// The event that a line records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkloadFact {
    /// Identifies the workload under test.
    Tested {
        /// `shop/deployment/checkout`.
        workload: String,
        /// Where the load goes: `http://172.18.0.2:30123/`.
        #[serde(rename = "door")]
        endpoint: String,
        /// The version of the API server: `v1.20.2`.
        server: String,
    },
    /// The workload's numbers of pods, when one of them has changed.
    Size {
        /// Desired (`spec.replicas`).
        wanted: u32,
        /// Existing, ready or not.
        there: u32,
        ready: u32,
    },
    /// Its autoscaler, when its spec is new or has changed.
    Rule {
        /// The object's name.
        name: String,
        /// Its `spec`, as the server has it; null once it is deleted.
        spec: Value,
    },
    /// The autoscaler's status, when it has changed.
    #[serde(rename = "look")]
    Status {
        /// `desiredReplicas`.
        desired: u32,
        /// The largest ratio of a metric to its target: above 1 the autoscaler wants more pods. None before it has read a metric.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pressure: Option<f64>,
        /// The age of the oldest sample that the autoscaler can have read; none if unknown.
        #[serde(
            default,
            with = "crate::time::nanoseconds::option",
            skip_serializing_if = "Option::is_none"
        )]
        age: Option<Duration>,
        /// `currentMetrics`, as the server has them.
        metrics: Value,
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
    Gone { uid: String },
}

/// The condition type that says why the user's scaling program, which replaces the autoscaler, made no decision.
pub const PROGRAM: &str = "Program";

/// One condition of an autoscaler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HpaCondition {
    /// Its type, such as `ScalingActive`.
    pub kind: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// The reason's name.
    pub reason: String,
    /// The human-readable message.
    pub message: String,
}

impl HpaCondition {
    /// Whether it says that the autoscaler cannot read its metric. `ScalingDisabled` only means that the workload has no pods.
    pub fn lacks_metric(&self) -> bool {
        self.kind == "ScalingActive" && self.status == "False" && self.reason != "ScalingDisabled"
    }
}

/// A pod's progress through its life cycle.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodState {
    pub name: String,
    /// Its Kubernetes uid. Unlike the name, it is never reused.
    pub uid: String,
    /// The node that it runs on.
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
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub restarts: u32,
    /// Why the pod is stuck: `Unschedulable: 0/2 nodes are available`; empty if it is not.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub stuck: String,
}
