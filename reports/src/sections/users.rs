//! Virtual users, their iterations, connections and rows, and custom metrics.

use tally_history::{Breakdown, Carriers, CustomSummary, UserSummary};

use crate::chart::{self, Timeline};
use crate::document::Document;
use crate::table::{Table, named_row};
use crate::unit;

const FUNCTIONS: [&str; 6] = ["sum", "min", "avg", "median", "p95", "max"];

pub(super) fn users(doc: &mut Document, breakdown: &Breakdown, timeline: &Timeline) {
    for line in load_lines(breakdown) {
        doc.paragraph(line);
    }
    doc.chart(|| chart::users(timeline, &breakdown.users));
    let row = |metric: &CustomSummary| {
        let values = FUNCTIONS.map(|function| formatted_value(metric, function));
        named_row(
            &metric.name,
            [unit::count(metric.count)].into_iter().chain(values),
        )
    };
    doc.table(Table::new(
        ["metric", "count"].into_iter().chain(FUNCTIONS),
        breakdown.metrics.iter().map(row),
    ));
}

/// Loads, streams and custom metrics in a few lines, for the summary.
pub(super) fn summary_lines(doc: &mut Document, breakdown: &Breakdown) {
    const MAX_LINES: usize = 3;
    let loads = load_lines(breakdown);
    let omitted = loads.len().saturating_sub(MAX_LINES);
    for line in loads.into_iter().take(MAX_LINES) {
        doc.paragraph(line);
    }
    doc.mention_verbose_only(omitted, "load");

    let find_metric = |(name, _is_duration)| breakdown.metrics.iter().find(|metric| metric.name == name);
    if let [Some(events), Some(first_event), Some(gap)] = tally_history::STREAM_SAMPLES.map(find_metric) {
        doc.paragraph(format!(
            "{} with {} events; first event p95 {}, longest gap {}",
            unit::plural(events.count as usize, "stream"),
            formatted_value(events, "sum"),
            formatted_value(first_event, "p95"),
            formatted_value(gap, "max")
        ));
    }

    if let Some(delivery) =
        find_metric((tally_history::DELIVERY_SAMPLE, true)).filter(|metric| metric.count > 0)
    {
        let [median, p95, max] = [tally_history::Function::Median.to_string().as_str(), "p95", "max"]
            .map(|function| formatted_value(delivery, function));
        doc.paragraph(format!(
            "deliveries to listeners: {}; delivery_time p50 {median}, p95 {p95}, max {max}",
            unit::count(delivery.count)
        ));
    }

    // Tally's own samples, such as `stream.events`, have a dot in their names.
    let custom = breakdown
        .metrics
        .iter()
        .filter(|metric| !metric.name.contains('.'));
    for metric in custom.clone().take(MAX_LINES) {
        let values =
            ["avg", "p95", "sum"].map(|function| format!("{function} {}", formatted_value(metric, function)));
        doc.paragraph(format!(
            "metric.{}: count {}, {}",
            metric.name,
            unit::count(metric.count),
            values.join(", ")
        ));
    }
    doc.mention_verbose_only(custom.count().saturating_sub(MAX_LINES), "metric");
}

fn formatted_value(metric: &CustomSummary, function: &str) -> String {
    match metric.values.get(function) {
        Some(nanos) if metric.is_duration => unit::nanos(*nanos as u64),
        // Whole numbers are shown in full, in a range where an `f64` holds them exactly.
        Some(value) if value.fract() == 0.0 && (0.0..1e15).contains(value) => unit::count(*value as u64),
        Some(value) => unit::digits(*value),
        None => "-".to_owned(),
    }
}

/// A line for each load: first those with users, then the others whose connections or rows are known.
fn load_lines(breakdown: &Breakdown) -> Vec<String> {
    let mut lines = Vec::new();
    for load in &breakdown.users {
        let carriers = breakdown
            .carriers
            .iter()
            .find(|carriers| carriers.load == load.load);
        lines.push(
            match carriers.and_then(|carriers| connections_and_rows(carriers, load.users)) {
                Some(usage) => format!("{}; {usage}", users_line(load)),
                None => users_line(load),
            },
        );
    }
    for carriers in &breakdown.carriers {
        if breakdown.users.iter().all(|load| load.load != carriers.load) {
            lines.extend(connections_and_rows(carriers, 0).map(|text| format!("{}: {text}", carriers.load)));
        }
    }
    lines
}

/// The connections and data rows that a load used: `2 shared connections, 60 of 100 rows`. Connections are called
/// shared if there are fewer than `users`.
fn connections_and_rows(carriers: &Carriers, users: u64) -> Option<String> {
    let mut parts = Vec::new();
    if let Some(count) = carriers.connections {
        let is_shared = (1..users).contains(&count);
        parts.push(count_with_noun(
            count,
            if is_shared {
                "shared connection"
            } else {
                "connection"
            },
        ));
    }
    if carriers.rows > 0 {
        let used = unit::count(carriers.rows_used);
        parts.push(format!("{used} of {}", count_with_noun(carriers.rows, "row")));
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

fn count_with_noun(count: u64, noun: &str) -> String {
    format!(
        "{} {noun}{}",
        unit::count(count),
        if count == 1 { "" } else { "s" }
    )
}

/// `shopper: 50 users, 1,200 iterations (3 with an error), median 2.1 s each`.
fn users_line(load: &UserSummary) -> String {
    let mut line = format!(
        "{}: {}, {}",
        load.load,
        count_with_noun(load.users, "user"),
        count_with_noun(load.completed + load.failed, "iteration")
    );
    if load.failed > 0 {
        line += &format!(" ({} with an error)", unit::count(load.failed));
    }
    if load.duration.count > 0 {
        line += &format!(", median {} each", unit::nanos(load.duration.p50));
    }
    if load.interrupted > 0 {
        line += &format!("; {} unfinished", unit::count(load.interrupted));
    }
    line
}
