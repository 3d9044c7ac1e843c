//! A Kubernetes workload: how its autoscaler reacted, and what that cost.

use tally_history::{WorkloadRise, WorkloadStage, WorkloadSummary};

use crate::chart::{self, Timeline};
use crate::document::Document;
use crate::table::Table;
use crate::unit;

/// The most reasons listed for each of: metric errors, missing decisions and stuck pods.
const MAX_REASONS: usize = 5;

pub(super) fn workload(doc: &mut Document, summary: &WorkloadSummary, timeline: &Timeline) {
    doc.paragraph(sentence(summary));
    doc.chart(|| chart::pods(timeline, summary));
    if summary.rises.is_empty() {
        doc.paragraph("The load did not rise, and there was no scale-up.");
    } else {
        doc.table(Table::new(scale_up_header(), summary.rises.iter().map(rise)));
        doc.note("Times count from the rise in load, and follow the first new pod that became ready; \u{201c}-\u{201d} was not observed.");
    }
    for note in notes(summary) {
        doc.paragraph(note);
    }
}

/// The header of the table of scale-ups.
fn scale_up_header() -> Vec<String> {
    let later_stages = WorkloadStage::ALL
        .iter()
        .skip(1)
        .map(|stage| stage.label().to_owned());
    let fixed = ["pods", "load rises at"].map(str::to_owned);
    fixed.into_iter().chain(later_stages).collect()
}

/// The table row for one rise in load: the pods before and after, and the time from the rise to each later stage.
fn rise(rise: &WorkloadRise) -> Vec<String> {
    let pods = if rise.to > rise.from {
        format!("{} to {}", rise.from, rise.to)
    } else {
        format!("{}, no reaction", rise.from)
    };
    let load_rose_at = rise.at(WorkloadStage::LoadRises);
    let mut cells = vec![
        pods,
        load_rose_at.map_or_else(|| "not observed".to_owned(), unit::moment),
    ];
    let later_stages = WorkloadStage::ALL.iter().skip(1);
    cells.extend(later_stages.map(|stage| match (rise.at(*stage), load_rose_at) {
        (Some(at), Some(load_rose_at)) => unit::length(at.since(load_rose_at)),
        (Some(at), None) => format!("at {}", unit::moment(at)),
        // A fault was active, and its effect on latency hides that of the load.
        (None, _) if *stage == WorkloadStage::LatencyBack && rise.latency_masked => "unknown".to_owned(),
        // Latency stayed within its bound, so there was nothing to recover from.
        (None, _)
            if *stage == WorkloadStage::LatencyBack && !rise.latency_affected && rise.bound.is_some() =>
        {
            "unaffected".to_owned()
        }
        (None, _) => "-".to_owned(),
    }));
    cells
}

/// What the stages mean where that is not obvious, and what was not observed.
fn notes(summary: &WorkloadSummary) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(age) = summary.rises.iter().find_map(|rise| rise.metric_age) {
        notes.push(format!(
            "The metric was {} old when the autoscaler saw it.",
            unit::length(age)
        ));
    }
    if let Some(bound) = summary.rises.iter().find_map(|rise| rise.bound) {
        notes.push(format!(
            "Latency has recovered when the p99 of a second is again within {}, twice its earlier value.",
            unit::nanos(bound)
        ));
    }
    if summary
        .rises
        .iter()
        .any(|rise| rise.at(WorkloadStage::Started).is_some() && rise.image_there.is_none())
    {
        notes.push("No event recorded the image pull, so that time is part of `started`.".to_owned());
    }
    if summary.rises.iter().any(|rise| rise.latency_masked) {
        notes.push("The recovery of latency is unknown where a fault was active: its effect cannot be separated from that of the load.".to_owned());
    }
    if summary.rises.iter().any(|rise| rise.decision_after_fault) {
        notes.push("A fault was active before a decision, and may have caused that scale-up.".to_owned());
    }

    let none_ready = summary
        .sizes
        .iter()
        .find(|(_, [_, existing, ready])| *existing > 0 && *ready == 0);
    if let Some((at, _)) = none_ready
        && summary.autoscaler.is_some()
    {
        notes.push(format!("No pod was ready at {}. An HPA on CPU ignores new pods that fail their readiness probe, even if overload is the cause.", unit::moment(*at)));
    }
    if summary.autoscaler.is_none() {
        notes.push("The workload has no autoscaler, so no metric was observed.".to_owned());
    }

    for why in summary.metric_errors.iter().take(MAX_REASONS) {
        notes.push(format!("The autoscaler could not read its metric: {why}"));
    }
    for why in summary.undecided.iter().take(MAX_REASONS) {
        notes.push(format!("Your autoscaler did not decide: {why}"));
    }
    for why in summary.stuck.iter().take(MAX_REASONS) {
        notes.push(format!("A pod was stuck: {why}"));
    }
    notes
}

/// What was tested and what it cost, in one sentence.
pub(super) fn sentence(summary: &WorkloadSummary) -> String {
    let pod_counts = || summary.sizes.iter().map(|(_, [_, existing, _])| *existing);
    let first = pod_counts().next().unwrap_or(0);
    let most = pod_counts().max().unwrap_or(0);
    let direction_changes = match summary.flaps {
        0 => "never changed direction".to_owned(),
        1 => "changed direction once".to_owned(),
        more => format!("changed direction {more} times"),
    };
    let restarts = match summary.restarts {
        0 => String::new(),
        1 => ", 1 container restart".to_owned(),
        more => format!(", {more} container restarts"),
    };
    format!(
        "{}: {first} pods at first, {most} at most, {} pod-seconds, {direction_changes}{restarts}. Kubernetes {}, load sent to {}.",
        summary.workload,
        unit::count(summary.pod_seconds.round() as u64),
        summary.server,
        summary.endpoint,
    )
}

#[cfg(test)]
mod tests {
    use tally_history::TrialTime;

    use super::*;

    #[test]
    fn a_time_without_ready_pods_is_reported() {
        let reported = |ready| {
            notes(&WorkloadSummary {
                autoscaler: Some("a".into()),
                sizes: vec![(TrialTime::START, [2, 2, ready])],
                ..WorkloadSummary::default()
            })
        };
        assert!(reported(0)[0].starts_with("No pod was ready") && reported(1).is_empty());
    }

    /// A stage that was not observed has no number, and unaffected latency is reported as such.
    #[test]
    fn what_was_not_seen_has_no_number() {
        let mut one = WorkloadRise {
            from: 2,
            to: 2,
            bound: Some(5),
            ..WorkloadRise::default()
        };
        assert_eq!(
            rise(&one),
            [
                "2, no reaction",
                "not observed",
                "-",
                "-",
                "-",
                "-",
                "-",
                "-",
                "-",
                "unaffected"
            ]
        );
        one.latency_affected = true;
        one.to = 4;
        one.stages[0] = Some(TrialTime::from_secs(10));
        one.stages[2] = Some(TrialTime::from_secs(25));
        let row = rise(&one);
        assert_eq!(
            (row[0].as_str(), row[3].as_str(), row[9].as_str()),
            ("2 to 4", "15 s", "-")
        );
        assert_eq!(row.len(), scale_up_header().len());
        one.latency_masked = true;
        assert_eq!(rise(&one)[9], "unknown");
    }
}
