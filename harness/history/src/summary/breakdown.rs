//! The results of a service by load, endpoint and node.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Counts, Quantiles};
use crate::carriers::Carriers;
use crate::failures::FailureCount;

/// The requests of a trial, divided in three ways.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Breakdown {
    /// The URL that the load was sent to.
    pub url: String,
    /// How many nodes could receive load, whether or not they did; 0 without a cluster, and in older summaries.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub node_count: usize,
    /// In the order of the experiment.
    pub loads: Vec<Group>,
    /// The steps of each load or, if it has none, its distinct requests.
    pub endpoints: Vec<Group>,
    /// Empty without a cluster.
    pub nodes: Vec<Group>,
    /// The failed requests of each second, by cause.
    pub errors: BTreeMap<String, Vec<u64>>,
    /// The loads that have virtual users.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<UserSummary>,
    /// The connections and rows of each load; empty in older summaries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub carriers: Vec<Carriers>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<CustomSummary>,
    /// The checks of responses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckCounts>,
}

/// How the requests of all phases fared in one check, whatever their other checks said.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckCounts {
    /// Its name; `LOAD.STEP` for the `check` of a step.
    pub name: String,
    /// Its condition; empty for a read-back.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub that: String,
    /// The responses that passed it.
    pub passed: u64,
    /// Those that failed it, even if a fault or a tolerance excuses them.
    pub failed: u64,
    /// The requests without a response that it could be applied to.
    pub not_evaluated: u64,
}

/// The virtual users of a load, and the iterations that they began in the measure phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct UserSummary {
    /// The name of the load.
    pub load: String,
    /// How many users took part.
    pub users: u64,
    /// The mean number of active users in each second of the trial; empty if it is constant.
    pub active_per_second: Vec<u64>,
    /// The iterations in which every step succeeded.
    pub completed: u64,
    /// Those with a failed step.
    pub failed: u64,
    /// Those that did not reach their end.
    pub interrupted: u64,
    /// The duration of the completed ones, with their pauses.
    pub duration: Quantiles,
}

/// The samples of a custom metric in the measure phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CustomSummary {
    /// Its name, without `metric.`.
    pub name: String,
    /// Whether the samples are durations, in nanoseconds.
    pub is_duration: bool,
    /// The number of samples.
    pub count: u64,
    /// `sum`, `min`, `avg`, `median`, `p95` and `max`, as far as there are samples.
    pub values: BTreeMap<String, f64>,
}

/// The requests of one load, endpoint or node. The per-second fields cover the whole trial, and the others only
/// the measure phase.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Group {
    /// The name of the load or node; `LOAD.STEP` for a step.
    pub name: String,
    /// For an endpoint: its request as in the experiment, without the query.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub request: String,
    /// What became of the requests.
    pub counts: Counts,
    /// For a load that was done before the window ended, and for its steps: for how much of the window it ran.
    #[serde(
        default,
        with = "crate::time::nanoseconds::option",
        skip_serializing_if = "Option::is_none"
    )]
    pub length: Option<Duration>,
    /// Requests sent per second.
    pub rate: f64,
    /// The latency of the successful ones.
    pub latency: Quantiles,
    /// The number of responses, by status.
    pub statuses: BTreeMap<String, u64>,
    /// The requests that did not succeed, the most frequent cause first.
    pub failures: Vec<FailureCount>,
    /// For one of several loads or nodes: its failed requests in each second of the trial.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors_per_second: Vec<u64>,
    /// For one of several loads or nodes: its p95 latency in each second, in nanoseconds; 0 without a success.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub p95_per_second: Vec<u64>,
}

impl Group {
    /// Whether it is a step with a default name, such as `shop.step-2`.
    pub fn is_unnamed_step(&self) -> bool {
        self.name
            .split_once(".step-")
            .is_some_and(|(_, number)| number.parse::<u16>().is_ok())
    }

    /// Whether requests were sent, and each of them is known to have failed.
    pub const fn failed_entirely(&self) -> bool {
        self.counts.sent > 0 && self.counts.answered + self.counts.undecided == 0
    }
}
