//! A user's service, which is the system under test unless a plug-in claims the trial.

use tally_history::{CheckResult, Validity};

use crate::document::{Detail, Document};
use crate::plugin::{Plugins, Sections, Slot, Subject};
use crate::run_report::{Correctness, TrialReport};
use crate::table::{Layout, Table, Text, Tone};
use crate::{row, unit};

/// The first plug-in that claims any of `trials`.
pub(crate) fn claimant<'a, 't>(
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
    claimant(plugins, trials).unwrap_or(&Service)
}

#[derive(Debug)]
struct Service;

static SERVICE: Subject = Subject {
    name: "service",
    detects_faults: false,
    needs_read_back: true,
    metrics: &[],
    fault_metrics: &[],
    cost: None,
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
                recovery(trial)
            } else {
                None
            };
            correctness(doc, found, recovery);
        }
    }
}

/// The line on what the recovery times rest on; none without faults, and in older results.
fn recovery(trial: &TrialReport) -> Option<Vec<Text>> {
    let coverage = &trial.summary.recovery;
    if coverage.is_empty() {
        return None;
    }
    let remedy = coverage.iter().find_map(|one| one.remedy.as_deref());
    let mut faults = trial.faults.iter().filter(|fault| fault.effective.is_some());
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

fn correctness(doc: &mut Document, found: &Correctness, recovery: Option<Vec<Text>>) {
    let table = |rows: Vec<Vec<Text>>| Table::new(["result", "check", "details"], rows).layout(Layout::Words);
    let failed = found.unmet.unwrap_or(0);
    let read_back = found.reads > 0;
    const UNMET: &str = "failed a check";
    let kinds = [
        ViolationCount {
            count: found.lost,
            name: "lost",
            shows_zero: read_back,
            meaning: "acknowledged, but missing when read back",
        },
        ViolationCount {
            count: found.wrong,
            name: "wrong",
            shows_zero: read_back,
            meaning: "another value, or one that was never written",
        },
        ViolationCount {
            count: found.duplicated,
            name: "duplicated",
            shows_zero: read_back,
            meaning: "stored more than once",
        },
        ViolationCount {
            count: found.conflicting,
            name: "conflicting",
            shows_zero: false,
            meaning: "results that contradict each other, such as a stale read",
        },
        ViolationCount {
            count: failed,
            name: UNMET,
            shows_zero: true,
            meaning: "responses that did not pass a check; errors count only outside the faults",
        },
        ViolationCount {
            count: found.non_monotonic,
            name: "not visible at once",
            shows_zero: false,
            meaning: "missing at first, which violates read-your-writes",
        },
    ];

    let counted = || kinds.iter().filter(|kind| kind.shows_zero || kind.count > 0);
    let violations: u64 = kinds.iter().map(|kind| kind.count).sum();
    if found.checkers.is_empty() && !read_back && violations == 0 {
        doc.paragraph("Only the status of each response was checked: the experiment has no checks.");
        doc.table(table(Vec::from_iter(recovery)));
        return;
    }

    let late = (found.late > 0).then_some((found.late, "late"));
    // A response that fails a check is not among those that succeeded.
    let of_successes = counted().filter(|kind| kind.name != UNMET);
    let counts = of_successes.map(|kind| (kind.count, kind.name)).chain(late);
    if doc.shows(Detail::Summary) || found.checkers.is_empty() {
        let line = found.summary(violations, "that succeeded", counts);
        doc.paragraph(line.then(format!("; {} {UNMET}", unit::count(failed))));
    }

    let mut rows: Vec<Vec<Text>> = found.checkers.iter().map(checker).chain(recovery).collect();
    if doc.shows(Detail::Full) {
        // Older results have no checkers, so they list the zeros too.
        let shown = counted().filter(|kind| kind.count > 0 || found.checkers.is_empty());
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
    for result in &found.checkers {
        let (tone, word) = describe(result.validity);
        doc.paragraph(Text::badge(tone, &format!("{word} {}", result.checker)).then(examined(result)));
    }
}

const fn describe(validity: Validity) -> (Tone, &'static str) {
    match validity {
        Validity::Valid => (Tone::Good, "valid"),
        Validity::Violated => (Tone::Bad, "violated"),
        Validity::CannotTell => (Tone::Doubtful, "cannot tell"),
    }
}

pub(crate) fn validity_badge(validity: Validity) -> Text {
    let (tone, word) = describe(validity);
    Text::badge(tone, word)
}

/// What a checker examined, found and covered.
fn examined(result: &CheckResult) -> String {
    let examined = match result.checker.as_str() {
        "responses" => "responses checked",
        "atomicity" => "interrupted writes read back",
        "durability" => "acknowledged writes read back",
        _ => "operations examined",
    };
    format!(
        "{} {examined}{}{}",
        unit::count(result.examined),
        result.anomalies_in_words(),
        result.coverage_in_words()
    )
}

fn checker(result: &CheckResult) -> Vec<Text> {
    let cause = result.doubt.as_ref().map_or("", |doubt| doubt.cause.as_str());
    let details = Text::from(examined(result));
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
