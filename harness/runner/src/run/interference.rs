//! Keeps a trial from blaming the service for a failure that Tally's own file system may have caused.
//!
//! For disk faults, a program keeps its data on a file system that Tally provides. If that gets in the program's way,
//! the program's supervisor records the *interference* among the trial's logs.

use tally_history::{Doubt, INTERFERENCE, Result, TrialReader};
use tally_reports::ClaimState::{Unknown, Violated};
use tally_reports::{Claim, ClaimSubject, ExpectationLine, Reason};

/// If interference was recorded, turns violated `claims` and failed `expectations` into *cannot tell*, and returns its
/// cause and remedy. Claims about the trial itself are left as they are.
///
/// # Errors
/// If the trial's record of that cannot be read.
pub fn excuse_interference(
    trial: &TrialReader,
    claims: &mut [Claim],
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
