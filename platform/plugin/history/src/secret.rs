//! Whether a writer would mask something in a text or an outcome.

use tally_model::Outcome;
use tally_secrets::mask;

pub(crate) fn has_secret(text: &str) -> bool {
    mask(text) != text
}

/// The name of a failure is Tally's own word, which no writer masks.
pub(crate) fn outcome_has_secret(outcome: &Outcome) -> bool {
    !matches!(outcome, Outcome::Error(_)) && has_secret(&outcome.text())
}
