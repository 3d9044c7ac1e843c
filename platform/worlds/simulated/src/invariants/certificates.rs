//! Every certificate of an answer can be verified with the sets' records alone, and none mixes epochs.

use std::sync::Arc;

use tally_consensus::{Verifier, hexadecimal};
use tally_model::AnswerMessage;

use crate::invariant::{CheckResult, FinalState, Invariant};
use crate::timeline::Request;

/// Answers, verified at the end, when every record is known.
#[derive(Debug, Default)]
pub(super) struct Certificates {
    answers: Vec<Arc<AnswerMessage>>,
}

impl Invariant for Certificates {
    fn name(&self) -> &'static str {
        "certificates"
    }

    fn source(&self) -> &'static str {
        "docs/platform/consensus.md"
    }

    fn on_request_finished(&mut self, request: &Request) -> CheckResult {
        self.answers.extend(request.answer.clone());
        Ok(())
    }

    fn on_run_end(&mut self, state: &FinalState<'_>) -> CheckResult {
        // Without replicas nobody votes, so there are no certificates.
        if state.config.replicas_per_set() == 0 {
            return Ok(());
        }
        let mut verifier = Verifier::with_epochs(
            state.cluster,
            state.config.clone(),
            state.set_history.len().max(1),
        );
        for record in state.set_history {
            // A record of a set that is being made describes no membership yet.
            let _incomplete = verifier.learn(record);
        }
        for task in self.answers.iter().flat_map(|answer| &answer.tasks) {
            let bytes = task.certificate.as_deref().and_then(hexadecimal::decode);
            let Some(bytes) = bytes else {
                return Err(format!("task {} has no certificate", task.job.task));
            };
            if let Err(error) = verifier.verify(task.set, &task.job, &task.outcome, &bytes) {
                return Err(format!(
                    "the certificate of task {} does not hold: {error}",
                    task.job.task
                ));
            }
        }
        Ok(())
    }
}
