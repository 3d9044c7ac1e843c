//! Compares virtual time with real time: the same settings, run both ways.
//!
//! If a comparison has a simulated and a real arm with equal settings, the report shows the relative error of each
//! simulated latency.

use serde::{Deserialize, Serialize};
use tally_history::{Function, Metric};

use tally_platform_history::metric::{CRITICAL_PATH, QUEUE_WAIT};
use tally_reports::{Arm, ArmTrials, Comparison, Detail, Document, Table, median, unit};

use crate::settings::StoredSettings;

/// What is compared: a percentile of a duration, and the target for the error.
const COMPARED_DURATIONS: [(Function, Metric, Option<f64>); 7] = [
    (P50, Metric::Latency, Some(0.10)),
    (Function::Percentile(9_000), Metric::Latency, None),
    (Function::P99, Metric::Latency, Some(0.20)),
    (P50, CRITICAL_PATH, None),
    (Function::P99, CRITICAL_PATH, None),
    (P50, QUEUE_WAIT, None),
    (Function::P99, QUEUE_WAIT, None),
];
/// Percentiles are in hundredths of a percent.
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

/// One duration, measured and simulated. Both are medians over the trials.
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
    pub fn is_within_target(&self) -> Option<bool> {
        self.aim.map(|aim| self.error.abs() <= aim)
    }
}

/// Every simulated arm against every arm with the same settings that ran in real time.
pub(crate) fn calibrations(arms: &[ArmTrials<'_>]) -> Vec<Calibration> {
    let mut calibrations = Vec::new();
    for simulated in arms.iter().filter(|trials| trials.arm.is_simulated()) {
        let counterparts = arms
            .iter()
            .filter(|trials| !trials.arm.is_simulated() && have_same_platform(trials.arm, simulated.arm));
        calibrations.extend(counterparts.map(|measured| Calibration {
            simulated: simulated.arm.label.clone(),
            measured: measured.arm.label.clone(),
            errors: simulation_errors(simulated, measured),
        }));
    }
    calibrations
}

/// Whether the first runs of two arms had the same platform settings.
fn have_same_platform(left: &Arm, right: &Arm) -> bool {
    let (Some(left), Some(right)) = (left.runs.first(), right.runs.first()) else {
        return false;
    };
    StoredSettings::decode(&left.settings).has_same_platform(&StoredSettings::decode(&right.settings))
}

fn simulation_errors(simulated: &ArmTrials<'_>, measured: &ArmTrials<'_>) -> Vec<CalibrationError> {
    let compared = COMPARED_DURATIONS.iter().filter_map(|(percentile, metric, aim)| {
        let median_of = |arm: &ArmTrials<'_>| {
            let values = arm
                .trials
                .iter()
                .filter_map(|entry| entry.trial.summary.reliable_number(*percentile, *metric));
            median(&values.collect::<Vec<f64>>())
        };
        let (simulated, measured) = (median_of(simulated)?, median_of(measured)?);
        (measured > 0.0).then(|| CalibrationError {
            name: format!("{percentile} {}", metric.name().replace('_', " ")),
            measured,
            simulated,
            error: simulated / measured - 1.0,
            aim: *aim,
        })
    });
    compared.collect()
}

/// One row per duration that a simulated arm and its real counterpart both have.
pub(crate) fn section(doc: &mut Document, comparison: &Comparison) {
    let calibrations: Vec<Calibration> = comparison.extra.get("calibrations");
    let rows = calibrations.iter().flat_map(|calibration| {
        calibration.errors.iter().map(move |duration| {
            let side = if duration.is_within_target() == Some(true) {
                "within"
            } else {
                "beyond"
            };
            [
                duration.name.clone(),
                format!("{} by {}", calibration.measured, calibration.simulated),
                unit::nanos(duration.measured as u64),
                unit::nanos(duration.simulated as u64),
                format!("{:+.1} %", duration.error * 100.0),
                duration
                    .aim
                    .map_or_else(|| "-".to_owned(), |aim| format!("{side} {:.0} %", aim * 100.0)),
            ]
        })
    });
    if !calibrations.is_empty() {
        doc.section(Detail::Summary, "simulated against measured", |doc| {
            doc.table(Table::new(["metric", "of", "measured", "simulated", "error", "target"], rows));
            doc.note(
                "Medians over the trials, with the same plan and settings in virtual time and on real machines. The errors show how far a \
                 difference between two simulated arms can be trusted.",
            );
        });
    }
}
