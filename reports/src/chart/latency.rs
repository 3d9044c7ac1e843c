//! Latency over time: p50, max and, if there are enough requests, p99 of every second.

use tally_history::{Second, has_enough_samples};

use super::line::{Point, items_per_row};
use super::{Axis, Chart, Error, LegendEntry, Line, MAX_DATA_ROWS, Style, Timeline, values};
use crate::table::Table;
use crate::unit;

/// A per-second series: its name, its colour and its value.
type Series = (&'static str, Style, fn(&Second) -> u64);

/// Whether a typical second has enough responses for its 99th percentile to differ from its maximum.
pub(crate) fn supports_p99<'a>(seconds: impl IntoIterator<Item = &'a Second>) -> bool {
    let answered = seconds.into_iter().map(|second| second.answered);
    let (mut responses, mut seconds_with_responses) = (0, 0);
    for answered in answered.filter(|answered| *answered > 0) {
        responses += answered;
        seconds_with_responses += 1;
    }
    has_enough_samples(responses / seconds_with_responses.max(1), 0.99)
}

fn series(seconds: &[Second]) -> Vec<Series> {
    let mut series: Vec<Series> = vec![("p50", Style::series(0), |second| second.p50)];
    if supports_p99(seconds) {
        series.push(("p99", Style::series(1), |second| second.p99));
    }
    series.push(("max", Style::series(2), |second| second.max));
    series
}

/// Latency over time, on a logarithmic scale.
pub(crate) fn latency(time: &Timeline, seconds: &[Second]) -> Result<Chart, Error> {
    let series = series(seconds);
    let points = |value_of: fn(&Second) -> u64| -> Vec<Point> {
        let point = |second: &Second| {
            let value = value_of(second);
            // In the middle of its second; a second without responses has no latency.
            (second.second as f64 + 0.5, (value > 0).then_some(value as f64))
        };
        seconds.iter().map(point).collect()
    };
    let lines: Vec<Line> = series
        .iter()
        .map(|(_, style, value_of)| Line::straight(*style, points(*value_of)))
        .collect();
    let panel = time.panel("", [300, 240], &Axis::durations(values(&lines)), &lines, &[])?;
    let legend = time.legend(
        series
            .iter()
            .map(|(name, style, _)| LegendEntry::line(*style, name)),
    );
    let seconds_per_row = items_per_row(seconds.len(), MAX_DATA_ROWS);
    let note = (seconds_per_row > 1)
        .then(|| format!("Each row has the highest values of {seconds_per_row} seconds."));
    let chart = Chart::new("Latency over time", describe(seconds), vec![panel], legend);
    Ok(chart.with_data(table(seconds, &series, seconds_per_row), note))
}

fn describe(seconds: &[Second]) -> String {
    let introduction = "Successful requests by their scheduled second, on a logarithmic scale.";
    match seconds.iter().max_by_key(|second| second.max) {
        Some(worst) if worst.max > 0 => format!(
            "{introduction} The slowest took {} and was scheduled in second {}.",
            unit::nanos(worst.max),
            unit::count(worst.second)
        ),
        _ => format!("{introduction} No request succeeded."),
    }
}

fn table(seconds: &[Second], series: &[Series], seconds_per_row: usize) -> Table {
    let row = |group: &[Second]| {
        let highest = |(_, _, value_of): &Series| {
            let value = group.iter().map(value_of).max().unwrap_or(0);
            if value == 0 {
                "none".into()
            } else {
                unit::nanos(value)
            }
        };
        let from = format!("{} s", group.first().map_or(0, |second| second.second));
        std::iter::once(from)
            .chain(series.iter().map(highest))
            .collect::<Vec<String>>()
    };
    let names = series.iter().map(|(name, ..)| *name);
    Table::new(
        ["from"].into_iter().chain(names),
        seconds.chunks(seconds_per_row).map(row),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Thirty requests a second have a p50 and a max; a p99 needs a hundred.
    #[test]
    fn p99_is_drawn_only_with_enough_requests() {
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
                end: 9.0,
                ..Timeline::default()
            };
            latency(&time, &seconds).unwrap().data.unwrap().head.join(" ")
        };
        assert_eq!(drawn(30), "from p50 max");
        assert_eq!(drawn(100), "from p50 p99 max");
    }
}
