//! Charts of named series with a value per second: errors, latency by load and node, and the programs' memory and CPU.

use tally_history::{Group, ProgramUsage};

use super::{Axis, Chart, Error, LegendEntry, Line, MAX_DATA_ROWS, Style, Timeline, items_per_row, values};
use crate::table::{Table, named_row};
use crate::unit;

pub(super) const BYTES_PER_MIB: f64 = 1_048_576.0;
/// The palette has this many colours.
pub(super) const MAX_SERIES: usize = 7;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scale {
    Count,
    Nanoseconds,
    Bytes,
}

/// Failed requests by cause, load or node; none if there were none.
pub(crate) fn errors(
    time: &Timeline,
    grouped_by: &str,
    series: Vec<(&String, &Vec<u64>)>,
) -> Result<Option<Chart>, Error> {
    let total: u64 = series.iter().flat_map(|(_, counts)| *counts).sum();
    let description = format!(
        "{} failed in all phases, shown by their scheduled second.",
        unit::plural(total as usize, "request")
    );
    if total == 0 {
        return Ok(None);
    }
    chart(
        time,
        &format!("Errors per second, by {grouped_by}"),
        &description,
        series,
        Scale::Count,
    )
}

pub(crate) fn latency_by_group(
    time: &Timeline,
    grouped_by: &str,
    groups: &[Group],
) -> Result<Option<Chart>, Error> {
    let series = groups
        .iter()
        .map(|group| (&group.name, &group.p95_per_second))
        .collect();
    let description =
        "The p95 of each second, on a logarithmic scale. A gap means that no request succeeded.";
    chart(
        time,
        &format!("Latency by {grouped_by}"),
        description,
        series,
        Scale::Nanoseconds,
    )
}

pub(crate) fn memory(time: &Timeline, programs: &[ProgramUsage]) -> Result<Option<Chart>, Error> {
    let series = programs
        .iter()
        .map(|program| (&program.name, &program.rss))
        .collect();
    let description =
        "The resident memory of all processes of each program. Shared memory counts once per process.";
    chart(time, "Memory, in MiB", description, series, Scale::Bytes)
}

pub(crate) fn cpu(time: &Timeline, programs: &[ProgramUsage]) -> Result<Option<Chart>, Error> {
    let series = programs
        .iter()
        .map(|program| (&program.name, &program.cpu_percent))
        .collect();
    chart(
        time,
        "CPU, in percent of one core",
        "User and system time of all processes of each program.",
        series,
        Scale::Count,
    )
}

pub(crate) fn users(time: &Timeline, loads: &[tally_history::UserSummary]) -> Result<Option<Chart>, Error> {
    let varying = loads.iter().filter(|load| !load.active_per_second.is_empty());
    let series = varying
        .map(|load| (&load.load, &load.active_per_second))
        .collect();
    chart(
        time,
        "Active users",
        "The mean number of users within an iteration, or in the pause after it.",
        series,
        Scale::Count,
    )
}

fn chart(
    time: &Timeline,
    title: &str,
    description: &str,
    mut series: Vec<(&String, &Vec<u64>)>,
    scale: Scale,
) -> Result<Option<Chart>, Error> {
    let Some(second_count @ 1..) = series.iter().map(|(_, values)| values.len()).max() else {
        return Ok(None);
    };

    let mut description = description.to_owned();
    if series.len() > MAX_SERIES {
        description += &format!(" The {MAX_SERIES} highest of {} are shown.", series.len());
        series.sort_by_cached_key(|(_, values)| std::cmp::Reverse(values.iter().sum::<u64>()));
        series.truncate(MAX_SERIES);
    }

    let point = |(second, value): (usize, &u64)| {
        let divisor = if scale == Scale::Bytes { BYTES_PER_MIB } else { 1.0 };
        (
            second as f64 + 0.5,
            // A latency of 0 means that no request succeeded, which is drawn as a gap.
            (*value > 0 || scale != Scale::Nanoseconds).then_some(*value as f64 / divisor),
        )
    };
    let mut lines = Vec::new();
    let mut legend = Vec::new();
    for (index, (name, values)) in series.iter().enumerate() {
        lines.push(Line::straight(
            Style::series(index),
            values.iter().enumerate().map(point).collect(),
        ));
        legend.push(LegendEntry::line(Style::series(index), name));
    }

    let linear_axis = Axis::counts(values(&lines).fold(0.0, f64::max));
    let (y, show): (_, fn(u64) -> String) = match scale {
        Scale::Count => (linear_axis, unit::count),
        Scale::Bytes => (linear_axis, unit::bytes),
        Scale::Nanoseconds => (Axis::durations(values(&lines)), |nanos| {
            if nanos == 0 {
                "none".into()
            } else {
                unit::nanos(nanos)
            }
        }),
    };

    let seconds_per_row = items_per_row(second_count, MAX_DATA_ROWS / 2);
    let rows = (0..second_count).step_by(seconds_per_row).map(|from| {
        let highest = series
            .iter()
            .map(|(_, values)| values.iter().skip(from).take(seconds_per_row).max().copied());
        named_row(
            format!("{from} s"),
            highest.map(|value| value.map_or_default(show)),
        )
    });
    let table = Table::new(
        ["from"]
            .into_iter()
            .chain(series.iter().map(|(name, _)| name.as_str())),
        rows,
    );

    let panel = time.panel("", [180, 170], &y, &lines, &[])?;
    let note = (seconds_per_row > 1)
        .then(|| format!("Each row has the highest values of {seconds_per_row} seconds."));
    Ok(Some(
        Chart::new(title, description, vec![panel], time.legend(legend)).with_data(table, note),
    ))
}
