//! A user's service, which is the system under test unless a plug-in claims the trial.

use tally_history::{CheckResult, Validity};

use crate::document::{Detail, Document};
use crate::plugin::{Plugins, Sections, Slot, Subject};
use crate::run_report::{Correctness, TrialReport};
use crate::table::{Layout, Table, Text, Tone};
use crate::{row, unit};

/// The first plug-in that applies to any of `trials`.
pub(crate) fn plugin_for<'a, 't>(
    plugins: Plugins<'a>,
    trials: impl Iterator<Item = &'t TrialReport> + Clone,
) -> Option<&'a dyn Sections> {
    let claims = |plugin: &&dyn Sections| trials.clone().any(|trial| plugin.applies_to(trial));
    plugins.iter().copied().find(claims)
}

/// The sections for the system that `trials` tested.
pub(crate) fn sections_of<'a, 't>(
    plugins: Plugins<'a>,
    trials: impl Iterator<Item = &'t TrialReport> + Clone,
) -> &'a dyn Sections {
    plugin_for(plugins, trials).unwrap_or(&Service)
}

#[derive(Debug)]
struct Service;

static SERVICE: Subject = Subject {
    name: "service",
    detects_faults: false,
    needs_read_back: true,
    metrics: &[],
    fault_metrics: &[],
    cost_metric: None,
    shared_settings: &[],
    varying_settings: &[],
    ignored_settings: &[],
    run_method: &[
        (
            "Recovery",
            "The time from the effect of a fault until requests succeeded again where they had failed or stalled. The end of the load is no \
             recovery.",
        ),
        (
            "Correctness",
            "A request is acknowledged when its response passes its checks. Checks with when = \"after\" read it back: the latest \
             requests after each fault, and all of them after the load. A request that was refused, failed or timed out promises nothing.",
        ),
        (
            "Logs",
            "trials/NNNN/logs holds the output of the programs. The history also records every read-back.",
        ),
    ],
    comparison_method: &[(
        "Success rate",
        "The share of the requests sent in the measure phase whose response passed its checks.",
    )],
};

impl Sections for Service {
    fn subject(&self) -> &'static Subject {
        &SERVICE
    }

    fn applies_to(&self, _: &TrialReport) -> bool {
        true
    }

    fn trial(&self, doc: &mut Document, slot: Slot, trial: &TrialReport) {
        if let (Slot::Correctness, Some(found)) = (slot, &trial.correctness) {
            let recovery = if doc.shows(Detail::Summary) {
                recovery_row(trial)
            } else {
                None
            };
            correctness(doc, found, recovery);
        }
    }
}

/// The line on what the recovery times rest on; none without faults, and in older results.
fn recovery_row(trial: &TrialReport) -> Option<Vec<Text>> {
    let coverage = &trial.summary.recovery;
    if coverage.is_empty() {
        return None;
    }
    let remedy = coverage.iter().find_map(|entry| entry.remedy.as_deref());
    let mut faults = trial.faults.iter().filter(|fault| fault.effective.is_some());
    // A remedy is given only where the coverage fell short.
    let badge = if remedy.is_none() && faults.all(|fault| fault.recovered.is_some()) {
        Text::badge(Tone::Good, "observed")
    } else {
        Text::badge(Tone::Doubtful, "not observed")
    };
    let counts: Vec<String> = coverage.iter().map(ToString::to_string).collect();
    let details = Text::from(counts.join("; ")).note(remedy.unwrap_or_default());
    Some(row![badge, "recovery", details])
}

/// One kind of violation, and how often it was found.
struct ViolationCount {
    count: u64,
    name: &'static str,
    /// Whether it is listed even with a count of 0.
    shows_zero: bool,
    meaning: &'static str,
}

fn correctness(doc: &mut Document, findings: &Correctness, recovery: Option<Vec<Text>>) {
    let table = |rows: Vec<Vec<Text>>| Table::new(["result", "check", "details"], rows).layout(Layout::Words);
    let failed_checks = findings.unmet.unwrap_or(0);
    let was_read_back = findings.reads > 0;
    const FAILED_CHECK: &str = "failed a check";
    let kinds = [
        ViolationCount {
            count: findings.lost,
            name: "lost",
            shows_zero: was_read_back,
            meaning: "acknowledged, but missing when read back",
        },
        ViolationCount {
            count: findings.wrong,
            name: "wrong",
            shows_zero: was_read_back,
            meaning: "another value, or one that was never written",
        },
        ViolationCount {
            count: findings.duplicated,
            name: "duplicated",
            shows_zero: was_read_back,
            meaning: "stored more than once",
        },
        ViolationCount {
            count: findings.conflicting,
            name: "conflicting",
            shows_zero: false,
            meaning: "results that contradict each other, such as a stale read",
        },
        ViolationCount {
            count: failed_checks,
            name: FAILED_CHECK,
            shows_zero: true,
            meaning: "responses that did not pass a check; errors count only outside the faults",
        },
        ViolationCount {
            count: findings.non_monotonic,
            name: "not visible at once",
            shows_zero: false,
            meaning: "missing at first, which violates read-your-writes",
        },
    ];

    let listed_kinds = || kinds.iter().filter(|kind| kind.shows_zero || kind.count > 0);
    let violations: u64 = kinds.iter().map(|kind| kind.count).sum();
    if findings.checkers.is_empty() && !was_read_back && violations == 0 {
        doc.paragraph("Only the status of each response was checked: the experiment has no checks.");
        doc.table(table(Vec::from_iter(recovery)));
        return;
    }

    let late = (findings.late > 0).then_some((findings.late, "late"));
    // A response that fails a check is not among those that succeeded.
    let of_successes = listed_kinds().filter(|kind| kind.name != FAILED_CHECK);
    let counts = of_successes.map(|kind| (kind.count, kind.name)).chain(late);
    if doc.shows(Detail::Summary) || findings.checkers.is_empty() {
        let line = findings.summary_line(violations, "that succeeded", counts);
        let unread = findings.unread_note().map_or_default(|note| format!(", {note}"));
        doc.paragraph(line.then(format!("{unread}; {} {FAILED_CHECK}", unit::count(failed_checks))));
    }

    let mut rows: Vec<Vec<Text>> = findings
        .checkers
        .iter()
        .map(checker_row)
        .chain(recovery)
        .collect();
    if doc.shows(Detail::Full) {
        // Older results have no checkers, so they list the zeros too.
        let shown = listed_kinds().filter(|kind| kind.count > 0 || findings.checkers.is_empty());
        rows.extend(shown.map(|kind| violation_row(kind.name, kind.count, kind.meaning)));
        rows.extend(late.map(|(count, name)| {
            let details = format!(
                "{}: missing at first, but found by a later read",
                unit::count(count)
            );
            row![Text::badge(Tone::Good, "allowed"), name, details]
        }));
    }

    if doc.shows(Detail::Summary) {
        return doc.table(table(rows));
    }
    checker_lines(doc, findings);
}

/// Writes a line for each checker: its result, and what it has tested. The briefest report has these instead of a table.
pub fn checker_lines(doc: &mut Document, findings: &Correctness) {
    for result in &findings.checkers {
        let (tone, word) = tone_and_word(result.validity);
        doc.paragraph(Text::badge(tone, &format!("{word} {}", result.checker)).then(checker_details(result)));
    }
}

const fn tone_and_word(validity: Validity) -> (Tone, &'static str) {
    match validity {
        Validity::Valid => (Tone::Good, "held"),
        Validity::Violated => (Tone::Bad, "violated"),
        Validity::CannotTell => (Tone::Doubtful, "cannot tell"),
    }
}

pub(crate) fn validity_badge(validity: Validity) -> Text {
    let (tone, word) = tone_and_word(validity);
    Text::badge(tone, word)
}

/// What a checker examined, found and covered.
fn checker_details(result: &CheckResult) -> String {
    let examined = match result.checker.as_str() {
        CheckResult::RESPONSES => "responses checked",
        CheckResult::ATOMICITY => "interrupted writes read back",
        CheckResult::DELIVERY => "deliveries to listeners",
        CheckResult::DURABILITY => "acknowledged writes read back",
        _ => "operations examined",
    };
    format!(
        "{} {examined}{}{}",
        unit::count(result.examined),
        result.anomalies_in_words(),
        result.coverage_in_words()
    )
}

fn checker_row(result: &CheckResult) -> Vec<Text> {
    let cause = result.doubt.as_ref().map_or("", |doubt| doubt.cause.as_str());
    let details = Text::from(checker_details(result));
    row![
        validity_badge(result.validity),
        &result.checker,
        details.note(cause)
    ]
}

/// A row of the table of checks: how many violations of one kind there are, and what they mean.
pub fn violation_row(name: &str, count: u64, meaning: &str) -> Vec<Text> {
    let badge = match count {
        0 => Text::badge(Tone::Good, "none"),
        _ => Text::badge(Tone::Bad, &format!("{} found", unit::count(count))),
    };
    row![badge, name, meaning]
}
