//! The correctness of the platform's answers, and the audit of their certificates.

use std::collections::BTreeMap;

use tally_history::Extra;
use tally_model::Step;
use tally_platform_history::{Audit, observed_at};
use tally_reports::{
    Correctness, Detail, Document, Layout, Table, Text, Tone, TrialReport, checker_lines, unit, violation_row,
};

use crate::metrics::events;

/// Fallbacks that are named; the others are counted.
const MAX_LISTED_FALLBACKS: usize = 5;

pub(crate) fn store_audit(correctness: &mut Correctness, check: &Extra) {
    let audit = Audit::of(check);
    let flaws = audit.flaws.iter().map(|(name, finding)| (name, finding.count));
    correctness
        .extra
        .set("certificates_audited", &audit.certificates_audited);
    correctness.extra.set("certificates_total", &audit.certificates());
    correctness.extra.set("flaws", &flaws.collect::<BTreeMap<_, _>>());
}

pub(crate) fn section(doc: &mut Document, correctness: &Correctness) {
    // Only a trial with an HTTP load counts failed checks.
    let has_http_load = correctness.unmet.is_some();
    let wrong_meaning = if has_http_load {
        "differs from what Tally computed itself"
    } else {
        "differs from the reference evaluator"
    };
    // Each kind of violation: its count, its name and its meaning.
    let mut violation_kinds = vec![
        (correctness.lost, "lost", "accepted, but without an outcome"),
        (correctness.wrong, "wrong", wrong_meaning),
        (
            correctness.duplicated,
            "duplicated",
            "one request with two records or two ids",
        ),
        (
            correctness.conflicting,
            "conflicting",
            "one request with two different outcomes",
        ),
        (
            correctness.unexpected,
            "unexpected",
            "an outcome for a request that was refused or never sent",
        ),
        (
            correctness.non_monotonic,
            "non-monotonic",
            "an answer that a later read did not find again",
        ),
    ];
    if correctness.overdue > 0 {
        violation_kinds.push((
            correctness.overdue,
            "overdue",
            "still in progress when Tally stopped waiting",
        ));
    }

    if let Some(unmet) = correctness.unmet {
        violation_kinds.push((
            unmet,
            "failed a check",
            "responses that did not pass a check; errors count only outside the faults",
        ));
    }

    let flaws: BTreeMap<String, u64> = correctness.extra.get("flaws");
    let flaw_count: u64 = flaws.values().sum();
    let violations = flaw_count + violation_kinds.iter().map(|(count, ..)| *count).sum::<u64>();
    doc.paragraph(correctness.summary_line(
        violations,
        if has_http_load {
            "that succeeded"
        } else {
            "accepted"
        },
        violation_kinds.iter().map(|(count, name, _)| (*count, *name)),
    ));

    let audited = correctness.extra.get::<u64>("certificates_audited");
    let total = correctness.extra.get::<u64>("certificates_total");
    doc.paragraph(if total + flaw_count == 0 {
        Text::badge(Tone::Doubtful, "certificates").then("no answer has one")
    } else {
        let badge = Text::badge(
            if flaw_count > 0 { Tone::Bad } else { Tone::Good },
            "certificates",
        );
        // This counts flaws, not certificates: one answer can have several, even if it has no certificate.
        let result = match flaw_count {
            0 => "0 invalid".to_owned(),
            flaws => format!(
                "{} flaw(s) in the answers' tasks or certificates",
                unit::count(flaws)
            ),
        };
        let audited = unit::count(audited);
        let total = unit::count(total);
        let text = badge.then(format!("{audited} of {total} audited, {result}"));
        text.note("An audit verifies every signature against the keys in the run directory.")
    });
    if has_http_load {
        checker_lines(doc, correctness);
    }

    if doc.shows(Detail::Full) {
        let rows = violation_kinds
            .iter()
            .map(|(count, name, meaning)| violation_row(name, *count, meaning));
        let flaw_rows = flaws.iter().map(|(name, count)| {
            violation_row(
                &format!("certificate: {name}"),
                *count,
                "a flaw that the audit found",
            )
        });
        doc.table(Table::new(["result", "check", "details"], rows.chain(flaw_rows)).layout(Layout::Words));
    }
}

/// Says when sets of `pbft` certified tasks without ordering them, if any did.
pub(crate) fn write_fallbacks(doc: &mut Document, trial: &TrialReport) {
    let fallbacks = events(trial)
        .iter()
        .filter(|event| event.step == Step::FallbackUsed);
    let mut fallbacks: Vec<String> = fallbacks
        .filter_map(|event| {
            Some(format!(
                "{} from {}",
                event.set?,
                unit::moment(observed_at(event))
            ))
        })
        .collect();
    if fallbacks.len() > MAX_LISTED_FALLBACKS {
        let rest = fallbacks.split_off(MAX_LISTED_FALLBACKS);
        fallbacks.push(format!("{} more", rest.len()));
    }
    if !fallbacks.is_empty() {
        let text = Text::from(format!("fallback without an order: {}", fallbacks.join(", ")));
        doc.paragraph(
            text.note("While a set could not order its tasks, the scheduler asked its replicas itself."),
        );
    }
}
