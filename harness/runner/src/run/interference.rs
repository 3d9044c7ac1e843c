//! Keeps a trial from blaming the service for a failure that its surroundings may have caused.
//!
//! For disk faults, a program keeps its data on a file system that Tally provides. If that gets in the program's way, or
//! if another process takes its port while it is down, its supervisor records that among the trial's logs.

use tally_history::{Doubt, INTERFERENCE, Result, TrialReader};
use tally_reports::ClaimState::{Unknown, Violated};
use tally_reports::{Claim, ClaimSubject, ExpectationLine, Reason};

/// If interference was recorded, turns violated `claims` and failed `expectations` into unknown ones, and returns its
/// cause and remedy. Claims about the trial itself are left as they are.
///
/// # Errors
/// If the trial's record of that cannot be read.
pub fn excuse_interference(
    trial: &TrialReader,
    claims: &mut Vec<Claim>,
    expectations: &mut [ExpectationLine],
) -> Result<Option<Doubt>> {
    let Some(doubt) = trial.document::<Doubt>(&format!("logs/{INTERFERENCE}"))? else {
        return Ok(None);
    };
    for line in expectations {
        if line.held == Some(false) {
            line.held = None;
            line.reason = Reason::Unchecked;
        }
    }

    // A program that a network namespace kept from a server was not tested as it runs elsewhere, so it cannot pass either.
    if doubt.is_untested {
        let claim = Claim::new(ClaimSubject::Trial, Unknown(Reason::Unchecked), &doubt.cause);
        claims.insert(0, claim.with_remedy(&doubt.remedy));
    }
    for claim in claims {
        if matches!(claim.state, Violated(_)) && claim.subject != ClaimSubject::Trial {
            let symptom = match claim.subject {
                ClaimSubject::Expectation => format!("`{}` failed", claim.name),
                _ => claim.text.trim_end_matches(':').to_owned(),
            };
            claim.state = Unknown(Reason::Unchecked);
            claim.text = format!("{symptom}, but {}", doubt.cause);
            claim.remedy.clone_from(&doubt.remedy);
        }
    }
    Ok(Some(doubt))
}
