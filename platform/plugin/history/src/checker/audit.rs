//! Audits an answer.
//!
//! The expected tasks come from the checker's reference evaluation.

use std::collections::BTreeMap;

use tally_checkers::Options;
use tally_consensus::{CertificateError, Verifier, hexadecimal};
use tally_model::{CertifiedTask, Failure, Operation, Outcome, Protocol, RequestId};

use super::entry::Entry;
use super::sample::Sample;
use super::{NoteWithId as _, SampledAnswer, quoted, quoted_outcome};
use crate::audit_result::AuditResult;
use crate::http_call::CertificateCheck;
use crate::oracle::Oracle;
use crate::record::{CertificateLine, TrialKeys};
use crate::reference::{Reference, ReferenceTask, trace};

/// The finding that a certificate is absent. Stored audits have their findings by name, so it must not change.
pub(super) const MISSING_CERTIFICATE: &str = "missing";

/// A verifier that knows every set record of the trial; none if the keys are unusable.
pub(super) fn verifier(keys: &TrialKeys) -> Option<Verifier> {
    let cluster = hexadecimal::decode(&keys.cluster)?.try_into().ok()?;
    let mut verifier = Verifier::with_epochs(cluster, keys.config.clone(), keys.sets.len());
    for record in &keys.sets {
        // A record without a usable key proves nothing; certificates that need it are reported as of an unknown epoch.
        let _ = verifier.learn(record);
    }
    Some(verifier)
}

/// Whether answers of this platform must come with certificates.
pub(super) fn requires_certificates(keys: Option<&TrialKeys>) -> bool {
    keys.is_some_and(|keys| keys.config.protocol != Protocol::None)
}

/// Audits answers one after another.
pub(crate) struct Auditor<'a> {
    oracle: &'a Oracle,
    pub(super) verifier: Option<Verifier>,
    pub(super) requires_certificates: bool,
    pub(crate) found: AuditResult,
    /// The number and id of the answer being audited.
    current_answer: (u64, Option<RequestId>),
}

impl<'a> Auditor<'a> {
    pub(crate) fn new(oracle: &'a Oracle, keys: Option<&TrialKeys>) -> Self {
        Self {
            oracle,
            verifier: keys.and_then(verifier),
            requires_certificates: requires_certificates(keys),
            found: AuditResult::default(),
            current_answer: (0, None),
        }
    }

    /// Audits a request that still has its tasks.
    pub(crate) fn audit_operation(&mut self, operation: crate::Operation) {
        let line = CertificateLine {
            tasks: operation.tasks,
            ..CertificateLine::default()
        };
        let answer = SampledAnswer {
            expression: operation.expression,
            id: operation.id,
            outcome: operation.outcome,
        };
        self.audit_answer(operation.n, Some(line), Some(&answer));
    }

    /// Checks the line of one answer against what the history says about it; `line` is none if it cannot be read.
    pub(super) fn audit_answer(
        &mut self,
        n: u64,
        line: Option<CertificateLine>,
        sampled: Option<&SampledAnswer>,
    ) {
        self.found.answers += 1;
        self.current_answer = (n, None);
        let Some(line) = line else {
            return self.report_flaw("malformed", "not a line of certificates");
        };
        let Some(sampled) = sampled else {
            return self.report_flaw("other_request", "of a request that is not in the history");
        };
        self.current_answer = (n, sampled.id);
        let reference = self.oracle.trace(&sampled.expression);
        // For each task of the expression, whether the answer contains it.
        let mut present = vec![false; reference.tasks.len()];
        for task in &line.tasks {
            self.check_task(sampled, &reference, &mut present, task);
            self.verify_certificate(task);
        }
        self.check_answer(sampled, &reference, &present);
    }

    fn report_flaw(&mut self, name: &'static str, detail: &str) {
        let (n, id) = self.current_answer;
        self.found
            .flaws
            .entry(name.to_owned())
            .or_default()
            .note_id(n, id, || detail.to_owned());
    }

    /// Checks that the task belongs to the expression and has the right operands and result.
    fn check_task(
        &mut self,
        sampled: &SampledAnswer,
        reference: &Reference,
        present: &mut [bool],
        task: &CertifiedTask,
    ) {
        let job = &task.job;
        if let Some(text) = &job.expression {
            return self.check_unsplit_task(sampled, reference, present, task, text);
        }

        let index = usize::from(job.task.index);
        let expected = reference.tasks.get(index).filter(|expected| {
            expected.operation == job.operation
                && expected.left == Outcome::Value(job.left.clone())
                && expected.right == Outcome::Value(job.right.clone())
                && sampled.id == Some(job.task.request)
        });
        let Some(expected) = expected else {
            let left = quoted(&job.left);
            let right = quoted(&job.right);
            let description = match job.operation {
                Operation::Call => format!("a call of {left} with {right}"),
                operation => format!("{left} {} {right}", operation.symbol()),
            };
            let detail = format!(
                "task {index} is {}, which is not of {}",
                description,
                quoted(&sampled.expression)
            );
            return self.report_flaw("other_task", &detail);
        };

        if present[index] {
            self.report_flaw("repeated_task", &format!("task {index} appears twice"));
        }
        present[index] = true;
        if expected.outcome != task.outcome {
            let expected = quoted_outcome(&expected.outcome);
            let found = quoted_outcome(&task.outcome);
            self.report_flaw(
                "other_result",
                &format!("task {index} is {expected}, not {found}"),
            );
        }
    }

    /// Checks a task that is the whole expression (`dispatch = whole`): it must be the only task, have the same operations on the
    /// same operands however its text is written, and have the right result.
    fn check_unsplit_task(
        &mut self,
        sampled: &SampledAnswer,
        reference: &Reference,
        present: &mut [bool],
        task: &CertifiedTask,
        text: &str,
    ) {
        let job = &task.job;
        let root_operation = reference.tasks.last().map(|last| last.operation);
        let is_match = trace(text) == *reference
            && root_operation == Some(job.operation)
            && job.task.index == 0
            && sampled.id == Some(job.task.request)
            && job.left.is_empty()
            && job.right.is_empty();
        if !is_match {
            let detail = format!(
                "the whole of {}, not of {}",
                quoted(text),
                quoted(&sampled.expression)
            );
            return self.report_flaw("other_task", &detail);
        }
        if present.contains(&true) {
            self.report_flaw("repeated_task", "there are tasks beside the whole expression");
        }
        present.fill(true);
        if reference.outcome != task.outcome {
            let (expected, found) = (quoted_outcome(&reference.outcome), quoted_outcome(&task.outcome));
            self.report_flaw(
                "other_result",
                &format!("the whole expression is {expected}, not {found}"),
            );
        }
    }

    fn verify_certificate(&mut self, task: &CertifiedTask) {
        let index = task.job.task.index;
        let Some(text) = &task.certificate else {
            self.found.uncertified += 1;
            if self.requires_certificates {
                self.report_flaw(MISSING_CERTIFICATE, &format!("task {index} has no certificate"));
            }
            return;
        };
        // Missing keys are reported once for the trial, as a gap in the evidence.
        let Some(verifier) = &mut self.verifier else {
            return;
        };
        self.found.certificates += 1;
        if let Err(flaw) = verify(verifier, task, text) {
            self.report_flaw(flaw_name(flaw), &format!("task {index} by {}: {flaw}", task.set));
        }
    }

    /// Checks that the tasks yield the answer: a value needs all tasks, an arithmetic error needs the failed one.
    fn check_answer(&mut self, sampled: &SampledAnswer, reference: &Reference, present: &[bool]) {
        match &sampled.outcome {
            None => self.report_flaw("answer", "tasks of a request without an outcome"),
            // The platform gave up, which no task has to prove.
            Some(Outcome::Error(failure)) if !failure.is_deterministic() => {}
            Some(outcome) if *outcome != reference.outcome => {
                let (computed, answer) = (quoted_outcome(&reference.outcome), quoted_outcome(outcome));
                self.report_flaw(
                    "answer",
                    &format!("the tasks come to {computed}, the answer is {answer}"),
                );
            }
            Some(Outcome::Error(failure)) => self.check_failed_task(reference, present, *failure),
            Some(_) => {
                if let Some(index) = present.iter().position(|present| !present) {
                    self.report_flaw("incomplete", &format!("task {index} is missing"));
                }
            }
        }
    }

    /// Checks that the answer contains at least one of the tasks that end in `failure`.
    fn check_failed_task(&mut self, reference: &Reference, present: &[bool], failure: Failure) {
        let has_both_operands = |task: &ReferenceTask| {
            matches!((&task.left, &task.right), (Outcome::Value(_), Outcome::Value(_)))
        };
        let mut failed_tasks = reference
            .tasks
            .iter()
            .zip(present)
            .filter(|(task, _)| has_both_operands(task) && task.outcome.value() == Err(failure))
            .peekable();

        // A syntax error, or a result that is no number, is the failure of no task.
        if failed_tasks.peek().is_some() && !failed_tasks.any(|(_, present)| *present) {
            self.report_flaw(
                "incomplete",
                &format!("the task that ended in {failure} is missing"),
            );
        }
    }
}

/// Verifies the `certificate` of a task, which is in hexadecimal digits.
fn verify(verifier: &mut Verifier, task: &CertifiedTask, certificate: &str) -> Result<(), CertificateError> {
    let bytes = hexadecimal::decode(certificate).ok_or(CertificateError::Malformed)?;
    verifier
        .verify(task.set, &task.job, &task.outcome, &bytes)
        .map(drop)
}

/// Verifies the certificates of HTTP requests, which the record cannot keep for a later audit.
#[derive(Debug)]
pub struct HttpAuditor {
    verifier: Verifier,
    requires_certificates: bool,
}

impl HttpAuditor {
    /// None if the keys are unusable.
    pub fn new(keys: &TrialKeys) -> Option<Self> {
        Some(Self {
            verifier: verifier(keys)?,
            requires_certificates: requires_certificates(Some(keys)),
        })
    }

    /// Checks that `task` belongs to the request `id`, and that a quorum has signed its outcome.
    pub fn check(&mut self, id: RequestId, task: &CertifiedTask) -> CertificateCheck {
        let flawed = |name: &str, detail: String| CertificateCheck::Flawed {
            name: name.to_owned(),
            detail,
        };
        if task.job.task.request != id {
            return flawed("other_task", "its task belongs to another request".to_owned());
        }
        match &task.certificate {
            None if self.requires_certificates => {
                flawed(MISSING_CERTIFICATE, "its task has no certificate".to_owned())
            }
            None => CertificateCheck::NotIssued,
            Some(text) => match verify(&mut self.verifier, task, text) {
                Ok(()) => CertificateCheck::Valid,
                Err(flaw) => flawed(flaw_name(flaw), format!("its task by {}: {flaw}", task.set)),
            },
        }
    }
}

/// The name of a flaw in the report.
fn flaw_name(flaw: CertificateError) -> &'static str {
    match flaw {
        CertificateError::Malformed => "malformed",
        CertificateError::UnknownSet => "unknown_set",
        CertificateError::OtherSet => "other_set",
        CertificateError::OtherEpoch => "other_epoch",
        CertificateError::OtherLeader => "other_leader",
        CertificateError::OtherJob => "other_job",
        CertificateError::OtherOutcome => "other_outcome",
        CertificateError::Path => "path",
        CertificateError::NotAMember(_) => "not_a_member",
        CertificateError::DuplicateVote(_) => "duplicate_vote",
        CertificateError::Signature(_) => "signature",
        CertificateError::TooFewVotes { .. } => "too_few_votes",
    }
}

/// Audits the sample, split among the threads by answers.
pub(super) fn audit(
    sample: &Sample,
    sampled: &BTreeMap<u64, SampledAnswer>,
    oracle: &Oracle,
    keys: Option<&TrialKeys>,
    options: &Options,
) -> AuditResult {
    let lines: Vec<(&u64, &Vec<u8>)> = sample.lines.iter().collect();
    let chunk_size = lines.len().div_ceil(options.threads.max(1)).max(1);
    let audit_chunk = |part: &[(&u64, &Vec<u8>)]| {
        let mut auditor = Auditor::new(oracle, keys);
        for (n, line) in part {
            let line = serde_json::from_slice::<CertificateLine>(line).ok();
            auditor.audit_answer(**n, line, sampled.get(n));
        }
        auditor.found
    };
    let parts: Vec<_> = std::thread::scope(|scope| {
        let handles: Vec<_> = lines
            .chunks(chunk_size)
            .map(|part| scope.spawn(move || audit_chunk(part)))
            .collect();
        handles.into_iter().map(|handle| handle.join()).collect()
    });
    let mut all = AuditResult::default();
    for part in parts {
        all.merge(part.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
    }
    all
}

/// Reports values that came without tasks although the platform certifies its answers.
pub(super) fn report_missing_tasks(entries: &[Entry], answers: &[u64], audited: &mut AuditResult) {
    let mut answers = answers.iter().peekable();
    for entry in entries.iter().filter(|entry| entry.is_value && entry.needs_tasks) {
        // Both are sorted, so one walk finds all.
        while answers.next_if(|n| **n < entry.n).is_some() {}
        if answers.peek() != Some(&&entry.n) {
            let detail = || "a value without tasks and certificates".into();
            audited
                .flaws
                .entry(MISSING_CERTIFICATE.to_owned())
                .or_default()
                .note_id(entry.n, entry.id(), detail);
        }
    }
}
