//! Applies gates to a comparison. A gate fails only if the whole confidence interval lies beyond its limit.
//!
//! A gate is a limit on the difference from the baseline, such as `p99 > +10%`. With that gate, an interval of +12 %
//! to +20 % fails, and an interval of +5 % to +20 % passes with a remark.

use tally_history::{Gate, Metric};

use super::{sections_of_arms, trials_with_shared_plans};
use crate::arm::{Arm, ComparedTrial};
use crate::comparison::{Comparison, GateResult, Pairing};
use crate::metric::shift;
use crate::plugin::Plugins;
use crate::unit;

impl Comparison {
    /// Evaluates every gate for each arm against the baseline. `arms` are those that this comparison was made from.
    pub fn apply_gates(&mut self, gates: &[Gate], arms: &[Arm], plugins: Plugins<'_>) {
        let (trials, _notes) =
            trials_with_shared_plans(arms, sections_of_arms(arms, plugins).subject()).unwrap_or_default();
        // The intervals hold jointly, so that more gates do not mean more false alarms.
        let family_size = gates.len() * arms.len().saturating_sub(1);

        for gate in gates {
            let value = |entry: &ComparedTrial<'_>| {
                let summary = entry.is_valid().then_some(&entry.trial.summary)?;
                match &gate.load {
                    Some(load) => summary.reliable_number_of_load(load, gate.function, gate.metric),
                    None => summary.reliable_number(gate.function, gate.metric),
                }
            };

            for (arm, arm_trials) in arms.iter().zip(&trials).skip(1) {
                let [baseline_values, other] =
                    [&trials[0], arm_trials].map(|trials| trials.iter().map(value).collect::<Vec<_>>());
                let mut result = judge(
                    gate,
                    &arm.label,
                    [&baseline_values, &other],
                    self.pairing == Pairing::Paired,
                    family_size,
                );

                // A trial that never recovered, or in which nothing succeeded, has no value: leaving it out would flatter the arm.
                let trials_without_value = arm_trials
                    .iter()
                    .filter(|entry| entry.is_valid() && value(entry).is_none())
                    .count();
                if trials_without_value > 0 && result.passed != Some(false) {
                    result.passed = None;
                    result.shown = format!(
                        "no value in {}: too few successful requests, or no recovery",
                        unit::plural(trials_without_value, "trial")
                    );
                }
                self.gates.push(result);
            }
        }
    }
}

fn judge(
    gate: &Gate,
    arm: &str,
    [baseline_values, other]: [&[Option<f64>]; 2],
    paired: bool,
    family_size: usize,
) -> GateResult {
    // A relative shift is the logarithm of a ratio; this turns it into a relative change, where 0.1 is 10 % more.
    let in_unit_of_limit = |value: f64| {
        if gate.is_relative {
            // The cap keeps the result finite, as JSON requires.
            value.exp_m1().min(1e9)
        } else {
            value
        }
    };
    let shift_and_trials = shift(gate.is_relative, baseline_values, other, paired, family_size);
    let estimate = shift_and_trials.map(|(shift, _)| in_unit_of_limit(shift.estimate));
    let interval = shift_and_trials
        .and_then(|(shift, _)| shift.interval)
        .map(|interval| interval.map(in_unit_of_limit));
    let trials = shift_and_trials.map_or(0, |(_, trials)| trials);
    let is_beyond_limit = |value: f64| {
        if gate.fails_above {
            value > gate.limit
        } else {
            value < gate.limit
        }
    };
    let (passed, shown) = match estimate.zip(interval) {
        None => (
            None,
            format!(
                "{}, too few for an interval: run at least 6",
                unit::plural(trials, "valid trial")
            ),
        ),
        Some((estimate, interval)) => {
            let [estimate, low, high] =
                [estimate, interval.low, interval.high].map(|value| format_signed(gate, value));
            let is_wholly_beyond = is_beyond_limit(interval.low) && is_beyond_limit(interval.high);
            let straddles_limit = is_beyond_limit(interval.low) != is_beyond_limit(interval.high);
            let remark = if straddles_limit {
                "; the interval includes the limit, so more trials may change this"
            } else {
                ""
            };
            (
                Some(!is_wholly_beyond),
                format!("{estimate} [{low}, {high}] in {trials} trials{remark}"),
            )
        }
    };
    GateResult {
        fail_if: gate.text.clone(),
        arm: arm.to_owned(),
        passed,
        estimate,
        interval,
        trials,
        shown,
    }
}

fn format_signed(gate: &Gate, value: f64) -> String {
    let size = match gate.metric {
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
    fn a_gate_fails_only_if_the_interval_shows_it() {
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
            judge(&gate, "new", [&vec![Some(100.0); values.len()], &other], true, 1).passed
        };
        let (slower, lower) = ([112, 115, 120, 118, 113, 130], [80, 85, 82, 88, 70, 84]);
        assert_eq!(passed(0.1, true, &slower), Some(false));
        assert_eq!(passed(0.1, true, &slower[..5]), None);
        assert_eq!(passed(0.1, true, &[95, 115, 120, 118, 113, 130]), Some(true));
        assert_eq!(passed(0.1, true, &lower), Some(true));
        assert_eq!(passed(-0.1, true, &lower), Some(false));
        assert_eq!(passed(-0.1, true, &slower), Some(true));
        assert_eq!(passed(11.0, false, &slower), Some(false));
        assert_eq!(passed(12.0, false, &slower), Some(true));
    }
}
