//! Charts of a comparison over time: one panel per arm, on one scale.
//!
//! Each line is a median over the trials of its arm.

use tally_history::{Second, TrialTime};

use super::latency::supports_p99;
use super::{Axis, Chart, Error, LegendEntry, Line, Point, Style, Timeline, values};
use crate::arm::{ArmTrials, ComparedTrial};
use crate::run_report::TrialReport;
use crate::statistics::median;
use crate::table::{Table, named_row};
use crate::unit;

/// The most columns of values in the data table.
const MAX_COLUMNS: usize = 12;
/// The number of points of a line that is sampled from several trials.
const SAMPLE_POINTS: usize = 240;

/// The timeline of an arm: the faults and the measure phase of its first trial.
pub(super) fn timeline(arm: Option<&ArmTrials<'_>>, end: f64) -> Timeline {
    Timeline::until(arm.and_then(|arm| Some(arm.trials.first()?.trial)), end)
}

/// The length of the longest trial of all arms, in seconds: at least 1, and at most a day.
pub fn longest_trial_seconds(arms: &[ArmTrials<'_>]) -> f64 {
    let trials = arms.iter().flat_map(|arm| &arm.trials);
    let seconds = trials.map(|entry| entry.trial.summary.seconds.len() as f64);
    seconds.fold(1.0, f64::max).min(86_400.0)
}

/// For each second, the median of a value over the trials; none where it is 0 in all of them.
pub fn median_per_second(trials: &[ComparedTrial<'_>], value_of: fn(&Second) -> u64) -> Vec<Point> {
    let seconds_by_trial = || trials.iter().map(|entry| &entry.trial.summary.seconds);
    let point = |second: usize| {
        let values = seconds_by_trial()
            .filter_map(|seconds| seconds.get(second))
            .map(value_of);
        let values: Vec<f64> = values
            .filter(|value| *value > 0)
            .map(|value| value as f64)
            .collect();
        (second as f64 + 0.5, median(&values))
    };
    (0..seconds_by_trial().map(Vec::len).max().unwrap_or(0))
        .map(point)
        .collect()
}

/// The median over the trials of a value at a time, from 0 to `end` seconds.
pub fn median_over_time(
    trials: &[ComparedTrial<'_>],
    end: f64,
    value_of: &dyn Fn(&TrialReport, TrialTime) -> Option<f64>,
) -> Vec<Point> {
    let point = |step: usize| {
        let at = end * step as f64 / SAMPLE_POINTS as f64;
        let values = trials
            .iter()
            .filter_map(|entry| value_of(entry.trial, TrialTime((at * 1e9) as u64)));
        (at, median(&values.collect::<Vec<_>>()))
    };
    (0..=SAMPLE_POINTS).map(point).collect()
}

/// The name and the value of the tail latency that the arms have enough requests for.
pub(super) fn tail_latency(arms: &[ArmTrials<'_>]) -> (&'static str, fn(&Second) -> u64) {
    let trials = arms.iter().flat_map(|arm| &arm.trials);
    if supports_p99(trials.flat_map(|entry| &entry.trial.summary.seconds)) {
        ("p99", |second| second.p99)
    } else {
        ("max", |second| second.max)
    }
}

pub(crate) fn latency(arms: &[ArmTrials<'_>]) -> Result<Chart, Error> {
    let (name, value_of) = tail_latency(arms);
    let lines = |arm: &ArmTrials<'_>| {
        [
            Line::straight(Style::series(1), median_per_second(&arm.trials, value_of)),
            Line::straight(
                Style::series(0),
                median_per_second(&arm.trials, |second| second.p50),
            ),
        ]
    };
    let lines: Vec<[Line; 2]> = arms.iter().map(lines).collect();
    let y = Axis::durations(values(lines.as_flattened()));
    let legend = vec![
        LegendEntry::line(Style::series(0), "p50"),
        LegendEntry::line(Style::series(1), name),
    ];
    let description = "Successful requests by their scheduled second, on one logarithmic scale for all arms. Each point is the median over the trials.";
    let chart = Chart::new("Latency over time", description, Vec::new(), legend);
    per_arm(chart, arms, &lines, &y, name, |nanos| unit::nanos(nanos as u64))
}

/// Fills `chart` with a panel of `lines` for each arm. Its data table has the maxima of each first line, which is called `name`.
///
/// # Errors
/// If it cannot be drawn, which is a bug.
pub fn per_arm(
    mut chart: Chart,
    arms: &[ArmTrials<'_>],
    lines: &[[Line; 2]],
    y: &Axis,
    name: &str,
    show: fn(f64) -> String,
) -> Result<Chart, Error> {
    let end = longest_trial_seconds(arms);
    let heights = if arms.len() > 6 { [110, 110] } else { [170, 160] };
    for (arm, lines) in arms.iter().zip(lines) {
        chart
            .panels
            .push(timeline(Some(arm), end).panel(&arm.arm.label, heights, y, lines, &[])?);
    }
    chart.legend = timeline(arms.first(), end).legend(chart.legend);
    let first_lines = || lines.iter().map(|lines| lines[0].points.as_slice());
    let longest = first_lines()
        .max_by_key(|points| points.len())
        .unwrap_or_default();
    let points_per_column = longest.len().div_ceil(MAX_COLUMNS).max(1);
    let column_headings = longest
        .iter()
        .step_by(points_per_column)
        .map(|(at, _)| format!("from {} s", at.floor()));
    let highest = |group: &[Point]| group.iter().filter_map(|point| point.1).reduce(f64::max);
    let rows = arms.iter().zip(first_lines()).map(|(arm, points)| {
        named_row(
            &arm.arm.label,
            points
                .chunks(points_per_column)
                .map(|group| highest(group).map_or_else(|| "none".into(), show)),
        )
    });
    let table = Table::new([name.to_owned()].into_iter().chain(column_headings), rows);
    Ok(chart.with_data(table, Some("The highest value in each interval.".into())))
}
