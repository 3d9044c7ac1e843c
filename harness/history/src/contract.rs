//! `contract.json` of a trial of a service: what its checkers have to examine, and what they may assume.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::ModelContract;
use crate::time::TrialTime;

/// The promises of the experiment, and the facts of the trial that the history does not show. Trials older than this file get the
/// default, with which the checkers examine whatever the history has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contract {
    /// In the order of the experiment.
    pub loads: Vec<LoadContract>,
    /// The names of the nodes that take load; empty without a cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// The programs or containers that the load is sent to. Empty if the target does not name them, and in older trials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<String>,
    /// The shard of each node, if each has only some of the keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<Option<usize>>,
    /// When the measure phase ends. Expectations do not cover the requests that are due later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measure_end: Option<TrialTime>,
    /// Where the load went, without credentials.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub url: String,
    /// Whether the protocol names its statuses, as all but HTTP do.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub has_named_statuses: bool,
    /// How many faults the plan has. The fault log has fewer while the trial runs, and if it was cut short.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub planned_faults: usize,
    /// The fault that strikes while the programs start, before there is any write to lose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub startup_fault: Option<String>,
    /// For how long after its faults the service may serve nothing. None if an outage may be caused by
    /// Tally's own route to the service.
    #[serde(
        default,
        with = "crate::time::nanoseconds::option",
        skip_serializing_if = "Option::is_none"
    )]
    pub outage_limit: Option<Duration>,
}

impl Contract {
    /// Whether a plug-in sent all requests of the trial. It stores no contract, reaches its system directly, and has
    /// checkers of its own, to which the rules of [`Coverage`](crate::Coverage) do not apply. The oldest trials of
    /// services have no contract either.
    pub const fn is_of_plugin(&self) -> bool {
        self.loads.is_empty()
    }

    /// The index under which all requests of a plug-in count as one load. It follows those of `loads`.
    pub(crate) const fn plugin_load(&self) -> u16 {
        self.loads.len() as u16
    }
}

/// The promises about one load.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadContract {
    pub name: String,
    /// The names of its steps, or of the operations of its model; empty if it has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
    /// Whether its responses have to pass checks.
    pub has_checks: bool,
    /// Those checks, in the order in which they are applied. Empty in older trials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckContract>,
    /// Whether its requests read keys that other loads wrote. Only trials of earlier releases have such loads.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub reads_keys: bool,
    /// The consistency model that its history is checked against.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<ModelContract>,
    /// Its checks with `when = "after"`.
    pub read_backs: Vec<ReadBackContract>,
    /// The maximum number of users of a closed load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users: Option<u32>,
    /// How many iterations it must run, if that is fixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iterations: Option<u64>,
    /// The indices of the steps that need not be reached.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub optional_steps: Vec<u16>,
    /// The indices of the steps that its iterations have to reach: neither optional ones nor those of the login. Empty in older trials.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub required_steps: Vec<u16>,
    /// From when it is to start no more iterations. None if their number is fixed, and in older trials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<TrialTime>,
    /// Which of its responses may fail their checks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tolerances: Vec<Tolerance>,
    /// The names of its custom metrics, each with whether it is a duration.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<(String, bool)>,
    /// What its users listen for on their WebSockets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listening: Option<Listening>,
}

impl LoadContract {
    /// The index of the tolerance that covers a request of `step`. A request without a step gets the first.
    pub fn tolerance_index(&self, step: Option<u16>) -> Option<usize> {
        self.tolerances
            .iter()
            .position(|tolerance| step.is_none_or(|step| tolerance.steps.contains(&step)))
    }
}

/// What is promised to the users of a load that listen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listening {
    /// The index of the load that sends, and of its step if it has steps.
    pub sender: (u16, Option<u16>),
    /// Whether the sender's success is the service's own word, and not only a pong.
    pub is_acknowledged: bool,
    /// Whether every message arrives.
    pub loses_none: bool,
    /// Whether none arrives twice.
    pub duplicates_none: bool,
    /// Whether they arrive in the order in which they were sent.
    pub fifo: bool,
    /// The least time after which a message is lost.
    #[serde(with = "crate::time::nanoseconds")]
    pub within: Duration,
}

/// A check of responses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckContract {
    /// Its name; `LOAD.STEP` for the `check` of a step.
    pub name: String,
    /// Its condition.
    pub that: String,
    /// The step that it applies to; none if the load is not a scenario.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<u16>,
}

/// The share of some responses that may fail their checks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tolerance {
    /// The load, or `LOAD.STEP`.
    pub name: String,
    /// The steps whose responses count together; empty if the load has none.
    pub steps: Vec<u16>,
    /// The share, in millionths.
    pub millionths: u32,
}

/// A check with `when = "after"`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadBackContract {
    pub name: String,
    /// Whether a write that appears late is a failure.
    pub read_your_writes: bool,
    /// Whether a write with an unknown outcome must be complete or absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub atomic: bool,
    /// The number of nodes, if each of them must have every write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<u16>,
}
