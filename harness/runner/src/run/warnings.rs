//! What a user should know about a trial. Warnings follow from the verdict's claims, and never decide it.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_checkers::CheckReport;
use tally_history::{FaultRecord, HostLoad, InvalidReason, TrialTime};
use tally_reports::{Claim, ClaimState, Reason, Warning, WarningCode};
use tally_trial::{Crash, LaneReport, TrialResult};

use super::generator::Generator;

/// The warning for a crash keeps the first line of its text, and this many of the last.
const CRASH_TAIL_LINES: usize = 3;

pub(super) fn warning(kind: Reason, text: impl Into<String>, remedy: impl Into<String>) -> Warning {
    Warning {
        code: WarningCode::Trial,
        kind,
        text: text.into(),
        remedy: remedy.into(),
    }
}

/// A warning that only informs, and explains no verdict.
pub(super) fn note((text, remedy): (String, String)) -> Warning {
    warning(Reason::Note, text, remedy)
}

/// The warnings that explain `claims`, and those of the load and the target.
pub(super) fn of_trial(claims: &[Claim], check: &CheckReport, result: &TrialResult) -> Vec<Warning> {
    let mut warnings: Vec<Warning> = result.crashes.iter().map(of_crash).collect();
    for claim in claims.iter().filter(|claim| !claim.remedy.is_empty()) {
        warnings.push(warning(
            claim.reason().unwrap_or_default(),
            &claim.text,
            &claim.remedy,
        ));
    }
    if let Some(doubt) = &check.loss_doubt {
        warnings.push(warning(Reason::Unchecked, &doubt.cause, &doubt.remedy));
    }
    if check.overdue.count > 0 {
        warnings.push(warning(
            Reason::Broken,
            format!("{} accepted request(s) were still in progress when Tally stopped waiting", check.overdue.count),
            if result.faults.is_empty() {
                "they are overdue, but not known to be lost: lower the rate or the scaling limits, or use a larger host"
            } else {
                "they are overdue, but not known to be lost: a longer `phases.drain` shows whether they finish"
            },
        ));
    }

    let left_claim_unknown = |reason| {
        claims
            .iter()
            .any(|claim| claim.state == ClaimState::Unknown(reason))
    };
    if let Some(tunnel) = result.tunnel
        && left_claim_unknown(Reason::Tunnel)
    {
        warnings.push(warning(
            Reason::Tunnel,
            format!(
                "Tally's tunnel to the nodes may explain the slow responses: it added up to {:.1?}",
                tunnel.longest
            ),
            "send the load to a `url`, or to pods with --in-cluster",
        ));
    }
    if let Some(host) = result.host
        && left_claim_unknown(Reason::BusyMachine)
    {
        warnings.push(warning(
            Reason::BusyMachine,
            format!(
                "the machine was busy, which may explain the delays: {}",
                host.describe()
            ),
            if !host.contended.is_zero() && !host.may_include_service {
                "close other programs, or run the experiment on a machine of its own"
            } else {
                "run the experiment on a machine with dedicated CPUs"
            },
        ));
    }

    warnings.extend(result.warnings.iter().cloned().map(note));
    warnings.extend(of_lanes(&result.lanes));
    warnings
}

/// The warning for a timing expectation that failed on a busy machine, when the service itself may have used the
/// CPUs.
pub(super) fn of_shared_host(host: HostLoad) -> Warning {
    warning(
        Reason::Note,
        format!(
            "the machine was busy: {}, and Tally cannot tell whether that was the service",
            host.describe()
        ),
        "if it was not, close other programs and run the experiment again",
    )
}

fn of_crash(crash: &Crash) -> Warning {
    // Reports cut long warnings, and a program names the cause in its last lines.
    let mut lines: Vec<&str> = crash.text.lines().collect();
    if lines.len() > 1 + CRASH_TAIL_LINES {
        lines.drain(1..lines.len() - CRASH_TAIL_LINES);
    }

    let text = lines.join("\n");
    match crash.stayed_down {
        Some(_) if crash.has_exited => {
            warning(Reason::StayedDown, text, "read its log to find out why it exited")
        }
        Some(_) => warning(
            Reason::StayedDown,
            text,
            "read its log; if it only needs longer to recover, raise `ready_timeout`",
        ),
        None => warning(Reason::Exited, text, "read its log to find out why it exited"),
    }
}

/// Why the timings of a trial do not count. Gaps in the record have claims of their own, and a target reports its dropped packets.
pub(super) fn of_invalidity(
    reason: InvalidReason,
    generator: &Generator,
    result: &TrialResult,
    is_service: bool,
) -> Option<Warning> {
    let against_lag =
        super::lateness::remedy(result, Duration::from_nanos(generator.facts.lag_max), is_service);
    let (text, remedy) = match reason {
        InvalidReason::GeneratorLate => (
            format!(
                "the generator was late: {} request(s) sent more than {:.2} ms after they were due, or never; the timings of this trial include that lag",
                generator.late_requests,
                generator.facts.bound as f64 / 1e6
            ),
            against_lag.as_str(),
        ),
        InvalidReason::NoMoreRequests => (
            "a closed load used up its rows (`rows = \"queue\"`) or its limit of requests before the measure phase ended".to_owned(),
            "add rows, shorten the measure phase, add think time, or use an open load at that rate; `tally explain` shows the limit",
        ),
        InvalidReason::SettingsChanged => (
            "the workload's autoscaler was changed during the trial, so the timings mix two configurations".to_owned(),
            "find out what changed it (`kubectl get hpa -o yaml --show-managed-fields`), and run the experiment again",
        ),
        InvalidReason::RecordIncomplete | InvalidReason::PacketsDropped => return None,
    };
    Some(warning(reason.into(), text, remedy))
}

/// Responses that came late or could not be parsed, and what Tally itself did to the figures.
fn of_lanes(lanes: &[LaneReport]) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let mut unusable = BTreeMap::<&str, u64>::new();
    for LaneReport { report, .. } in lanes.iter().filter(|lane| lane.report.malformed > 0) {
        let reason = report.malformed_reason.as_deref();
        *unusable
            .entry(reason.unwrap_or("no reason was recorded"))
            .or_default() += report.malformed;
    }
    for (reason, count) in unusable {
        warnings.push(warning(
            Reason::Note,
            format!("{count} response(s) or connection(s) were unusable: {reason}"),
            "check [target], and what the server sends",
        ));
    }

    let throttled: u64 = lanes.iter().map(|lane| lane.report.throttled).sum();
    if throttled > 0 {
        warnings.push(warning(
            Reason::Note,
            format!("`max_rate` held back {throttled} request(s), so the service may be able to do more than this trial shows"),
            "raise `max_rate` in [safety]",
        ));
    }
    if let Some(lane) = lanes.iter().find(|lane| lane.open && lane.report.is_crowded()) {
        warnings.push(warning(
            Reason::Crowded,
            format!(
                "for {:.1} s Tally used so much CPU beside the service that it cannot tell how much of the latency it caused",
                lane.report.crowded.as_secs_f64()
            ),
            "lower the rate, or run Tally and the service on different machines",
        ));
    }
    let unanswered: u64 = lanes.iter().map(|lane| lane.report.unanswered).sum();
    if unanswered > 0 {
        warnings.push(warning(
            Reason::Note,
            format!("{unanswered} time(s) a user of a closed load stopped waiting for a response and sent its next request"),
            "look for slow responses, or lengthen the drain phase, which is how long a user waits",
        ));
    }
    warnings
}

/// Warns, in a trial that passed, of a fault that was due to end during the load but whose symptoms never went away.
pub(super) fn of_unrecovered_fault(faults: &[FaultRecord], load_end: TrialTime) -> Option<Warning> {
    let fault = faults.iter().find(|fault| {
        fault.planned_end() < load_end && fault.recovered.is_none() && !fault.failing_by_load.is_empty()
    })?;
    let text = format!("errors or slow responses went on after `{}`", fault.name);
    Some(warning(
        Reason::NoRecovery,
        text,
        "expect a `time_to_recover` to require that they end",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_outlasts_the_load_gets_a_warning() {
        let mut fault = FaultRecord::planned("promote", "step", "a", TrialTime(1), Duration::from_nanos(1));
        fault.failing_by_load.insert("write".to_owned(), TrialTime(5));
        let faults = [fault];
        assert_eq!(
            of_unrecovered_fault(&faults, TrialTime(5)).unwrap().kind,
            Reason::NoRecovery
        );
        assert_eq!(of_unrecovered_fault(&faults, TrialTime(2)), None);
    }

    #[test]
    fn threads_that_meet_the_same_unusable_response_share_a_warning() {
        let lane = |malformed| LaneReport {
            agent: None,
            open: false,
            report: tally_clients::Report {
                malformed,
                malformed_reason: Some("more than 128 headers".into()),
                ..Default::default()
            },
        };
        assert_eq!(of_lanes(&[lane(1), lane(2)]), of_lanes(&[lane(3)]));
    }

    /// An open load that took the service's CPU for more than a moment is reported; a closed one is meant to.
    #[test]
    fn a_crowded_open_load_is_warned_of() {
        for (open, crowded_ms, warnings) in [(true, 100, 0), (true, 900, 1), (false, 900, 0)] {
            let report = tally_clients::Report {
                crowded: Duration::from_millis(crowded_ms),
                elapsed: Duration::from_secs(5),
                ..Default::default()
            };
            assert_eq!(
                of_lanes(&[LaneReport {
                    agent: None,
                    open,
                    report
                }])
                .len(),
                warnings
            );
        }
    }
}
