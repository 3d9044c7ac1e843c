//! A measured value in an expectation: an aggregate function of a metric, as in `p99(latency)`, or of the ratio of two
//! metrics.

use serde::{Deserialize, Serialize};
use tally_history::{DurationOf, Form, Function, Metric};

use crate::Unit;

/// The argument of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Sample {
    /// A metric.
    One(Metric),
    /// The first metric over the second, request by request.
    Ratio(Metric, Metric),
}

/// An aggregate function with its argument, such as `p99(latency)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MetricRef {
    /// The aggregate function.
    pub function: Function,
    /// The function's argument.
    pub sample: Sample,
}

impl MetricRef {
    /// The unit of its value.
    pub fn unit(&self) -> Unit {
        match (self.function, self.sample) {
            (Function::Rate, _) => Unit::Share,
            (Function::Count, _) => Unit::Count,
            (_, Sample::Ratio(..)) => Unit::Number,
            (_, Sample::One(metric)) => match metric.form() {
                Form::Times(_) | Form::Time => Unit::Time,
                Form::Bytes => Unit::Bytes,
                Form::Levels | Form::Counter => Unit::Count,
                Form::Share => Unit::Share,
                Form::Number | Form::Numbers => Unit::Number,
            },
        }
    }

    /// The metrics that it names.
    pub fn metrics(&self) -> Vec<Metric> {
        match self.sample {
            Sample::One(metric) => vec![metric],
            Sample::Ratio(numerator, denominator) => vec![numerator, denominator],
        }
    }

    /// True for counters of correctness violations, such as `lost`. They cover the whole trial, whatever the window.
    pub fn is_safety(&self) -> bool {
        matches!(self.sample, Sample::One(metric) if metric.is_safety())
    }

    /// True when there is a value for each fault.
    pub(crate) fn is_per_fault(&self) -> bool {
        matches!(self.sample, Sample::One(metric) if metric.form() == Form::Times(DurationOf::Fault))
    }

    /// True when there is a value for each increase in load that required scaling up.
    pub fn is_per_scale_up(&self) -> bool {
        matches!(self.sample, Sample::One(metric) if metric.form() == Form::Times(DurationOf::ScaleUp))
    }

    /// True when there is a value for each request.
    pub(crate) fn is_per_request(&self) -> bool {
        let (Sample::One(metric) | Sample::Ratio(metric, _)) = self.sample;
        metric.form() == Form::Times(DurationOf::Request)
    }
}

impl std::fmt::Display for MetricRef {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sample = match self.sample {
            Sample::One(metric) => metric.name().to_owned(),
            Sample::Ratio(left, right) => format!("{} / {}", left.name(), right.name()),
        };
        if self.function == Function::Value {
            return f.write_str(&sample);
        }
        let function = self.function;
        write!(f, "{function}({sample})")
    }
}
