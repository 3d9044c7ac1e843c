//! Compares virtual time with real time: the same settings, played both ways.

use serde::{Deserialize, Serialize};
use tally_history::{Function, Metric};

use super::input::{Contestant, Entry};
use super::statistics;

/// What is compared: a percentile of a duration, and how close the two aim to be.
const HELD: [(Function, Metric, Option<f64>); 7] = [
    (P50, Metric::Latency, Some(0.10)),
    (Function::Percentile(9_000), Metric::Latency, None),
    (Function::P99, Metric::Latency, Some(0.20)),
    (P50, tally_platform_history::metric::CRITICAL_PATH, None),
    (Function::P99, tally_platform_history::metric::CRITICAL_PATH, None),
    (P50, tally_platform_history::metric::QUEUE_WAIT, None),
    (Function::P99, tally_platform_history::metric::QUEUE_WAIT, None),
];
const P50: Function = Function::Percentile(5_000);

/// A simulated arm compared with its real counterpart.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Calibration {
    /// The label of the arm in virtual time.
    pub simulated: String,
    /// The label of the arm with the same settings that really ran.
    pub measured: String,
    /// The errors of the durations that both arms have.
    pub errors: Vec<CalibrationError>,
}

/// One duration both ways: medians over the trials.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CalibrationError {
    /// `p99 latency`.
    pub name: String,
    /// Nanoseconds.
    pub measured: f64,
    /// Nanoseconds.
    pub simulated: f64,
    /// Simulated over measured, minus one.
    pub error: f64,
    /// The target for the absolute error; none if there is no target.
    pub aim: Option<f64>,
}

impl CalibrationError {
    /// Whether the error is within its target; none if there is no target.
    pub fn is_within(&self) -> Option<bool> {
        self.aim.map(|aim| self.error.abs() <= aim)
    }
}

/// Every simulated arm against every arm with the same settings that ran elsewhere.
pub(super) fn calibrations(contestants: &[Contestant], entries: &[Vec<Entry<'_>>]) -> Vec<Calibration> {
    let arms: Vec<(&Contestant, &Vec<Entry<'_>>)> = contestants.iter().zip(entries).collect();
    let same = |a: &Contestant, b: &Contestant| {
        let settings = |arm: &Contestant| arm.runs.first().map(|run| run.settings["platform"].clone());
        settings(a) == settings(b)
    };
    let mut found = Vec::new();
    for (simulated, ours) in arms.iter().filter(|(arm, _)| arm.is_simulated()) {
        let stands_for =
            |arm: &&(&Contestant, &Vec<Entry<'_>>)| !arm.0.is_simulated() && same(arm.0, simulated);
        for (measured, theirs) in arms.iter().filter(stands_for) {
            found.push(Calibration {
                simulated: simulated.label.clone(),
                measured: measured.label.clone(),
                errors: errors(ours, theirs),
            });
        }
    }
    found
}

fn errors(simulated: &[Entry<'_>], measured: &[Entry<'_>]) -> Vec<CalibrationError> {
    let compared = HELD.iter().filter_map(|(percentile, what, aim)| {
        let median = |trials: &[Entry<'_>]| {
            let values = trials
                .iter()
                .filter(|entry| entry.counts())
                .filter_map(|entry| entry.trial.summary.decided(*percentile, *what));
            statistics::median(&values.collect::<Vec<f64>>())
        };
        let (simulated, measured) = (median(simulated)?, median(measured)?);
        (measured > 0.0).then(|| CalibrationError {
            name: format!("{percentile} {}", what.name().replace('_', " ")),
            measured,
            simulated,
            error: simulated / measured - 1.0,
            aim: *aim,
        })
    });
    compared.collect()
}
