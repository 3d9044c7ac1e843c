//! Accepts a submission: stores its record, then sends its message to the scheduler's queue `inbound`, then answers
//! 202.
//!
//! The record goes first because it decides which body an id belongs to. If the message went first, it could be executed although
//! the client then gets 409. Messages are sent in batches: while enough sends are in flight, the next batch accumulates. Where one
//! backend holds both store and queue, record and message are one write ([`Admission::enable_atomic_writes`]).
//!
//! A retry with the same idempotency key has the same id, so it finds the record of the first attempt.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tally_consensus::mutant::{self, Mutant};
use tally_model::{
    AnswerMessage, Entry, Instant, Precondition, Put, QueueName, RequestId, RequestMessage, Versioned,
};

use super::interface::{CallId, GatewayCommand, Overload, Response, Submission};
use super::ledger::{Ledger, Pending, PendingCall, RETRY_AFTER, backoff, busy, respond_all};
use super::naming::{
    RequestRecord, answer_key, body_digest, default_work_key, is_same_client, request_key, text_digest,
};
use crate::port::{PortCommand, PortError};

/// The most messages in one send.
const BATCH_SIZE: usize = 256;
/// Sends in flight at once. The store confirms records in groups, and the queue's client can put the messages of a group into one
/// call only if it gets them all.
const MAX_CONCURRENT_SENDS: usize = 16;
/// Attempts at a send before the client is notified that the outcome is unknown.
const MAX_SEND_ATTEMPTS: u32 = 3;
/// The limit on concurrent lookups for submissions that cannot be admitted now.
const MAX_LOOKUPS: usize = 1024;

/// The stage of a submission, which decides where it is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Not counted here: the store is asked whether it was accepted before.
    LookingUp,
    /// Counted in [`Admission::unsent`]: its record is being written.
    WritingRecord,
    /// Counted in [`Ledger::pending`]: its message is being sent.
    Sending,
}

/// A submission that is being accepted.
#[derive(Debug)]
struct Admitting {
    /// The digest of its body, which tells a retry from another request with the same idempotency key.
    digest: String,
    message: RequestMessage,
    has_idempotency_key: bool,
    /// The clients that wait for the response; a repeated submission joins the first.
    calls: Vec<CallId>,
    stage: Stage,
    /// Set if it calls an unknown or ambiguous function. This is the response, unless the request was accepted earlier.
    refusal: Option<Response>,
    /// Its answer came before the store confirmed its record.
    was_answered_early: bool,
    /// Whether an earlier gateway process accepted it, so that it was counted in [`Ledger::inherited_requests`] until this
    /// retry.
    was_inherited: bool,
    failed_sends: u32,
}

/// The response when an idempotency key was already used for another request.
const fn key_conflict(same_expression: bool) -> Response {
    if same_expression {
        Response::OtherHeaders
    } else {
        Response::Conflict
    }
}

/// All submissions that are being accepted.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    admitting: BTreeMap<RequestId, Admitting>,
    /// The submissions in `admitting` that are in [`Stage::WritingRecord`].
    unsent: Pending,
    /// Lookups in flight for submissions that cannot be admitted now.
    lookups_in_flight: usize,
    /// The requests whose record is stored and whose message waits to be sent.
    outbox: VecDeque<RequestId>,
    sends_in_flight: usize,
    send_retries: BTreeSet<(Instant, RequestId)>,
    atomic_writes: bool,
}

impl Admission {
    /// Handles a submission whose expression is valid.
    pub(crate) fn submit(
        &mut self,
        now: Instant,
        id: RequestId,
        submission: Submission,
        refusal: Option<Response>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let digest = body_digest(&submission);
        let call = submission.call;

        if let Some(admitting) = self.admitting.get_mut(&id) {
            if admitting.digest == digest
                && is_same_client(id, admitting.message.http.as_deref(), submission.http.as_deref())
            {
                admitting.calls.push(call);
            } else {
                let same_expression = admitting.message.expression == submission.expression;
                respond_all([call], &key_conflict(same_expression), out);
            }
            return;
        }
        if ledger.removals_in_flight.contains(&id) {
            let unavailable = Response::Unavailable {
                retry_after: RETRY_AFTER,
                message:
                    "an earlier request of this Idempotency-Key is just being forgotten; try again with it"
                        .into(),
            };
            return respond_all([call], &unavailable, out);
        }

        let message = RequestMessage {
            id,
            expression: submission.expression,
            accepted: now,
            work_key: submission.work_key.unwrap_or(default_work_key(id)),
            tag: submission.tag,
            functions: submission.functions,
            http: submission.http,
        };
        let has_idempotency_key = submission.key.is_some();
        let overload = self.overload(message.bytes(), ledger);
        if let Some(overload) = overload
            && let Some(response) = self.overload_response(overload, id, has_idempotency_key, ledger)
        {
            return respond_all([call], &response, out);
        }

        let can_admit_now = overload.is_none() && refusal.is_none();
        let admitting = Admitting {
            digest,
            message,
            has_idempotency_key,
            calls: vec![call],
            stage: Stage::LookingUp,
            refusal,
            was_answered_early: false,
            was_inherited: false,
            failed_sends: 0,
        };
        self.admitting.insert(id, admitting);

        if can_admit_now {
            self.write_record(id, ledger, out);
        } else {
            self.look_up_record(id, ledger, out);
        }
    }

    /// Writes the record, which shows whether the request is new.
    fn write_record(&mut self, id: RequestId, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        let Some(admitting) = self.admitting.get_mut(&id) else {
            return;
        };
        admitting.stage = Stage::WritingRecord;
        self.unsent.insert(&admitting.message);
        let record = RequestRecord {
            digest: admitting.digest.clone(),
            text: Some(text_digest(&admitting.message.expression)),
            accepted: admitting.message.accepted,
            functions: admitting.message.functions.clone(),
            // Only a request with an idempotency key can be retried, and the retry brings the body again.
            http: match &admitting.message.http {
                Some(http) if admitting.has_idempotency_key => Some(http.with_body(Vec::new())),
                Some(_) | None => None,
            },
        };

        let key = request_key(id);
        let value = to_json(&record);
        let command = if self.atomic_writes {
            PortCommand::PutAndSend {
                token: ledger.register_call(PendingCall::RecordAndSend(id)),
                entry: Entry {
                    key,
                    value,
                    queue: QueueName::Inbound,
                    body: to_json(&admitting.message),
                },
            }
        } else {
            PortCommand::Put {
                token: ledger.register_call(PendingCall::WriteRecord(id)),
                key,
                value,
                when: Precondition::Absent,
            }
        };
        out.push(GatewayCommand::Port(command));

        if self.atomic_writes && mutant::is(Mutant::AckBeforeDurable) {
            self.respond_and_remove(id, &Response::Accepted { id }, out);
        }
    }

    /// Writes record and message in one call from now on.
    pub(crate) const fn enable_atomic_writes(&mut self) {
        self.atomic_writes = true;
    }

    /// A request was answered. True if it is still being accepted and not counted as pending: a message may be received,
    /// and answered, before its acceptance is confirmed.
    pub(crate) fn mark_answered(&mut self, id: RequestId) -> bool {
        match self.admitting.get_mut(&id) {
            Some(admitting) if admitting.stage == Stage::WritingRecord => {
                admitting.was_answered_early = true;
                true
            }
            _ => false,
        }
    }

    /// Handles the result of writing record and message.
    pub(crate) fn on_put_and_send(
        &mut self,
        id: RequestId,
        result: Result<Put, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        if !matches!(result, Ok(Put::Written(_))) {
            return self.on_record_written(id, result, ledger, out);
        }
        ledger.gauge.accepted += 1;
        if let Some(admitting) = self.admitting.get(&id)
            && !admitting.was_answered_early
        {
            ledger.pending.insert(&admitting.message);
        }
        self.respond_and_remove(id, &Response::Accepted { id }, out);
    }

    /// Handles the result of writing the record.
    pub(crate) fn on_record_written(
        &mut self,
        id: RequestId,
        result: Result<Put, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        match result {
            Ok(Put::Written(_)) => self.enqueue(id, ledger, out),
            Ok(Put::Refused(earlier)) => self.on_existing_record(id, earlier, ledger, out),
            Err(error) => {
                let response = ledger.count_error_as_unavailable(&error);
                self.respond_and_remove(id, &response, out);
            }
        }
    }

    fn enqueue(&mut self, id: RequestId, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        if let Some(admitting) = self.admitting.get_mut(&id) {
            // Count it as pending before its answer can arrive.
            self.unsent.remove(id);
            admitting.stage = Stage::Sending;
            // A retry at another gateway may have been answered already, and no second answer would be announced.
            let accepted = admitting.message.accepted;
            if !ledger.has_peers || ledger.cached_answer(id, accepted).is_none() {
                ledger.pending.insert(&admitting.message);
            }
        }
        self.outbox.push_back(id);
        self.flush(ledger, out);
    }

    /// Sends queued messages while fewer than `MAX_CONCURRENT_SENDS` sends are in flight.
    fn flush(&mut self, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        while self.sends_in_flight < MAX_CONCURRENT_SENDS && !self.outbox.is_empty() {
            let mut ids = Vec::new();
            let mut bodies = Vec::new();
            while ids.len() < BATCH_SIZE {
                let Some(id) = self.outbox.pop_front() else {
                    break;
                };
                let Some(admitting) = self.admitting.get(&id) else {
                    continue;
                };
                bodies.push(to_json(&admitting.message));
                ids.push(id);
            }
            if ids.is_empty() {
                return;
            }

            if mutant::is(Mutant::AckBeforeDurable) {
                for &id in &ids {
                    self.respond_and_remove(id, &Response::Accepted { id }, out);
                }
            }
            self.sends_in_flight += 1;
            out.push(GatewayCommand::Port(PortCommand::Send {
                token: ledger.register_call(PendingCall::Send(ids)),
                queue: QueueName::Inbound,
                bodies,
            }));
        }
    }

    /// Handles the result of sending a batch.
    pub(crate) fn on_sent(
        &mut self,
        now: Instant,
        ids: Vec<RequestId>,
        result: Result<(), PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        self.sends_in_flight = self.sends_in_flight.saturating_sub(1);
        match result {
            Ok(()) => {
                for id in ids {
                    ledger.gauge.accepted += 1;
                    self.respond_and_remove(id, &Response::Accepted { id }, out);
                }
            }
            Err(error) => {
                let response = ledger.count_error_as_unavailable(&error);
                for id in ids {
                    self.retry_or_fail(now, id, error.transient, &response, ledger, out);
                }
            }
        }
        self.flush(ledger, out);
    }

    /// Schedules another attempt after a failed send, or gives up and responds with `failure`.
    fn retry_or_fail(
        &mut self,
        now: Instant,
        id: RequestId,
        is_transient: bool,
        failure: &Response,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let Some(admitting) = self.admitting.get_mut(&id) else {
            return;
        };
        admitting.failed_sends += 1;
        if is_transient && admitting.failed_sends < MAX_SEND_ATTEMPTS {
            self.send_retries
                .insert((now + backoff(admitting.failed_sends), id));
            return;
        }

        let was_pending = ledger.pending.remove(id);
        if was_pending && admitting.was_inherited {
            // The message of the earlier process may still be queued, so the request counts as inherited again.
            ledger.inherited_requests += 1;
        }
        self.respond_and_remove(id, failure, out);
    }

    fn respond_and_remove(&mut self, id: RequestId, response: &Response, out: &mut Vec<GatewayCommand>) {
        if let Some(admitting) = self.admitting.remove(&id) {
            self.unsent.remove(id);
            respond_all(admitting.calls, response, out);
        }
    }

    /// Retries failed sends.
    pub(crate) fn wake(&mut self, now: Instant, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        while let Some((at, id)) = self.send_retries.first().copied() {
            if at > now {
                break;
            }
            self.send_retries.pop_first();
            self.outbox.push_back(id);
        }
        self.flush(ledger, out);
    }

    /// When [`Admission::wake`] is next due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.send_retries.first().map(|(at, _)| *at)
    }

    /// Whether a request with this id is being accepted.
    pub(crate) fn contains(&self, id: RequestId) -> bool {
        self.admitting.contains_key(&id)
    }

    /// The requests that are being accepted.
    pub(crate) fn ids(&self) -> impl Iterator<Item = RequestId> {
        self.admitting.keys().copied()
    }

    /// Requests that are being accepted and not counted as pending.
    pub(crate) fn unsent(&self) -> usize {
        self.unsent.len()
    }

    /// Why there is no room for a new request of so many bytes, if there is none. Of requests that an earlier process accepted
    /// only the number is known, not the size.
    fn overload(&self, bytes: usize, ledger: &Ledger) -> Option<Overload> {
        let limits = &ledger.limits;
        let request_bytes = ledger.pending.bytes() + self.unsent.bytes() + bytes;
        let unanswered = ledger.pending.len() + self.unsent.len();
        if let Some(space) = ledger.gauge.space
            && ledger.budget.is_spent(space, unanswered, request_bytes)
        {
            return Some(Overload::StoredAnswers {
                budget_bytes: space.budget_bytes(),
                retention: ledger.timing.retention,
            });
        }
        let is_full = ledger.unfinished_count() + self.unsent.len() >= limits.pending
            || request_bytes > limits.pending_bytes;
        is_full.then_some(Overload::PendingRequests)
    }

    fn bytes_of(&self, id: RequestId) -> usize {
        let admitting = self.admitting.get(&id);
        admitting.map_or(0, |admitting| admitting.message.bytes())
    }

    /// The immediate response to a submission for which there is no room; `None` if the store must be asked first. Requests
    /// that are known here can always be asked about, since their number is limited.
    fn overload_response(
        &self,
        overload: Overload,
        id: RequestId,
        has_idempotency_key: bool,
        ledger: &Ledger,
    ) -> Option<Response> {
        if ledger.pending.contains(id) || ledger.recent_answers.get(id).is_some() {
            None
        } else if !has_idempotency_key {
            Some(busy(overload))
        } else if self.lookups_in_flight >= MAX_LOOKUPS {
            // It may have been accepted before, so it cannot be called refused.
            Some(Response::Unavailable {
                retry_after: RETRY_AFTER,
                message: "too many requests have no outcome yet, and whether this one was accepted before cannot be looked up \
                          now; try again with the same Idempotency-Key"
                    .into(),
            })
        } else {
            None
        }
    }

    /// Asks the store whether a request for which there is no room was accepted before.
    fn look_up_record(&mut self, id: RequestId, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        self.lookups_in_flight += 1;
        ledger.read_key(request_key(id), PendingCall::LookUpRecord(id), out);
    }

    /// Handles the lookup that tells whether a request that cannot be admitted now was accepted earlier.
    pub(crate) fn on_record_lookup(
        &mut self,
        id: RequestId,
        result: Result<Option<Versioned>, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        self.lookups_in_flight -= 1;
        if result == Ok(None)
            && let Some(refusal) = self
                .admitting
                .get_mut(&id)
                .and_then(|admitting| admitting.refusal.take())
        {
            return self.respond_and_remove(id, &refusal, out);
        }

        match result {
            Ok(Some(earlier)) => self.on_existing_record(id, Some(earlier), ledger, out),
            Ok(None) => match self.overload(self.bytes_of(id), ledger) {
                Some(overload) => self.respond_and_remove(id, &busy(overload), out),
                None => self.write_record(id, ledger, out),
            },
            Err(error) => {
                let response = ledger.count_error_as_unavailable(&error);
                self.respond_and_remove(id, &response, out);
            }
        }
    }

    /// Handles an id that already has a record, of the same request or of another one.
    fn on_existing_record(
        &mut self,
        id: RequestId,
        earlier: Option<Versioned>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let Some(admitting) = self.admitting.get_mut(&id) else {
            return;
        };
        if admitting.stage == Stage::WritingRecord {
            self.unsent.remove(id);
            admitting.stage = Stage::LookingUp;
            if std::mem::take(&mut admitting.was_answered_early) {
                // The answer that arrived meanwhile belongs to the submission that an earlier process accepted.
                ledger.inherited_requests = ledger.inherited_requests.saturating_sub(1);
            }
        }

        let record = earlier.and_then(|stored| serde_json::from_str::<RequestRecord>(&stored.value).ok());
        let Some(record) = record else {
            let error = PortError {
                transient: true,
                message: "the record of the request changed meanwhile".into(),
            };
            let response = ledger.count_error_as_unavailable(&error);
            return self.respond_and_remove(id, &response, out);
        };
        if record.digest != admitting.digest
            || !is_same_client(id, record.http.as_ref(), admitting.message.http.as_deref())
        {
            let same_expression = record.text == Some(text_digest(&admitting.message.expression));
            return self.respond_and_remove(id, &key_conflict(same_expression), out);
        }

        // This is a retry. It must run with the time, function versions and headers of the first attempt.
        admitting.message.accepted = record.accepted;
        admitting.message.functions = record.functions;
        if let (Some(http), Some(first)) = (&mut admitting.message.http, record.http) {
            let body = std::mem::take(&mut http.body);
            **http = first.with_body(body);
        }
        if let Some(answer) = ledger.cached_answer(id, record.accepted) {
            self.respond_and_remove(id, &Response::Answered { answer }, out);
        } else if ledger.is_pending(id, record.accepted) {
            self.respond_and_remove(id, &Response::Accepted { id }, out);
        } else {
            ledger.read_key(answer_key(id), PendingCall::LookUpAnswer(id), out);
        }
    }

    /// Handles the lookup of whether a request that was submitted before has an answer. If not, an earlier process may have
    /// died between record and message, so the message is sent (again): a second copy is harmless, a missing one is not.
    pub(crate) fn on_answer_lookup(
        &mut self,
        id: RequestId,
        result: Result<Option<Arc<AnswerMessage>>, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let Some(admitting) = self.admitting.get_mut(&id) else {
            return;
        };

        // The answer may have been stored since the query.
        let accepted = admitting.message.accepted;
        let cached_answer = ledger.cached_answer(id, accepted);
        match result.map(|stored| cached_answer.or(stored)) {
            // An answer with an earlier acceptance time belongs to a previous use of the key, and is ignored.
            Ok(Some(answer)) if accepted <= answer.accepted => {
                self.respond_and_remove(id, &Response::Answered { answer }, out);
            }
            Ok(_) => {
                if ledger.started_at.is_some_and(|started| accepted < started)
                    && ledger.inherited_requests > 0
                {
                    // An earlier process accepted it. `enqueue` counts it as pending, and it must not count twice.
                    ledger.inherited_requests -= 1;
                    admitting.was_inherited = true;
                }
                self.enqueue(id, ledger, out);
            }
            Err(error) => {
                let response = ledger.count_error_as_unavailable(&error);
                self.respond_and_remove(id, &response, out);
            }
        }
    }
}

/// These records always serialise: their maps have text keys, and they have no floats.
fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}
