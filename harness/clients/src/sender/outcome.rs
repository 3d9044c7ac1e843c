//! Decides after each attempt whether the request is resolved, retried or given up.

use std::ops::Range;

use super::Sender;
use crate::codec::Message;
use crate::codec::websocket::request::Verb;
use crate::options::Loop;
use crate::sent::{Failure, SendError};
use crate::supply::Supply;

/// How often a request may be resent without counting against the retry policy. A server that closes this many
/// connections in a row is not just closing idle ones.
const MAX_RESENDS: u16 = 16;
/// The most unsent requests that each get a record when a run is stopped. Recording the rest of a soak test would take minutes.
const MAX_ABANDONED: u32 = 1_000_000;

impl Sender<'_> {
    /// A complete response came; it resolves the request unless it is a redirect to follow, or asks for a retry that the policy allows.
    /// `arrived` spans the times of its first and last byte.
    pub(super) fn on_response(
        &mut self,
        id: u32,
        message: Message,
        bytes: Vec<u8>,
        arrived: Range<u64>,
        now: u64,
    ) {
        let received = &mut self.supply.slot_mut(id).sent.bytes_received;
        let size = message.end - message.start + message.discarded_bytes;
        *received = received.saturating_add(size.try_into().unwrap_or(u32::MAX));

        if self.follow_redirect(id, &message, &bytes) {
            return self.retries.push(now, id);
        }
        if let Some(at) = self.follow_cluster_redirect(id, &message, &bytes, now) {
            return self.retries.push(at, id);
        }

        let record = &mut self.supply.slot_mut(id).sent;
        record.first_byte_ns = arrived.start;
        record.last_byte_ns = arrived.end;
        record.read_delay_ns = now.saturating_sub(arrived.end);
        self.urgency.on_response(record.service_ns());
        record.status = message.status;
        record.retry_after = message.retry_after;
        record.events = message.events;
        record.id = self
            .options
            .extract_ticket
            .and_then(|read_ticket| read_ticket(message.status, &bytes[message.body_start..message.end]));

        let policy = &self.options.retry;
        let should_retry = match record.status {
            429 => policy.retries_429_and_503,
            503 => policy.retries_429_and_503 || policy.retries_503,
            _ => false,
        };
        if should_retry {
            let retry_after_ns = u64::from(record.retry_after.unwrap_or(0)) * 1_000_000_000;
            // After a 503 the server may still have accepted the request.
            let may_be_accepted = record.status == 503;
            if let Some(at) = self.next_attempt(id, now.saturating_add(retry_after_ns)) {
                self.supply.slot_mut(id).may_have_reached_server |= may_be_accepted;
                return self.retries.push(at, id);
            }
        }

        let slot = self.supply.slot_mut(id);
        if slot.may_have_reached_server && matches!(slot.sent.status, 408 | 429) {
            // The status applies only to this attempt; an earlier one without a response may have been accepted.
            slot.sent.error = Some(SendError::Unknown);
        }
        self.resolve(id, Some((message, bytes)), now);
    }

    /// An attempt got no response.
    pub(super) fn attempt_failed(&mut self, id: u32, failure: Failure) {
        let now = self.clock.now();
        match self.next_attempt(id, now) {
            Some(at) => self.retries.push(at, id),
            None => self.give_up(id, failure, now),
        }
    }

    /// When to try `id` again, backing off from `earliest`; none if the policy or the deadline forbids it.
    fn next_attempt(&mut self, id: u32, earliest: u64) -> Option<u64> {
        let attempts = self.supply.slot(id).sent.attempts;
        let at = earliest.saturating_add(self.retries.draw_backoff_ns(&self.options.retry, attempts));
        (!self.is_last_attempt(id) && at < self.deadline(id)).then_some(at)
    }

    /// Whether the policy allows no other attempt of `id`.
    pub(super) fn is_last_attempt(&self, id: u32) -> bool {
        let sent = &self.supply.slot(id).sent;
        let has_lost_websocket = self.verb(id).is_some_and(|verb| verb != Verb::Open);
        has_lost_websocket || sent.attempts.saturating_sub(sent.resent) >= self.options.retry.attempts
    }

    /// Resends a request that the server did not process. This cannot make the server do anything twice.
    pub(super) fn resend(&mut self, id: u32) {
        let now = self.clock.now();
        let deadline = self.deadline(id);
        let sent = &mut self.supply.slot_mut(id).sent;
        if sent.resent >= MAX_RESENDS || now >= deadline {
            return self.attempt_failed(id, Failure::Reset);
        }
        sent.resent += 1;
        self.retries.push(now, id);
    }

    /// Resolves `id` without a response.
    pub(super) fn give_up(&mut self, id: u32, failure: Failure, now: u64) {
        let slot = self.supply.slot_mut(id);
        let exposed = slot.may_have_reached_server;
        let record = &mut slot.sent;
        record.status = 0;
        record.last_byte_ns = now;
        record.read_delay_ns = 0;
        record.failure = Some(failure);
        record.error = Some(if record.attempts == 0 {
            SendError::NeverSent
        } else if exposed {
            SendError::Unknown
        } else {
            SendError::Refused
        });
        self.resolve(id, None, now);
    }

    /// Resolves a request that is waiting for its next attempt or redirect.
    pub(super) fn give_up_waiting(&mut self, id: u32, failure: Failure, now: u64) {
        let slot = self.supply.slot_mut(id);
        slot.sent.indeterminate = slot.may_have_reached_server;
        self.give_up(id, failure, now);
    }

    /// Gives up everything: the run was stopped.
    pub(crate) fn abandon(&mut self) {
        let now = self.clock.now();
        for slot in 0..self.pool.slots.len() as u32 {
            let is_unread = false;
            self.disconnect(slot, is_unread, Failure::Stopped);
        }
        let options = self.options;
        // If nobody reads the records, the unsent requests of a closed loop, or of a very long schedule, are only counted.
        if !options.keeps_records
            && options.live_records.is_none()
            && let Supply::Planned(planned) = &mut self.supply
            && (options.mode != Loop::Open || planned.unresolved > MAX_ABANDONED)
        {
            let skipped = planned.schedule.skip_rest();
            planned.unresolved -= skipped;
            self.counters.report.dropped += u64::from(skipped);
        }
        while let Some(id) = self.retries.pop() {
            self.give_up_waiting(id, Failure::Stopped, now);
        }
        while let Supply::Planned(planned) = &mut self.supply
            && let Some(id) = planned.schedule.abandon()
        {
            planned.requests.claim_up_to(id);
            self.give_up(id, Failure::Stopped, now);
        }
    }

    /// Finishes request `id`: counts it, passes its record and response on, and releases it.
    fn resolve(&mut self, id: u32, mut response: Option<(Message, Vec<u8>)>, now: u64) {
        let deadline = self.deadline(id);
        self.forget_moves(id);
        let is_queued = self.options.connection_wait_is_latency && self.blocked_since.is_some();
        let slot = self.supply.slot_mut(id);
        // A stall of this thread is in the latency of a request that it has caught in flight, and counts as lag. So does one that has
        // kept a request from being sent at all.
        self.stalls.note_activity(now);
        if let stalled @ 1.. = self
            .stalls
            .since(slot.sent.sent_ns.unwrap_or(slot.sent.intended_ns))
        {
            self.counters.record_lag(stalled);
        }
        self.in_flight -= u32::from(slot.sent.attempts > 0);
        self.counters.count_resolved(&slot.sent, is_queued);
        if let Some(live) = &self.options.live_records {
            slot.forwarded = live.try_send(slot.sent).is_ok();
        }
        let mut redirected = self.redirects.remove(&id).map(|last| (last.request, last.trail));
        // Planned requests are checked on another thread. A script has no delivery, and gets the response below.
        if let Some(delivery) = &mut self.delivery {
            if let Some((_, trail)) = redirected.take() {
                delivery.record_trail(trail);
            }
            delivery.record_resolved(&slot.sent, response.take(), now);
        }
        self.supply.on_resolved(id, redirected, response, deadline, now);
        self.close_abandoned(id);

        if self.options.connects_per_user
            && let Supply::Scripted(scripted) = &mut self.supply
            && let Some(owner) = scripted.script.take_departed()
        {
            self.pool.close_owned(owner);
        }
    }

    /// When request `id` is given up. Time spent queued under the user's connection limit does not count, nor does a stall of this
    /// thread. A request that has not begun gets no such extension, or a long stall would end in a flood of overdue requests.
    pub(super) fn deadline(&self, id: u32) -> u64 {
        let slot = self.supply.slot(id);
        let due = slot.sent.intended_ns;
        let stalled = slot.sent.sent_ns.map_or(0, |_| self.stalls.since(due));
        (due + slot.queued_ns + stalled).saturating_add(self.options.deadline.as_nanos() as u64)
    }
}
