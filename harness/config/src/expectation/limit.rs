//! Extracts the constant limits on errors, latency and recovery time from a condition.
//!
//! For example, `success_rate >= 99%` allows 1% of the requests to fail, and `p95(latency) < 1s` allows 5% of them to
//! take longer than a second.

use tally_condition::Comparator;

use super::{Clause, Comparison, Condition, Sample, Term};
use crate::{Function, Metric};

/// A constant limit that a condition needs in order to hold.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Limit {
    /// At most this share of the requests may fail.
    Errors(f64),
    /// A percentile of latency, or its maximum.
    Latency {
        /// The limit.
        nanos: u64,
        /// The share of the requests that may take longer.
        beyond: f64,
    },
    /// The longest time that a recovery may take, in nanoseconds.
    Recovery(u64),
}

impl Condition {
    /// The limits that the condition sets. Comparisons joined by `||` are left out, because no single one of them has
    /// to hold.
    pub fn limits(&self) -> impl Iterator<Item = Limit> {
        self.clauses.iter().filter_map(|clause| match clause {
            Clause::Compare(comparison) => comparison.limit(),
            Clause::Any { .. } => None,
        })
    }
}

impl Comparison {
    /// The limit that this sets, if it compares a single metric with a constant.
    fn limit(&self) -> Option<Limit> {
        let (metric, value, is_constant_first) = match (&self.left, &self.right) {
            (Term::Metric(metric), Term::Constant { value, .. }) => (metric, *value, false),
            (Term::Constant { value, .. }, Term::Metric(metric)) => (metric, *value, true),
            _ => return None,
        };
        let (is_upper_bound, is_lower_bound) = match self.comparator {
            Comparator::Less | Comparator::AtMost => (!is_constant_first, is_constant_first),
            Comparator::Greater | Comparator::AtLeast => (is_constant_first, !is_constant_first),
            Comparator::Equal => (true, true),
            Comparator::NotEqual => return None,
        };

        let nanos = (value * 1e9) as u64;
        let Sample::One(measured) = metric.sample else {
            return None;
        };
        if measured == Metric::SuccessRate && is_lower_bound {
            return Some(Limit::Errors(1.0 - value));
        }
        // For the other metrics, lower is better.
        if !is_upper_bound {
            return None;
        }
        Some(match (measured, metric.function) {
            (Metric::ErrorRate, _) => Limit::Errors(value),
            (Metric::TimeToRecover, Function::Max | Function::Value) => Limit::Recovery(nanos),
            (Metric::Latency, Function::Max) => Limit::Latency { nanos, beyond: 0.0 },
            (Metric::Latency, function) => Limit::Latency {
                nanos,
                beyond: 1.0 - function.share()?,
            },
            _ => return None,
        })
    }
}
