//! The conditions of expectations: their parts, and how they are parsed and evaluated.

mod evaluate;
mod interval;
mod limit;
mod metric;
mod names;
mod parser;
mod unit;

pub use evaluate::Evaluation;
pub use interval::Interval;
pub use limit::Limit;
pub use metric::{MetricRef, Sample};
pub use parser::parse_condition;
pub use unit::Unit;

use serde::{Deserialize, Serialize};
use tally_condition::Comparator;

/// Clauses that must all hold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Condition {
    /// At least one.
    #[serde(rename = "comparisons")]
    clauses: Vec<Clause>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Clause {
    Compare(Comparison),
    /// At least one of them must hold.
    Any {
        any: Vec<Condition>,
    },
}

impl Condition {
    /// Every metric, in the order of the text.
    pub fn metrics(&self) -> Vec<&MetricRef> {
        let mut metrics = Vec::new();
        for clause in &self.clauses {
            match clause {
                Clause::Compare(comparison) => {
                    comparison.left.collect_metrics(&mut metrics);
                    comparison.right.collect_metrics(&mut metrics);
                }
                Clause::Any { any } => metrics.extend(any.iter().flat_map(Self::metrics)),
            }
        }
        metrics
    }
}

/// `left comparator right`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// Left side.
    pub left: Term,
    /// How they compare.
    pub comparator: Comparator,
    /// Right side.
    pub right: Term,
}

/// One side of a comparison.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Term {
    /// A constant in its base unit: seconds, bytes, shares from 0 to 1.
    Constant { value: f64, unit: Unit },
    /// Something measured.
    Metric(MetricRef),
    /// `left sign right`.
    Arithmetic {
        /// `+`, `-`, `*` or `/`.
        sign: char,
        /// Left operand.
        left: Box<Term>,
        /// Right operand.
        right: Box<Term>,
        /// The unit of the result.
        unit: Unit,
    },
}

impl Term {
    pub fn unit(&self) -> Unit {
        match self {
            Self::Constant { unit, .. } | Self::Arithmetic { unit, .. } => *unit,
            Self::Metric(metric) => metric.unit(),
        }
    }

    fn collect_metrics<'a>(&'a self, metrics: &mut Vec<&'a MetricRef>) {
        match self {
            Self::Constant { .. } => {}
            Self::Metric(metric) => metrics.push(metric),
            Self::Arithmetic { left, right, .. } => {
                left.collect_metrics(metrics);
                right.collect_metrics(metrics);
            }
        }
    }
}

impl std::fmt::Display for Term {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Constant { value, unit } => f.write_str(&unit.format_value(*value)),
            Self::Metric(metric) => write!(f, "{metric}"),
            Self::Arithmetic {
                sign, left, right, ..
            } => {
                let format_operand = |term: &Self| match term {
                    Self::Arithmetic { .. } => format!("({term})"),
                    _ => term.to_string(),
                };
                write!(f, "{} {sign} {}", format_operand(left), format_operand(right))
            }
        }
    }
}

impl std::fmt::Display for Comparison {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} {}", self.left, self.comparator.symbol(), self.right)
    }
}
