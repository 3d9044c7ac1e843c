//! The first lines of a report on a run: the verdict with its reason, and what was tested.

use tally_history::utc_time;

use crate::document::{Detail, Document};
use crate::run_report::RunReport;
use crate::unit;
use crate::verdict::Verdict;

pub(super) fn headline(doc: &mut Document, report: &RunReport) {
    let verdict = Verdict::from_word(&report.verdict);
    let (reason, rest) = verdict_reason(report, verdict);
    doc.verdict(verdict.tone(), &report.verdict, reason, report.exit_code);
    if doc.shows(Detail::Full) {
        doc.title(if report.title.is_empty() {
            &report.name
        } else {
            &report.title
        });
    }
    doc.lead(rest);
    let mut facts = service_facts(doc, report);
    if doc.shows(Detail::Full) {
        facts.extend(time_facts(report));
    }
    if !facts.is_empty() {
        doc.facts(facts);
    }
}

/// The reason for the verdict, and the text that follows it. A count of expectations is the reason where it explains
/// the verdict; otherwise the report's first sentence is.
fn verdict_reason(report: &RunReport, verdict: Verdict) -> (String, &str) {
    let count_with_result = |result| {
        report
            .expectations
            .iter()
            .filter(|line| line.held == result)
            .count()
    };
    let total = report.expectations.len();
    let failed = count_with_result(Some(false));

    let reason = match (verdict, total) {
        _ if report.trials.is_empty() => "no trial has a result".to_owned(),
        (Verdict::Pass, 0) => "no expectations, and no violation found".to_owned(),
        (Verdict::Pass, 1) => "the expectation held".to_owned(),
        (Verdict::Pass, 2) => "both expectations held".to_owned(),
        (Verdict::Pass, _) => format!("all {total} expectations held"),
        (Verdict::Fail, 1) if failed > 0 => "the expectation failed".to_owned(),
        (Verdict::Fail, _) if failed > 0 => match count_with_result(None) {
            0 => format!("{failed} of {total} expectations failed"),
            unknown => format!("{failed} of {total} expectations failed, {unknown} could not be evaluated"),
        },
        _ => {
            let (cause, rest) = split_stored_sentence(&report.sentence);
            return (cause.to_owned(), rest);
        }
    };
    (reason, &report.sentence)
}

/// Splits [`RunReport::sentence`] into the cause of the verdict and the remaining sentences. Stored results have the
/// cause only as text, in the first sentence. The split affects the layout of the headline, never the verdict.
fn split_stored_sentence(text: &str) -> (&str, &str) {
    let (cause, rest) = text.split_once(". ").unwrap_or((text, ""));
    // The first warning repeats a doubt in full, with its remedy, so one clause is enough here.
    let cause = cause
        .strip_prefix(RunReport::CANNOT_TELL)
        .map_or(cause, first_clause);
    (cause.trim_end_matches('.'), rest)
}

/// `text` up to its first colon outside a quoted name and outside parentheses, which may quote a response.
fn first_clause(text: &str) -> &str {
    text.match_indices(": ")
        .map(|(at, _)| &text[..at])
        .find(|clause| {
            clause.matches('`').count() % 2 == 0 && clause.matches('(').count() <= clause.matches(')').count()
        })
        .unwrap_or(text)
}

/// Where the load went, if that was a user's service.
fn service_facts(doc: &Document, report: &RunReport) -> Vec<(&'static str, String)> {
    let Some(first_trial) = report.trials.first() else {
        return Vec::new();
    };
    let summary = &first_trial.summary;
    let Some(breakdown) = &summary.breakdown else {
        return Vec::new();
    };
    // Older summaries list the nodes that got no load only with the cluster.
    let nodes = match (breakdown.node_count, &summary.cluster) {
        (0, Some(cluster)) if !breakdown.nodes.is_empty() => cluster.nodes.len(),
        (count, _) => count,
    };
    let mut facts = vec![("url", breakdown.url.clone())];
    if nodes > 1 {
        facts.push(("nodes", nodes.to_string()));
    }
    if let [only] = &breakdown.endpoints[..] {
        facts.push((
            "request",
            super::breakdown::shortened(&only.request, doc.limit(80, 600)),
        ));
    }
    facts.retain(|(_, value)| !value.is_empty());
    facts
}

/// When the first trial began, and for how long the load was measured.
fn time_facts(report: &RunReport) -> Vec<(&'static str, String)> {
    let Some(first) = report.trials.first() else {
        return Vec::new();
    };
    let mut facts = Vec::from_iter(first.started.map(|started| ("date", utc_time(started))));
    if let Some(measured) = first.summary.window("") {
        let each = if report.trials.len() > 1 { " per trial" } else { "" };
        facts.push((
            "duration",
            format!("{} measured{each}", unit::length(measured.length)),
        ));
    }
    facts
}
