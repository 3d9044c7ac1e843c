//! A limit on how a metric may differ from the baseline of a comparison.

use serde::{Deserialize, Serialize};

use super::{Function, Metric};

/// One condition of `--fail-if`, or of `fail_if` in `[compare]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Gate {
    /// As written.
    pub text: String,
    /// The load or step whose requests count; none for all.
    pub load: Option<String>,
    /// The function of the metric.
    pub function: Function,
    pub metric: Metric,
    /// Whether a difference above the limit fails, rather than one below it.
    pub fails_above: bool,
    /// A fraction of the baseline if `is_relative`; otherwise nanoseconds, a share, or requests per second.
    pub limit: f64,
    /// See `limit`.
    pub is_relative: bool,
}
