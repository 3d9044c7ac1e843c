//! The status conditions of an autoscaler.

use std::collections::BTreeMap;
use std::fmt;

/// The conditions of an autoscaler's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConditionType {
    /// The autoscaler can read and write its target's number of replicas.
    AbleToScale,
    /// The autoscaler can compute a number of replicas from its metrics.
    ScalingActive,
    /// The minimum, the maximum or a rate limit changed the desired number.
    ScalingLimited,
    /// It was the autoscaler that scaled the target to zero.
    ScaledToZero,
}

impl ConditionType {
    /// All, in the order in which they are printed.
    pub const ALL: [Self; 4] = [
        Self::AbleToScale,
        Self::ScalingActive,
        Self::ScalingLimited,
        Self::ScaledToZero,
    ];
}

impl fmt::Display for ConditionType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The reason of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    SucceededGetScale,
    FailedGetScale,
    ReadyForNewScale,
    ScaleUpStabilized,
    ScaleDownStabilized,
    SucceededRescale,
    FailedUpdateScale,
    ValidMetricFound,
    ScalingDisabled,
    InvalidSelector,
    AmbiguousSelector,
    FailedGetResourceMetric,
    FailedGetContainerResourceMetric,
    FailedGetPodsMetric,
    FailedGetObjectMetric,
    FailedGetExternalMetric,
    InvalidMetricSourceType,
    DesiredWithinRange,
    ScaleUpLimit,
    ScaleDownLimit,
    TooManyReplicas,
    TooFewReplicas,
    ScaledToZero,
    NotScaledToZero,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// One condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Condition {
    /// Its status; Kubernetes also knows `Unknown`, which the autoscaler never sets.
    pub holds: bool,
    /// The reason for its status.
    pub reason: Reason,
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = if self.holds { "True" } else { "False" };
        write!(f, "{status}/{}", self.reason)
    }
}

/// All conditions that were ever set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conditions(BTreeMap<ConditionType, Condition>);

impl Conditions {
    /// Sets the status and reason of `condition`.
    pub fn set(&mut self, condition: ConditionType, holds: bool, reason: Reason) {
        self.0.insert(condition, Condition { holds, reason });
    }

    /// The condition as it was last set.
    pub fn get(&self, condition: ConditionType) -> Option<Condition> {
        self.0.get(&condition).copied()
    }

    /// True if it was set and holds.
    pub fn holds(&self, condition: ConditionType) -> bool {
        self.get(condition).is_some_and(|condition| condition.holds)
    }

    /// `ScalingLimited=True/ScaleUpLimit`, or `ScalingLimited is not set`.
    pub fn describe(&self, condition: ConditionType) -> String {
        match self.get(condition) {
            None => format!("{condition} is not set"),
            Some(set) => format!("{condition}={set}"),
        }
    }
}
