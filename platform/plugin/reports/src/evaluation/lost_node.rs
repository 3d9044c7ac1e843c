//! The text and tables of a topic on a lost node. Its baseline is Tally's own platform with the default manifests.

use std::time::Duration;

use tally_reports::{Arm, ComparedRun, Comparison, Layout, MetricResult, Table, Text, named_row, unit};

use crate::figures::lost_node::{ACCEPTED_WAIT, NEW_WAIT, has_failed};
use crate::figures::{requests, show_median};

/// What each wait should stay below with the highly available overlay.
const AIMS: [(&str, Duration); 2] = [
    (ACCEPTED_WAIT, Duration::from_secs(30)),
    (NEW_WAIT, Duration::from_secs(15)),
];

type Count = fn(&ComparedRun) -> Option<u64>;

/// What is counted in every trial, even an invalid one: its key in the CSV file, and its name.
pub(super) const COUNTS: [(&str, &str, Count); 3] = [
    ("failed", "failed or refused requests", |run| {
        Some(
            requests(run)?
                .iter()
                .filter(|request| has_failed(request))
                .count() as u64,
        )
    }),
    ("lost", "lost answers", |run| {
        Some(run.report.trials.first()?.correctness.as_ref()?.lost)
    }),
    ("wrong", "wrong answers", |run| {
        Some(run.report.trials.first()?.correctness.as_ref()?.wrong)
    }),
];

/// A count of each arm over all its trials. A median would hide a loss in a single one.
fn totals(arms: &[Arm], count: Count) -> impl Iterator<Item = String> {
    arms.iter().map(move |arm| {
        let total: Option<u64> = arm.runs.iter().map(count).sum();
        total.map_or_else(|| "unknown".to_owned(), unit::count)
    })
}

fn show_wait(nanos: Option<f64>) -> String {
    nanos.map_or_else(|| "not observed".to_owned(), |nanos| unit::nanos(nanos as u64))
}

/// The medians of the waits, the overlay's worst beside the aims, and the totals.
pub(super) fn finding(situation: &str, baseline: &str, comparison: &Comparison, arms: &[Arm]) -> Vec<String> {
    let mut sentences = vec![format!(
        "{situation}. This compares Tally's highly available overlay with {baseline}, not with Kubernetes. \
         The overlay's gateways and queue server are on a node that is never killed."
    )];
    for (key, aim) in AIMS {
        sentences.extend(comparison.metric(key).map(|metric| {
            let worst = metric.arms[1].values.iter().flatten().copied().reduce(f64::max);
            format!(
                "The {} was {} against {}; the overlay's worst was {}, and its aim is {} s.",
                metric.name,
                show_median(metric, 1),
                show_median(metric, 0),
                show_wait(worst),
                aim.as_secs()
            )
        }));
    }
    let counts = COUNTS.map(|(_, name, count)| {
        let mut totals = totals(arms, count);
        let [of_baseline, of_overlay] = [totals.next(), totals.next()].map(Option::unwrap_or_default);
        format!("{of_overlay} {name} against {of_baseline}")
    });
    sentences.push(format!(
        "Added up over all trials, there were {}.",
        unit::list(&counts)
    ));
    sentences
}

/// The totals as rows of the summary, which have no interval and no verdict.
pub(super) fn summary(prefix: &str, arms: &[Arm]) -> [Vec<Text>; 3] {
    COUNTS.map(|(_, name, count)| {
        let cells = totals(arms, count).chain([String::new(), String::new()]);
        named_row(format!("{prefix}{name}, total"), cells)
    })
}

/// Each trial's waits and counts, and what its node took with it.
pub(super) fn trials_table(comparison: &Comparison, arms: &[Arm]) -> Table {
    let waits: Vec<&MetricResult> = AIMS
        .iter()
        .filter_map(|(key, _)| comparison.metric(key))
        .collect();
    let mut rows = Vec::new();
    for (index, arm) in arms.iter().enumerate() {
        for (pair, run) in arm.runs.iter().enumerate() {
            let waits = waits
                .iter()
                .map(|metric| show_wait(metric.arms[index].values[pair]));
            let counts = COUNTS.map(|(.., count)| count(run).map_or_default(unit::count));
            let kill = run
                .report
                .trials
                .first()
                .and_then(|trial| trial.faults.first()?.effective.as_ref());
            let evidence = kill.map_or_else(|| "none".to_owned(), |effect| effect.evidence.clone());
            let cells = waits.chain(counts).chain([evidence]);
            rows.push(named_row(format!("{} {}", arm.label, pair + 1), cells));
        }
    }
    let headings = [
        "trial",
        "wait, accepted",
        "wait, new",
        "failed",
        "lost",
        "wrong",
        "kill",
    ];
    Table::new(headings, rows).layout(Layout::Words)
}
