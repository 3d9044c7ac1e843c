//! Requests per second, by outcome.

use tally_history::Second;

use super::{Axis, Chart, Error, LegendEntry, Line, MAX_DATA_ROWS, Style, Timeline, items_per_row, values};
use crate::table::{Table, named_row};
use crate::unit;

type ValueOf = fn(&Second) -> u64;

/// The columns of the data table, and the style of those that are drawn.
const SERIES: [(&str, ValueOf, Option<Style>); 4] = [
    ("requests", |second| second.offered, Some(Style::Series(0))),
    ("of those succeeded", |second| second.answered, None),
    (
        "responses received",
        |second| second.completed,
        Some(Style::Series(2)),
    ),
    (
        "errors",
        |second| second.refused + second.failed,
        Some(Style::Series(1)),
    ),
];

pub(crate) fn throughput(time: &Timeline, seconds: &[Second]) -> Result<Chart, Error> {
    let totals = |group: &[Second]| SERIES.map(|(_, value_of, _)| group.iter().map(value_of).sum::<u64>());
    let (mut lines, mut legend) = (Vec::new(), Vec::new());
    for (index, ((name, value_of, style), total)) in SERIES.into_iter().zip(totals(seconds)).enumerate() {
        let is_errors = index == SERIES.len() - 1;
        if let Some(style) = style
            && (!is_errors || total > 0)
        {
            let point = |second: &Second| (second.second as f64 + 0.5, Some(value_of(second) as f64));
            lines.push(Line::straight(style, seconds.iter().map(point).collect()));
            legend.push(LegendEntry::line(style, name));
        }
    }
    let panel = time.panel(
        "",
        [220, 200],
        &Axis::counts(values(&lines).fold(0.0, f64::max)),
        &lines,
        &[],
    )?;
    let [offered, succeeded, _, errors] = totals(seconds).map(unit::count);
    let description =
        format!("Of {offered} requests in all phases, {succeeded} succeeded and {errors} ended in an error.");
    let seconds_per_row = items_per_row(seconds.len(), MAX_DATA_ROWS);
    let rows = seconds
        .chunks(seconds_per_row)
        .map(|group| named_row(format!("{} s", group[0].second), totals(group).map(unit::count)));
    let table = Table::new(["from"].into_iter().chain(SERIES.map(|(name, ..)| name)), rows);
    let chart = Chart::new(
        "Requests per second",
        description,
        vec![panel],
        time.legend(legend),
    );
    Ok(chart.with_data(
        table,
        (seconds_per_row > 1).then(|| format!("Each row is the sum of {seconds_per_row} seconds.")),
    ))
}
