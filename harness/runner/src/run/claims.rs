//! Turns the findings of a trial into claims.
//!
//! Each `of_...` function makes the claims for one source: the checkers that examine the history of requests, an
//! expectation, the faults, or a program that crashed.

use std::time::Duration;

use tally_checkers::{AVAILABILITY, CheckReport, Safety};
use tally_history::{FaultRecord, Validity};
use tally_reports::ClaimState::{Held, Unknown, Violated};
use tally_reports::ClaimSubject::{Checker, Expectation, Fault, Program, Trial};
use tally_reports::{Claim, ExpectationLine, Reason};
use tally_trial::Crash;

use super::report_data::violation_counts;

/// How much of a trial its record has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// All of it.
    Whole,
    /// It was stopped early, so results that were outstanding are not lost.
    Stopped,
    /// Lines are missing, so only those that are there count against the service.
    Cut,
}

/// The claims of the checkers. `slow_excuse` is a cause outside the service, such as a busy machine, that may explain
/// responses that were overdue or too slow for a check.
pub fn of_checkers(check: &CheckReport, extent: Extent, slow_excuse: Option<Reason>) -> Vec<Claim> {
    let mut claims = Vec::from_iter(of_violations(check, extent, slow_excuse));
    if check.has_recovered {
        claims.push(
            Claim::new(Checker, Held, "the service recovered from each fault in time").named(AVAILABILITY),
        );
    }

    for result in &check.checkers {
        let claim = match &result.doubt {
            Some(doubt) => {
                let reason = if result.checker == CheckReport::COMPLETION {
                    Reason::Stopped
                } else if doubt.is_untested {
                    Reason::Untested
                } else {
                    Reason::Unchecked
                };
                Claim::new(Checker, Unknown(reason), &doubt.cause).with_remedy(&doubt.remedy)
            }
            None if result.validity == Validity::Valid => Claim::new(
                Checker,
                Held,
                format!(
                    "{} operation(s) examined{}",
                    result.examined,
                    result.coverage_in_words()
                ),
            ),
            // Violations are covered by the one claim above.
            None => continue,
        };
        claims.push(claim.named(&result.checker));
    }

    let mut gaps = check.gaps.describe();
    if check.gaps.unread > 0 && check.doubts().next().is_none() {
        gaps.push(format!("{} write(s) were not read back", check.gaps.unread));
    }
    if !gaps.is_empty() {
        let text = format!(
            "the history has gaps, so not every response could be checked: {}",
            gaps.join("; ")
        );
        claims.push(Claim::new(Trial, Unknown(Reason::RecordIncomplete), text).with_remedy("see check.json"));
    }
    claims
}

/// One claim for all violations; none if there are none. `Unsafe` means lost or corrupt data, and `Broken` any other
/// broken promise. The claim is unknown if missing lines of the record, or `slow_excuse`, can explain the violations.
fn of_violations(check: &CheckReport, extent: Extent, slow_excuse: Option<Reason>) -> Option<Claim> {
    // No disturbance explains a result that nobody asked for, or one that vanished.
    let is_independent_of_timing = check.unexpected.count + check.non_monotonic.count > 0;
    let state = match (check.safety, extent) {
        (Safety::Clean | Safety::Incomplete, _) => return None,
        (Safety::Unsafe, Extent::Cut) if !check.has_violation_despite_gaps() => {
            Unknown(Reason::RecordIncomplete)
        }
        (Safety::Unsafe, _) => Violated(Reason::Unsafe),
        (Safety::Broken, _) if check.has_proven_violation() => Violated(Reason::Broken),
        (Safety::Broken, Extent::Cut) => Unknown(Reason::RecordIncomplete),
        (Safety::Broken, _) if is_independent_of_timing => Violated(Reason::Broken),
        (Safety::Broken, _) => slow_excuse.map_or(Violated(Reason::Broken), Unknown),
    };
    Some(Claim::new(Checker, state, violation_counts([check])))
}

/// If the only violation is an outage of timeouts: how much time without CPU would explain it.
pub(super) fn sole_stall_overrun(check: &CheckReport) -> Option<Duration> {
    let results = check.checkers.iter();
    let violated = results.filter(|result| result.validity == Validity::Violated);
    if violated.count() == 1 {
        check.stall_overrun
    } else {
        None
    }
}

/// Changes the violated claim of a [`sole_stall_overrun`] to unknown, because a busy machine explains it.
pub(super) fn excuse_stall(claims: &mut [Claim]) {
    for claim in claims {
        if claim.state == Violated(Reason::Broken) {
            claim.state = Unknown(Reason::BusyMachine);
            claim.text += ", but the machine was busy";
        }
    }
}

pub(super) fn of_expectation(line: &ExpectationLine) -> Claim {
    let ExpectationLine {
        text, when, shown, ..
    } = line;
    let claim = match line.held {
        Some(true) => Claim::new(Expectation, Held, shown),
        Some(false) => Claim::new(Expectation, Violated(Reason::Missed), shown),
        None => {
            let (phrase, remedy) = match line.reason {
                Reason::NoFailover => (
                    "has no data",
                    "no failover was observed: aim a fault at a role named `leader` or `primary`, and let it last longer than an election",
                ),
                Reason::NoRecovery => (
                    "is undecided",
                    "check whether the service is still failing, or raise `rate` or `users` for a more precise time",
                ),
                Reason::Stalled => (
                    "is undecided",
                    "start the fault later, or shorten `target.timeout`, so that such requests end by themselves",
                ),
                Reason::NoData => (
                    "has no data",
                    "lengthen the phase, raise the rate, or drop the expectation",
                ),
                Reason::Imprecise => (
                    "is undecided",
                    "for more sampled writes, lengthen the phase or raise the rate; for scrapes, see scrapes.jsonl",
                ),
                // The checker or the disturbance has a warning of its own.
                _ => ("is undecided", ""),
            };
            Claim::new(
                Expectation,
                Unknown(line.reason),
                format!("`{text}` ({when}) {phrase}: {shown}"),
            )
            .with_remedy(remedy)
        }
    };
    claim.named(text)
}

/// A fault counts only with proof of its effect and of its end.
pub(super) fn of_faults(faults: &[FaultRecord], planned: usize) -> Vec<Claim> {
    let unconfirmed = |text| Claim::new(Fault, Unknown(Reason::FaultUnconfirmed), text);
    let mut claims = Vec::new();
    let missing = planned.saturating_sub(faults.len());
    if missing > 0 {
        claims.push(
            unconfirmed(format!("{missing} fault(s) were never started")).with_remedy("let the run finish"),
        );
    }

    for fault in faults {
        let claim = match (&fault.effective, &fault.healed, &fault.problem) {
            (Some(effect), Some(_), None) => Claim::new(Fault, Held, &effect.evidence),
            (_, _, problem) => {
                let problem = problem.as_deref().unwrap_or("a step was not confirmed");
                // The warning about the program's exit has its last lines.
                let problem = tally_reports::without_log_lines(problem);
                let what = if fault.effective.is_some() && fault.healed.is_none() {
                    "took effect, but was not seen to end"
                } else {
                    "is not confirmed"
                };
                unconfirmed(format!("fault `{}` {what}: {problem}", fault.name)).with_remedy(
                    if fault.effective.is_none() {
                        "a run whose faults had no proven effect proves nothing; see faults.jsonl"
                    } else {
                        "see faults.jsonl"
                    },
                )
            }
        };
        claims.push(claim.named(&fault.name));
    }
    claims
}

/// A program that exited by itself or did not come back is a failure, even if every response is correct.
pub(super) fn of_crash(crash: &Crash) -> Claim {
    match &crash.stayed_down {
        Some(clause) => Claim::new(Program, Violated(Reason::StayedDown), clause),
        None => Claim::new(
            Program,
            Violated(Reason::Exited),
            crash.text.lines().next().unwrap_or_default(),
        ),
    }
}

/// An exit that the program's restart policy covers is no failure. What it cost the clients is judged like any error.
pub(super) fn of_restart(clause: &str) -> Claim {
    Claim::new(Program, Held, clause)
}

/// A program that had no CPU to start on is not known to be broken.
pub(super) fn of_starved(crash: &Crash) -> Claim {
    let clause = crash.stayed_down.as_ref().unwrap_or(&crash.text);
    Claim::new(
        Program,
        Unknown(Reason::BusyMachine),
        format!("{clause}, but the machine was busy and kept it waiting for a CPU"),
    )
    .with_remedy("close other programs, or raise `ready_timeout`")
}

pub(super) fn of_lost_agent(agent: &str) -> Claim {
    Claim::new(
        Trial,
        Unknown(Reason::RecordIncomplete),
        format!("{agent}; its record is not complete"),
    )
    .with_remedy("find out why it exited (its host, `kubectl get events -A`), or use fewer agents")
}

/// For a trial without expectations in which none of the `offered` requests succeeded.
pub(super) fn nothing_measured(offered: u64) -> Claim {
    let (text, remedy) = match offered {
        0 => (
            "no request was due in the measure phase",
            "lengthen the phase, or raise the rate",
        ),
        _ => (
            "no request succeeded",
            "check the causes of the failures, or expect them: `refused > 0`",
        ),
    };
    Claim::new(
        Trial,
        Unknown(Reason::NoData),
        format!("{text}, so nothing was measured"),
    )
    .with_remedy(remedy)
}

#[cfg(test)]
mod tests {
    use tally_history::{CheckResult, Metric};
    use tally_output::Exit;

    use super::*;
    use crate::run::verdict;

    fn found(safety: Safety, of: impl FnOnce(&mut CheckReport)) -> CheckReport {
        let mut check = CheckReport {
            safety,
            ..CheckReport::default()
        };
        of(&mut check);
        check
    }

    #[test]
    fn a_stop_excuses_outstanding_requests_and_nothing_else() {
        for (lost, overdue) in [(11, 0), (0, 11), (5, 6)] {
            for (wrong, exit) in [(0, Exit::Inconclusive), (1, Exit::Unsafe)] {
                let mut check = found(Safety::Unsafe, |check| {
                    check.lost.count = lost;
                    check.overdue.count = overdue;
                    check.wrong.count = wrong;
                });
                check.excuse_outstanding();
                assert_eq!((check.lost.count, check.overdue.count), (0, 0));
                assert!(check.doubt_about(Metric::Lost).unwrap().cause.starts_with("11 "));

                let claims = of_checkers(&check, Extent::Stopped, None);
                assert_eq!(verdict(&claims), exit);
                assert!(claims.iter().any(|claim| claim.state == Unknown(Reason::Stopped)));
            }
        }
    }

    #[test]
    fn a_stop_does_not_excuse_a_proven_loss() {
        let mut check = found(Safety::Unsafe, |check| check.lost.count = 1);
        check
            .checkers
            .push(CheckResult::new("durability", &[Metric::Lost], 1, true, None));
        check.excuse_outstanding();
        assert_eq!((check.lost.count, check.safety), (1, Safety::Unsafe));
    }

    #[test]
    fn a_disturbance_or_a_cut_record_excuses_only_what_it_can_cause() {
        let wrong = found(Safety::Unsafe, |check| check.wrong.count = 1);
        let outstanding = found(Safety::Unsafe, |check| check.lost.count = 1);
        let overdue = found(Safety::Broken, |check| check.overdue.count = 1);
        let vanished = found(Safety::Broken, |check| check.non_monotonic.count = 1);
        let late = Some(Reason::GeneratorLate);
        for (check, extent, excuse, exit) in [
            (&CheckReport::default(), Extent::Whole, late, Exit::Pass),
            (&wrong, Extent::Cut, late, Exit::Unsafe),
            (&outstanding, Extent::Whole, late, Exit::Unsafe),
            (&overdue, Extent::Whole, None, Exit::Fail),
            (&overdue, Extent::Whole, late, Exit::Inconclusive),
            (&vanished, Extent::Whole, late, Exit::Fail),
            (&vanished, Extent::Cut, None, Exit::Inconclusive),
        ] {
            assert_eq!(
                verdict(&of_checkers(check, extent, excuse)),
                exit,
                "{check:?} {extent:?}"
            );
        }
    }
}
