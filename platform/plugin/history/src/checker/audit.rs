//! Audits an answer: every certificate is valid, the tasks belong to the expression, and together they give the answer.

use std::collections::BTreeMap;

use tally_checkers::{Finding, Options, quoted};
use tally_consensus::{CertificateError, Verifier, hexadecimal};
use tally_model::{CertifiedTask, Failure, Outcome, Protocol, RequestId};

use super::entry::Entry;
use super::sample::Sample;
use super::{Chosen, NoteWithId as _, shown_outcome};
use crate::record::{CertificateLine, TrialKeys};
use crate::reference::{Reference, ReferenceTask, trace};

/// What one thread found.
#[derive(Debug, Default)]
pub(super) struct Audited {
    pub(super) answers: u64,
    pub(super) certificates: u64,
    pub(super) uncertified: u64,
    pub(super) flaws: BTreeMap<&'static str, Finding>,
}

impl Audited {
    pub(super) fn merge(&mut self, other: Self) {
        self.answers += other.answers;
        self.certificates += other.certificates;
        self.uncertified += other.uncertified;
        for (name, finding) in other.flaws {
            self.flaws.entry(name).or_default().absorb(finding);
        }
    }
}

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
pub(super) fn certifies(keys: Option<&TrialKeys>) -> bool {
    keys.is_some_and(|keys| keys.config.protocol != Protocol::None)
}

/// Audits answers one after another.
pub(super) struct Auditor {
    pub(super) verifier: Option<Verifier>,
    pub(super) certifies: bool,
    pub(super) found: Audited,
    /// The number and id of the answer being audited.
    current: (u64, Option<RequestId>),
}

impl Auditor {
    /// Checks the line of one answer against what the history says about it; `line` is none if it cannot be read.
    pub(super) fn answer(&mut self, n: u64, line: Option<CertificateLine>, chosen: Option<&Chosen>) {
        self.found.answers += 1;
        self.current = (n, None);
        let Some(line) = line else {
            return self.flaw("malformed", "not a line of certificates");
        };
        let Some(chosen) = chosen else {
            return self.flaw("other_request", "of a request that is not in the history");
        };
        self.current = (n, chosen.id);
        let reference = trace(&chosen.expression);
        let mut present = vec![false; reference.tasks.len()];
        for task in &line.tasks {
            self.task(chosen, &reference, &mut present, task);
            self.certificate(task);
        }
        self.fold(chosen, &reference, &present);
    }

    fn flaw(&mut self, name: &'static str, detail: &str) {
        let (n, id) = self.current;
        self.found
            .flaws
            .entry(name)
            .or_default()
            .note_id(n, id, || detail.to_owned());
    }

    /// Checks that the task belongs to the expression and has the right operands and result.
    fn task(&mut self, chosen: &Chosen, reference: &Reference, present: &mut [bool], task: &CertifiedTask) {
        let job = &task.job;
        if let Some(text) = &job.expression {
            return self.whole(chosen, reference, present, task, text);
        }
        let index = usize::from(job.task.index);
        let right = reference.tasks.get(index).filter(|right| {
            right.operation == job.operation
                && right.left == Outcome::Value(job.left.clone())
                && right.right == Outcome::Value(job.right.clone())
                && chosen.id == Some(job.task.request)
        });
        let Some(right) = right else {
            let what = format!(
                "{} {} {}",
                quoted(&job.left),
                job.operation.symbol(),
                quoted(&job.right)
            );
            let detail = format!(
                "task {index} is {}, which is not of {}",
                what,
                quoted(&chosen.expression)
            );
            return self.flaw("other_task", &detail);
        };
        if std::mem::replace(&mut present[index], true) {
            self.flaw("repeated_task", &format!("task {index} appears twice"));
        }
        if right.outcome != task.outcome {
            let (right, found) = (shown_outcome(&right.outcome), shown_outcome(&task.outcome));
            self.flaw("other_result", &format!("task {index} is {right}, not {found}"));
        }
    }

    /// Checks a task that is the whole expression (`dispatch = whole`): it must be the only task, have the same operations on the
    /// same operands however its text is written, and have the right result.
    fn whole(
        &mut self,
        chosen: &Chosen,
        reference: &Reference,
        present: &mut [bool],
        task: &CertifiedTask,
        text: &str,
    ) {
        let job = &task.job;
        let last = reference.tasks.last().map(|last| last.operation);
        let is_it = trace(text) == *reference
            && last == Some(job.operation)
            && job.task.index == 0
            && chosen.id == Some(job.task.request)
            && job.left.is_empty()
            && job.right.is_empty();
        if !is_it {
            let detail = format!(
                "the whole of {}, not of {}",
                quoted(text),
                quoted(&chosen.expression)
            );
            return self.flaw("other_task", &detail);
        }
        if present.contains(&true) {
            self.flaw("repeated_task", "there are tasks beside the whole expression");
        }
        present.fill(true);
        if reference.outcome != task.outcome {
            let (right, found) = (shown_outcome(&reference.outcome), shown_outcome(&task.outcome));
            self.flaw(
                "other_result",
                &format!("the whole expression is {right}, not {found}"),
            );
        }
    }

    /// Verifies the task's certificate.
    fn certificate(&mut self, task: &CertifiedTask) {
        let index = task.job.task.index;
        let Some(text) = &task.certificate else {
            self.found.uncertified += 1;
            if self.certifies {
                self.flaw("missing", &format!("task {index} has no certificate"));
            }
            return;
        };
        let Some(verifier) = &mut self.verifier else {
            return;
        };
        self.found.certificates += 1;
        let verdict = match hexadecimal::decode(text) {
            Some(bytes) => verifier
                .verify(task.set, &task.job, &task.outcome, &bytes)
                .map(|_| ()),
            None => Err(CertificateError::Malformed),
        };
        if let Err(flaw) = verdict {
            self.flaw(name(flaw), &format!("task {index} by {}: {flaw}", task.set));
        }
    }

    /// Checks that the tasks yield the answer: a value needs all tasks, an arithmetic error needs the failed one.
    fn fold(&mut self, chosen: &Chosen, reference: &Reference, present: &[bool]) {
        match &chosen.outcome {
            None => self.flaw("answer", "tasks of a request without an outcome"),
            Some(Outcome::Error(failure)) if !failure.is_deterministic() => {}
            Some(outcome) if *outcome != reference.outcome => {
                let (folded, answer) = (shown_outcome(&reference.outcome), shown_outcome(outcome));
                self.flaw(
                    "answer",
                    &format!("the tasks come to {folded}, the answer is {answer}"),
                );
            }
            Some(Outcome::Error(failure)) => self.culprit(reference, present, *failure),
            Some(Outcome::Value(_)) => {
                if let Some(index) = present.iter().position(|present| !present) {
                    self.flaw("incomplete", &format!("task {index} is missing"));
                }
            }
        }
    }

    fn culprit(&mut self, reference: &Reference, present: &[bool], failure: Failure) {
        let ran = |task: &ReferenceTask| {
            matches!((&task.left, &task.right), (Outcome::Value(_), Outcome::Value(_)))
        };
        let failed = Outcome::Error(failure);
        let mut culprits = reference
            .tasks
            .iter()
            .zip(present)
            .filter(|(task, _)| ran(task) && task.outcome == failed);
        if !reference.tasks.is_empty() && !culprits.any(|(_, present)| *present) {
            self.flaw(
                "incomplete",
                &format!("the task that ended in {failure} is missing"),
            );
        }
    }
}

/// The name of a flaw in the report.
fn name(flaw: CertificateError) -> &'static str {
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
    chosen: &BTreeMap<u64, Chosen>,
    keys: Option<&TrialKeys>,
    options: &Options,
) -> Audited {
    let lines: Vec<(&u64, &Vec<u8>)> = sample.lines.iter().collect();
    let share = lines.len().div_ceil(options.threads.max(1)).max(1);
    let work = |part: &[(&u64, &Vec<u8>)]| {
        let mut auditor = Auditor {
            verifier: keys.and_then(verifier),
            certifies: certifies(keys),
            found: Audited::default(),
            current: (0, None),
        };
        for (n, line) in part {
            let line = serde_json::from_slice::<CertificateLine>(line).ok();
            auditor.answer(**n, line, chosen.get(n));
        }
        auditor.found
    };
    let parts: Vec<_> = std::thread::scope(|scope| {
        let handles: Vec<_> = lines
            .chunks(share)
            .map(|part| scope.spawn(move || work(part)))
            .collect();
        handles.into_iter().map(|handle| handle.join()).collect()
    });
    let mut all = Audited::default();
    for part in parts {
        all.merge(part.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
    }
    all
}

/// Reports values that came without tasks although the platform certifies its answers.
pub(super) fn without_line(entries: &[Entry], answers: &[u64], audited: &mut Audited) {
    let mut answers = answers.iter().peekable();
    for entry in entries.iter().filter(|entry| entry.value && entry.tasks) {
        // Both are sorted, so one walk finds all.
        while answers.next_if(|n| **n < entry.n).is_some() {}
        if answers.peek() != Some(&&entry.n) {
            let detail = || "a value without tasks and certificates".into();
            audited
                .flaws
                .entry("missing")
                .or_default()
                .note_id(entry.n, entry.id(), detail);
        }
    }
}
