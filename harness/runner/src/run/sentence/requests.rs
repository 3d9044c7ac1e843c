//! The sentences about what became of the requests.

use std::collections::BTreeMap;

use tally_history::{CheckResult, Counts, FailureCount, Function, Group, Metric, Validity, window_name};
use tally_output::Exit;

use super::figures::{readable_time, sum, windows};
use crate::run::assess::Judgement;

/// What became of the requests.
pub(super) fn describe_requests(exit: Exit, trials: &[Judgement]) -> Option<String> {
    let is_asynchronous = trials.first()?.check.is_asynchronous;
    let accepted = sum(trials, |check| check.accepted);
    if accepted == 0 {
        let outcome = if is_asynchronous {
            "was accepted"
        } else {
            "succeeded"
        };
        return Some(format!("No request {outcome}{}.", causes_or_example(trials)));
    }

    let mut findings = describe_losses(exit, trials, is_asynchronous);
    if is_asynchronous {
        let answered = sum(trials, |check| check.answered);
        return Some(format!(
            "{answered} of {accepted} accepted requests were answered{findings}."
        ));
    }
    let undelivered = sum(trials, |check| check.undelivered);
    if undelivered > 0 {
        findings += &format!("; {undelivered} never delivered, which unanswered dequeues may have taken");
    }
    let late = sum(trials, |check| check.late.count);
    if late > 0 {
        findings += &format!("; {late} became readable only after a delay");
    }
    // Like the tables, this counts the measure phase.
    let offered = measured_count(trials, |counts| counts.offered);
    let answered = measured_count(trials, |counts| counts.answered);
    let errors = match offered.saturating_sub(answered) {
        0 => String::new(),
        count => format!(", {count} did not{}", frequent_causes(trials)),
    };

    let all_errors = sum(trials, |check| check.refused + check.unknown);
    let unmeasured_errors = all_errors.saturating_sub(offered.saturating_sub(answered));
    let is_complete = matches!(exit, Exit::Pass | Exit::Fail) && trials.iter().all(Judgement::ran_to_end);
    let unmeasured_note = if unmeasured_errors > 0 && is_complete {
        format!(" {unmeasured_errors} more did not, in the warm-up or the drain.")
    } else {
        String::new()
    };
    Some(format!(
        "{answered} of {offered} requests succeeded{errors}{findings}.{unmeasured_note}"
    ))
}

/// A count of requests in the measure phase, summed over all trials.
fn measured_count(trials: &[Judgement], count: fn(&Counts) -> u64) -> u64 {
    windows(trials, window_name::ALWAYS)
        .map(|window| count(&window.counts))
        .sum()
}

/// Why requests failed, in parentheses: the most frequent causes, or else the checkers' first example.
fn causes_or_example(trials: &[Judgement]) -> String {
    let causes = frequent_causes(trials);
    if !causes.is_empty() {
        return causes;
    }
    let findings = trials
        .iter()
        .filter_map(|trial| trial.report.correctness.as_ref());
    let example = findings.flat_map(|found| &found.examples).next();
    example.map_or(String::new(), |example| format!(" ({example})"))
}

/// A clause such as `; 0 lost, 0 wrong`. Empty if losses were not tested, or if safety was violated, which the first
/// sentence reports.
fn describe_losses(exit: Exit, trials: &[Judgement], is_asynchronous: bool) -> String {
    let results = trials.iter().flat_map(|trial| &trial.check.checkers);
    // An acknowledgement alone shows nothing about losses; only reading back does.
    let is_tested = (is_asynchronous || sum(trials, |check| check.reads) > 0)
        && results
            .clone()
            .all(|result| result.validity != Validity::CannotTell);
    if !is_tested || exit == Exit::Unsafe {
        return String::new();
    }

    let mut clause = format!(
        "; {} lost, {} wrong",
        sum(trials, |check| check.lost.count),
        sum(trials, |check| check.wrong.count)
    );
    let durability = results.filter(|result| result.checker == CheckResult::DURABILITY);
    if is_asynchronous {
        clause += &format!(", {} conflicting", sum(trials, |check| check.conflicting.count));
    } else if let read_back @ 1.. = durability.clone().map(|result| result.examined).sum::<u64>() {
        clause += &format!(" among {read_back} writes that were read back");
        if read_back > measured_count(trials, |counts| counts.answered) {
            clause += ", also from outside the measure phase";
        }
        let coverage = durability.flat_map(|result| &result.coverage);
        let replaced = coverage.filter(|coverage| coverage.situation == tally_checkers::REPLACED_WRITES);
        if let replaced @ 1.. = replaced.map(|coverage| coverage.count).sum::<u64>() {
            clause += &format!(" ({replaced} of them had been replaced or deleted)");
        }
    }
    clause
}

/// The most frequent causes of failure, to follow a number of failures: ` (timeout: 12, status 503: 3)`.
fn frequent_causes(trials: &[Judgement]) -> String {
    let mut counts = BTreeMap::<String, u64>::new();
    for failure in windows(trials, window_name::ALWAYS).flat_map(|window| &window.failures) {
        *counts.entry(failure.label()).or_default() += failure.count;
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let shown: Vec<String> = counts
        .iter()
        .take(3)
        .map(|(label, count)| format!("{label}: {count}"))
        .collect();
    match counts.len() {
        0 => String::new(),
        1..=3 => format!(" ({})", shown.join(", ")),
        _ => format!(" ({}, and other causes)", shown.join(", ")),
    }
}

/// Names the endpoints and nodes that failed every request of a trial, which a good overall rate would hide.
pub(super) fn failed_endpoints(trials: &[Judgement]) -> Option<String> {
    let breakdowns = trials
        .iter()
        .filter_map(|trial| trial.report.summary.breakdown.as_ref());
    let mut failed: Vec<&Group> = breakdowns
        .flat_map(|breakdown| [&breakdown.endpoints, &breakdown.nodes])
        .map(|groups| {
            groups
                .iter()
                .filter(|group| group.failed_entirely())
                .collect::<Vec<_>>()
        })
        .find(|failed| !failed.is_empty())?;
    failed.sort_by_key(|group| std::cmp::Reverse(group.counts.sent));

    let mut names: Vec<String> = failed
        .iter()
        .copied()
        .take(2)
        .map(describe_failed_group)
        .collect();
    if failed.len() > 2 {
        names.push(format!("{} more", failed.len() - 2));
    }
    Some(format!(
        "No request succeeded for {}.",
        tally_reports::unit::list(&names)
    ))
}

fn describe_failed_group(group: &Group) -> String {
    let cause = group.failures.first().map_or_default(FailureCount::label);
    let mostly = if group.failures.len() > 1 { "mostly " } else { "" };
    let mut request: String = group.request.chars().take(60).collect();
    if !request.is_empty() {
        request.insert_str(0, ", ");
    }
    format!(
        "`{}`{request} ({} sent, {mostly}{cause})",
        group.name, group.counts.sent
    )
}

/// Redirects count as successes, but the page that was meant to be measured may never have been reached.
pub(super) fn describe_redirects(trials: &[Judgement]) -> Option<String> {
    let count: u64 = windows(trials, window_name::ALWAYS)
        .map(|window| window.counts.redirected)
        .sum();
    (count > 0).then(|| format!("{count} got a redirect, which was not followed."))
}

/// The highest p99 of the valid trials, or their maximum latency if none has a p99.
pub(super) fn describe_latency(trials: &[Judgement]) -> Option<String> {
    let valid_trials = || {
        trials
            .iter()
            .map(|trial| &trial.report)
            .filter(|trial| trial.validity().is_valid())
    };
    let highest = |function| {
        let times =
            valid_trials().filter_map(|trial| trial.summary.reliable_number(function, Metric::Latency));
        times.reduce(f64::max).map(readable_time)
    };
    match (highest(Function::P99), highest(Function::Max)) {
        (Some(p99), _) => Some(format!("Latency p99: {p99}.")),
        (None, Some(longest)) => Some(format!("Maximum latency: {longest}.")),
        (None, None) => None,
    }
}
