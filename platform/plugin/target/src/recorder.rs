//! Matches requests with their answers, and writes each request to the record when it is finished.
//!
//! An answer may arrive before the 202 that tells the request's id, because it comes on a separate stream.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use tally_clients::{SendError, Sent};
use tally_model::{AnswerMessage, Outcome, RequestId};
use tally_platform_history::PlatformWriter as _;
use tally_platform_history::{AnswerMasker, Operation, Read, RequestOutcome, Sight, Stray};
use tally_trial::SharedWriter;

use super::fault::Impact;
use super::gateway::Answer;
use super::request_ids::{Ids, Reservoir};

#[cfg(test)]
pub(super) mod tests;

/// The most answers kept while their 202 has not arrived; others are dropped and read again later. With certificates, each
/// has a few KiB.
const MAX_EARLY_ANSWERS: usize = 8_192;
/// The most answers kept for one id; two different ones are enough to prove a conflict.
const MAX_EARLY_ANSWERS_PER_ID: usize = 4;

/// What is known of a request before it is sent.
#[derive(Clone, Debug)]
pub(crate) struct PlannedRequest {
    /// The index of its load in the experiment.
    pub(super) load: u16,
    pub(super) expression: String,
    /// Selects its random service time.
    pub(super) work_key: u64,
    /// Who sends it, if agents do.
    pub(super) agent: u32,
}

/// Maps a request number to its planned request.
pub(crate) type Lookup = Box<dyn Fn(u64) -> Option<PlannedRequest> + Send>;

struct RequestTable {
    writer: SharedWriter,
    lookup: Lookup,
    /// Requests that were sent and are not finished.
    open: HashMap<u64, Operation>,
    /// The ids that the gateway has assigned.
    ids: Ids,
    /// Answers that came before their 202, each with its time of arrival in nanoseconds, in that order.
    early_answers: HashMap<RequestId, Vec<(u64, AnswerMessage)>>,
    /// Collects the requests for the fault log; `None` in a trial without faults.
    impact: Option<Impact>,
    /// Masks whatever is written; `None` in a trial without secrets.
    masker: Option<AnswerMasker>,
    /// A sample of the answered requests, which are read again at the end.
    answered_sample: Reservoir,
    counts: Counts,
}

/// The trial's request counts so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) sent: u64,
    pub(super) accepted: u64,
    pub(super) answered: u64,
    pub(super) refused: u64,
}

/// The recorder of one trial, shared by all threads that send and receive.
pub(crate) struct Recorder {
    table: Mutex<RequestTable>,
}

impl Recorder {
    /// Writes into `writer`. If there are faults, `impact` gets the requests too.
    pub(crate) fn new(writer: SharedWriter, lookup: Lookup, impact: Option<Impact>) -> Self {
        let table = RequestTable {
            writer,
            lookup,
            open: HashMap::new(),
            ids: Ids::default(),
            early_answers: HashMap::new(),
            impact,
            masker: None,
            answered_sample: Reservoir::default(),
            counts: Counts::default(),
        };
        Self {
            table: Mutex::new(table),
        }
    }

    /// Passes all requests and outcomes through `masker`.
    pub(crate) fn with_masker(self, masker: Option<AnswerMasker>) -> Self {
        self.with_table(|table| table.masker = masker);
        self
    }

    pub(super) fn take_masker(&self) -> Option<AnswerMasker> {
        self.with_table(|table| table.masker.take())
    }

    fn with_table<T>(&self, act: impl FnOnce(&mut RequestTable) -> T) -> T {
        act(&mut self.table.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Records that the generator has finished a request.
    pub(crate) fn record_sent(&self, sent: &Sent) {
        self.with_table(|table| table.record_sent(sent));
    }

    /// An answer arrived on the stream.
    pub(crate) fn record_delivery(&self, answer: &Answer) {
        if let Ok(message) = serde_json::from_slice::<AnswerMessage>(&answer.json) {
            self.with_table(|table| table.record_answer(answer.at_ns, message, Sight::Delivery));
        }
    }

    /// Records an answer that was read by its id.
    pub(super) fn record_read(&self, at: u64, message: AnswerMessage) {
        self.with_table(|table| table.record_answer(at, message, Sight::Read));
    }

    /// Records that the platform no longer knows an answer that it gave before.
    pub(super) fn record_vanished(&self, n: u64, at: u64) {
        self.with_table(|table| {
            let read = Read {
                n,
                at,
                sight: Sight::Read,
                outcome: None,
                folded: None,
            };
            table.writer.write(|writer| writer.read(read));
        });
    }

    /// Accepted requests without an answer.
    pub(super) fn outstanding(&self) -> Vec<RequestId> {
        self.with_table(|table| table.open.values().filter_map(|operation| operation.id).collect())
    }

    /// Visits those of the `pending` requests that still have no answer.
    pub(super) fn for_each_open(&self, pending: &[RequestId], mut visit: impl FnMut(&mut Operation)) {
        self.with_table(|table| {
            for id in pending {
                let n = table.ids.get(*id).map(u64::from);
                if let Some(operation) = n.and_then(|n| table.open.get_mut(&n)) {
                    visit(operation);
                }
            }
        });
    }

    /// Requests with an unknown outcome: sent, and no response came.
    pub(super) fn unresolved(&self) -> Vec<(u64, PlannedRequest)> {
        self.with_table(|table| {
            let unknown = table.open.values().filter(|operation| operation.id.is_none());
            let mut unknown: Vec<u64> = unknown.map(|operation| operation.n).collect();
            unknown.sort_unstable();
            unknown
                .into_iter()
                .filter_map(|n| Some((n, (table.lookup)(n)?)))
                .collect()
        })
    }

    /// A request whose acceptance was unknown was sent again under its key: it has an id, or it was refused.
    pub(super) fn record_resubmission(&self, n: u64, id: Option<RequestId>, status: u16) {
        self.with_table(|table| {
            let Some(mut operation) = table.open.remove(&n) else {
                return;
            };
            operation.attempts += 1;
            operation.status = status;
            match id {
                Some(id) => {
                    operation.id = Some(id);
                    operation.accepted = true;
                    table.counts.accepted += 1;
                    table.track_accepted(id, operation);
                }
                None => {
                    operation.fate = RequestOutcome::Fail;
                    table.counts.refused += 1;
                    table.write_finished(operation);
                }
            }
        });
    }

    /// A sample of the answered requests, to be read again.
    pub(super) fn answered_sample(&self) -> Vec<(u64, RequestId)> {
        self.with_table(|table| table.answered_sample.sorted())
    }

    pub(super) fn counts(&self) -> Counts {
        self.with_table(|table| table.counts)
    }

    pub(super) fn take_impact(&self) -> Option<Impact> {
        self.with_table(|table| table.impact.take())
    }

    /// Records the requests that are unfinished.
    pub(crate) fn finish(&self) {
        self.with_table(|table| {
            let mut unfinished: Vec<Operation> = std::mem::take(&mut table.open).into_values().collect();
            unfinished.sort_by_key(|operation| operation.n);
            for operation in unfinished {
                table.write_finished(operation);
            }
            table.write_strays();
        });
    }
}

impl RequestTable {
    fn record_sent(&mut self, sent: &Sent) {
        // The load and the expression are looked up in the plan when the line is written, which saves memory.
        let mut operation = Operation::planned(sent.n, 0, "", sent.intended_ns);
        operation.sent = sent.sent_ns;
        operation.attempts = u32::from(sent.attempts);
        operation.status = sent.status;
        let id = sent.id.map(RequestId);
        operation.id = id;
        if sent.error.is_none() {
            operation.first_byte = Some(sent.first_byte_ns);
        }
        let (outcome, reason) = classify(sent);
        operation.fate = outcome;
        operation.reason = reason.map(str::to_owned);
        operation.accepted = matches!(sent.status, 200 | 202) && id.is_some();
        self.counts.sent += u64::from(sent.sent_ns.is_some());
        self.counts.accepted += u64::from(operation.accepted);
        self.counts.refused += u64::from(outcome == RequestOutcome::Fail && sent.sent_ns.is_some());
        if operation.accepted
            && let Some(id) = id
        {
            self.track_accepted(id, operation);
            return;
        }
        match outcome {
            // Sending it again under its key shows whether it was accepted.
            RequestOutcome::Unknown => drop(self.open.insert(sent.n, operation)),
            RequestOutcome::Fail | RequestOutcome::Ok => self.write_finished(operation),
        }
    }

    /// Records an accepted request, whose answer may have come before.
    fn track_accepted(&mut self, id: RequestId, operation: Operation) {
        self.ids.insert(id, operation.n as u32);
        self.open.insert(operation.n, operation);
        for (at, message) in self.early_answers.remove(&id).unwrap_or_default() {
            self.record_answer(at, message, Sight::Delivery);
        }
    }

    /// Completes the open request that `message` answers. An answer with an unknown id is kept for its 202; one to a finished
    /// request is recorded as a later read.
    fn record_answer(&mut self, at: u64, message: AnswerMessage, sight: Sight) {
        let Some(n) = self.ids.get(message.id).map(u64::from) else {
            let copy_count = self.early_answers.get(&message.id).map_or(0, Vec::len);
            if self.early_answers.len() < MAX_EARLY_ANSWERS && copy_count < MAX_EARLY_ANSWERS_PER_ID {
                self.early_answers
                    .entry(message.id)
                    .or_default()
                    .push((at, message));
            }
            return;
        };
        // When the platform computed the final answer.
        let folded = Some(message.folded.as_nanos());
        let Some(mut operation) = self.open.remove(&n) else {
            let read = Read {
                n,
                at,
                sight,
                outcome: Some(self.masked(message.outcome)),
                folded,
            };
            self.writer.write(|writer| writer.read(read));
            return;
        };
        operation.done = Some(at);
        operation.fate = RequestOutcome::Ok;
        operation.folded = folded;
        operation.reason = if matches!(message.outcome, Outcome::Error(_)) {
            message.detail
        } else {
            None
        };
        operation.outcome = Some(message.outcome);
        operation.tasks = message.tasks;
        self.answered_sample.offer((n, message.id));
        self.write_finished(operation);
    }

    /// Records answers whose 202 never came; their requests are unknown.
    fn write_strays(&mut self) {
        let mut early_answers: Vec<_> = std::mem::take(&mut self.early_answers).into_iter().collect();
        early_answers.sort_by_key(|(id, _)| *id);
        for (id, copies) in early_answers {
            for (at, message) in copies {
                let outcome = self.masked(message.outcome);
                self.writer
                    .write(|writer| writer.stray(Stray { id, at, outcome }));
            }
        }
    }

    fn write_finished(&mut self, mut operation: Operation) {
        let Some(planned) = (self.lookup)(operation.n) else {
            return;
        };
        operation.load = planned.load;
        operation.expression = planned.expression;
        self.counts.answered += u64::from(operation.done.is_some());
        if let Some(impact) = &mut self.impact {
            impact.add(&operation);
        }
        if let Some(masker) = &mut self.masker {
            masker.mask_operation(&mut operation);
        }
        self.writer.write(|writer| writer.operation(operation));
    }

    fn masked(&self, mut outcome: Outcome) -> Outcome {
        if let Some(masker) = &self.masker {
            masker.mask_outcome(&mut outcome);
        }
        outcome
    }
}

/// What the client knows after the last attempt.
fn classify(sent: &Sent) -> (RequestOutcome, Option<&'static str>) {
    match (sent.error, sent.status) {
        (Some(SendError::NeverSent), _) => (RequestOutcome::Fail, Some("never sent")),
        (Some(SendError::Refused), _) => (RequestOutcome::Fail, Some("no attempt reached the platform")),
        (Some(SendError::Unknown), _) => (RequestOutcome::Unknown, Some("sent, and no response came")),
        // Accepted; the outcome is known only when the answer arrives.
        (None, 200 | 202) => (RequestOutcome::Unknown, None),
        // The platform itself reports that the outcome of the request is unknown.
        (None, 503) => (RequestOutcome::Unknown, Some("unavailable")),
        (None, 429) => (RequestOutcome::Fail, Some("busy")),
        (None, _) => (RequestOutcome::Fail, Some("refused")),
    }
}
