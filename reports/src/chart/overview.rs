//! The chart that opens a comparison: load, ready workers and latency of all arms on one time axis.

use tally_history::TrialTime;

use super::arms::{longest_trial_seconds, median_over_time, median_per_second, tail_latency, timeline};
use super::{Arrangement, Axis, Chart, Error, LegendEntry, Line, Point, Style, values};
use crate::arm::{ArmTrials, ComparedTrial};
use crate::run_report::TrialReport;
use crate::statistics::median;
use crate::table::Table;
use crate::unit;

/// The most arms that are drawn, which is the number of line styles.
const MAX_ARMS: usize = 7;
/// Rows of the table behind the chart.
const TABLE_ROWS: usize = 20;

/// One panel, before it is drawn.
struct PanelData {
    label: String,
    y: Axis,
    /// One for each arm, or one for all.
    lines: Vec<Line>,
    /// Formats a value for the data table.
    show: fn(f64) -> String,
}

/// Each line is the median over an arm's trials. `ready` gives the ready workers of a trial at a time.
pub(crate) fn overview(
    all_arms: &[ArmTrials<'_>],
    ready: &dyn Fn(&TrialReport, TrialTime) -> Option<f64>,
) -> Result<Chart, Error> {
    let arms = &all_arms[..all_arms.len().min(MAX_ARMS)];
    let end = longest_trial_seconds(arms);
    let mut panel_data = vec![load(arms)];

    let lines = line_per_arm(arms, |style, trials| {
        Line::stepped(style, median_over_time(trials, end, ready))
    });
    if let Some(max_workers) = values(&lines).reduce(f64::max) {
        panel_data.push(PanelData {
            label: "ready workers".into(),
            y: Axis::counts(max_workers + 0.5),
            lines,
            show: unit::digits,
        });
    }

    let (name, value_of) = tail_latency(arms);
    let lines = line_per_arm(arms, |style, trials| {
        Line::straight(style, median_per_second(trials, value_of))
    });
    panel_data.push(PanelData {
        label: format!("latency, {name} of each second"),
        y: Axis::durations(values(&lines)),
        lines,
        show: |nanos| unit::nanos(nanos as u64),
    });

    let label_width = panel_data
        .iter()
        .map(|panel| panel.y.label_width())
        .max()
        .unwrap_or(0);
    for panel in &mut panel_data {
        panel.y.pad_labels(label_width);
    }

    let mut time = timeline(arms.iter().find(|arm| !arm.trials.is_empty()), end);
    // A fault is injected at the same time in every arm, but each arm recovers at its own.
    for band in &mut time.bands {
        (band.active, band.edges) = (None, Vec::new());
    }

    let mut legend: Vec<LegendEntry> = (0..)
        .zip(arms)
        .map(|(index, arm)| LegendEntry::line(Style::series(index), &arm.arm.label))
        .collect();
    legend
        .extend((!time.bands.is_empty()).then(|| LegendEntry::line(Style::FaultRequested, "fault injected")));
    legend.extend(time.unmeasured_legend_entry());

    // Pixels in a wide and in a narrow window, for load, ready workers (if known) and latency.
    let heights = [[90, 80], [130, 110], [170, 140]];
    let panels = panel_data.iter().enumerate().map(|(index, panel)| {
        let is_latency = index + 1 == panel_data.len();
        let panel_heights = if is_latency { heights[2] } else { heights[index] };
        time.panel(&panel.label, panel_heights, &panel.y, &panel.lines, &[])
    });
    let mut description = "Medians over the trials; latency is on a logarithmic scale.".to_owned();
    if all_arms.len() > MAX_ARMS {
        description.push_str(&format!(" Only the first {MAX_ARMS} arms are shown."));
    }
    let chart = Chart::new(
        "All arms over time",
        description,
        panels.collect::<Result<_, _>>()?,
        legend,
    );

    let seconds_per_row = (end as usize).div_ceil(TABLE_ROWS).max(1);
    let note = format!("The highest value in each {seconds_per_row} s.");
    Ok(chart
        .arranged(Arrangement::Opening)
        .with_data(table(arms, &panel_data, end, seconds_per_row), Some(note)))
}

fn line_per_arm(arms: &[ArmTrials<'_>], line: impl Fn(Style, &[ComparedTrial<'_>]) -> Line) -> Vec<Line> {
    let line_of_arm = |(index, arm): (usize, &ArmTrials<'_>)| line(Style::series(index), &arm.trials);
    arms.iter().enumerate().map(line_of_arm).collect()
}

/// Arms of an open workload get the same requests, so one line stands for all. Under a closed one each arm has its own rate.
fn load(arms: &[ArmTrials<'_>]) -> PanelData {
    let mut lines = line_per_arm(arms, |style, trials| {
        let seconds_by_trial = trials.iter().map(|entry| &entry.trial.summary.seconds);
        let last_loaded = seconds_by_trial
            .clone()
            .filter_map(|seconds| seconds.iter().rposition(|second| second.offered > 0));
        let point = |at: usize| {
            let offered = seconds_by_trial
                .clone()
                .map(|seconds| seconds.get(at).map_or(0.0, |second| second.offered as f64));
            (at as f64, median(&offered.collect::<Vec<_>>()))
        };
        // One more point closes the step of the last second with load.
        Line::stepped(
            style,
            last_loaded
                .max()
                .map_or_else(Vec::new, |last_loaded| (0..=last_loaded + 1).map(point).collect()),
        )
    });
    let is_shared = lines.iter().all(|line| line.points == lines[0].points);
    if is_shared {
        lines.truncate(1);
        for line in &mut lines {
            line.style = Style::Axis;
            line.name = "all arms".into();
        }
    }
    PanelData {
        label: if is_shared {
            "load, requests/s (the same for all arms)"
        } else {
            "load, requests/s"
        }
        .into(),
        y: Axis::counts(values(&lines).fold(1.0, f64::max) * 1.05),
        lines,
        show: unit::digits,
    }
}

/// One column for each line, with its highest value in each interval.
fn table(arms: &[ArmTrials<'_>], panel_data: &[PanelData], end: f64, seconds_per_row: usize) -> Table {
    let mut head = vec!["from".to_owned()];
    for panel in panel_data {
        // A column heading has room only for the label up to its first comma.
        let name = panel.label.split(',').next().unwrap_or_default();
        if panel.lines.len() == arms.len() {
            head.extend(arms.iter().map(|arm| format!("{name}: {}", arm.arm.label)));
        } else {
            head.push(name.to_owned());
        }
    }
    let row = |from: usize| {
        let within = |point: &&Point| (from as f64..(from + seconds_per_row) as f64).contains(&point.0);
        let mut cells = vec![format!("{from} s")];
        for panel in panel_data {
            cells.extend(panel.lines.iter().map(|line| {
                let seen = line.points.iter().filter(within).filter_map(|point| point.1);
                seen.reduce(f64::max).map_or_else(|| "-".to_owned(), panel.show)
            }));
        }
        cells
    };
    Table::new(head, (0..end as usize).step_by(seconds_per_row).map(row))
}
