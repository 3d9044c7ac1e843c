//! Pods of a workload over time: needed, desired and ready.

use tally_history::WorkloadSummary;

use super::{Axis, Chart, Error, LegendEntry, Line, MAX_DATA_ROWS, Style, Timeline, items_per_row};
use crate::table::{Table, named_row};
use crate::unit;

/// Indices into a size, which is `[desired, current, ready]`.
const DESIRED: usize = 0;
const READY: usize = 2;

/// None if the pods were never counted.
pub(crate) fn pods(time: &Timeline, summary: &WorkloadSummary) -> Result<Option<Chart>, Error> {
    let Some((_, last_size)) = summary.sizes.last() else {
        return Ok(None);
    };

    let line = |style, size_index: usize| {
        let sizes = summary.sizes.iter();
        let points =
            sizes.map(|(at, size)| (at.as_secs_f64().min(time.end), Some(f64::from(size[size_index]))));
        // The last value holds until the end.
        let end = (time.end, Some(f64::from(last_size[size_index])));
        Line::stepped(style, points.chain([end]).collect())
    };
    let mut lines = vec![line(Style::Series(0), READY), line(Style::Series(1), DESIRED)];
    let mut legend = vec![
        LegendEntry::line(Style::Series(0), "ready"),
        LegendEntry::line(Style::Series(1), "desired"),
    ];

    let demand = summary.demand.iter();
    let demand = demand.map(|(at, pods)| (at.as_secs_f64().min(time.end), Some(*pods)));
    if let Some((_, last_demand)) = summary.demand.last() {
        lines.push(Line::stepped(
            Style::Series(2),
            demand.chain([(time.end, Some(*last_demand))]).collect(),
        ));
        legend.push(LegendEntry::line(
            Style::Series(2),
            "needed according to the metric",
        ));
    }

    let sizes = summary.sizes.iter().flat_map(|(_, size)| *size).map(f64::from);
    let max_pods = sizes
        .chain(summary.demand.iter().map(|(_, pods)| *pods))
        .fold(1.0, f64::max);
    // The extra half keeps the highest line off the frame.
    let y = Axis::counts(max_pods + 0.5);
    let panel = time.panel("", [150, 150], &y, &lines, &[])?;

    let changes_per_row = items_per_row(summary.sizes.len(), MAX_DATA_ROWS);
    let rows = summary.sizes.iter().step_by(changes_per_row);
    let rows = rows.map(|(at, size)| named_row(unit::moment(*at), size.map(|pods| pods.to_string())));
    let table = Table::new(["at", "desired", "current", "ready"], rows);

    let description = "Where more pods are desired than ready, some are starting or cannot be scheduled.";
    let chart = Chart::new("Pods", description, vec![panel], time.legend(legend));
    Ok(Some(chart.with_data(
        table,
        (changes_per_row > 1).then(|| format!("One in {changes_per_row} changes.")),
    )))
}
