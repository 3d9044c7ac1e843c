//! Writes the result of a run in a few sentences: first the cause of the verdict, then the observations. What an exit code means
//! in any run is in `tally_output::Exit`.

mod faults;
mod figures;
mod requests;

use std::collections::BTreeSet;

use tally_output::Exit;
use tally_reports::{Claim, ClaimState, ClaimSubject, Reason, RunReport};

use self::faults::{describe_failover, describe_faults, describe_split_brain, describe_unrecovered_fault};
use self::figures::sum;
use self::requests::{describe_latency, describe_redirects, describe_requests, failed_endpoints};
use super::assess::Judgement;
use super::report_data::violation_counts;
use super::verdict::worst;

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
        describe_restarts(trials),
        describe_unrecovered_fault(exit, trials),
        describe_failover(trials),
        describe_split_brain(trials),
        describe_latency(trials),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// The exits that restart policies covered, in the first trial that had any.
fn describe_restarts(trials: &[Judgement]) -> Option<String> {
    let is_restart =
        |claim: &&Claim| claim.subject == ClaimSubject::Program && claim.state == ClaimState::Held;
    trials.iter().find_map(|trial| {
        let clauses: Vec<_> = trial
            .claims
            .iter()
            .filter(is_restart)
            .map(|claim| &*claim.text)
            .collect();
        (!clauses.is_empty()).then(|| with_full_stop(&clauses.join("; ")))
    })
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
            // The clause begins with `the service` or with a name in backticks, whose case is kept.
            let mut text = with_full_stop(&claim.text);
            if let Some(first) = text.get_mut(..1) {
                first.make_ascii_uppercase();
            }
            text
        }
        ClaimState::Violated(Reason::Exited) => {
            // What follows the first clause leads up to the lines of its log.
            with_full_stop(claim.text.split("; ").next().unwrap_or_default())
        }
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
        ClaimState::Violated(Reason::Cleanup) => {
            format!(
                "The results are valid, but cleanup failed: {}",
                with_full_stop(&claim.text)
            )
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

/// `text` with a full stop, unless it ends a sentence already.
fn with_full_stop(text: &str) -> String {
    let stop = if text.ends_with(['.', '?']) { "" } else { "." };
    format!("{text}{stop}")
}

#[cfg(test)]
mod tests {
    use tally_checkers::CheckReport;
    use tally_history::{Counts, TrialTime};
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
        for (until, is_named) in [(None, true), (Some(TrialTime(9)), false)] {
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
    fn a_failed_cleanup_keeps_the_result() {
        let mut trial = trial(8, true);
        trial.claims.push(Claim::new(
            ClaimSubject::Trial,
            ClaimState::Violated(Reason::Cleanup),
            "a pod is left",
        ));
        let text = sentence(Exit::Cleanup, &[trial], None);
        assert!(
            text.starts_with("The results are valid, but cleanup failed: a pod is left. 8 of"),
            "{text}"
        );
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
            "`db` ended by itself: signal 11; it wrote nothing",
        ));
        let text = sentence(Exit::Fail, &[trial], None);
        assert!(text.starts_with("`db` ended by itself: signal 11."), "{text}");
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
            at: TrialTime(1),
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
                longest_wait: None,
            }];
            let text = text(&faulty);
            assert!(text.starts_with(&format!("{whole}{expected}")), "{text}");
        }

        let mut uncertain = faulty.report.faults.clone();
        uncertain[0]
            .aftermath
            .proven_by_load
            .insert("short".to_owned(), TrialTime(2_000_000_001));
        let certain = std::mem::replace(&mut faulty.report.faults, uncertain);
        assert!(
            text(&faulty).contains("needed 2.00 s to 7.10 s to recover"),
            "{}",
            text(&faulty)
        );
        faulty.report.faults = certain;

        // The first fault had the slower recovery, but under the second nothing was served.
        faulty.report.faults.push(faulty.report.faults[0].clone());
        faulty.report.summary.faults.push(tally_history::FaultTimes {
            time_to_recover: Some(3_000_000_000),
            answer_gap: Some(3_000_000_000),
            ..faulty.report.summary.faults[0].clone()
        });
        assert!(text(&faulty).contains("was down for 3.00 s"), "{}", text(&faulty));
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
