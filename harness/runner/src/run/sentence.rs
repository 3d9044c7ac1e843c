//! Writes the result of a run in a few sentences: first the cause of the verdict, then the observations. What an exit code means
//! in any run is in `tally_output::Exit`.

use std::collections::{BTreeMap, BTreeSet};

use tally_checkers::CheckReport;
use tally_history::{Counts, FailureCount, Function, Group, Metric, Validity, WindowSummary};
use tally_output::Exit;
use tally_reports::{Claim, ClaimState, Reason, RunReport};

use super::assess::Judgement;
use super::report_data::violation_counts;
use super::verdict::worst;

/// A shorter time without a success, in nanoseconds, may be only the spacing of the requests.
const NOTICEABLE_GAP: u64 = 1_000_000_000;

/// A few sentences about a run. `problem` says why a trial has no result.
pub(super) fn sentence(exit: Exit, trials: &[Judgement], problem: Option<&str>) -> String {
    let parts = [
        why_not_passed(exit, trials, problem),
        // If nothing succeeded at all, the next sentence says so.
        if sum(trials, |check| check.accepted) > 0 {
            failed_endpoints(trials)
        } else {
            None
        },
        describe_requests(exit, trials),
        describe_redirects(trials),
        describe_faults(trials),
        describe_unrecovered_fault(exit, trials),
        describe_error_budget(trials),
        describe_failover(trials),
        describe_split_brain(trials),
        describe_latency(trials),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Why the run did not pass; none if it did.
fn why_not_passed(exit: Exit, trials: &[Judgement], problem: Option<&str>) -> Option<String> {
    let claims = trials.iter().flat_map(|trial| &trial.claims);
    let is_from_unfinished_trial = trials.iter().all(|trial| trial.exit() != exit);
    let claim = match (exit, problem) {
        (Exit::Interrupted | Exit::Terminated, _) => return Some("The run was stopped early.".to_owned()),
        (Exit::Inconclusive, Some(problem)) if is_from_unfinished_trial => {
            return Some(format!("{}{}", RunReport::CANNOT_TELL, with_full_stop(problem)));
        }
        (_, Some(problem)) if is_from_unfinished_trial => {
            return Some(format!("There is no result: {}", with_full_stop(problem)));
        }
        _ => worst(claims.clone())?,
    };

    let violations = violation_counts(trials.iter().map(|trial| &trial.check));
    Some(match claim.state {
        ClaimState::Violated(Reason::Unsafe) => format!("Safety was violated: {violations}."),
        ClaimState::Violated(Reason::Broken) => format!("The checkers found violations: {violations}."),
        ClaimState::Violated(Reason::StayedDown) => {
            with_full_stop(&claim.text.replacen("the service", "The service", 1))
        }
        ClaimState::Violated(Reason::Exited) => "A program exited unexpectedly.".to_owned(),
        ClaimState::Violated(Reason::Missed) => {
            let missed: BTreeSet<_> = claims
                .filter(|other| other.state == claim.state)
                .map(|other| &other.name)
                .collect();
            let mut text = format!("`{}` failed: {}.", claim.name, claim.text);
            match missed.len() - 1 {
                0 => {}
                1 => text += " Another one failed too.",
                more => text += &format!(" {more} others failed too."),
            }
            // A failed check also lowers the success rate, and is the more specific news.
            if !violations.is_empty() {
                text += &format!(" The checkers found violations: {violations}.");
            }
            text
        }
        ClaimState::Unknown(_) => format!(
            "{}{}",
            RunReport::CANNOT_TELL,
            with_full_stop(explanation(claim, trials))
        ),
        _ => format!("There is no result: {}", with_full_stop(&claim.text)),
    })
}

/// What left a claim unknown: the warning of that kind, such as the one about a late generator, or else its own text.
fn explanation<'a>(claim: &'a Claim, trials: &'a [Judgement]) -> &'a str {
    let mut warnings = trials.iter().flat_map(|trial| &trial.warnings);
    let warning = warnings.find(|warning| claim.remedy.is_empty() && Some(warning.kind) == claim.reason());
    warning.map_or(&claim.text, |warning| &warning.text)
}

/// States the error rate that still counted as recovered, if it was derived from errors before the first fault.
fn describe_error_budget(trials: &[Judgement]) -> Option<String> {
    let budgets = trials.iter().flat_map(|trial| trial.check.error_budgets.values());
    // Budgets are in millionths of the requests.
    let percent = f64::from(*budgets.max()?) / 1e4;
    Some(format!(
        "Requests failed before the first fault too, so up to {percent:.1} % of errors counted as recovered."
    ))
}

/// `text` with a full stop, unless it ends a sentence already.
fn with_full_stop(text: &str) -> String {
    let stop = if text.ends_with(['.', '?']) { "" } else { "." };
    format!("{text}{stop}")
}

fn sum(trials: &[Judgement], of: impl Fn(&CheckReport) -> u64) -> u64 {
    trials.iter().map(|trial| of(&trial.check)).sum()
}

/// The window `name` of every trial: `always` is the measure phase, and `during` the time that faults affected.
fn windows<'a>(trials: &'a [Judgement], name: &'a str) -> impl Iterator<Item = &'a WindowSummary> {
    trials
        .iter()
        .filter_map(move |trial| trial.report.summary.window(name))
}

/// What became of the requests.
fn describe_requests(exit: Exit, trials: &[Judgement]) -> Option<String> {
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
        findings += &format!("; {late} appeared late");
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
    windows(trials, "always")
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
    let durability = results.filter(|result| result.checker == "durability");
    if is_asynchronous {
        clause += &format!(", {} conflicting", sum(trials, |check| check.conflicting.count));
    } else if let read_back @ 1.. = durability.map(|result| result.examined).sum::<u64>() {
        clause += &format!(" among {read_back} writes that were read back");
        if read_back > measured_count(trials, |counts| counts.answered) {
            clause += ", also from outside the measure phase";
        }
    }
    clause
}

/// The most frequent causes of failure, to follow a number of failures: ` (timeout: 12, status 503: 3)`.
fn frequent_causes(trials: &[Judgement]) -> String {
    let mut counts = BTreeMap::<String, u64>::new();
    for failure in windows(trials, "always").flat_map(|window| &window.failures) {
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
fn failed_endpoints(trials: &[Judgement]) -> Option<String> {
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
    let cause = group
        .failures
        .first()
        .map(FailureCount::label)
        .unwrap_or_default();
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
fn describe_redirects(trials: &[Judgement]) -> Option<String> {
    let count: u64 = windows(trials, "always")
        .map(|window| window.counts.redirected)
        .sum();
    (count > 0).then(|| format!("{count} got a redirect, which was not followed."))
}

/// The slowest change of leader.
fn describe_failover(trials: &[Judgement]) -> Option<String> {
    let valid = trials.iter().filter(|trial| trial.report.validity().is_valid());
    let failovers = valid
        .flat_map(|trial| &trial.report.summary.cluster)
        .flat_map(|cluster| &cluster.failovers);
    // A missing time means that it never happened, which ranks as slowest.
    let slowest = failovers.max_by_key(|failover| {
        [failover.time_to_first_write, failover.time_to_new_leader].map(|time| time.unwrap_or(u64::MAX))
    })?;

    let old = &slowest.old_leader;
    let time = |nanos: u64| readable_time(nanos as f64);
    let writes = slowest.time_to_first_write.map(|nanos| {
        format!(
            "; the first write without {old} was acknowledged after {}",
            time(nanos)
        )
    });
    Some(
        match slowest.new_leader.as_ref().zip(slowest.time_to_new_leader) {
            Some((new, nanos)) => format!(
                "{new} took over from {old} after {}{}.",
                time(nanos),
                writes.unwrap_or_default()
            ),
            None => format!("No other node took over from {old} after `{}`.", slowest.fault),
        },
    )
}

/// Names the nodes that still shared a leader's role at the end, which a quick failover would hide.
fn describe_split_brain(trials: &[Judgement]) -> Option<String> {
    let clusters = trials.iter().flat_map(|trial| &trial.report.summary.cluster);
    let period = clusters
        .filter(|cluster| !cluster.failovers.is_empty())
        .flat_map(|cluster| &cluster.roles)
        .find(|period| period.is_leader && period.until.is_none() && period.seen.holders.len() > 1)?;
    Some(format!(
        "At the end, {} each claimed the role `{}`.",
        tally_reports::unit::list(&period.seen.holders),
        period.seen.role
    ))
}

/// How many faults there were, and what became of the requests that were due while one was in effect.
fn describe_faults(trials: &[Judgement]) -> Option<String> {
    let count: usize = trials.iter().map(|trial| trial.report.faults.len()).sum();
    let unconfirmed = trials
        .iter()
        .flat_map(|trial| &trial.report.faults)
        .filter(|fault| fault.effective.is_none());
    let all = trials.iter().flat_map(|trial| &trial.report.faults);
    // A step is a fault that runs a command. Without `proof`, nothing shows what the command changed.
    let steps_without_proof = all
        .filter(|fault| fault.effective.is_some() && fault.aftermath.unproven)
        .count();
    let injected = match (count, unconfirmed.count()) {
        (0, _) => return None,
        (1, 0) if steps_without_proof > 0 => "One step ran, without proof of its effect".to_owned(),
        (several, 0) if steps_without_proof > 0 => {
            format!("{several} faults were injected, {steps_without_proof} without proof of effect")
        }
        (1, 0) => "One fault was injected".to_owned(),
        (several, 0) => format!("{several} faults were injected"),
        (all, unconfirmed) if all == unconfirmed + steps_without_proof => {
            return Some("No fault had a confirmed effect.".to_owned());
        }
        (all, unconfirmed) => {
            return Some(format!(
                "Only {} of {all} faults had a confirmed effect.",
                all - unconfirmed - steps_without_proof
            ));
        }
    };

    let due: u64 = windows(trials, "during")
        .map(|window| window.counts.offered)
        .sum();
    let answered: u64 = windows(trials, "during")
        .map(|window| window.counts.answered)
        .sum();
    let mut checked = trials
        .iter()
        .filter_map(|trial| trial.report.correctness.as_ref());
    Some(match (due, answered) {
        (0, _) => format!("{injected}."),
        _ if answered == due && checked.any(|found| found.wrong > 0) => {
            format!("{injected}; all {due} requests in the impact window were answered.")
        }
        _ if answered == due => {
            format!("{injected}; all {due} requests in the impact window succeeded.")
        }
        _ => match longest_outage(trials) {
            Some(outage) if count > 1 => format!("{injected}; after the worst, {outage}."),
            Some(outage) => format!("{injected}; {outage}."),
            None => format!("{injected}."),
        },
    })
}

/// The slowest recovery of the valid trials, as a clause. None if a fault had no recovery, or none caused an outage.
fn longest_outage(trials: &[Judgement]) -> Option<String> {
    let mut outages = Vec::new();
    for trial in trials.iter().filter(|trial| trial.report.validity().is_valid()) {
        for (fault, times) in trial.report.faults.iter().zip(&trial.report.summary.faults) {
            if fault.effective.is_some() && !fault.had_no_outage() {
                outages.push((times.time_to_recover?, times.answer_gap));
            }
        }
    }
    let (recovery, gap) = outages.into_iter().max()?;
    let time = |nanos: u64| readable_time(nanos as f64);
    // The service counts as down only for the time in which it served nothing.
    Some(match gap {
        // Within a tenth of each other, the two times are reported as one.
        Some(gap) if gap >= recovery / 10 * 9 => format!("the service was down for {}", time(recovery)),
        Some(gap) if gap >= NOTICEABLE_GAP => format!(
            "the service was down for {}, and had fully recovered after {}",
            time(gap),
            time(recovery)
        ),
        Some(_) => format!("the service needed {} to recover", time(recovery)),
        None => format!(
            "the service was still down when the load ended, and recovered after {}",
            time(recovery)
        ),
    })
}

/// Names the first fault without a recovery, which no verdict shows if only slowness or allowed errors remained.
fn describe_unrecovered_fault(exit: Exit, trials: &[Judgement]) -> Option<String> {
    let service_trials = trials
        .iter()
        .filter(|trial| !trial.report.summary.recovery.is_empty());
    let mut faults = service_trials.flat_map(|trial| &trial.report.faults);
    let fault = faults.find(|fault| fault.effective.is_some() && fault.recovered.is_none())?;
    // Some whole load did recover. Keys with a dot are single steps (`LOAD.STEP`).
    let has_any_load_recovered = fault.recovered_by_load.keys().any(|load| !load.contains('.'));
    let name = &fault.name;
    let who = match fault.failing_by_load.keys().next() {
        None => return Some(format!("No request shows how the service fared after `{name}`.")),
        Some(load) if has_any_load_recovered => format!("The load `{load}`"),
        Some(_) => "The service".to_owned(),
    };
    Some(match exit {
        Exit::Pass => {
            format!("{who} stayed slower or less reliable after `{name}`, which the experiment allows.")
        }
        _ => format!("{who} was not seen to recover from `{name}`."),
    })
}

/// The highest p99 of the valid trials, or their maximum latency if none has a p99.
fn describe_latency(trials: &[Judgement]) -> Option<String> {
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

/// A time in the unit that people would say it in.
fn readable_time(nanos: f64) -> String {
    let millis = nanos / 1e6;
    if millis < 1_000.0 {
        format!("{millis:.1} ms")
    } else if millis < 10_000.0 {
        format!("{:.2} s", millis / 1e3)
    } else {
        format!("{:.1} s", millis / 1e3)
    }
}

#[cfg(test)]
mod tests {
    use tally_reports::ClaimSubject;

    use super::*;

    fn missed(name: &str, text: &str) -> Claim {
        Claim::new(
            ClaimSubject::Expectation,
            ClaimState::Violated(Reason::Missed),
            text,
        )
        .named(name)
    }

    /// A trial with `answered` answers and a given highest latency in milliseconds.
    fn trial(answered: u64, valid: bool) -> Judgement {
        let times = serde_json::json!({
            "count": answered, "min": 1, "mean": 1.0, "p50": 1, "p75": 1, "p90": 1, "p95": 1, "p99": 2_000_000, "p999": 1, "p9999": 1,
            "max": answered * 1_000_000,
        });
        let counts = Counts::default();
        let report = serde_json::from_value(serde_json::json!({
            "number": 1, "faults": [], "memory": [],
            "correctness": {
                "accepted": answered, "answered": answered, "lost": 0, "duplicated": 0, "wrong": 0, "conflicting": 0,
                "unexpected": 0, "non_monotonic": 0, "certificates_audited": 0, "certificates_total": 0,
            },
            "generator": {
                "lag_p50": 0, "lag_p99": 0, "lag_p999": 0, "lag_max": 0, "bound": 0, "valid": valid, "realtime": false,
                "cpu_seconds": 0.0,
            },
            "summary": {
                "schema_version": 1, "torn": false, "seconds": [], "layers": [], "faults": [],
                "windows": [{
                    "name": "always", "spans": [], "length": 1, "counts": counts, "latency": times, "service": times, "lag": times,
                    "first_byte": times,
                }],
            },
        }));
        Judgement {
            claims: Vec::new(),
            expectations: Vec::new(),
            report: report.unwrap(),
            check: CheckReport {
                accepted: answered,
                answered,
                is_asynchronous: true,
                ..CheckReport::default()
            },
            warnings: Vec::new(),
        }
    }

    /// After FAIL comes the cause, with the limit that was missed.
    #[test]
    fn the_cause_comes_first() {
        let mut trials = [trial(100, true)];
        let late = ClaimState::Unknown(Reason::GeneratorLate);
        trials[0]
            .claims
            .push(Claim::new(ClaimSubject::Trial, late, "the generator was late"));
        trials[0]
            .warnings
            .push(crate::run::warnings::warning(Reason::Note, "unrelated", ""));
        let text = sentence(Exit::Inconclusive, &trials, None);
        assert!(
            text.starts_with("Cannot tell: the generator was late. 100 of"),
            "{text}"
        );

        trials[0].claims.extend([
            missed("p99(latency) < 2s", "2.46 s"),
            missed("p50(latency) < 1s", "2 s"),
        ]);
        let text = sentence(Exit::Fail, &trials, None);
        assert!(
            text.starts_with("`p99(latency) < 2s` failed: 2.46 s. Another one failed too. 100 of"),
            "{text}"
        );
    }

    #[test]
    fn a_failed_expectation_does_not_hide_a_failed_check() {
        let mut trial = trial(8, true);
        trial.check.unmet.count = 2;
        trial.claims.push(missed("success_rate > 99%", "75%"));
        let text = sentence(Exit::Fail, &[trial], None);
        assert!(text.contains("2 failed a check"), "{text}");
    }

    #[test]
    fn a_failover_does_not_hide_a_leader_that_never_stepped_down() {
        for (until, is_named) in [(None, true), (Some(9), false)] {
            let mut trial = trial(8, true);
            let cluster = trial.report.summary.cluster.get_or_insert_default();
            let failover = serde_json::json!({ "fault": "cut", "old_leader": "a", "new_leader": "b", "time_to_new_leader": 1 });
            cluster.failovers.push(serde_json::from_value(failover).unwrap());
            let seen = tally_history::RoleObservation {
                role: "leader".into(),
                holders: vec!["a".into(), "b".into()],
                ..Default::default()
            };
            cluster.roles.push(tally_history::RolePeriod {
                seen,
                until,
                is_leader: true,
            });
            let text = sentence(Exit::Pass, &[trial], None);
            assert_eq!(
                text.contains("a and b each claimed the role `leader`"),
                is_named,
                "{text}"
            );
        }
    }

    #[test]
    fn a_question_gets_no_full_stop() {
        let text = sentence(Exit::BadInput, &[], Some("is it running?"));
        assert_eq!(text, "There is no result: is it running?");
    }

    /// A wrong path gives 404 for every request, and a late generator must not hide that.
    #[test]
    fn an_invalid_trial_says_why_nothing_was_acknowledged() {
        let mut trial = trial(0, false);
        trial.check.is_asynchronous = false;
        trial.report.correctness.as_mut().unwrap().examples =
            vec!["refused: request 0: GET /x: status 404".into()];
        let text = sentence(Exit::Inconclusive, &[trial], None);
        assert!(
            text.contains("succeeded (refused: request 0: GET /x: status 404)."),
            "{text}"
        );
    }

    #[test]
    fn a_crash_is_not_blamed_on_the_responses() {
        let mut trial = trial(8, true);
        trial.claims.push(Claim::new(
            ClaimSubject::Program,
            ClaimState::Violated(Reason::Exited),
            "",
        ));
        let text = sentence(Exit::Fail, &[trial], None);
        assert!(text.starts_with("A program exited unexpectedly."), "{text}");
    }

    /// A pass does not hide how many requests ended in an error, and counts what the tables count.
    #[test]
    fn failed_requests_of_a_service_are_reported() {
        let mut trial = trial(38, true);
        trial.check.is_asynchronous = false;
        let counts = &mut trial.report.summary.windows[0].counts;
        (counts.offered, counts.answered) = (120, 8);
        let text = sentence(Exit::Pass, &[trial], None);
        assert!(
            text.starts_with("8 of 120 requests succeeded, 112 did not."),
            "{text}"
        );
    }

    #[test]
    fn a_fault_is_described_by_how_long_the_service_was_down() {
        let mut faulty = trial(100, true);
        let fault = serde_json::json!({
            "name": "crash", "kind": "kill", "role": "service", "target": "service", "planned": 1, "duration": 1, "requested": null,
            "effective": null, "symptom": null, "detected": null, "recovered": null, "healed": null, "problem": null,
        });
        faulty.report.faults = vec![serde_json::from_value(fault).unwrap()];
        let text = |trial: &Judgement| sentence(Exit::Pass, std::slice::from_ref(trial), None);
        assert!(
            text(&faulty).contains("No fault had a confirmed effect."),
            "{}",
            text(&faulty)
        );
        faulty.report.faults[0].effective = Some(tally_history::Effect {
            at: 1,
            evidence: String::new(),
        });
        let whole = "100 of 100 accepted requests were answered; 0 lost, 0 wrong, 0 conflicting. One fault was injected";
        assert!(
            text(&faulty).starts_with(&format!("{whole}. ")),
            "{}",
            text(&faulty)
        );
        let mut during = faulty.report.summary.windows[0].clone();
        during.name = "during".into();
        (during.counts.offered, during.counts.answered) = (9, 7);
        faulty.report.summary.windows.push(during);
        for (gap, expected) in [
            (7_050, "; the service was down for 7.10 s. "),
            (
                2_000,
                "; the service was down for 2.00 s, and had fully recovered after 7.10 s. ",
            ),
            (20, "; the service needed 7.10 s to recover. "),
        ] {
            faulty.report.summary.faults = vec![tally_history::FaultTimes {
                name: "crash".to_owned(),
                time_to_detect: None,
                time_to_recover: Some(7_100_000_000),
                answer_gap: Some(gap * 1_000_000),
            }];
            let text = text(&faulty);
            assert!(text.starts_with(&format!("{whole}{expected}")), "{text}");
        }
    }

    /// Eight requests are too few for a 99th percentile, and invalid trials have no latencies.
    #[test]
    fn times_are_reported_only_where_they_are_known() {
        let text = |answered, valid| sentence(Exit::Pass, &[trial(answered, valid)], None);
        assert!(text(100, true).ends_with("Latency p99: 2.0 ms."));
        assert!(text(8, true).ends_with("Maximum latency: 8.0 ms."));
        assert!(text(8, false).ends_with("0 conflicting."));
        assert_eq!(text(0, true), "No request was accepted.");
    }
}
