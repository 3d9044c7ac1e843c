//! The picture that opens a comparison: load, ready workers and latency of all arms on one time axis.

use tally_history::Second;

use super::arms::{Trials, end, middle, timeline};
use super::latency::bears_p99;
use super::line::Point;
use super::{Axis, Chart, Error, Ink, Key, Line, Table};
use crate::compare::{Entry, median};
use crate::run_report::TrialReport;
use crate::unit;

/// Most arms: there are no more line styles.
const ARMS: usize = 7;
/// Points of the line of ready workers.
const GRID: usize = 240;
/// Rows of the table behind the chart.
const ROWS: usize = 20;

/// One panel, before it is drawn.
struct Series {
    label: &'static str,
    y: Axis,
    /// One for each arm, or one for all.
    lines: Vec<Line>,
    show: fn(f64) -> String,
}

/// Each line is the median over an arm's trials.
pub(crate) fn overview(all: &[Trials<'_>]) -> Result<Chart, Error> {
    let arms = &all[..all.len().min(ARMS)];
    let end = end(arms);
    let mut series: Vec<Series> = [Some(load(arms)), workers(arms, end), Some(latency(arms))]
        .into_iter()
        .flatten()
        .collect();
    let width = series.iter().map(|one| one.y.label_width()).max().unwrap_or(0);
    for one in &mut series {
        one.y.pad_labels(width);
    }
    let first = arms.iter().find(|(_, trials)| !trials.is_empty());
    let mut time = timeline(first.map_or(&[], |(_, trials)| trials), end);
    // A fault is injected at the same time in every arm, but each arm recovers at its own.
    for band in &mut time.bands {
        (band.felt, band.edges) = (None, Vec::new());
    }
    let mut keys: Vec<Key> = (0..)
        .zip(arms)
        .map(|(index, (arm, _))| Key::line(Ink::series(index), &arm.label))
        .collect();
    keys.extend((!time.bands.is_empty()).then(|| Key::line(Ink::Asked, "fault injected")));
    keys.extend((!time.outside.is_empty()).then(|| Key {
        class: Ink::Outside.class("f"),
        shape: "area",
        text: "not measured (warm-up, drain)".into(),
    }));
    let heights = [[90, 80], [130, 110], [170, 140]];
    let panels = series.iter().enumerate().map(|(index, one)| {
        let height = if index + 1 == series.len() { 2 } else { index };
        time.panel(one.label, heights[height], &one.y, &one.lines, &[])
    });
    let mut desc = "Medians over the trials; latency is on a logarithmic scale.".to_owned();
    if all.len() > ARMS {
        desc.push_str(&format!(" Only the first {ARMS} arms are shown."));
    }
    Ok(Chart {
        id: "overview".into(),
        title: "All arms over time".into(),
        desc,
        panels: panels.collect::<Result<_, _>>()?,
        keys,
        table: table(arms, &series, end),
    })
}

fn per_arm(arms: &[Trials<'_>], line: impl Fn(Ink, &[Entry<'_>]) -> Line) -> Vec<Line> {
    let one = |(index, (_, trials)): (usize, &Trials<'_>)| line(Ink::series(index), trials);
    arms.iter().enumerate().map(one).collect()
}

fn values(lines: &[Line]) -> impl Iterator<Item = f64> {
    let points = lines.iter().flat_map(|line| &line.points);
    points.filter_map(|point| point.1)
}

/// Arms of an open workload get the same requests, so one line stands for all. Under a closed one each arm has its own rate.
fn load(arms: &[Trials<'_>]) -> Series {
    let mut lines = per_arm(arms, |ink, trials| {
        let seconds = trials.iter().map(|entry| &entry.trial.summary.seconds);
        let last = seconds
            .clone()
            .filter_map(|all| all.iter().rposition(|second| second.offered > 0));
        let point = |at: usize| {
            let offered = seconds
                .clone()
                .map(|all| all.get(at).map_or(0.0, |second| second.offered as f64));
            (at as f64, median(&offered.collect::<Vec<_>>()))
        };
        Line::stepped(
            ink,
            last.max()
                .map_or_else(Vec::new, |last| (0..=last + 1).map(point).collect()),
        )
    });
    let is_shared = lines.iter().all(|line| line.points == lines[0].points);
    if is_shared {
        lines.truncate(1);
        for line in &mut lines {
            line.ink = Ink::Axis;
        }
    }
    Series {
        label: if is_shared {
            "load, requests/s (the same for all arms)"
        } else {
            "load, requests/s"
        },
        y: Axis::counts(values(&lines).fold(1.0, f64::max) * 1.05),
        lines,
        show: unit::digits,
    }
}

/// Ready worker sets of the platform, or ready pods of a workload; none where nothing was sampled.
fn ready(trial: &TrialReport, nanos: u64) -> Option<f64> {
    if let Some(workload) = &trial.workload {
        let (_, [_, _, ready]) = workload.sizes.iter().rfind(|(at, _)| *at <= nanos)?;
        return Some(f64::from(*ready));
    }
    let next = trial.samples.partition_point(|sample| sample.at <= nanos);
    let is_known = next < trial.samples.len() && !trial.is_of_service();
    is_known.then(|| f64::from(trial.samples[next.saturating_sub(1)].ready.iter().sum::<u32>()))
}

fn workers(arms: &[Trials<'_>], end: f64) -> Option<Series> {
    let lines = per_arm(arms, |ink, trials| {
        let point = |step: usize| {
            let at = end * step as f64 / GRID as f64;
            let seen = trials
                .iter()
                .filter_map(|entry| ready(entry.trial, (at * 1e9) as u64));
            (at, median(&seen.collect::<Vec<_>>()))
        };
        Line::stepped(ink, (0..=GRID).map(point).collect())
    });
    Some(Series {
        label: "ready workers",
        y: Axis::counts(values(&lines).reduce(f64::max)? + 0.5),
        lines,
        show: unit::digits,
    })
}

fn latency(arms: &[Trials<'_>]) -> Series {
    let trials = arms.iter().flat_map(|(_, trials)| trials.iter());
    let (label, of): (_, fn(&Second) -> u64) =
        if bears_p99(trials.flat_map(|entry| &entry.trial.summary.seconds)) {
            ("latency, p99 of each second", |second| second.p99)
        } else {
            ("latency, maximum of each second", |second| second.max)
        };
    let lines = per_arm(arms, |ink, trials| Line::straight(ink, middle(trials, of)));
    Series {
        label,
        y: Axis::durations(values(&lines)),
        lines,
        show: |nanos| unit::nanos(nanos as u64),
    }
}

/// One column for each line, with its highest value in each stretch of time.
fn table(arms: &[Trials<'_>], series: &[Series], end: f64) -> Table {
    let mut head = vec!["from".to_owned()];
    for one in series {
        let name = one.label.split(',').next().unwrap_or_default();
        if one.lines.len() == arms.len() {
            head.extend(arms.iter().map(|(arm, _)| format!("{name}: {}", arm.label)));
        } else {
            head.push(name.to_owned());
        }
    }
    let step = (end as usize).div_ceil(ROWS).max(1);
    let row = |from: usize| {
        let within = |point: &&Point| (from as f64..(from + step) as f64).contains(&point.0);
        let mut cells = vec![format!("{from} s")];
        for one in series {
            cells.extend(one.lines.iter().map(|line| {
                let seen = line.points.iter().filter(within).filter_map(|point| point.1);
                seen.reduce(f64::max).map_or_else(|| "-".to_owned(), one.show)
            }));
        }
        cells
    };
    Table {
        head,
        rows: (0..end as usize).step_by(step).map(row).collect(),
        note: format!("The highest value in each {step} s."),
    }
}
