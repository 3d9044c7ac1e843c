//! Learns of the answers that other gateways store, so that any gateway can serve any client.
//!
//! All gateways receive from `outbound`, so an answer seldom reaches the one whose client waits for it. Each therefore
//! follows `answer/` in the store. If its watch has missed changes, it reads the answers that it awaits (see
//! [`CatchUp`]).

use std::collections::BTreeSet;
use std::sync::Arc;

use tally_model::{AnswerMessage, Change, Instant, RequestId, Versioned};

use super::Gateway;
use super::interface::GatewayCommand;
use super::ledger::{Ledger, PendingCall, RETRY_AFTER};
use super::naming::{ANSWER_PREFIX, answer_key, request_key};
use crate::port::PortError;

/// The most requests that are caught up on at once, which leaves the store to new ones too.
const MAX_READS: usize = 32;

/// The requests whose answers may have been missed.
#[derive(Debug, Default)]
pub(super) struct CatchUp {
    unread: BTreeSet<RequestId>,
    reads_in_flight: usize,
    paused_until: Instant,
    /// Whether the watch has reported its start, which looks as if it had missed changes.
    has_watch_started: bool,
}

impl CatchUp {
    /// Starts the reads that are due.
    pub(super) fn poll(&mut self, now: Instant, ledger: &mut Ledger, out: &mut Vec<GatewayCommand>) {
        while self.deadline().is_some_and(|at| at <= now)
            && let Some(id) = self.unread.pop_first()
        {
            self.reads_in_flight += 1;
            ledger.read_key(answer_key(id), PendingCall::CatchUpAnswer(id), out);
        }
    }

    /// When [`CatchUp::poll`] is next due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.unread.is_empty() && self.reads_in_flight < MAX_READS).then_some(self.paused_until)
    }

    fn retry(&mut self, now: Instant, id: RequestId, ledger: &mut Ledger) {
        ledger.gauge.port_errors += 1;
        self.unread.insert(id);
        self.paused_until = now + RETRY_AFTER;
    }
}

impl Gateway {
    /// Handles what the watch reports, this gateway's own writes included.
    pub(super) fn on_answers_changed(
        &mut self,
        now: Instant,
        changes: Vec<Change>,
        out: &mut Vec<GatewayCommand>,
    ) {
        if changes.is_empty() {
            return self.on_gap(now);
        }
        for change in changes {
            let Some(Ok(id)) = change
                .key
                .strip_prefix(ANSWER_PREFIX)
                .map(str::parse::<RequestId>)
            else {
                continue;
            };
            if let Some(stored) = change.value {
                self.ledger.budget.on_answer_stored(stored.value.len());
                self.on_answer_found(now, id, &stored, out);
            } else if self.ledger.pending.contains(id) {
                // Either the watch skipped the answer, or the key is in use again.
                self.catch_up.unread.insert(id);
            }
        }
    }

    fn on_gap(&mut self, now: Instant) {
        let unanswered = self.ledger.pending.ids().chain(self.admission.ids());
        self.catch_up.unread.extend(unanswered.chain(self.readers.ids()));
        self.retention.add_untracked(now, &self.ledger);
        if std::mem::replace(&mut self.catch_up.has_watch_started, true) {
            // Their ids are unknown, so a missed answer would leave one counted for ever.
            self.ledger.inherited_requests = 0;
        }
    }

    /// Announces a stored answer, unless that has happened or the collector is about to.
    fn on_answer_found(
        &mut self,
        now: Instant,
        id: RequestId,
        stored: &Versioned,
        out: &mut Vec<GatewayCommand>,
    ) {
        if self.collector.holds(id) {
            return;
        }
        let Ok(answer) = serde_json::from_str::<AnswerMessage>(&stored.value) else {
            return;
        };
        let is_pending = self.ledger.is_pending(id, answer.accepted);
        // Discarding its body rewrites an answer that was announced long ago.
        let is_rewrite = answer.is_discarded() && !is_pending && !self.readers.contains(id);
        if is_rewrite || self.ledger.cached_answer(id, answer.accepted).is_some() {
            return;
        }

        self.retention.add_untracked(now, &self.ledger);
        if !self.ledger.may_be_superseded(now, &answer) {
            self.announce(&Arc::new(answer), out);
        } else if is_pending {
            self.ledger.pending.remove(id);
        }
    }

    pub(super) fn on_catch_up_answer(
        &mut self,
        now: Instant,
        id: RequestId,
        result: Result<Option<Versioned>, PortError>,
        out: &mut Vec<GatewayCommand>,
    ) {
        match result {
            Ok(Some(stored)) => self.on_answer_found(now, id, &stored, out),
            Ok(None) if self.ledger.pending.contains(id) => {
                return self
                    .ledger
                    .read_key(request_key(id), PendingCall::CatchUpRecord(id), out);
            }
            Ok(None) => {}
            Err(_) => self.catch_up.retry(now, id, &mut self.ledger),
        }
        self.catch_up.reads_in_flight -= 1;
    }

    pub(super) fn on_catch_up_record(
        &mut self,
        now: Instant,
        id: RequestId,
        result: Result<Option<Versioned>, PortError>,
    ) {
        match result {
            Ok(Some(_)) => {}
            // Only an expired answer takes its record with it.
            Ok(None) => drop(self.ledger.pending.remove(id)),
            Err(_) => self.catch_up.retry(now, id, &mut self.ledger),
        }
        self.catch_up.reads_in_flight -= 1;
    }
}
