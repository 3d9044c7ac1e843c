//! Checks whether the certificates in an answer prove it, without computing anything again.
//!
//! Valid signatures are not enough; the tasks must also link up: for `(1+2)*4`, the certified result of `1+2` must be
//! the left operand of the certified multiplication, whose result must be the answer.

use std::collections::BTreeMap;

use serde::Deserialize;
use tally_consensus::{CertificateError, Verifier, hexadecimal};
use tally_expression::{Call, Dag, Expression, Frontier};
use tally_model::function::Versions;
use tally_model::http::{HttpRequest, HttpResponse};
use tally_model::{CertifiedTask, Failure, Job, Outcome, Protocol, PublicKeys, RequestId, TaskId};

/// An answer as the gateway returns it.
#[derive(Debug, Deserialize)]
pub(super) struct Answer {
    id: RequestId,
    status: Option<String>,
    pub(super) expression: Option<String>,
    pub(super) outcome: Outcome,
    value: Option<String>,
    error: Option<AnswerError>,
    pub(super) tasks: Vec<CertifiedTask>,
    pub(super) response: Option<HttpResponse>,
}

impl Answer {
    /// The version that it claims for each function. If its tasks name two for one, they do not link up.
    pub(super) fn versions(&self) -> Versions {
        let calls = self.tasks.iter().filter_map(|task| Call::of(&task.job));
        calls.map(|call| (call.name, call.version)).collect()
    }

    /// The HTTP request that it claims to answer.
    pub(super) fn http_request(&self) -> Option<HttpRequest> {
        Call::of(&self.tasks.first()?.job)?.request
    }
}

#[derive(Debug, Deserialize)]
struct AnswerError {
    code: Failure,
}

/// Why an answer is not proven.
#[derive(Debug)]
pub(super) enum Flaw {
    /// It contradicts its certificates or the keys.
    Invalid(String),
    /// Nothing here proves or refutes it.
    Unknown(String),
}

/// Checks that the certificates prove the answer to `expression` or, without one, to [`Answer::http_request`].
pub(super) fn check(answer: &Answer, expression: Option<&Expression>, keys: &PublicKeys) -> Result<(), Flaw> {
    if keys.config.protocol == Protocol::None {
        return Err(Flaw::Unknown("protocol `none` certifies nothing".into()));
    }

    check_value_and_error(answer)?;
    check_signatures(&answer.tasks, keys)?;
    match expression {
        None => check_response(answer),
        Some(_) if answer.response.is_some() => Err(Flaw::Invalid("an expression has no `response`".into())),
        Some(expression) => check_links(answer, expression.dag().with_versions(&answer.versions())),
    }
}

/// An HTTP request is one task, whose outcome is a failure or the digest of the response.
fn check_response(answer: &Answer) -> Result<(), Flaw> {
    let [task] = answer.tasks.as_slice() else {
        return Err(Flaw::Invalid("an HTTP request has exactly one task".into()));
    };
    if task.job.task.request != answer.id {
        return Err(Flaw::Invalid("its task belongs to another request".into()));
    }

    // An answer states only the kind of a failure, without the details that a failed call has.
    let certified = match task.outcome.value() {
        Ok(_) => task.outcome.clone(),
        Err(failure) => Outcome::Error(failure),
    };
    if certified != answer.outcome {
        return Err(Flaw::Invalid(format!(
            "its task gives {certified}, not {}",
            answer.outcome
        )));
    }
    let Some(HttpRequest { seed, .. }) = answer.http_request() else {
        return Err(Flaw::Invalid("its task is no HTTP request".into()));
    };
    match &answer.response {
        Some(response) if response.outcome(&seed) == certified => Ok(()),
        Some(_) => Err(Flaw::Invalid("`response` is not the certified one".into())),
        None if certified.value().is_err() => Ok(()),
        None => Err(Flaw::Invalid("`response` is missing".into())),
    }
}

/// Clients read `value` and `error`, so these must repeat the outcome.
fn check_value_and_error(answer: &Answer) -> Result<(), Flaw> {
    let expected = match answer.outcome.value() {
        Ok(value) => (Some(value), None),
        Err(failure) if !failure.is_deterministic() => {
            return Err(Flaw::Unknown(format!("no replica certifies `{failure}`")));
        }
        Err(failure) => (None, Some(failure)),
    };

    if answer.status.as_deref() == Some("pending") {
        return Err(Flaw::Invalid(
            "it has an outcome, but its `status` is pending".into(),
        ));
    }
    let code = answer.error.as_ref().map(|error| error.code);
    if (answer.value.as_deref(), code) != expected {
        return Err(Flaw::Invalid("`value` or `error` differs from `outcome`".into()));
    }
    Ok(())
}

fn check_signatures(tasks: &[CertifiedTask], keys: &PublicKeys) -> Result<(), Flaw> {
    let cluster = hexadecimal::decode(&keys.cluster).and_then(|bytes| bytes.try_into().ok());
    let cluster = cluster.ok_or_else(|| Flaw::Unknown("the keys have no valid cluster id".into()))?;
    let mut verifier = Verifier::with_epochs(cluster, keys.config.clone(), keys.sets.len());
    for record in &keys.sets {
        // An unusable record leaves its epoch unknown.
        let _unusable = verifier.learn(record);
    }

    for task in tasks {
        let index = task.job.task.index;
        // A missing or undecodable certificate is passed on as empty, which the verifier rejects.
        let bytes = task.certificate.as_deref().and_then(hexadecimal::decode);
        match verifier.verify(task.set, &task.job, &task.outcome, &bytes.unwrap_or_default()) {
            Ok(_) => {}
            Err(CertificateError::UnknownSet | CertificateError::OtherEpoch) => {
                return Err(Flaw::Unknown(format!(
                    "task {index}: the keys lack these members of {}; they may be older than the answer",
                    task.set
                )));
            }
            Err(error) => return Err(Flaw::Invalid(format!("task {index}: {error}"))),
        }
    }
    Ok(())
}

/// Replays the expression with the certified outcomes. Tasks that a failure made needless may be present or absent.
fn check_links(answer: &Answer, dag: Dag) -> Result<(), Flaw> {
    let task_count = dag.task_count();
    // The tasks of the answer that the replay has not reached yet, by index.
    let mut unlinked = BTreeMap::new();
    for task in &answer.tasks {
        let index = task.job.task.index;
        if usize::from(index) >= task_count || unlinked.insert(index, task).is_some() {
            return Err(Flaw::Invalid(format!(
                "task {index} is one too many for this expression"
            )));
        }
    }

    let mut frontier = Frontier::exhaustive(dag);
    let mut ready = frontier.ready();

    while let Some(next) = ready.pop() {
        let index = next.index;
        let Some(task) = unlinked.remove(&index) else {
            continue;
        };
        let expected = Job {
            task: TaskId {
                request: answer.id,
                index,
            },
            operation: next.operation,
            expression: None,
            left: next.left,
            right: next.right,
        };
        if task.job != expected {
            return Err(Flaw::Invalid(format!(
                "task {index} belongs to another expression or request"
            )));
        }
        frontier.complete(index, task.outcome.clone());
        ready.extend(frontier.ready());
    }

    match frontier.answer() {
        Some(outcome) if outcome == answer.outcome => match unlinked.pop_first() {
            Some((index, _)) => Err(Flaw::Unknown(format!("task {index} comes without its operands"))),
            None => Ok(()),
        },
        Some(outcome) => Err(Flaw::Invalid(format!(
            "the tasks give {outcome}, not {}",
            answer.outcome
        ))),
        None => Err(Flaw::Invalid("a task of the expression is missing".into())),
    }
}
