//! The results of a service by status, load, endpoint and node, and what its programs used.

use std::collections::BTreeMap;

use tally_history::{Breakdown, Cause, Group, ProgramUsage, WindowSummary};

use crate::chart::{self, Timeline};
use crate::document::Detail::{Brief, Full};
use crate::document::{Document, SHORT_TABLE_ROWS};
use crate::table::{Layout, Table, Text, Tone, named_row};
use crate::{phrase, row, unit};

/// What requests are grouped by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dimension {
    Load,
    Endpoint,
    Node,
}

impl Dimension {
    const fn name(self) -> &'static str {
        match self {
            Self::Load => "load",
            Self::Endpoint => "endpoint",
            Self::Node => "node",
        }
    }
}

/// Writes the latencies that the table of percentiles leaves out: minimum, mean, p90 and time to first byte.
pub(super) fn averages(doc: &mut Document, window: &WindowSummary) {
    let latency = &window.latency;
    if latency.count > 0 {
        let [min, mean, first_byte] =
            [latency.min, latency.mean as u64, window.first_byte.p50].map(unit::nanos);
        let p90 = phrase::percentile(latency.count, 0.9, latency.p90);
        doc.paragraph(format!(
            "min {min}, mean {mean}, p90 {p90}; time to first byte p50 {first_byte}"
        ));
    }
}

/// The rates of successes and of requests.
pub(super) fn throughput(window: &WindowSummary) -> Option<String> {
    let [goodput, rate] = [window.goodput()?, window.rate()?].map(unit::digits);
    Some(format!(
        "throughput: {goodput} successful responses/s ({rate} requests/s sent)"
    ))
}

/// The rate, bytes and statuses of all requests.
pub(super) fn traffic(doc: &mut Document, window: &WindowSummary) {
    let Some(throughput) = throughput(window) else {
        return;
    };

    let mut parts = vec![throughput];
    for (bytes, verb) in [
        (window.counts.bytes_sent, "sent"),
        (window.counts.bytes_received, "received"),
    ] {
        if bytes > 0 {
            let per_second = unit::bytes((bytes as f64 * 1e9 / window.length.as_nanos() as f64) as u64);
            parts.push(format!("{} {verb} ({per_second}/s)", unit::bytes(bytes)));
        }
    }
    doc.paragraph(parts.join(", "));

    if !window.statuses.is_empty() {
        doc.paragraph(format!(
            "statuses: {}",
            list_most_frequent(statuses(&window.statuses).collect(), 12)
        ));
    }
    if window.counts.redirected > 0 {
        let text = format!(
            "{} counted as successes without being followed. To follow them, use ",
            unit::count(window.counts.redirected)
        );
        doc.paragraph(
            Text::badge(Tone::Doubtful, "redirects")
                .then(text)
                .then_code("-L")
                .then(", or ")
                .then_code("redirects")
                .then(" in [target]."),
        );
    }
}

fn statuses(counts: &BTreeMap<String, u64>) -> impl Iterator<Item = (String, u64)> {
    counts.iter().map(|(status, count)| match status.as_str() {
        "301" | "302" | "303" | "307" | "308" => (format!("{status} redirect"), *count),
        _ => (status.clone(), *count),
    })
}

/// Lists the most frequent names with their counts, and sums up those beyond `max_entries`: `200 (1,197), 503 (3)`.
fn list_most_frequent(mut counts: Vec<(String, u64)>, max_entries: usize) -> String {
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let mut parts: Vec<String> = counts
        .iter()
        .take(max_entries)
        .map(|(name, count)| format!("{name} ({})", unit::count(*count)))
        .collect();
    let others: u64 = counts.iter().skip(max_entries).map(|(_, count)| count).sum();
    if others > 0 {
        parts.push(format!("others ({})", unit::count(others)));
    }
    parts.join(", ")
}

/// Writes a section each by load, endpoint and node. If the page opens with this trial (`is_featured`), its overview
/// has the table by endpoint already.
pub(super) fn groups(doc: &mut Document, breakdown: &Breakdown, timeline: &Timeline, is_featured: bool) {
    let Breakdown {
        loads,
        endpoints,
        nodes,
        ..
    } = breakdown;
    // If every load has one endpoint, the two tables would have the same numbers, so the endpoints stand in for the loads.
    let has_one_endpoint_per_load = endpoints.len() == loads.len();
    let endpoints: &[Group] = if is_featured { &[] } else { endpoints };
    let load_rows: &[Group] = if has_one_endpoint_per_load {
        endpoints
    } else {
        loads
    };
    let endpoint_rows: &[Group] = if has_one_endpoint_per_load { &[] } else { endpoints };

    // Each section: what it groups by, the rows of its table, and the lines of its charts.
    for (dimension, groups, series) in [
        (Dimension::Load, load_rows, &loads[..]),
        (Dimension::Endpoint, endpoint_rows, &[]),
        (Dimension::Node, nodes, nodes),
    ] {
        // A single load or endpoint would only repeat the totals.
        if groups.len().max(series.len()) < 2 && dimension != Dimension::Node {
            continue;
        }
        doc.section(Brief, format!("by {}", dimension.name()), |doc| {
            table(doc, dimension, groups);
            doc.chart(|| chart::latency_by_group(timeline, dimension.name(), series));
            doc.chart(|| {
                chart::errors(
                    timeline,
                    dimension.name(),
                    series
                        .iter()
                        .map(|group| (&group.name, &group.errors_per_second))
                        .collect(),
                )
            });
        });
    }
}

/// At most `max_chars` characters of `name`, from both of its ends.
pub(super) fn shortened(name: &str, max_chars: usize) -> String {
    let mut characters: Vec<char> = name.chars().collect();
    let excess = characters.len().saturating_sub(max_chars);
    if excess > 0 {
        // One more than the excess is removed, to make room for the ellipsis.
        characters.splice(max_chars / 2..=max_chars / 2 + excess, ['\u{2026}']);
    }
    characters.into_iter().collect()
}

/// The name of a step or, if the file gives it none, its request.
pub(super) fn step_label(step: &Group, steps: &[Group]) -> String {
    // The request of a step that was never reached is not known.
    if !step.is_unnamed_step() || step.request.is_empty() {
        return step.name.clone();
    }

    let with_same_request = steps
        .iter()
        .filter(|other| other.request == step.request && other.is_unnamed_step());
    if with_same_request.count() > 1 {
        format!("{} ({})", step.request, step.name)
    } else {
        step.request.clone()
    }
}

/// Writes a row for each group.
pub(super) fn table(doc: &mut Document, dimension: Dimension, groups: &[Group]) {
    let is_page = doc.shows(Full);
    let mut sorted: Vec<&Group> = groups.iter().collect();
    // A long table is cut, so failures come first.
    if sorted.len() > doc.limit(20, SHORT_TABLE_ROWS) {
        sorted
            .sort_by_key(|group| std::cmp::Reverse(group.counts.sent.saturating_sub(group.counts.answered)));
    }

    let all_share_name = groups.iter().all(|group| group.name == groups[0].name);
    let shorten = |name: &str| shortened(name, doc.limit(38, 200));
    let rows = sorted.into_iter().map(|group| {
        let counts = &group.counts;
        let latency = &group.latency;
        // A step of a scenario is called `load.step`. Any other endpoint has only the name of its load, so its
        // request is shown.
        let has_own_name = dimension != Dimension::Endpoint || group.name.contains('.');
        let name = if group.is_unnamed_step() && !group.request.is_empty() {
            if is_page {
                Text::from(shorten(&group.request)).note(&group.name)
            } else {
                Text::from(shorten(&step_label(group, groups)))
            }
        } else if has_own_name {
            Text::from(&group.name).note(if is_page { &group.request[..] } else { "" })
        } else if all_share_name {
            Text::from(shorten(&group.request))
        } else {
            Text::from(shorten(&format!("{} {}", group.name, group.request)))
        };
        let share = unit::share(counts.answered, counts.offered);
        let share = if group.failed_entirely() {
            Text::badge(Tone::Bad, &share)
        } else {
            share.into()
        };

        let mut row = row![
            name,
            unit::count(counts.offered),
            format!("{}/s", unit::digits(group.rate)),
            share
        ];
        let times = [(0.5, latency.p50), (0.95, latency.p95), (0.99, latency.p99)];
        row.extend(times.map(|(quantile, nanos)| phrase::percentile(latency.count, quantile, nanos).into()));
        if is_page {
            row.push(unit::bytes(counts.bytes_received).into());
        }
        // Failures due to a status are already counted among the statuses.
        let errors = group
            .failures
            .iter()
            .filter(|failure| failure.cause != Cause::Status);
        let outcomes =
            statuses(&group.statuses).chain(errors.map(|failure| (failure.label(), failure.count)));
        row.push(list_most_frequent(outcomes.collect(), doc.limit(3, 8)).into());
        row
    });

    let head = [
        dimension.name(),
        "requests",
        "rate",
        "succeeded",
        "p50",
        "p95",
        "p99",
    ]
    .into_iter()
    .chain(is_page.then_some("received"))
    .chain(["statuses and errors"]);
    doc.short_table(
        Table::new(head, rows).layout(Layout::Details),
        &format!("{}s", dimension.name()),
    );
}

pub(super) fn programs(doc: &mut Document, programs: &[ProgramUsage], timeline: &Timeline) {
    let rows = programs.iter().map(|program| {
        let peak_cpu = program
            .cpu_percent
            .iter()
            .max()
            .map(|percent| format!("{percent} %"));
        named_row(
            &program.name,
            [
                unit::bytes(program.rss.iter().copied().max().unwrap_or(0)),
                unit::nanos(program.cpu_time),
                peak_cpu.unwrap_or_default(),
            ],
        )
    });
    doc.table(Table::new(["program", "peak RSS", "CPU time", "peak CPU"], rows));
    doc.chart(|| chart::memory(timeline, programs));
    doc.chart(|| chart::cpu(timeline, programs));
}
