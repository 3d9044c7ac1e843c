//! One metric: its target and its reading.

mod average;
mod total;

use std::fmt;

use super::{Calculation, PodSample, Reason, Scale};

/// What one metric asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// Replicas, before bounds.
    pub replicas: i32,
    /// Whole percent of the requests that is used, before assumptions about pods without samples.
    pub utilization: Option<i32>,
    /// Milli-units: per pod or replica for average targets and utilization, in total for values.
    pub usage: i64,
}

/// Why a metric gives no proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetricError {
    /// For the condition `ScalingActive`.
    pub reason: Reason,
    /// The cause, human-readable.
    pub message: String,
}

impl fmt::Display for MetricError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.reason, self.message)
    }
}

impl std::error::Error for MetricError {}

/// What was read of the pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodReading {
    /// Every pod that the selector matches.
    pub pods: Vec<PodSample>,
    /// Samples in milli-units that belong to none of them.
    pub unmatched_samples: Vec<i64>,
}

/// The target of a metric that every pod has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodTarget {
    /// Percent of the request, above 0.
    Utilization(i32),
    /// Milli-units per pod, above 0.
    AverageValue(i64),
}

/// The target of a metric that has one value, not one per pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TotalTarget {
    /// Milli-units in total, above 0.
    Value(i64),
    /// Milli-units per replica, above 0.
    AverageValue(i64),
}

/// One metric with its reading, or why there is none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Metric {
    /// CPU or memory of pods.
    Resource {
        /// The target value.
        target: PodTarget,
        /// The pods' samples, or why there are none.
        reading: Result<PodReading, String>,
    },
    /// CPU or memory of one container of each pod; requests and usage are that container's.
    ContainerResource {
        /// The target value.
        target: PodTarget,
        /// The pods' samples, or why there are none.
        reading: Result<PodReading, String>,
    },
    /// A custom metric of pods.
    Pods {
        /// Milli-units per pod, above 0.
        target: i64,
        /// The pods' samples, or why there are none.
        reading: Result<PodReading, String>,
    },
    /// A custom metric of one object.
    Object {
        /// The target value.
        target: TotalTarget,
        /// Milli-units.
        reading: Result<i64, String>,
    },
    /// A metric from outside of the cluster.
    External {
        /// The target value.
        target: TotalTarget,
        /// Milli-units of every series; they are added up.
        reading: Result<Vec<i64>, String>,
    },
    /// A type that this version does not know.
    Unknown {
        /// The name of the type.
        name: String,
    },
}

impl Metric {
    /// True if the metric exists without pods, so that it can trigger scaling from zero.
    pub const fn supports_scale_from_zero(&self) -> bool {
        matches!(self, Self::Object { .. } | Self::External { .. })
    }

    /// How many replicas this metric asks for.
    ///
    /// # Errors
    /// Why there is no proposal: no reading, no pods, no requests, an unknown type.
    pub fn propose(&self, scale: &Scale, calculation: &Calculation) -> Result<Proposal, MetricError> {
        let error = |message: String| MetricError {
            reason: self.failure_reason(),
            message,
        };
        let proposal = match self {
            Self::Resource { target, reading } | Self::ContainerResource { target, reading } => reading
                .as_ref()
                .map_err(|cause| format!("unable to get metrics for resource: {cause}"))
                .and_then(|reading| average::propose(*target, reading, scale.requested, calculation)),
            Self::Pods { target, reading } => reading
                .as_ref()
                .map_err(|cause| format!("unable to get metric: {cause}"))
                .and_then(|reading| {
                    average::propose(
                        PodTarget::AverageValue(*target),
                        reading,
                        scale.requested,
                        calculation,
                    )
                }),
            Self::Object { target, reading } => reading
                .as_ref()
                .map_err(|cause| format!("unable to get metric of the object: {cause}"))
                .and_then(|usage| total::propose(*target, *usage, scale, calculation)),
            Self::External { target, reading } => match reading {
                Ok(series) if series.is_empty() => Err(
                    "unable to get external metric: no metrics returned from external metrics API".to_owned(),
                ),
                Ok(series) => total::propose(*target, total::sum(series), scale, calculation),
                Err(cause) => Err(format!("unable to get external metric: {cause}")),
            },
            Self::Unknown { name } => Err(format!("unknown metric source type {name:?}")),
        };
        proposal.map_err(error)
    }

    /// The condition's reason if this metric is invalid.
    const fn failure_reason(&self) -> Reason {
        match self {
            Self::Resource { .. } => Reason::FailedGetResourceMetric,
            Self::ContainerResource { .. } => Reason::FailedGetContainerResourceMetric,
            Self::Pods { .. } => Reason::FailedGetPodsMetric,
            Self::Object { .. } => Reason::FailedGetObjectMetric,
            Self::External { .. } => Reason::FailedGetExternalMetric,
            Self::Unknown { .. } => Reason::InvalidMetricSourceType,
        }
    }
}
