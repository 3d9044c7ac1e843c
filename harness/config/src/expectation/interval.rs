//! Decides a condition on metrics that are known only within bounds.
//!
//! For example, with a p99 between 1 s and 3 s, `p99(latency) < 5s` is true, and `p99(latency) < 2s` is undecided.

use tally_condition::Comparator;

use super::{Clause, Comparison, Condition, MetricRef, Term};

/// The values that a metric may have.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Interval {
    /// The lowest.
    pub low: f64,
    /// The highest; it may be infinite.
    pub high: f64,
}

impl Interval {
    /// The interval of a value that is known exactly.
    pub const fn exactly(value: f64) -> Self {
        Self {
            low: value,
            high: value,
        }
    }

    /// The smallest interval that also has `value`.
    pub const fn including(self, value: f64) -> Self {
        Self {
            low: self.low.min(value),
            high: self.high.max(value),
        }
    }

    /// Every pair of one bound of this interval and one bound of `other`.
    const fn corners(self, other: Self) -> [(f64, f64); 4] {
        [
            (self.low, other.low),
            (self.low, other.high),
            (self.high, other.low),
            (self.high, other.high),
        ]
    }
}

type Lookup<'a> = &'a dyn Fn(&MetricRef) -> Option<Interval>;

impl Condition {
    /// True if the condition holds for all values within the intervals, and false if it holds for none of them. `None`
    /// if the intervals do not decide it, or data is missing.
    pub fn decide(&self, lookup: Lookup<'_>) -> Option<bool> {
        let clauses = self.clauses.iter().map(|clause| match clause {
            Clause::Compare(comparison) => comparison.decide(lookup),
            Clause::Any { any } => any_holds(any.iter().map(|alternative| alternative.decide(lookup))),
        });
        all_hold(clauses)
    }
}

/// AND in three-valued logic, where `None` is unknown.
pub(super) fn all_hold(results: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    combine(results, false)
}

/// OR in three-valued logic, where `None` is unknown.
pub(super) fn any_holds(results: impl Iterator<Item = Option<bool>>) -> Option<bool> {
    combine(results, true)
}

/// One result that equals `deciding` settles the outcome, even if others are unknown.
fn combine(results: impl Iterator<Item = Option<bool>>, deciding: bool) -> Option<bool> {
    results.reduce(|a, b| {
        if [a, b].contains(&Some(deciding)) {
            Some(deciding)
        } else {
            // Unknown if either is; otherwise the two are equal.
            a.and(b)
        }
    })?
}

impl Comparison {
    fn decide(&self, lookup: Lookup<'_>) -> Option<bool> {
        let left = self.left.interval(lookup)?;
        let right = self.right.interval(lookup)?;
        // The comparison is decided only if all four pairs of bounds give the same result.
        let [first, others @ ..] = left
            .corners(right)
            .map(|(left, right)| self.comparator.holds(left, right));

        // Two intervals can have equal values inside, although none of their ends are equal.
        let is_equality = matches!(self.comparator, Comparator::Equal | Comparator::NotEqual);
        let overlap = left.low < right.high && right.low < left.high;
        if is_equality && overlap {
            return None;
        }
        (others == [first; 3]).then_some(first)
    }
}

impl Term {
    /// The bounds of the term's value. `None` if data is missing, a divisor may be 0, or a bound is not a number.
    pub(super) fn interval(&self, lookup: Lookup<'_>) -> Option<Interval> {
        let (sign, left, right) = match self {
            Self::Constant { value, .. } => return Some(Interval::exactly(*value)),
            Self::Metric(metric) => return lookup(metric),
            Self::Arithmetic {
                sign, left, right, ..
            } => (sign, left.interval(lookup)?, right.interval(lookup)?),
        };
        if *sign == '/' && right.low <= 0.0 && right.high >= 0.0 {
            return None;
        }

        // Each of these operations has its extremes at the bounds of its operands.
        let values = left.corners(right).map(|(left, right)| match sign {
            '+' => left + right,
            '-' => left - right,
            '*' => left * right,
            _ => left / right,
        });
        let bounds = values
            .into_iter()
            .fold(Interval::exactly(values[0]), Interval::including);
        let has_nan = values.iter().any(|value| value.is_nan());
        (!has_nan).then_some(bounds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Metric, parse_condition};

    #[test]
    fn a_condition_is_decided_only_if_the_whole_interval_agrees() {
        for (that, held) in [
            ("failed < 7", Some(true)),
            ("failed < 6", None),
            ("failed < 2", Some(false)),
            ("failed == 4", None),
            ("failed != 9", Some(true)),
            ("10 - failed >= 4", Some(true)),
            ("failed < 4 || failed > 1", Some(true)),
            ("failed < 4 && failed > 9", Some(false)),
        ] {
            let condition = parse_condition(that, &[Metric::Failed]).unwrap();
            assert_eq!(
                condition.decide(&|_| Some(Interval { low: 2.0, high: 6.0 })),
                held,
                "{that}"
            );
        }
    }
}
