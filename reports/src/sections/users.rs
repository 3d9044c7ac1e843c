//! Virtual users, their iterations, and custom metrics.

use tally_history::{Breakdown, CustomSummary, UserSummary};

use crate::chart::{self, Timeline};
use crate::document::Document;
use crate::table::{Table, named_row};
use crate::unit;

const FUNCTIONS: [&str; 6] = ["sum", "min", "avg", "median", "p95", "max"];

pub(super) fn users(doc: &mut Document, breakdown: &Breakdown, time: &Timeline) {
    for load in &breakdown.users {
        doc.paragraph(line(load));
    }
    doc.chart(|| chart::users(time, &breakdown.users));
    let row = |metric: &CustomSummary| {
        let values = FUNCTIONS.map(|function| value(metric, function));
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

/// The same in a few lines, for the summary.
pub(super) fn lines(doc: &mut Document, breakdown: &Breakdown) {
    const MOST: usize = 3;
    for load in breakdown.users.iter().take(MOST) {
        doc.paragraph(line(load));
    }
    doc.more(breakdown.users.len().saturating_sub(MOST), "load");

    let named = |(name, _)| breakdown.metrics.iter().find(|metric| metric.name == name);
    if let [Some(events), Some(first), Some(gap)] = tally_history::STREAM_SAMPLES.map(named) {
        doc.paragraph(format!(
            "{} with {} events; first event p95 {}, longest gap {}",
            unit::plural(events.count as usize, "stream"),
            value(events, "sum"),
            value(first, "p95"),
            value(gap, "max")
        ));
    }

    let custom = breakdown
        .metrics
        .iter()
        .filter(|metric| !metric.name.contains('.'));
    for metric in custom.clone().take(MOST) {
        let values = ["avg", "p95", "sum"].map(|function| format!("{function} {}", value(metric, function)));
        doc.paragraph(format!(
            "metric.{}: count {}, {}",
            metric.name,
            unit::count(metric.count),
            values.join(", ")
        ));
    }
    doc.more(custom.count().saturating_sub(MOST), "metric");
}

fn value(metric: &CustomSummary, function: &str) -> String {
    match metric.values.get(function) {
        Some(nanos) if metric.is_duration => unit::nanos(*nanos as u64),
        Some(value) if value.fract() == 0.0 && (0.0..1e15).contains(value) => unit::count(*value as u64),
        Some(value) => unit::digits(*value),
        None => "-".to_owned(),
    }
}

/// `shopper: 50 users, 1,200 iterations (3 with an error), median 2.1 s each`.
fn line(load: &UserSummary) -> String {
    let counted = |count: u64, noun| {
        format!(
            "{} {noun}{}",
            unit::count(count),
            if count == 1 { "" } else { "s" }
        )
    };
    let mut line = format!(
        "{}: {}, {}",
        load.load,
        counted(load.users, "user"),
        counted(load.completed + load.failed, "iteration")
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
