//! The claims of a stored trial that is checked again. Its results say what its history cannot: what else happened on the machine.

use tally_checkers::{AVAILABILITY, CheckReport};
use tally_history::Validity;
use tally_reports::{Claim, ClaimState, ClaimSubject, Reason, RunReport};

use super::claims::{Extent, excuse_stall, of_checkers, sole_stall};

/// The claims of `check`, which is of trial `number` of the run with the `stored` results. Removes a doubt from `check` that the
/// trial had no chance to settle.
pub fn recheck(
    check: &mut CheckReport,
    extent: Extent,
    stored: Option<&RunReport>,
    number: u32,
) -> Vec<Claim> {
    // Older versions sent no requests after the load to confirm a recovery. If the stored results have no availability
    // result, a new doubt about availability is dropped, so that the trial keeps its verdict.
    let mut trials = stored.iter().flat_map(|stored| &stored.trials);
    let stored_findings = trials
        .find(|trial| trial.number == number)
        .and_then(|trial| trial.correctness.as_ref());
    if stored_findings.is_some_and(|stored_findings| {
        stored_findings
            .checkers
            .iter()
            .all(|result| result.checker != AVAILABILITY)
    }) {
        check
            .checkers
            .retain(|result| result.checker != AVAILABILITY || result.validity != Validity::CannotTell);
        check.safety = check.judge();
    }

    if was_stopped(extent, stored, number) {
        check.excuse_outstanding();
    }

    let mut claims = stored.iter().flat_map(|stored| &stored.claims);
    let excuse = claims.find_map(|claim| match claim.state {
        ClaimState::Unknown(
            reason @ (Reason::BusyMachine | Reason::GeneratorLate | Reason::Crowded | Reason::Tunnel),
        ) if claim.trial == number && claim.subject == ClaimSubject::Checker => Some(reason),
        _ => None,
    });
    let mut claims = of_checkers(check, extent, excuse);
    if excuse == Some(Reason::BusyMachine) && sole_stall(check).is_some() {
        excuse_stall(&mut claims);
    }
    claims
}

/// Whether trial `number` was stopped early. `extent` is that of the whole run, and an interrupt does not excuse what the
/// checkers found in a trial that had already finished.
fn was_stopped(extent: Extent, stored: Option<&RunReport>, number: u32) -> bool {
    let all = stored.iter().flat_map(|stored| &stored.claims);
    let claims: Vec<&Claim> = all.filter(|claim| claim.trial == number).collect();
    let has_stop = claims
        .iter()
        .any(|claim| claim.state == ClaimState::Unknown(Reason::Stopped));
    let has_violation = claims.iter().any(|claim| {
        claim.subject == ClaimSubject::Checker && matches!(claim.state, ClaimState::Violated(_))
    });
    has_stop || (extent == Extent::Stopped && !has_violation)
}
