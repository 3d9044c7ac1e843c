//! Keeps secrets out of the recorded answers without changing what the checker finds.
//!
//! Every writer masks secrets, which would leave an expression without its answer and a certificate without its proof. So what
//! the checker needs of a request that contains a secret is derived first:
//!
//! - Its line states the correct answer.
//! - Each outcome with a secret is masked and gets a digest, so that exactly the equal ones stay equal.
//! - Its tasks are audited at the end of the trial. They are stored without certificates, beside the result of that audit.

use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;

use tally_history::{Result, Spill};
use tally_model::{CertifiedTask, Outcome};
use tally_secrets::mask;

use crate::audit_result::AuditResult;
use crate::checker::Auditor;
use crate::oracle::Oracle;
use crate::record::{Operation, TrialKeys};
use crate::secret::{has_secret, outcome_has_secret};

fn task_has_secret(task: &CertifiedTask) -> bool {
    let operands = [&task.job.left, &task.job.right].into_iter();
    let mut texts = operands.chain(&task.job.expression).chain(&task.certificate);
    outcome_has_secret(&task.outcome) || texts.any(|text| has_secret(text))
}

/// Masks the requests and outcomes of one trial before they are written.
#[derive(Debug)]
pub struct AnswerMasker {
    oracle: Oracle,
    /// The key of the digests. It is never stored, so they cannot confirm a guess.
    digest_key: RandomState,
    /// The masked requests that have tasks, as they were, in a file without a name.
    originals: Spill<1>,
    original_handles: Vec<u64>,
}

impl AnswerMasker {
    /// None if no secret is registered. `directory` is the trial's.
    pub fn new(oracle: &Oracle, directory: &Path) -> Option<Self> {
        tally_secrets::any_registered().then(|| Self {
            oracle: oracle.clone(),
            digest_key: RandomState::new(),
            originals: Spill::new(directory),
            original_handles: Vec::new(),
        })
    }

    /// Replaces an outcome that contains a secret.
    pub fn mask_outcome(&self, outcome: &mut Outcome) {
        if !outcome_has_secret(outcome) {
            return;
        }
        let digest = self.digest_key.hash_one(outcome.text());
        let masked = |text: &str| format!("{} #{digest:016x}", mask(text));
        match outcome {
            Outcome::Value(text) | Outcome::Text(text) => *outcome = Outcome::Text(masked(text)),
            Outcome::FailedCall(_, detail) => *detail = masked(detail),
            Outcome::Error(_) => {}
        }
    }

    /// Masks a finished request, if it or its correct answer contains a secret.
    pub fn mask_operation(&mut self, operation: &mut Operation) {
        let mut correct = self.oracle.evaluate(&operation.expression);
        let needs_masking = self.oracle.involves_secret(&operation.expression)
            || operation.outcome.iter().chain([&correct]).any(outcome_has_secret)
            || operation.tasks.iter().any(task_has_secret);
        if !needs_masking {
            return;
        }

        // A request that is not kept is not audited, which the checker reports as a gap.
        if !operation.tasks.is_empty()
            && let Ok(original) = serde_json::to_vec(operation)
        {
            self.original_handles.push(self.originals.push_bytes(&original));
        }
        self.mask_outcome(&mut correct);
        operation.correct = Some(correct);
        operation.expression = mask(&operation.expression).into_owned();
        if let Some(outcome) = &mut operation.outcome {
            self.mask_outcome(outcome);
        }
        for task in &mut operation.tasks {
            // A certificate encodes the outcome, in which masking would not recognise every form of a secret.
            task.certificate = None;
            self.mask_outcome(&mut task.outcome);
            let operands = [&mut task.job.left, &mut task.job.right].into_iter();
            for text in operands.chain(&mut task.job.expression) {
                *text = mask(text).into_owned();
            }
        }
    }

    /// Whether [`Self::audit`] has anything to audit.
    pub fn has_masked_tasks(&self) -> bool {
        !self.original_handles.is_empty()
    }

    /// Audits the tasks of all masked requests as they were received.
    ///
    /// # Errors
    /// If their temporary file cannot be read.
    pub fn audit(mut self, keys: &TrialKeys) -> Result<AuditResult> {
        let mut auditor = Auditor::new(&self.oracle, Some(keys));
        for handle in self.original_handles {
            if let Ok(operation) = serde_json::from_slice(&self.originals.bytes(handle)) {
                auditor.audit_operation(operation);
            }
        }
        self.originals.verify()?;
        Ok(auditor.found)
    }
}
