//! Why the record of a trial cannot be replayed.

use tally_scaling::hpa::{Compat, MetricError, ObjectError};

/// Why the record of a trial cannot be replayed.
#[derive(Debug, thiserror::Error)]
pub enum WhatIfError {
    /// The record has no autoscaler.
    #[error("the workload had no HorizontalPodAutoscaler")]
    NoAutoscaler,
    /// The record has two different specs.
    #[error("the settings of its autoscaler were changed during the trial")]
    SpecChanged,
    /// The record has no load to replay.
    #[error("its autoscaler read no metric during the trial")]
    NoReadings,
    /// The model does not know this version of Kubernetes.
    #[error("Kubernetes {0:?} is not modelled; supported versions: {known}", known = Compat::NAMES)]
    Version(String),
    /// The model cannot take the spec.
    #[error(transparent)]
    Object(#[from] ObjectError),
    /// The spec needs a metric that the recorded autoscaler did not read.
    #[error("its metric was not recorded: {}", .0.message)]
    Metric(#[source] MetricError),
    /// One of the settings to try is at fault.
    #[error("{name}: {source}")]
    Settings {
        /// Their name in the results.
        name: String,
        /// What is wrong with them.
        source: Box<Self>,
    },
}
