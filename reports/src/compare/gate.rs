//! Applies gates to a comparison. A gate passes only if the arm is shown to be within its limit, and fails if it is shown beyond.
//!
//! With the gate `p99 > +10%`, bounds of +12 % and +20 % fail, bounds of -3 % and +8 % pass, and bounds of +5 % and
//! +20 % need more trials.

mod value;

use tally_history::{Gate, Metric};

use super::{sections_of_arms, trials_with_shared_plans};
use crate::arm::{Arm, ComparedTrial};
use crate::comparison::{Comparison, GateResult, Pairing};
use crate::metric::{paired_differences, shift};
use crate::plugin::Plugins;
use crate::statistics::{Interval, median, sequential};
use crate::unit;
use crate::verdict::Verdict;

/// Stands for the latency of a request that timed out, in nanoseconds. It is finite, as JSON requires.
const ENDLESS: f64 = 1e30;
/// A larger difference in nanoseconds, or as a ratio, can only come from [`ENDLESS`].
const MAX_MEASURED: f64 = 1e15;

impl Comparison {
    /// Evaluates every gate for each arm against the baseline. `arms` are those that this comparison was made from.
    pub fn apply_gates(&mut self, gates: &[Gate], arms: &[Arm], plugins: Plugins<'_>) {
        let (trials, _notes) =
            trials_with_shared_plans(arms, sections_of_arms(arms, plugins).subject()).unwrap_or_default();
        for gate in gates {
            let value = |entry: &ComparedTrial<'_>| {
                value::of(gate, entry.is_valid().then_some(&entry.trial.summary)?)
            };
            for (arm, arm_trials) in arms.iter().zip(&trials).skip(1) {
                let both = [&trials[0], arm_trials];
                let [baseline, other] = both.map(|trials| trials.iter().map(value).collect::<Vec<_>>());
                let mut result = judge(gate, &arm.label, [&baseline, &other], self.pairing);

                // A trial that never recovered, or in which too little succeeded, has no value: leaving it out would flatter the arm.
                let without_value = (both.into_iter().flatten())
                    .filter(|entry| entry.is_valid() && value(entry).is_none())
                    .count();
                let has_timed_out =
                    |values: &[Option<f64>], index: usize| values.get(index) == Some(&Some(ENDLESS));
                let both_timed_out = (0..baseline.len())
                    .filter(|index| has_timed_out(&baseline, *index) && has_timed_out(&other, *index))
                    .count();
                let broken = arm_trials
                    .iter()
                    .map(|entry| &entry.run.report.verdict)
                    .find(|verdict| {
                        matches!(
                            Verdict::from_word(verdict),
                            Verdict::Fail | Verdict::Unsafe | Verdict::Bug
                        )
                    });
                let objection = if result.passed == Some(false) {
                    None
                } else if let Some(verdict) = broken {
                    Some((
                        Some(false),
                        format!("the verdict of a trial of this arm is {verdict}"),
                    ))
                } else if without_value > 0 {
                    let trials = unit::plural(without_value, "trial");
                    Some((
                        None,
                        format!("no value in {trials}: too few successful requests, or no recovery"),
                    ))
                } else if both_timed_out > 0 {
                    let pairs = unit::plural(both_timed_out, "pair");
                    Some((
                        None,
                        format!("the requests of both arms timed out in {pairs}: raise `timeout`"),
                    ))
                } else {
                    None
                };
                if let Some(objection) = objection {
                    (result.passed, result.shown) = objection;
                    result.needs_more_trials = false;
                }
                self.gates.push(result);
            }
        }
    }
}

fn judge(gate: &Gate, arm: &str, [baseline, other]: [&[Option<f64>]; 2], pairing: Pairing) -> GateResult {
    // A relative shift is the logarithm of a ratio; this turns it into a relative change, where 0.1 is 10 % more.
    let in_unit_of_limit = |value: f64| {
        if gate.is_relative {
            value.exp_m1().min(ENDLESS)
        } else {
            value
        }
    };
    let is_beyond_limit = |value: f64| {
        if gate.fails_above {
            value > gate.limit
        } else {
            value < gate.limit
        }
    };

    let (estimate, interval, trials, deciding_trials) = if pairing == Pairing::Paired {
        let differences = paired_differences(gate.is_relative, baseline, other);
        let pairs = differences.len();
        let beyond = (differences.iter())
            .filter(|value| is_beyond_limit(in_unit_of_limit(**value)))
            .count();
        let deciding = sequential::pairs_to_decide(beyond.min(pairs - beyond), pairs);
        (
            median(&differences),
            sequential::bounds(&differences),
            pairs,
            deciding,
        )
    } else {
        // Only stored runs lack pairs, and nothing adds trials to those.
        let (shift, trials) = shift(gate.is_relative, baseline, other, false, 1).unzip();
        let interval = shift.and_then(|shift| shift.interval);
        (
            shift.map(|shift| shift.estimate),
            interval,
            trials.unwrap_or(0),
            None,
        )
    };
    let estimate = estimate.map(in_unit_of_limit);
    let interval = interval.map(|interval| interval.map(in_unit_of_limit));
    let passed = interval.and_then(|Interval { low, high }| {
        (is_beyond_limit(low) == is_beyond_limit(high)).then(|| !is_beyond_limit(low))
    });

    let mut shown = match estimate.zip(interval) {
        Some((estimate, Interval { low, high })) => {
            let [estimate, low, high] = [estimate, low, high].map(|value| format_signed(gate, value));
            format!("{estimate} [{low}, {high}] in {trials} trials")
        }
        None => format!("{}, too few for bounds", unit::plural(trials, "valid trial")),
    };
    if passed.is_none() {
        shown += &match (deciding_trials, pairing) {
            (Some(deciding), _) => format!("; about {deciding} valid trials would settle it"),
            (None, Pairing::Paired) => {
                "; the difference is too close to the limit for more trials to settle it".to_owned()
            }
            (None, Pairing::Unpaired) => "; more trials may settle it".to_owned(),
        };
    }
    GateResult {
        fail_if: gate.text.clone(),
        arm: arm.to_owned(),
        passed,
        needs_more_trials: passed.is_none(),
        estimate,
        interval,
        trials,
        shown,
    }
}

fn format_signed(gate: &Gate, value: f64) -> String {
    let size = match gate.metric {
        _ if value.abs() > MAX_MEASURED => "timeout".to_owned(),
        _ if gate.is_relative => format!("{} %", unit::digits(value.abs() * 100.0)),
        Metric::SuccessRate => format!("{} points", unit::digits(value.abs() * 100.0)),
        Metric::Goodput => format!("{}/s", unit::digits(value.abs())),
        _ => unit::nanos(value.abs() as u64),
    };
    format!("{}{size}", if value < 0.0 { '-' } else { '+' })
}

#[cfg(test)]
mod tests {
    use tally_history::Function;

    use super::*;

    #[test]
    fn a_gate_decides_only_what_its_bounds_show() {
        let passed = |limit: f64, is_relative, values: &[u32]| {
            let gate = Gate {
                text: String::new(),
                load: None,
                function: Function::P99,
                metric: Metric::Latency,
                fails_above: limit > 0.0,
                limit,
                is_relative,
            };
            let other: Vec<_> = values.iter().map(|value| Some(f64::from(*value))).collect();
            judge(
                &gate,
                "new",
                [&vec![Some(100.0); values.len()], &other],
                Pairing::Paired,
            )
            .passed
        };
        let (slower, lower) = ([112, 115, 120, 118, 113, 130], [80, 85, 82, 88, 70, 84]);
        assert_eq!(passed(0.1, true, &slower), Some(false));
        assert_eq!(passed(0.1, true, &slower[..5]), None);
        assert_eq!(passed(0.1, true, &[95, 115, 120, 118, 113, 130]), None);
        assert_eq!(
            passed(0.1, true, &[95, 115, 120, 118, 113, 130, 112, 140, 111]),
            Some(false)
        );
        assert_eq!(passed(0.1, true, &lower), Some(true));
        assert_eq!(passed(-0.1, true, &lower), Some(false));
        assert_eq!(passed(-0.1, true, &slower), Some(true));
        assert_eq!(passed(11.0, false, &slower), Some(false));
        assert_eq!(passed(12.0, false, &slower), None);
        assert_eq!(passed(30.0, false, &slower), Some(true));
    }
}
