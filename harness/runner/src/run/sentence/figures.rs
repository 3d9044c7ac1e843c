//! Collects and formats the figures that the sentences quote.

use tally_checkers::CheckReport;
use tally_history::WindowSummary;

use crate::run::assess::Judgement;

pub(super) fn sum(trials: &[Judgement], of: impl Fn(&CheckReport) -> u64) -> u64 {
    trials.iter().map(|trial| of(&trial.check)).sum()
}

/// The window `name` of every trial: `always` is the measure phase, and `during` the time that faults affected.
pub(super) fn windows<'a>(trials: &'a [Judgement], name: &'a str) -> impl Iterator<Item = &'a WindowSummary> {
    trials
        .iter()
        .filter_map(move |trial| trial.report.summary.window(name))
}

/// A time in the unit that people would say it in.
pub(super) fn readable_time(nanos: f64) -> String {
    let millis = nanos / 1e6;
    if millis < 1_000.0 {
        format!("{millis:.1} ms")
    } else if millis < 10_000.0 {
        format!("{:.2} s", millis / 1e3)
    } else {
        format!("{:.1} s", millis / 1e3)
    }
}
