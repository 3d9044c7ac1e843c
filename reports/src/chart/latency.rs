//! Latency over time: median, longest and, where there are requests enough, 99th percentile of every second.

use tally_history::{Second, is_decided};

use super::line::{Point, per_row};
use super::{Axis, Chart, Error, Ink, Key, Line, ROWS, Table, Timeline};
use crate::unit;

/// A per-second series: its name, its colour and its value.
type Series = (&'static str, Ink, fn(&Second) -> u64);

/// Whether a typical second has enough answers for its 99th percentile to differ from its maximum.
pub(crate) fn bears_p99<'a>(seconds: impl IntoIterator<Item = &'a Second>) -> bool {
    let answered = seconds.into_iter().map(|second| second.answered);
    let (mut sum, mut count) = (0, 0);
    for answered in answered.filter(|answered| *answered > 0) {
        sum += answered;
        count += 1;
    }
    is_decided(sum / count.max(1), 0.99)
}

fn series(seconds: &[Second]) -> Vec<Series> {
    let mut series: Vec<Series> = vec![("p50", Ink::series(0), |second| second.p50)];
    if bears_p99(seconds) {
        series.push(("p99", Ink::series(1), |second| second.p99));
    }
    series.push(("longest", Ink::series(2), |second| second.max));
    series
}

/// Latency over time, on a logarithmic scale.
pub(crate) fn latency(time: &Timeline, seconds: &[Second]) -> Result<Chart, Error> {
    let series = series(seconds);
    let points = |of: fn(&Second) -> u64| -> Vec<Point> {
        let point = |second: &Second| {
            let value = of(second);
            // In the middle of its second; a second without answers has no latency.
            (second.second as f64 + 0.5, (value > 0).then_some(value as f64))
        };
        seconds.iter().map(point).collect()
    };
    let lines: Vec<Line> = series
        .iter()
        .map(|(_, ink, of)| Line::straight(*ink, points(*of)))
        .collect();
    let values = lines
        .iter()
        .flat_map(|line| line.points.iter().filter_map(|point| point.1));
    let y = Axis::durations(values);
    Ok(Chart {
        id: time.id("latency"),
        title: "Latency over time".into(),
        desc: describe(seconds),
        panels: vec![time.panel("", [300, 240], &y, &lines, &[])?],
        keys: time.keys(series.iter().map(|(name, ink, _)| Key::line(*ink, name))),
        table: table(seconds, &series),
    })
}

fn describe(seconds: &[Second]) -> String {
    let base = "Answered requests by the second in which they were due, from due to answered, on a logarithmic scale.";
    match seconds.iter().max_by_key(|second| second.max) {
        Some(worst) if worst.max > 0 => format!(
            "{base} The longest took {} and was due in second {}.",
            unit::nanos(worst.max),
            unit::count(worst.second)
        ),
        _ => format!("{base} Nothing was answered."),
    }
}

fn table(seconds: &[Second], series: &[Series]) -> Table {
    let each = per_row(seconds.len(), ROWS);
    let row = |group: &[Second]| {
        let most = |(_, _, of): &Series| {
            let value = group.iter().map(of).max().unwrap_or(0);
            if value == 0 {
                "none".into()
            } else {
                unit::nanos(value)
            }
        };
        let from = format!("{} s", group.first().map_or(0, |second| second.second));
        std::iter::once(from).chain(series.iter().map(most)).collect()
    };
    let names = series.iter().map(|(name, ..)| *name);
    Table {
        head: std::iter::once("from").chain(names).map(str::to_owned).collect(),
        rows: seconds.chunks(each).map(row).collect(),
        note: if each > 1 {
            format!("One row is {each} seconds; each number is the highest of its seconds.")
        } else {
            String::new()
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Thirty requests a second have a median and a longest; a 99th percentile needs a hundred.
    #[test]
    fn what_so_few_requests_cannot_bear_is_not_drawn() {
        let drawn = |answered: u64| {
            let second = |second| Second {
                second,
                answered,
                p50: 5,
                p99: 80,
                max: 90,
                ..Second::default()
            };
            let seconds: Vec<Second> = (0..9).map(second).collect();
            let time = Timeline {
                trial: 1,
                end: 9.0,
                outside: Vec::new(),
                bands: Vec::new(),
            };
            latency(&time, &seconds).unwrap().table.head.join(" ")
        };
        assert_eq!(drawn(30), "from p50 longest");
        assert_eq!(drawn(100), "from p50 p99 longest");
    }
}
