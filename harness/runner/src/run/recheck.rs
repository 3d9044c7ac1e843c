//! Derives the claims of a stored trial when its history is checked again.
//!
//! The history does not show that the machine was busy or that the trial was stopped early. Those facts are taken from
//! the run's stored report, so that a second check does not blame the service for what the first one excused.

use tally_checkers::CheckReport;
use tally_reports::{Claim, ClaimState, ClaimSubject, Reason, RunReport};

use super::claims::{Extent, excuse_stall, of_checkers, sole_stall_overrun};

/// The claims that follow from `check`, the new findings for trial `number`. `stored` is the original report of the
/// run, if there is one. Also removes the findings from `check` that the trial had no chance to settle.
pub fn recheck(
    check: &mut CheckReport,
    extent: Extent,
    stored: Option<&RunReport>,
    number: u32,
) -> Vec<Claim> {
    let stored_claims: Vec<&Claim> = stored
        .iter()
        .flat_map(|report| &report.claims)
        .filter(|claim| claim.trial == number)
        .collect();
    if was_stopped(extent, &stored_claims) {
        // Tally did not wait for the requests in flight, so they are neither lost nor overdue.
        check.excuse_outstanding();
    }

    let disturbance = recorded_disturbance(&stored_claims);
    let mut claims = of_checkers(check, extent, disturbance);
    // A busy machine also explains an outage of nothing but timeouts, if that is the only violation.
    if disturbance == Some(Reason::BusyMachine) && sole_stall_overrun(check).is_some() {
        excuse_stall(&mut claims);
    }
    claims
}

/// The cause outside the service, such as a busy machine, for which the original run excused a checker's finding.
fn recorded_disturbance(claims: &[&Claim]) -> Option<Reason> {
    claims
        .iter()
        // The one claim on all violations has no name; those on single checkers have theirs.
        .filter(|claim| claim.subject == ClaimSubject::Checker && claim.name.is_empty())
        .find_map(|claim| match claim.state {
            // That is interference, which is found again among the trial's logs.
            ClaimState::Unknown(Reason::Unchecked) => None,
            ClaimState::Unknown(reason) => Some(reason),
            _ => None,
        })
}

/// Whether the trial with these stored `claims` was stopped early. `extent` describes the whole run, which may have been
/// interrupted after this trial had finished, so it does not excuse a violation that the checkers reported.
fn was_stopped(extent: Extent, claims: &[&Claim]) -> bool {
    let has_stop = claims
        .iter()
        .any(|claim| claim.state == ClaimState::Unknown(Reason::Stopped));
    let has_violation = claims.iter().any(|claim| {
        claim.subject == ClaimSubject::Checker && matches!(claim.state, ClaimState::Violated(_))
    });
    has_stop || (extent == Extent::Stopped && !has_violation)
}
