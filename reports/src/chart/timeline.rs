//! The chart that opens a run: load, latency, errors and faults on one time axis.

use tally_history::{ScrapedSeries, Second, Window, window_name};

use super::{
    Arrangement, Axis, Band, Chart, Error, LegendEntry, Line, MAX_BANDS, MAX_DATA_ROWS, Mark, Point, Style,
    Timeline, items_per_row, supports_p99, values,
};
use crate::run_report::{ExpectedLatency, TrialReport};
use crate::table::{Table, named_row};
use crate::{phrase, unit};

// The panels share a legend, so no two lines share a style.
const REQUESTS: Style = Style::Series(5);
const SUCCEEDED: Style = Style::Series(2);
const ERRORS: Style = Style::Series(1);
const MEDIAN: Style = Style::Series(4);
/// The service's own metrics have a panel each, whose label names them.
const SCRAPED: Style = Style::Series(5);
const EXPECTED_LATENCY_STYLES: [Style; ExpectedLatency::MAX] =
    [Style::Series(0), Style::Series(6), Style::Series(3)];

/// One panel, before it is drawn.
struct Strip {
    label: String,
    height: u32,
    y: Axis,
    lines: Vec<Line>,
    marks: Vec<Mark>,
}

impl Strip {
    fn of_counts(label: &str, height: u32, lines: Vec<Line>) -> Self {
        let mut y = Axis::counts(values(&lines).fold(0.0, f64::max));
        // A low panel has no room for the labels in between.
        y.ticks.drain(1..y.ticks.len() - 1);
        Self {
            label: label.to_owned(),
            height,
            y,
            lines,
            marks: Vec::new(),
        }
    }
}

/// None if no request was due.
pub(crate) fn timeline(trial: &TrialReport) -> Result<Option<Chart>, Error> {
    let seconds = &trial.summary.seconds;
    if seconds.is_empty() {
        return Ok(None);
    }

    let mut time = Timeline::of(trial);
    let bands = trial
        .faults
        .iter()
        .enumerate()
        .map(|(index, fault)| Band::of(index, fault, time.end));
    let bands: Vec<Band> = bands.collect();
    let mut strips = vec![load_strip(trial), latency_strip(trial), error_strip(trial)];
    strips.extend(trial.summary.scraped.iter().map(scraped_strip));
    if bands.len() > MAX_BANDS {
        time.bands.clear();
        strips.push(active_faults(&bands, seconds.len()));
    }

    let label_width = strips
        .iter()
        .map(|strip| strip.y.label_width())
        .max()
        .unwrap_or(0);
    let mut periods = bands.iter().filter_map(Band::period).collect();
    let mut panels = Vec::new();
    let mut legend = Vec::new();
    for strip in &mut strips {
        strip.y.pad_labels(label_width);
        let panel = time.panel(
            &strip.label,
            [strip.height; 2],
            &strip.y,
            &strip.lines,
            &strip.marks,
        )?;
        // Only the first panel gets the periods, so the page stores them once.
        panels.push(panel.with_pointer_notes(time.started, std::mem::take(&mut periods)));

        legend.extend(
            strip
                .lines
                .iter()
                .filter(|line| line.name != strip.label)
                .map(|line| LegendEntry::line(line.style, &line.name)),
        );
        if !strip.marks.is_empty() {
            legend.push(LegendEntry::filled(
                Style::Limit,
                "dot",
                "first and last lost write",
            ));
        }
    }

    let mut description = "Requests count in their scheduled second".to_owned();
    description += if trial.summary.errors_seen.is_empty() {
        "."
    } else {
        ", and errors when the client saw them."
    };
    if trial
        .expected_latency
        .iter()
        .any(|expected| !expected.limits.is_empty())
    {
        description += " A limit applies to its whole window, not to each second.";
    }

    let second_count = seconds.len().max(trial.summary.errors_seen.len());
    let seconds_per_row = items_per_row(second_count, MAX_DATA_ROWS / 2);
    let note = (seconds_per_row > 1)
        .then(|| format!("Each row has the highest values of {seconds_per_row} seconds."));
    let chart = Chart::new("Timeline", description, panels, time.legend(legend));
    Ok(Some(
        chart
            .arranged(Arrangement::Opening)
            .with_data(table(&strips, second_count, seconds_per_row), note),
    ))
}

fn line_per_second(style: Style, name: &str, values: impl Iterator<Item = Option<u64>>) -> Line {
    let points = values
        .enumerate()
        .map(|(second, value)| (second as f64 + 0.5, value.map(|value| value as f64)));
    Line::straight(style, points.collect()).named(name)
}

/// A second without a success has no latency.
fn latency_line(style: Style, name: &str, nanos: impl Iterator<Item = u64>) -> Line {
    line_per_second(style, name, nanos.map(|nanos| (nanos > 0).then_some(nanos)))
}

/// The rate of `count` requests in the second with this `index`, of a load that ends at `end` nanoseconds. None if it has too
/// little of that second.
fn rate(count: u64, index: u64, end: u64) -> Option<u64> {
    const SECOND: u64 = 1_000_000_000;
    match end.saturating_sub(index * SECOND) {
        0 | SECOND.. => Some(count),
        covered => (covered >= SECOND / 4).then(|| count * SECOND / covered),
    }
}

fn load_strip(trial: &TrialReport) -> Strip {
    let end = trial.measure_phase().map_or(u64::MAX, |phase| phase.to.0);
    let line = |style, name, count: fn(&Second) -> u64| {
        let seconds = trial.summary.seconds.iter();
        line_per_second(
            style,
            name,
            seconds.map(|second| rate(count(second), second.second, end)),
        )
    };
    let lines = vec![
        line(REQUESTS, "requests", |second| second.offered),
        line(SUCCEEDED, "succeeded", |second| second.answered),
    ];
    Strip::of_counts("load, requests/s", 95, lines)
}

fn latency_strip(trial: &TrialReport) -> Strip {
    let seconds = &trial.summary.seconds;
    let mut lines = vec![latency_line(
        MEDIAN,
        "p50",
        seconds.iter().map(|second| second.p50),
    )];
    for (expected, style) in trial.expected_latency.iter().zip(EXPECTED_LATENCY_STYLES) {
        // An expectation on p50 replaces the default p50 line.
        lines.retain(|line| line.name != expected.name);
        lines.push(latency_line(
            style,
            &expected.name,
            expected.per_second.iter().copied(),
        ));
        lines.extend(limit_lines(trial, expected));
    }
    if trial.expected_latency.is_empty() {
        lines.push(if supports_p99(seconds) {
            latency_line(
                EXPECTED_LATENCY_STYLES[0],
                "p99",
                seconds.iter().map(|second| second.p99),
            )
        } else {
            latency_line(
                EXPECTED_LATENCY_STYLES[0],
                "max",
                seconds.iter().map(|second| second.max),
            )
        });
    }

    Strip {
        label: "latency, logarithmic".to_owned(),
        height: 170,
        y: Axis::durations(values(&lines)),
        lines,
        marks: Vec::new(),
    }
}

/// Each limit, as a line over the window that it applies to.
fn limit_lines(trial: &TrialReport, expected: &ExpectedLatency) -> impl Iterator<Item = Line> {
    expected.limits.iter().filter_map(|(when, nanos)| {
        // What expectations call `measure` is the summary's whole window.
        let spans = match when.as_str() {
            window_name::ALWAYS => &[Window::ALWAYS][..],
            window_name::MEASURE => &trial.summary.window("")?.spans,
            name => &trial.summary.window(name)?.spans,
        };
        let spans_within_trial = spans
            .iter()
            .filter(|span| span.from.second() < trial.summary.seconds.len() as u64);

        let points = spans_within_trial.flat_map(|span| {
            [
                (span.from.as_secs_f64(), Some(*nanos as f64)),
                (span.to.as_secs_f64(), None),
            ]
        });
        let name = format!(
            "limit for {} {}",
            expected.name,
            phrase::window_label_unless_whole(when)
        );
        Some(Line::stepped(Style::Limit, points.collect()).named(name.trim_end()))
    })
}

fn error_strip(trial: &TrialReport) -> Strip {
    let (seconds, seen) = (&trial.summary.seconds, &trial.summary.errors_seen);
    // An older summary knows only when the requests were due.
    let counts = (0..seconds.len().max(seen.len())).map(|second| match seconds.get(second) {
        Some(due) if seen.is_empty() => Some(due.refused + due.failed),
        _ => Some(seen.get(second).copied().unwrap_or(0)),
    });
    let losses = trial
        .correctness
        .iter()
        .flat_map(|correctness| &correctness.losses)
        .take(MAX_DATA_ROWS);
    let marks = losses.flat_map(|loss| [loss.from, loss.to]).map(|at| Mark {
        style: Style::Limit,
        at: at.as_secs_f64(),
        value: 0.0,
    });
    Strip {
        marks: marks.collect(),
        ..Strip::of_counts("errors/s", 80, vec![line_per_second(ERRORS, "errors", counts)])
    }
}

fn scraped_strip(series: &ScrapedSeries) -> Strip {
    let label = format!("metric.{}", series.name);
    let points = (0..)
        .zip(&series.per_second)
        .map(|(second, value)| (f64::from(second) + 0.5, *value));
    let lines = vec![Line::straight(SCRAPED, points.collect()).named(&label)];
    Strip {
        label,
        height: 80,
        y: Axis::numbers(values(&lines)),
        lines,
        marks: Vec::new(),
    }
}

/// For faults that are too many to be drawn behind the lines.
fn active_faults(bands: &[Band], second_count: usize) -> Strip {
    let mut active = vec![0; second_count];
    for (from, to) in bands.iter().filter_map(|band| band.active) {
        for count in active.iter_mut().take(to as usize + 1).skip(from as usize) {
            *count += 1;
        }
    }

    let line = line_per_second(Style::FaultEdge, "active faults", active.into_iter().map(Some));
    Strip::of_counts("active faults", 70, vec![line])
}

fn table(strips: &[Strip], second_count: usize, seconds_per_row: usize) -> Table {
    let lines = strips
        .iter()
        .flat_map(|strip| strip.lines.iter().map(|line| (line, strip.y.show)));
    // Limits have no point per second, so they get no column.
    let columns: Vec<_> = lines.filter(|(line, _)| line.style != Style::Limit).collect();

    let rows = (0..second_count).step_by(seconds_per_row).map(|from| {
        let cells = columns.iter().map(|(line, show)| {
            let known = line
                .points
                .iter()
                .skip(from)
                .take(seconds_per_row)
                .filter_map(|point: &Point| point.1);
            known.reduce(f64::max).map_or_else(|| "none".to_owned(), show)
        });
        named_row(format!("{} s", unit::count(from as u64)), cells)
    });
    Table::new(
        ["from"]
            .into_iter()
            .chain(columns.iter().map(|(line, _)| line.name.as_str())),
        rows,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_last_part_of_a_second_is_drawn_at_its_rate() {
        let ends = [9_000, 3_000, 2_500, 2_010, 2_000].map(|millis| millis * 1_000_000);
        assert_eq!(
            ends.map(|end| rate(50, 2, end)),
            [Some(50), Some(50), Some(100), None, Some(50)]
        );
    }
}
