//! `hpa.jsonl`: the inputs and decisions of a live autoscaler, enough to replay them through the model.
//!
//! Only trials with a live HorizontalPodAutoscaler have this file. Responses of the metrics adapter have the adapter's own
//! time; changes of objects have the time at which the watch reported them, some milliseconds later.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tally_history::HpaCondition;
use tally_model::Layer;

/// The controller's reaction to a metrics adapter response is reported within this time, a third of its period. More recent
/// responses are left out, and a later status belongs to another reconcile.
pub const HPA_SETTLE_TIME: Duration = Duration::from_secs(5);

/// One line.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HpaLine {
    /// When, in nanoseconds since the trial began; negative before it, because an autoscaler starts before the load.
    pub at: i64,
    /// The recorded event.
    #[serde(flatten)]
    pub fact: HpaFact,
}

/// The event that a line records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HpaFact {
    /// The version of the API server: `v1.20.2`.
    Server(String),
    /// An autoscaler, when it is new or its spec has changed.
    Object {
        name: String,
        /// The layer it scales.
        operation: Layer,
        /// Its `spec`, as the server has it.
        spec: Value,
    },
    /// The metrics adapter answered the controller: every autoscaler on that metric reconciled.
    Answer {
        /// The layer asked for.
        operation: Layer,
        metric: String,
        /// The value; none if the adapter had none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value: Option<f64>,
    },
    /// The status of an autoscaler, when it has changed.
    Status {
        name: String,
        /// `desiredReplicas`.
        desired: u32,
        /// `currentReplicas`.
        current: u32,
        /// `currentMetrics`, as the server has them; null before the first reconcile.
        metrics: Value,
        conditions: Vec<HpaCondition>,
        /// `lastScaleTime`, as the server writes it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        last_scale: Option<String>,
    },
    /// A Deployment, when it has changed.
    Deployment {
        name: String,
        /// Desired pods.
        wanted: u32,
        /// Pods that exist.
        there: u32,
        /// Pods that are ready.
        ready: u32,
    },
}
