//! Pods of a workload over time: needed, asked for, and ready.

use tally_history::WorkloadSummary;

use super::line::per_row;
use super::{Axis, Chart, Error, Ink, Key, Line, ROWS, Table, Timeline};
use crate::unit;

/// Pods asked for and pods that take requests; none if nobody counted them.
pub(crate) fn pods(time: &Timeline, summary: &WorkloadSummary) -> Result<Option<Chart>, Error> {
    let Some(last) = summary.sizes.last() else {
        return Ok(None);
    };
    let line = |ink, which: usize| {
        let sizes = summary.sizes.iter();
        let points = sizes.map(|(at, size)| ((*at as f64 / 1e9).min(time.end), Some(f64::from(size[which]))));
        // The last value holds until the end.
        let end = (time.end, Some(f64::from(last.1[which])));
        Line::stepped(ink, points.chain([end]).collect())
    };
    let mut lines = vec![line(Ink::Series(0), 2), line(Ink::Series(1), 0)];
    let mut keys = vec![
        Key::line(Ink::Series(0), "ready"),
        Key::line(Ink::Series(1), "asked for"),
    ];
    let demand = summary.demand.iter();
    let demand = demand.map(|(at, pods)| ((*at as f64 / 1e9).min(time.end), Some(*pods)));
    if let Some((_, last)) = summary.demand.last() {
        lines.push(Line::stepped(
            Ink::Series(2),
            demand.chain([(time.end, Some(*last))]).collect(),
        ));
        keys.push(Key::line(Ink::Series(2), "needed, by the metric"));
    }
    let sizes = summary.sizes.iter().flat_map(|(_, size)| *size).map(f64::from);
    let most = sizes
        .chain(summary.demand.iter().map(|(_, pods)| *pods))
        .fold(1.0, f64::max);
    let y = Axis::counts(most + 0.5);
    Ok(Some(Chart {
        id: time.id("pods"),
        title: "Pods".into(),
        desc: "Where more are asked for than are ready, some are starting, or have no room.".into(),
        panels: vec![time.panel("", [150, 150], &y, &lines, &[])?],
        keys: time.keys(keys),
        table: table(summary),
    }))
}

fn table(summary: &WorkloadSummary) -> Table {
    let each = per_row(summary.sizes.len(), ROWS);
    let row = |(at, size): &(u64, [u32; 3])| {
        let counts = size.iter().map(u32::to_string);
        std::iter::once(unit::moment(*at)).chain(counts).collect()
    };
    Table {
        head: ["at", "asked for", "there", "ready"].map(str::to_owned).to_vec(),
        rows: summary.sizes.iter().step_by(each).map(row).collect(),
        note: if each > 1 {
            format!("Every {each}th change.")
        } else {
            String::new()
        },
    }
}
