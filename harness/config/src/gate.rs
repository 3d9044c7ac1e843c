//! Parses the gate of a comparison, such as `p99 > +10%`.

use tally_condition::Quantity;
use tally_history::{Function, Gate, Metric};

use crate::diagnose::one_of;

/// The metrics that a gate can name. Latencies are those that summaries store.
const METRICS: [(&str, Function, Metric); 14] = [
    ("p50", Function::Median, Metric::Latency),
    ("median", Function::Median, Metric::Latency),
    ("p90", Function::Percentile(9_000), Metric::Latency),
    ("p95", Function::P95, Metric::Latency),
    ("p99", Function::P99, Metric::Latency),
    ("p99.9", Function::Percentile(9_990), Metric::Latency),
    ("avg", Function::Avg, Metric::Latency),
    ("max", Function::Max, Metric::Latency),
    ("success_rate", Function::Value, Metric::SuccessRate),
    ("goodput", Function::Value, Metric::Goodput),
    ("time_to_recover", Function::Max, Metric::TimeToRecover),
    ("answer_gap", Function::Max, Metric::AnswerGap),
    ("time_to_new_leader", Function::Max, Metric::TimeToNewLeader),
    ("time_to_first_write", Function::Max, Metric::TimeToFirstWrite),
];

/// Why a text is no gate. An `example` is a correct gate on the same metric.
#[derive(Debug, thiserror::Error)]
pub enum GateError {
    /// It has no comparison, or several.
    #[error("a gate is one comparison, such as `p99 > +10%` or `success_rate < -1%`")]
    NoComparison,
    /// No gate has a metric of this name.
    #[error("unknown metric `{}`: {}", .0.escape_debug(), one_of(.0, METRICS.map(|(name, ..)| name)))]
    UnknownMetric(String),
    /// It has `<` for `>`, or the reverse.
    #[error("this would fail on an improvement: write {example}")]
    Reversed {
        /// What to write.
        example: String,
    },
    /// It names a load, but the metric of this name has none.
    #[error("`{0}` is compared for all loads together")]
    NotPerLoad(String),
    /// The limit has no `+` or `-`.
    #[error("the limit is a difference from the baseline, with its sign: write {example}")]
    Unsigned {
        /// What to write.
        example: String,
    },
    /// The limit has a unit or a size that does not fit the metric.
    #[error("`{}` is not a change of `{metric}`: write {example}", limit.escape_debug())]
    BadLimit {
        /// As it was written.
        limit: String,
        /// The metric's name.
        metric: String,
        /// What to write.
        example: String,
    },
}

/// Parses `[LOAD:] METRIC > +LIMIT`.
///
/// # Errors
/// What is wrong, with an example.
pub fn parse_gate(text: &str) -> Result<Gate, GateError> {
    let (load, condition) = match text.rsplit_once(':') {
        Some((load, condition)) => (Some(load.trim().to_owned()), condition),
        None => (None, text),
    };
    let [name, limit] = condition.split(['<', '>']).collect::<Vec<_>>()[..] else {
        return Err(GateError::NoComparison);
    };
    let name = name.trim().trim_end_matches("(latency)");
    let Some((_, function, metric)) = METRICS.into_iter().find(|(known, ..)| *known == name) else {
        return Err(GateError::UnknownMetric(name.to_owned()));
    };

    let fails_above = !matches!(metric, Metric::SuccessRate | Metric::Goodput);
    let example = if fails_above {
        format!("`{name} > +10%` or `{name} > +5ms`")
    } else {
        format!("`{name} < -1%`")
    };
    if condition.contains('>') != fails_above {
        return Err(GateError::Reversed { example });
    }
    let is_per_load = matches!(metric, Metric::Latency | Metric::SuccessRate | Metric::Goodput);
    if load.is_some() && !is_per_load {
        return Err(GateError::NotPerLoad(name.to_owned()));
    }

    let limit = limit.replace(' ', "");
    let (sign, magnitude) = match limit.split_at_checked(1) {
        Some(("+", magnitude)) => (1.0, magnitude),
        Some(("-", magnitude)) => (-1.0, magnitude),
        _ => {
            return Err(GateError::Unsigned { example });
        }
    };
    // A percentage is relative to the baseline, except for `success_rate`, where it means percentage points. A time is
    // converted to nanoseconds.
    let (magnitude, is_relative) = match Quantity::parse(magnitude) {
        // A decrease must be less than 100%, because no metric is negative.
        Some(Quantity::Share(share)) if sign > 0.0 || share < 1.0 => (share, metric != Metric::SuccessRate),
        Some(Quantity::Time(seconds)) if fails_above => (seconds * 1e9, false),
        Some(Quantity::Number(rate)) if metric == Metric::Goodput => (rate, false),
        _ => {
            return Err(GateError::BadLimit {
                limit,
                metric: name.to_owned(),
                example,
            });
        }
    };

    Ok(Gate {
        text: text.trim().to_owned(),
        load,
        function,
        metric,
        fails_above,
        limit: sign * magnitude,
        is_relative,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_relative_except_for_times_and_points() {
        for (text, limit, is_relative) in [
            ("p99 > +10%", 0.1, true),
            ("a.b: p95(latency)>+5ms", 5e6, false),
            ("success_rate < -1 %", -0.01, false),
            ("goodput < -5%", -0.05, true),
        ] {
            let gate: Gate = parse_gate(text).unwrap();
            assert_eq!((gate.limit, gate.is_relative), (limit, is_relative), "{text}");
        }
    }

    #[test]
    fn a_gate_that_would_not_mean_what_it_says_is_refused() {
        for (text, reason) in [
            ("p99 > 200ms", "with its sign"),
            ("p99 < +10%", "improvement"),
            ("p99 > +10", "not a change"),
            ("goodput < -100%", "not a change"),
            ("p98 > +1%", "unknown metric"),
            ("p99 > +1% || p50 > +1%", "one comparison"),
            ("a: answer_gap > +1s", "all loads"),
            ("", "one comparison"),
        ] {
            assert!(
                parse_gate(text).unwrap_err().to_string().contains(reason),
                "{text}"
            );
        }
    }
}
