//! Once all faults have ended, all accepted requests are answered, queues are empty, and all required sets work.

use tally_model::QueueName;

use crate::invariant::{CheckResult, FinalState, Invariant};
use crate::timeline::Request;

/// Requests that were accepted and ended without an answer.
#[derive(Debug, Default)]
pub(super) struct Liveness {
    unanswered: Vec<u64>,
}

impl Invariant for Liveness {
    fn name(&self) -> &'static str {
        "liveness"
    }

    fn source(&self) -> &'static str {
        "docs/platform/simulation.md, What must hold"
    }

    fn on_request_finished(&mut self, request: &Request) -> CheckResult {
        if request.accepted && request.answer.is_none() {
            self.unanswered.push(request.n);
        }
        Ok(())
    }

    fn on_run_end(&mut self, state: &FinalState<'_>) -> CheckResult {
        if let Some(first) = self.unanswered.first() {
            return Err(format!(
                "{} accepted request(s) were never answered, the first is {first}",
                self.unanswered.len()
            ));
        }
        for queue in QueueName::ALL {
            // Only the scheduler reads the dead-letter queue; messages that it cannot handle stay there for an operator.
            let left = state.queued[queue.index()];
            if left > 0 && queue != QueueName::Dead {
                return Err(format!("{left} message(s) are left in `{queue}`"));
            }
        }
        for view in state.layers {
            let (layer, left) = (view.layer, view.visible + view.in_flight);
            if left > 0 {
                return Err(format!("{left} task(s) are left in layer `{layer}`"));
            }
            let wanted = state.config.min_sets(layer);
            if view.ready < wanted {
                return Err(format!(
                    "only {} set(s) of layer `{layer}` work, {wanted} must",
                    view.ready
                ));
            }
        }
        Ok(())
    }
}
