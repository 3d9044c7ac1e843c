//! A refused request never gets an outcome.

use crate::invariant::{CheckResult, FinalState, Invariant};
use crate::timeline::{Missing, Request};

/// Every stored answer belongs to a request that was accepted, or may have been.
#[derive(Debug, Default)]
pub(super) struct Refusal {
    possibly_accepted: u64,
}

impl Invariant for Refusal {
    fn name(&self) -> &'static str {
        "refusal"
    }

    fn source(&self) -> &'static str {
        "docs/platform/simulation.md, What must hold"
    }

    fn on_request_finished(&mut self, request: &Request) -> CheckResult {
        let refused = !request.accepted
            && (matches!(request.status, 400 | 404 | 409 | 413 | 429)
                || request.missing == Some(Missing::Refused));
        self.possibly_accepted += u64::from(!refused);
        if refused && request.answer.is_some() {
            return Err(format!("request {} was refused and answered", request.n));
        }
        Ok(())
    }

    fn on_run_end(&mut self, state: &FinalState<'_>) -> CheckResult {
        if state.stored_answers > self.possibly_accepted {
            return Err(format!(
                "{} answers are stored, and only {} requests were not refused",
                state.stored_answers, self.possibly_accepted
            ));
        }
        Ok(())
    }
}
