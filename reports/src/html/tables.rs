//! The tables of one trial: windows, faults, correctness.

use serde::Serialize;
use tally_history::{Effect, FaultRecord, Step, Summary, Transcript, WindowSummary};

use super::page::Badge;
use crate::phrase::{self, Tone};
use crate::run_report::{Correctness, Violation};
use crate::unit;

/// Most windows listed, and most findings in words.
const LINES: usize = 64;

/// A row of the fault ledger.
#[derive(Debug, Serialize)]
pub(super) struct Fault {
    label: String,
    name: String,
    what: String,
    badge: Badge,
    planned: String,
    steps: Vec<Evidence>,
}

/// What the columns of the ledger are called, the first two left out.
pub(super) fn fault_head(of_service: bool) -> Vec<&'static str> {
    if of_service {
        return vec!["took effect", "healed", "recovered", "acknowledged and not kept"];
    }
    vec![
        "took effect",
        "first symptom",
        "noticed by the platform",
        "made up for",
        "healed",
    ]
}

#[derive(Debug, Serialize)]
struct Evidence {
    when: String,
    evidence: String,
}

/// A row of the correctness table.
#[derive(Debug, Serialize)]
pub(super) struct Finding {
    badge: Badge,
    name: String,
    count: String,
    meaning: String,
}

/// One row per window in which something was due.
pub(super) fn windows(summary: &Summary) -> Vec<Vec<String>> {
    let row = |window: &WindowSummary| {
        let latency = window.latency;
        let time = |share: f64, nanos: u64| phrase::percentile(latency.count, share, nanos);
        vec![
            phrase::window(&window.name),
            unit::count(window.counts.offered),
            unit::share(window.counts.answered, window.counts.offered),
            unit::share(window.counts.refused, window.counts.offered),
            unit::share(
                window.counts.failed + window.counts.timeout,
                window.counts.offered,
            ),
            time(0.5, latency.p50),
            time(0.9, latency.p90),
            time(0.99, latency.p99),
            time(0.999, latency.p999),
            time(0.0, latency.max),
        ]
    };
    let used = || summary.windows.iter().filter(|window| window.counts.offered > 0);
    // With one fault, `during` repeats `during:NAME`, and so do `before` and `after`.
    let is_single = used().filter(|window| window.name.starts_with("during:")).count() == 1;
    let repeats = |all: &WindowSummary| {
        let own = format!("{}:", all.name);
        is_single && used().any(|one| one.name.starts_with(&own) && one.counts.offered == all.counts.offered)
    };
    // Without faults, `steady` and `before` repeat the whole measurement.
    let used =
        used().filter(|window| !repeats(window) && (window.name == "always" || !summary.faults.is_empty()));
    used.take(LINES).map(row).collect()
}

/// A row of the ledger. For a service it shows how many acknowledged requests the fault cost; `found` is the checker's result.
pub(super) fn fault(index: usize, fault: &FaultRecord, found: Option<&Correctness>) -> Fault {
    let seen = |step: Option<&Effect>| Evidence {
        when: phrase::after(fault, step),
        evidence: step.map(|step| step.evidence.clone()).unwrap_or_default(),
    };
    let badge = match phrase::problem(fault) {
        Some(problem) => Badge::new(Tone::Doubtful, &problem),
        None => Badge::new(Tone::Good, "took effect and was healed"),
    };
    let effective = Evidence {
        when: fault
            .effective
            .as_ref()
            .map_or_else(|| "never seen".into(), |effect| unit::moment(effect.at)),
        evidence: fault
            .effective
            .as_ref()
            .map(|effect| effect.evidence.clone())
            .unwrap_or_default(),
    };
    let steps = match found.filter(|found| found.is_of_service()) {
        Some(found) => vec![
            effective,
            seen(fault.healed.as_ref()),
            seen(fault.recovered.as_ref()),
            Evidence {
                when: match found.by_fault.get(&fault.name) {
                    None if found.reads == 0 => "not checked".to_owned(),
                    lost => unit::count(lost.copied().unwrap_or_default()),
                },
                evidence: String::new(),
            },
        ],
        None => vec![
            effective,
            seen(fault.symptom.as_ref()),
            seen(fault.detected.as_ref()),
            seen(fault.recovered.as_ref()),
            seen(fault.healed.as_ref()),
        ],
    };
    Fault {
        label: format!("F{}", index + 1),
        name: fault.name.clone(),
        what: phrase::what(fault),
        badge,
        planned: format!(
            "{} for {}",
            unit::moment(fault.planned),
            unit::nanos(fault.duration)
        ),
        steps,
    }
}

fn bad(name: &str, count: u64, meaning: &str) -> Finding {
    Finding {
        badge: if count == 0 {
            Badge::new(Tone::Good, "none")
        } else {
            Badge::new(Tone::Bad, "found")
        },
        name: name.to_owned(),
        count: unit::count(count),
        meaning: meaning.to_owned(),
    }
}

/// The result of each checker, and then whatever they found.
fn of_service(found: &Correctness) -> Vec<Finding> {
    let checkers = found.checkers.iter().map(|result| {
        let (tone, word, examined) = phrase::checker(result);
        let doubt = result.doubt.as_ref().map(|doubt| format!("; {}", doubt.cause));
        Finding {
            badge: Badge::new(tone, word),
            name: result.checker.clone(),
            count: unit::count(result.examined),
            meaning: examined + &doubt.unwrap_or_default(),
        }
    });
    let counts = [
        ("lost", found.lost, "acknowledged, and missing when read back"),
        ("wrong", found.wrong, "another value, or one that nobody wrote"),
        ("duplicated", found.duplicated, "stored more than once"),
        (
            "conflicting",
            found.conflicting,
            "reads of a value that had been replaced",
        ),
        (
            "failed a check",
            found.unmet.unwrap_or(0),
            "responses with a good status that did not pass a check",
        ),
        (
            "not visible at once",
            found.non_monotonic,
            "missing at first, against read-your-writes",
        ),
    ];
    // Reports without checkers' results list the zeros too, if anything was read back.
    let is_shown = |count: u64| count > 0 || (found.checkers.is_empty() && found.reads > 0);
    let counts = counts.into_iter().filter(|(_, count, _)| is_shown(*count));
    let late = (found.late > 0).then(|| Finding {
        badge: Badge::new(Tone::Good, "allowed"),
        ..bad("late", found.late, "missing at first, and found when read again")
    });
    let counts = counts.map(|(name, count, meaning)| bad(name, count, meaning));
    checkers.chain(counts).chain(late).collect()
}

/// The promises, each with its count.
pub(super) fn findings(found: &Correctness) -> Vec<Finding> {
    let accepted = unit::count(found.accepted);
    let gaps = found.gaps.iter().take(LINES).map(|gap| Finding {
        badge: Badge::new(Tone::Doubtful, "gap"),
        name: "record".into(),
        count: String::new(),
        meaning: gap.clone(),
    });
    if found.is_of_service() {
        return of_service(found).into_iter().chain(gaps).collect();
    }
    let mut findings = vec![
        bad(
            "lost",
            found.lost,
            &format!("of {accepted} accepted: without an outcome"),
        ),
        bad("wrong", found.wrong, "not what an independent evaluator gets"),
        bad(
            "duplicated",
            found.duplicated,
            "one request with two records or two ids",
        ),
        bad(
            "conflicting",
            found.conflicting,
            "one request with two different outcomes",
        ),
        bad(
            "unexpected",
            found.unexpected,
            "an outcome for a request that was refused or never sent",
        ),
        bad(
            "non-monotonic",
            found.non_monotonic,
            "an answer that a later read did not find again",
        ),
    ];
    let late = "still worked on when the harness stopped to wait";
    findings.extend((found.overdue > 0).then(|| bad("overdue", found.overdue, late)));
    for (name, count) in found.flaws.iter().take(LINES) {
        findings.push(bad(
            &format!("certificate: {name}"),
            *count,
            "a certificate that does not hold",
        ));
    }
    findings.push(Finding {
        badge: match found.certificates_total {
            0 => Badge::new(Tone::Doubtful, "no certificates"),
            total if total == found.certificates_audited => Badge::new(Tone::Good, "all audited"),
            _ => Badge::new(Tone::Good, "a part audited"),
        },
        name: "certificates audited".into(),
        count: format!(
            "{} of {}",
            unit::count(found.certificates_audited),
            unit::count(found.certificates_total)
        ),
        meaning: "every signature verified against the keys in the run directory".into(),
    });
    findings.extend(gaps);
    findings
}

/// Findings in words.
pub(super) fn examples(found: &Correctness) -> Vec<String> {
    found.other_examples().iter().take(LINES).cloned().collect()
}

/// A violation with the table of its operations.
#[derive(Debug, Serialize)]
pub(super) struct Proof {
    text: String,
    steps: Vec<[String; 4]>,
}

/// The violations that have evidence.
pub(super) fn proofs(found: &Correctness) -> Vec<Proof> {
    let row = |step: &Step| {
        let Transcript { request, response } = step.transcript.clone();
        [step.name(), step.interval(), request, response]
    };
    let proof = |violation: &Violation| Proof {
        text: violation.to_string(),
        steps: violation.evidence.iter().map(row).collect(),
    };
    found.violations.iter().take(LINES).map(proof).collect()
}

/// One row per cause of failure in the measurement.
pub(super) fn failures(summary: &Summary) -> Vec<Vec<String>> {
    let Some(window) = summary.window("") else {
        return Vec::new();
    };
    let row = |label: String, count: u64| {
        vec![
            label,
            unit::count(count),
            unit::share(count, window.counts.offered),
        ]
    };
    let failures = window.failures.iter().take(LINES);
    failures
        .map(|failure| row(failure.label(), failure.count))
        .collect()
}
