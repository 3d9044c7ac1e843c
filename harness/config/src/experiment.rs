//! The types of an experiment: everything that a file says, read and checked.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_model::{PlatformConfig, Scaler};
use tally_workloads::{Pattern, Rate, Shape};

use crate::{Condition, Fault, MetricRef, Service, Verdict};

/// An experiment: a platform, loads, faults, and what is expected of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Experiment {
    /// `[a-z0-9][a-z0-9-]{0,39}`, not `latest` or `comparisons`; it becomes a folder.
    pub name: String,
    /// The display title; the name if none was given.
    pub title: String,
    /// The seed of everything random.
    pub seed: u64,
    /// How long each phase lasts.
    pub phases: Phases,
    /// The number of trials; at least 1.
    pub trials: u32,
    /// What is tested.
    pub platform: PlatformConfig,
    /// The policies that `tally sim` compares; none for an experiment that uses only its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Scaler>,
    /// A user's service, tested instead of the platform; the platform's settings have no effect then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Service>,
    /// At least one.
    pub loads: Vec<Load>,
    /// In the order of the file.
    pub faults: Vec<Fault>,
    /// In the order of the file.
    pub expectations: Vec<Expectation>,
    /// Kept for comparisons.
    pub compare: Option<Compare>,
    /// The safety limits of an experiment.
    pub safety: Safety,
}

/// The three phases of a trial, one after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Phases {
    /// Load without faults, not measured.
    pub warmup: Duration,
    /// Load with faults, measured.
    pub measure: Duration,
    /// No new requests; what was accepted is answered.
    pub drain: Duration,
}

impl Phases {
    /// The length of all three phases together.
    pub fn total(&self) -> Duration {
        self.warmup
            .saturating_add(self.measure)
            .saturating_add(self.drain)
    }
}

/// Requests of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// Unique in the file; it also names the load's random streams.
    pub name: String,
    /// The arrival pattern of its requests.
    pub pattern: Pattern,
    /// The expressions that are sent to the platform; an empty list if a service is tested, see [`Service::asks`].
    pub shape: Shape,
}

/// The part of a trial to which an expectation applies.
///
/// A request belongs to the part in which it was due. The correctness counters (see [`crate::Metric::is_safety`]) always
/// cover the whole trial.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum When {
    /// The measure phase.
    #[default]
    Measure,
    /// The measure phase up to the first fault; the warm-up if that is empty. If it is false when that fault is due, nothing is
    /// injected and the trial ends.
    Before,
    /// While a fault lasts: any, or the one named.
    During(Option<String>),
    /// From the end of a fault to the next one, or to the end of the measure phase.
    After(Option<String>),
    /// The measure phase without the time of faults.
    Steady,
    /// The whole trial, warm-up and drain included.
    Always,
}

impl std::fmt::Display for When {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Measure => f.write_str("measure"),
            Self::Before => f.write_str("before"),
            Self::During(None) => f.write_str("during"),
            Self::During(Some(fault)) => write!(f, "during:{fault}"),
            Self::After(None) => f.write_str("after"),
            Self::After(Some(fault)) => write!(f, "after:{fault}"),
            Self::Steady => f.write_str("steady"),
            Self::Always => f.write_str("always"),
        }
    }
}

/// Something that must hold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Expectation {
    /// The given name, or else the condition's text.
    pub name: String,
    /// The condition as written.
    pub that: String,
    /// The parsed condition.
    pub condition: Condition,
    /// The part of the trial that it applies to.
    pub when: When,
    /// Whether the trial is stopped as failed when the expectation does not hold during the load.
    pub abort: bool,
    /// How long it may fail without interruption before `abort` stops the trial.
    pub grace: Duration,
}

impl Expectation {
    /// Whether it holds. `lookup` returns a metric over this expectation's window in seconds, bytes, shares (0 to 1) or
    /// counts, and `None` without data. An expectation without data never holds.
    pub fn evaluate(&self, lookup: &dyn Fn(&MetricRef) -> Option<f64>) -> Verdict {
        self.condition.evaluate(lookup)
    }

    /// The metrics it needs.
    pub fn metrics(&self) -> Vec<&MetricRef> {
        self.condition.metrics()
    }
}

/// What a comparison does with the experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    /// Names of the arms, as `--against` takes them.
    pub arms: Vec<String>,
    /// The changes of each arm, as for `--set`; empty if the name of the arm says it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Vec<(String, String)>>,
    /// In which order trials of the arms follow each other.
    pub order: CompareOrder,
}

/// See [`Compare::order`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CompareOrder {
    /// One trial of each arm in turn, with the same seed.
    #[default]
    Interleaved,
    /// All trials of one arm, then all of the next.
    Blocked,
}

/// The safety limits of an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Safety {
    /// The longest fault.
    pub max_fault: Duration,
    /// The most requests per second that may be sent to a user's service.
    #[serde(default = "max_rate")]
    pub max_rate: Rate,
}

fn max_rate() -> Rate {
    Rate::per_second(20_000)
}

impl Default for Safety {
    fn default() -> Self {
        Self {
            max_fault: Duration::from_mins(1),
            max_rate: max_rate(),
        }
    }
}
