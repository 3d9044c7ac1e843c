//! Clients that ask for an answer, now or later.
//!
//! Calls about one request share one read of the store. Waiting clients are answered when any gateway stores the answer. When
//! their time is up, the store is read once more, in case the news of it is late.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tally_model::{AnswerMessage, Instant, RequestId, Versioned};

use super::interface::{CallId, GatewayCommand, Overload, Response};
use super::ledger::{Ledger, PendingCall, busy, respond_all};
use super::naming::{answer_key, belongs_to, request_key};
use crate::port::PortError;

/// The calls that wait for one answer.
#[derive(Debug, Default)]
struct Waiting {
    /// The waiting calls, and until when; a time in the past means that the answer is due now.
    waiters: BTreeMap<CallId, Instant>,
    is_read_in_flight: bool,
    /// A call has come since that read began.
    has_late_waiter: bool,
}

/// All calls that wait.
#[derive(Debug, Default)]
pub(crate) struct Readers {
    waiting: BTreeMap<RequestId, Waiting>,
    request_by_call: BTreeMap<CallId, RequestId>,
    deadlines: BTreeSet<(Instant, CallId)>,
}

impl Readers {
    /// How many calls wait.
    pub(crate) fn len(&self) -> usize {
        self.request_by_call.len()
    }

    /// The requests whose answers are awaited.
    pub(crate) fn ids(&self) -> impl Iterator<Item = RequestId> {
        self.waiting.keys().copied()
    }

    /// Whether a call waits for this answer.
    pub(crate) fn contains(&self, id: RequestId) -> bool {
        self.waiting.contains_key(&id)
    }

    /// Handles a call; `until` in the past means to answer at once.
    pub(crate) fn add_waiter(
        &mut self,
        now: Instant,
        call: CallId,
        id: RequestId,
        until: Instant,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        if let Some(answer) = ledger.recent_answers.get(id).cloned()
            && !ledger.may_be_superseded(now, &answer)
        {
            return respond_all([call], &Response::Answered { answer }, out);
        }
        if self.request_by_call.len() >= ledger.limits.connections {
            return respond_all([call], &busy(Overload::WaitingClients), out);
        }

        self.request_by_call.insert(call, id);
        let entry = self.waiting.entry(id).or_default();
        entry.waiters.insert(call, until);
        entry.has_late_waiter = true;
        if until > now {
            self.deadlines.insert((until, call));
            if ledger.pending.contains(id) {
                // The request is known and unanswered, so there is nothing to read yet.
                return;
            }
        }
        self.read_answer_unless_in_flight(id, ledger, out);
    }

    fn read_answer_unless_in_flight(
        &mut self,
        id: RequestId,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        if self
            .waiting
            .get(&id)
            .is_some_and(|entry| !entry.is_read_in_flight)
        {
            self.read_answer(id, ledger, out);
        }
    }

    fn read_answer(&mut self, id: RequestId, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        if let Some(entry) = self.waiting.get_mut(&id) {
            entry.is_read_in_flight = true;
            entry.has_late_waiter = false;
            ledger.read_key(answer_key(id), PendingCall::ReadAnswer(id), out);
        }
    }

    /// The store reported whether there is an answer.
    pub(crate) fn on_answer_read(
        &mut self,
        now: Instant,
        id: RequestId,
        result: Result<Option<Arc<AnswerMessage>>, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        match result {
            Ok(Some(answer)) if ledger.may_be_superseded(now, &answer) => {
                ledger.read_key(request_key(id), PendingCall::ReadRequestOfExpired(answer), out);
            }
            Ok(Some(answer)) => self.respond_to_waiters(id, &Response::Answered { answer }, out),
            Ok(None) if ledger.pending.contains(id) => self.respond_pending(now, id, out),
            Ok(None) if self.waiting.contains_key(&id) => {
                // Only the record tells an unanswered request of an earlier process from an unknown id.
                ledger.read_key(request_key(id), PendingCall::ReadRequest(id), out);
            }
            Ok(None) => {}
            Err(error) => {
                let response = ledger.count_error_as_unavailable(&error);
                self.respond_to_waiters(id, &response, out);
            }
        }
    }

    /// The store reported whether the request exists.
    pub(crate) fn on_request_read(
        &mut self,
        now: Instant,
        id: RequestId,
        result: Result<Option<Versioned>, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        match result {
            Ok(Some(_)) => self.respond_pending(now, id, out),
            Ok(None) => self.respond_to_waiters(id, &Response::Unknown { id }, out),
            Err(error) => {
                let response = ledger.count_error_as_unavailable(&error);
                self.respond_to_waiters(id, &response, out);
            }
        }
    }

    /// The store reported the record beside an expired answer, which is handed out only if it answers that record.
    pub(crate) fn on_request_of_expired_read(
        &mut self,
        now: Instant,
        answer: Arc<AnswerMessage>,
        result: Result<Option<Versioned>, PortError>,
        ledger: &mut Ledger,
        out: &mut Vec<GatewayCommand>,
    ) {
        let id = answer.id;
        if !matches!(&result, Ok(Some(record)) if belongs_to(record, answer.accepted)) {
            return self.on_request_read(now, id, result, ledger, out);
        }
        if self.waiting.get(&id).is_some_and(|entry| entry.has_late_waiter) {
            // That client may have used the key again since the record was read.
            return self.read_answer(id, ledger, out);
        }
        self.respond_to_waiters(id, &Response::Answered { answer }, out);
    }

    /// There is no answer yet: answers the calls whose time is up.
    fn respond_pending(&mut self, now: Instant, id: RequestId, out: &mut Vec<GatewayCommand>) {
        let Some(entry) = self.waiting.get_mut(&id) else {
            return;
        };
        entry.is_read_in_flight = false;
        let timed_out: Vec<CallId> = entry
            .waiters
            .iter()
            .filter(|(_, until)| **until <= now)
            .map(|(call, _)| *call)
            .collect();
        for call in &timed_out {
            entry.waiters.remove(call);
            self.request_by_call.remove(call);
        }
        if entry.waiters.is_empty() {
            self.waiting.remove(&id);
        }
        respond_all(timed_out, &Response::Pending { id }, out);
    }

    /// Answers all calls about a request.
    pub(crate) fn respond_to_waiters(
        &mut self,
        id: RequestId,
        response: &Response,
        out: &mut Vec<GatewayCommand>,
    ) {
        let Some(entry) = self.waiting.remove(&id) else {
            return;
        };
        for (call, until) in &entry.waiters {
            self.request_by_call.remove(call);
            self.deadlines.remove(&(*until, *call));
        }
        respond_all(entry.waiters.into_keys(), response, out);
    }

    /// The client went away.
    pub(crate) fn cancel(&mut self, call: CallId) {
        let Some(id) = self.request_by_call.remove(&call) else {
            return;
        };
        if let Some(entry) = self.waiting.get_mut(&id) {
            if let Some(until) = entry.waiters.remove(&call) {
                self.deadlines.remove(&(until, call));
            }
            // An entry stays until its read is back, so that a second one is never in flight.
            if entry.waiters.is_empty() && !entry.is_read_in_flight {
                self.waiting.remove(&id);
            }
        }
    }

    /// Ends the calls whose time is up, after one last read.
    pub(crate) fn wake(&mut self, now: Instant, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        while let Some((until, call)) = self.deadlines.first().copied() {
            if until > now {
                return;
            }
            self.deadlines.pop_first();
            if let Some(id) = self.request_by_call.get(&call).copied() {
                self.read_answer_unless_in_flight(id, ledger, out);
            }
        }
    }

    /// When the next wait is over.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(until, _)| *until)
    }
}
