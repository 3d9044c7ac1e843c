//! Evaluates a condition: true, false, or unknown.

use serde::{Deserialize, Serialize};

use tally_condition::Comparator;

use super::interval::{Interval, all_hold, any_holds};
use super::{Clause, Comparison, Condition, MetricRef, Term, Unit};

/// The result of evaluating an expectation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evaluation {
    /// `None` where a metric had no data: inconclusive, never a pass.
    pub held: Option<bool>,
    /// Every comparison with its measured value: `p99(latency) = 212 ms`, or `p99(latency) = 2.46 s, allowed 2 s`.
    pub shown: String,
}

impl Condition {
    /// See [`crate::Expectation::evaluate`]. One false comparison makes the whole condition false, even if others have no
    /// data.
    pub fn evaluate(&self, lookup: &dyn Fn(&MetricRef) -> Option<f64>) -> Evaluation {
        let evaluate = |clause: &Clause| match clause {
            Clause::Compare(comparison) => comparison.evaluate(lookup),
            Clause::Any { any } => Evaluation::any(
                any.iter()
                    .map(|alternative| alternative.evaluate(lookup))
                    .collect(),
            ),
        };
        Evaluation::all(self.clauses.iter().map(evaluate).collect())
    }
}

impl Evaluation {
    /// Combines the results of clauses that are joined by `&&`.
    fn all(parts: Vec<Self>) -> Self {
        Self {
            held: all_hold(parts.iter().map(|part| part.held)),
            shown: Self::join_texts(parts, ", "),
        }
    }

    /// Combines the results of alternatives that are joined by `||`.
    fn any(parts: Vec<Self>) -> Self {
        Self {
            held: any_holds(parts.iter().map(|part| part.held)),
            shown: Self::join_texts(parts, "; "),
        }
    }

    fn join_texts(parts: Vec<Self>, separator: &str) -> String {
        let texts: Vec<String> = parts.into_iter().map(|part| part.shown).collect();
        texts.join(separator)
    }
}

impl Comparison {
    fn evaluate(&self, lookup: &dyn Fn(&MetricRef) -> Option<f64>) -> Evaluation {
        let (left, right) = (self.left.value(lookup), self.right.value(lookup));
        let held = left
            .zip(right)
            .map(|(left, right)| self.comparator.holds(left, right));
        let unit = self
            .left
            .unit()
            .common_with(self.right.unit())
            .unwrap_or(Unit::Number);
        let left_text = self.left.show(left, unit);
        let right_text = self.right.show(right, unit);
        let shown = if held == Some(false) {
            let has_one_constant =
                matches!(self.left, Term::Constant { .. }) != matches!(self.right, Term::Constant { .. });
            let printed = |value: f64| unit.format_value(value);
            let prints_as_limit = has_one_constant && left.map(printed) == right.map(printed);
            self.describe_failure(left_text, right_text, prints_as_limit)
        } else {
            self.describe_values(left_text, right_text)
        };
        Evaluation { held, shown }
    }

    /// The measured values. The limit stands in the expectation, which is shown beside them.
    fn describe_values(&self, left: String, right: String) -> String {
        match (&self.left, &self.right) {
            (_, Term::Constant { .. }) => left,
            (Term::Constant { .. }, _) => right,
            _ => format!("{left}, {right}"),
        }
    }

    /// The measured value and the limit it missed. `prints_as_limit` is true if both are rounded to the same number.
    fn describe_failure(&self, left: String, right: String, prints_as_limit: bool) -> String {
        use Comparator::{AtLeast, AtMost, Equal, Greater, Less, NotEqual};
        let is_limit_first = matches!(self.left, Term::Constant { .. });
        let (measured, limit) = if is_limit_first {
            (right, left)
        } else {
            (left, right)
        };
        // With the limit first, the comparator is mirrored: `2s > x` means `x < 2s`.
        let word = match (self.comparator, is_limit_first) {
            // "2 s, allowed 2 s" would look like a pass, so this case spells out that the limit is strict.
            (Less, false) | (Greater, true) if prints_as_limit => "allowed less than",
            (Greater, false) | (Less, true) => "wanted more than",
            (Less | AtMost, false) | (Greater | AtLeast, true) => "allowed",
            (AtLeast, false) | (AtMost, true) => "wanted at least",
            (Equal, _) => "wanted",
            (NotEqual, _) => "wanted anything but",
        };
        format!("{measured}, {word} {limit}")
    }
}

impl Term {
    /// Its value in base units; `None` where data is missing or the arithmetic has no finite result.
    fn value(&self, lookup: &dyn Fn(&MetricRef) -> Option<f64>) -> Option<f64> {
        // With exact inputs, both bounds of the interval are the value.
        let value = self
            .interval(&|metric| lookup(metric).map(Interval::exactly))?
            .low;
        value.is_finite().then_some(value)
    }

    /// Formats the term with its value. `unit` is the common unit of both sides, so the constant in `success_rate >
    /// 0.99` is shown as 99%.
    fn show(&self, value: Option<f64>, unit: Unit) -> String {
        match (self, value) {
            (Self::Constant { value, .. }, _) => unit.format_value(*value),
            (_, Some(value)) => format!("{self} = {}", unit.format_value(value)),
            (_, None) => format!("{self} = no data"),
        }
    }
}
