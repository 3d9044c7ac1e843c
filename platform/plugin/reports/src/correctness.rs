//! The correctness of the platform's answers, and the audit of their certificates.

use std::collections::BTreeMap;

use tally_history::Extra;
use tally_platform_history::Audit;
use tally_reports::{Correctness, Detail, Document, Layout, Table, Text, Tone, unit, violation_row};

/// Stores the results of the audit.
pub(crate) fn complete(found: &mut Correctness, check: &Extra) {
    let audit = Audit::of(check);
    let flaws = audit.flaws.iter().map(|(name, finding)| (name, finding.count));
    found
        .extra
        .set("certificates_audited", &audit.certificates_audited);
    found.extra.set("certificates_total", &audit.certificates());
    found.extra.set("flaws", &flaws.collect::<BTreeMap<_, _>>());
}

pub(crate) fn section(doc: &mut Document, found: &Correctness) {
    let mut kinds = vec![
        (found.lost, "lost", "accepted, but without an outcome"),
        (found.wrong, "wrong", "differs from the reference evaluator"),
        (
            found.duplicated,
            "duplicated",
            "one request with two records or two ids",
        ),
        (
            found.conflicting,
            "conflicting",
            "one request with two different outcomes",
        ),
        (
            found.unexpected,
            "unexpected",
            "an outcome for a request that was refused or never sent",
        ),
        (
            found.non_monotonic,
            "non-monotonic",
            "an answer that a later read did not find again",
        ),
    ];
    if found.overdue > 0 {
        kinds.push((
            found.overdue,
            "overdue",
            "still in progress when Tally stopped waiting",
        ));
    }

    let flaws: BTreeMap<String, u64> = found.extra.get("flaws");
    let invalid: u64 = flaws.values().sum();
    let violations = invalid + kinds.iter().map(|kind| kind.0).sum::<u64>();
    doc.paragraph(found.summary(violations, "accepted", kinds.iter().map(|kind| (kind.0, kind.1))));

    let audited = found.extra.get::<u64>("certificates_audited");
    let total = found.extra.get::<u64>("certificates_total");
    doc.paragraph(if total + invalid == 0 {
        Text::badge(Tone::Doubtful, "certificates").then("no answer has one")
    } else {
        let badge = Text::badge(if invalid > 0 { Tone::Bad } else { Tone::Good }, "certificates");
        // One wrong answer has several flaws, and has them also without a certificate.
        let result = match invalid {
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

    if doc.shows(Detail::Full) {
        let rows = kinds
            .iter()
            .map(|(count, name, meaning)| violation_row(name, *count, meaning));
        let flaws = flaws.iter().map(|(name, count)| {
            violation_row(
                &format!("certificate: {name}"),
                *count,
                "a flaw that the audit found",
            )
        });
        doc.table(Table::new(["result", "check", "details"], rows.chain(flaws)).layout(Layout::Words));
    }
}
