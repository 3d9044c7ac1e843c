//! The requests that the scheduler is working on. Each has a DAG of tasks, the results so far, and the receipts with
//! which its queue messages are deleted once the answer is durable.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tally_expression::Frontier;
use tally_model::function::{MAX_CALL_LOG_BYTES, Version};
use tally_model::{
    AnswerMessage, AnswerOutput, CallLog, CertifiedTask, Dispatch, Failure, Instant, Job, Outcome, Receipt,
    RequestId, RequestMessage, TaskId, TaskMessage,
};

use super::receipts::Receipts;
use super::{
    BYTES_MAX, BYTES_PER_REQUEST_MAX, HTTP_BYTE_WEIGHT, REQUESTS_MAX, TASKS_MAX, TASKS_PER_REQUEST_MAX,
    UNSENT_BYTES_MAX,
};
use crate::packet::{CallOutput, TaskDone};

/// Finished requests remembered, so that a late second delivery is not computed again.
const FINISHED_MAX: usize = 65_536;

#[derive(Debug)]
struct Request {
    message: RequestMessage,
    held: Held,
    /// Tracks which tasks can run next; none if the expression does not parse.
    frontier: Option<Frontier>,
    /// The expression, if it is not split.
    whole_expression: Option<String>,
    /// Size of its text and of its results.
    bytes: usize,
    /// The indices of the tasks that were handed out and have no result yet.
    open_tasks: BTreeSet<u16>,
    /// Boxed, because a `BTreeMap` allocates room for eleven values at once, and most requests have fewer tasks.
    certified_tasks: BTreeMap<u16, Box<CertifiedTask>>,
    /// An outcome that does not come from its tasks, and its explanation: for example, the text does not parse.
    forced_outcome: Option<(Outcome, String)>,
    /// What its calls produced besides their results, such as logs and an HTTP response.
    output: Option<Box<AnswerOutput>>,
    /// Its answer has been built, but is not durable yet.
    is_answered: bool,
}

/// Messages to delete once the answer is durable.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Held {
    /// Receipts of its inbound message.
    pub(super) inbound: Receipts,
    /// Receipts of its message in the dead-letter queue.
    pub(super) dead: Receipts,
}

/// The result of receiving a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admitted {
    /// A request not seen before.
    New(RequestId),
    /// Already pending; its receipts are kept.
    Duplicate,
    /// Answered already and not submitted again since; the message can be deleted.
    Finished,
}

/// What a request needs next.
#[derive(Debug)]
pub(super) enum Progress {
    /// These tasks became ready.
    Ready(Vec<TaskMessage>),
    /// It is finished. Returned once.
    Answered(AnswerMessage),
    /// It waits.
    Waiting,
}

#[derive(Debug)]
pub(super) struct Requests {
    dispatch: Dispatch,
    pending: BTreeMap<RequestId, Request>,
    /// Total number of tasks of all requests.
    task_count: usize,
    /// Total size of all requests.
    bytes: usize,
    /// Total size of the requests whose answer is built but not durable yet.
    unsent_bytes: usize,
    /// Finished requests with their time of acceptance, because an idempotency key reused after its retention gives the same id to
    /// another request.
    finished: BTreeMap<RequestId, Instant>,
    finished_order: VecDeque<RequestId>,
}

impl Requests {
    pub(super) const fn new(dispatch: Dispatch) -> Self {
        Self {
            dispatch,
            pending: BTreeMap::new(),
            task_count: 0,
            bytes: 0,
            unsent_bytes: 0,
            finished: BTreeMap::new(),
            finished_order: VecDeque::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.pending.len()
    }

    /// How many more requests there is room for, whatever their size.
    pub(super) fn room(&self) -> usize {
        let tasks = TASKS_MAX.saturating_sub(self.task_count) / TASKS_PER_REQUEST_MAX;
        let bytes = BYTES_MAX.saturating_sub(self.bytes) / BYTES_PER_REQUEST_MAX;
        tasks
            .min(bytes)
            .min(REQUESTS_MAX.saturating_sub(self.pending.len()))
    }

    /// See [`UNSENT_BYTES_MAX`].
    pub(super) const fn has_room_for_responses(&self) -> bool {
        self.unsent_bytes < UNSENT_BYTES_MAX
    }

    pub(super) fn ids(&self) -> Vec<RequestId> {
        self.pending.keys().copied().collect()
    }

    /// The requests that are pinned to this version.
    pub(super) fn pinned_to(&self, version: Version) -> Vec<RequestId> {
        let messages = self.pending.values().map(|request| &request.message);
        messages
            .filter(|message| message.functions.values().any(|pinned| *pinned == version))
            .map(|message| message.id)
            .collect()
    }

    pub(super) fn admit(&mut self, message: RequestMessage, held: Held) -> Admitted {
        let id = message.id;
        if self.is_finished(&message) {
            return Admitted::Finished;
        }
        if let Some(request) = self.pending.get_mut(&id) {
            request.held.inbound.add(held.inbound);
            request.held.dead.add(held.dead);
            return Admitted::Duplicate;
        }
        let request = Request::new(message, held, self.dispatch);
        self.task_count += request.task_count();
        self.bytes += request.bytes;
        self.pending.insert(id, request);
        Admitted::New(id)
    }

    /// Whether the request of a message is finished. A message that was accepted later is a new request with the same id.
    fn is_finished(&self, message: &RequestMessage) -> bool {
        self.finished
            .get(&message.id)
            .is_some_and(|accepted| message.accepted <= *accepted)
    }

    /// Whether the request of a message is pending or answered.
    pub(super) fn knows(&self, message: &RequestMessage) -> bool {
        self.pending.contains_key(&message.id) || self.is_finished(message)
    }

    /// True if the task's answer would still be of use.
    pub(super) fn needs(&self, task: TaskId) -> bool {
        self.pending
            .get(&task.request)
            .is_some_and(|request| !request.is_answered && request.open_tasks.contains(&task.index))
    }

    /// Returns the answer of a request if it is decided, or else the tasks that have become ready since the last call.
    pub(super) fn advance(&mut self, now: Instant, id: RequestId) -> Progress {
        let Some(request) = self.pending.get_mut(&id) else {
            return Progress::Waiting;
        };
        if request.is_answered {
            return Progress::Waiting;
        }
        if let Some((outcome, detail)) = request.outcome() {
            request.is_answered = true;
            self.unsent_bytes += request.bytes;
            return Progress::Answered(request.take_answer(now, outcome, detail));
        }

        let Some(frontier) = &mut request.frontier else {
            return Progress::Waiting;
        };
        let mut tasks = Vec::new();
        for ready in frontier.ready() {
            request.open_tasks.insert(ready.index);
            // An HTTP request has a single task, a call. The request as JSON replaces the call's arguments in `right`.
            let right = match request.message.http.take() {
                Some(http) => serde_json::to_string(&http).unwrap_or_default(),
                None => ready.right,
            };
            tasks.push(TaskMessage {
                job: Job {
                    task: TaskId {
                        request: id,
                        index: ready.index,
                    },
                    operation: ready.operation,
                    expression: request.whole_expression.clone(),
                    left: ready.left,
                    right,
                },
                work_key: request.message.work_key,
                ready: now,
            });
        }

        if tasks.is_empty() {
            Progress::Waiting
        } else {
            Progress::Ready(tasks)
        }
    }

    /// Records the result of a task in its request, which may make further tasks ready.
    pub(super) fn fold_result(
        &mut self,
        task: TaskId,
        certified: CertifiedTask,
        output: Option<Arc<CallOutput>>,
    ) {
        let Some(request) = self
            .pending
            .get_mut(&task.request)
            .filter(|request| !request.is_answered)
        else {
            return;
        };
        request.open_tasks.remove(&task.index);
        let bytes = result_bytes(&certified) + output.as_deref().map_or(0, CallOutput::bytes);
        if let Some(CallOutput { response, log }) = output.map(Arc::unwrap_or_clone) {
            request.add_log(&certified.job, log);
            if certified.job.is_http() && matches!(certified.outcome, Outcome::Text(_)) {
                request.output.get_or_insert_default().response = response;
            }
        }
        request.bytes += bytes;
        self.bytes += bytes;
        if let Some(frontier) = &mut request.frontier {
            frontier.complete(task.index, certified.outcome.clone());
        }
        request.certified_tasks.insert(task.index, Box::new(certified));
    }

    pub(super) fn is_complete(&self, id: RequestId) -> bool {
        self.pending
            .get(&id)
            .is_some_and(|request| request.outcome().is_some())
    }

    /// Forces an outcome on a request, whatever its tasks give; false if the request is unknown or answered.
    pub(super) fn force_outcome(&mut self, id: RequestId, outcome: Outcome, detail: &str) -> bool {
        match self.pending.get_mut(&id) {
            Some(request) if !request.is_answered => {
                request.forced_outcome = Some((outcome, detail.to_owned()));
                true
            }
            Some(_) | None => false,
        }
    }

    /// Ends the request of a call that exceeded its time limit.
    pub(super) fn end_out_of_time(&mut self, done: &TaskDone, limit: std::time::Duration) {
        let id = done.job.task.request;
        let name = done.job.function_name().unwrap_or_default();
        let detail = format!(
            "`{name}` was stopped: it used {} CPU-seconds, or ran for four times as long; a longer `task_timeout` raises that limit",
            limit.as_secs_f64()
        );
        if self.force_outcome(id, Outcome::Error(Failure::Deadline), &detail)
            && let Some(request) = self.pending.get_mut(&id)
        {
            request.output.get_or_insert_default().out_of_time = Some(name.to_owned());
            if let Some(output) = &done.output {
                request.add_log(&done.job, output.log.clone());
            }
        }
    }

    /// Forgets a request whose answer is durable; returns the messages to delete.
    pub(super) fn finish(&mut self, id: RequestId) -> Option<Held> {
        let request = self.pending.remove(&id)?;
        self.task_count -= request.task_count();
        self.bytes -= request.bytes;
        if request.is_answered {
            self.unsent_bytes -= request.bytes;
        }
        if self.finished.insert(id, request.message.accepted).is_none() {
            self.finished_order.push_back(id);
        }
        while self.finished_order.len() > FINISHED_MAX {
            if let Some(old) = self.finished_order.pop_front() {
                self.finished.remove(&old);
            }
        }
        Some(request.held)
    }

    /// Returns the receipts whose lease ends by `expiring_by`, of the inbound and of the dead-letter queue, and records
    /// `new_lease_end` for them.
    pub(super) fn renew_leases(
        &mut self,
        expiring_by: Instant,
        new_lease_end: Instant,
    ) -> (Vec<Receipt>, Vec<Receipt>) {
        let mut inbound = Vec::new();
        let mut dead = Vec::new();
        for request in self.pending.values_mut() {
            inbound.extend(request.held.inbound.renew_leases(expiring_by, new_lease_end));
            dead.extend(request.held.dead.renew_leases(expiring_by, new_lease_end));
        }
        (inbound, dead)
    }
}

/// The variable size of a finished task.
fn result_bytes(task: &CertifiedTask) -> usize {
    let certificate = task.certificate.as_ref().map_or(0, String::len);
    let output = task.outcome.function_output().len();
    task.job.left.len() + task.job.right.len() + certificate + output
}

impl Request {
    fn new(message: RequestMessage, held: Held, dispatch: Dispatch) -> Self {
        let mut request = Self {
            bytes: message.expression.len()
                + message
                    .http
                    .as_ref()
                    .map_or(0, |http| HTTP_BYTE_WEIGHT * http.bytes()),
            message,
            held,
            frontier: None,
            whole_expression: None,
            open_tasks: BTreeSet::new(),
            certified_tasks: BTreeMap::new(),
            forced_outcome: None,
            output: None,
            is_answered: false,
        };

        match tally_expression::parse_with_calls(&request.message.expression) {
            Ok(expression) => {
                let mut dag = expression.dag().with_versions(&request.message.functions);
                if dispatch == Dispatch::Whole && request.message.functions.is_empty() {
                    dag = dag.into_single_task();
                    // The shortest text of the same tree is what is sent, stored and certified, however it was typed.
                    request.whole_expression = Some(expression.to_string());
                }
                request.frontier = Some(Frontier::new(dag));
            }
            Err(error) => {
                let detail = error
                    .diagnostics
                    .first()
                    .map(|diagnostic| diagnostic.message.clone());
                request.forced_outcome = Some((Outcome::Error(error.failure), detail.unwrap_or_default()));
            }
        }
        request
    }

    /// Keeps the log of a call, until those of the request's calls fill [`MAX_CALL_LOG_BYTES`].
    fn add_log(&mut self, job: &Job, text: String) {
        let Some(function) = job.function_name() else {
            return;
        };
        if text.is_empty() {
            return;
        }
        let logs = &mut self.output.get_or_insert_default().logs;
        let bytes: usize = logs.iter().map(|log| log.function.len() + log.text.len()).sum();
        if bytes < MAX_CALL_LOG_BYTES {
            let function = function.to_owned();
            logs.push(CallLog { function, text });
        }
    }

    fn task_count(&self) -> usize {
        self.frontier
            .as_ref()
            .map_or(0, |frontier| frontier.dag().tasks.len())
    }

    /// The outcome, once it is decided, with the explanation of a failure.
    fn outcome(&self) -> Option<(Outcome, Option<String>)> {
        if let Some((outcome, detail)) = &self.forced_outcome {
            return Some((outcome.clone(), Some(detail.clone())));
        }

        let outcome = self.frontier.as_ref()?.answer()?;
        // If a failed call caused the outcome, that call's message explains it.
        let detail = self
            .certified_tasks
            .values()
            .find_map(|task| match &task.outcome {
                Outcome::FailedCall(failure, detail) if outcome == Outcome::Error(*failure) => {
                    Some(detail.clone())
                }
                _ => None,
            });
        Some((outcome, detail))
    }

    fn take_answer(&mut self, now: Instant, outcome: Outcome, detail: Option<String>) -> AnswerMessage {
        AnswerMessage {
            id: self.message.id,
            outcome,
            tasks: std::mem::take(&mut self.certified_tasks)
                .into_values()
                .map(|task| *task)
                .collect(),
            accepted: self.message.accepted,
            folded: now,
            tag: self.message.tag.clone(),
            detail,
            output: self.output.take(),
        }
    }
}
