//! Decides after each attempt whether the request is answered, retried or given up.

use crate::pool::{NONE, Phase};
use crate::sender::Sender;
use crate::{Failure, SendError};

/// The most free retries of one request: a server that closes this many connections in a row is not just closing idle ones.
const MOST_RESENDS: u16 = 16;

/// How long a reset may take to arrive.
const DOUBT: u64 = 250_000_000;

impl Sender<'_> {
    /// A complete response came; it resolves the request unless it asks to come back later and the policy agrees.
    pub(crate) fn answered(&mut self, shot: u32, now: u64) {
        let record = &self.supply.slot(shot).sent;
        let policy = &self.options.retry;
        let comes_back = match record.status {
            429 => policy.busy,
            503 => policy.busy || policy.unavailable,
            _ => false,
        };
        if comes_back {
            let wait = u64::from(record.retry_after.unwrap_or(0)) * 1_000_000_000;
            // After a 503 the server may still have accepted the request.
            let taken = record.status == 503;
            if let Some(at) = self.next_attempt(shot, now.saturating_add(wait)) {
                self.supply.slot_mut(shot).exposed |= taken;
                if let Some(delivery) = &mut self.delivery {
                    delivery.forget();
                }
                return self.retries.push(at, shot);
            }
        }
        let slot = self.supply.slot_mut(shot);
        if slot.exposed && matches!(slot.sent.status, 408 | 429) {
            // The status applies only to this attempt; an earlier one without a response may have been accepted.
            slot.sent.error = Some(SendError::Unknown);
        }
        self.resolve(shot, now);
    }

    /// An attempt got no response.
    pub(crate) fn attempt_failed(&mut self, shot: u32, failure: Failure) {
        let now = self.clock.now();
        match self.next_attempt(shot, now) {
            Some(at) => self.retries.push(at, shot),
            None => self.give_up(shot, failure, now),
        }
    }

    /// When to try `shot` again, backing off from `earliest`; none if the policy or the deadline forbids it.
    fn next_attempt(&mut self, shot: u32, earliest: u64) -> Option<u64> {
        let attempts = self.supply.slot(shot).sent.attempts;
        let at = earliest.saturating_add(self.retries.pause(&self.options.retry, attempts));
        (!self.is_last_attempt(shot) && at < self.deadline(shot)).then_some(at)
    }

    /// Whether the policy allows no other attempt of `shot`.
    pub(crate) fn is_last_attempt(&self, shot: u32) -> bool {
        let sent = &self.supply.slot(shot).sent;
        sent.attempts.saturating_sub(sent.resent) >= self.options.retry.attempts
    }

    /// Resends a request that raced with the close of an idle connection. This cannot make the server do anything twice.
    pub(crate) fn resend(&mut self, shot: u32) {
        let now = self.clock.now();
        let until = self.deadline(shot);
        let sent = &mut self.supply.slot_mut(shot).sent;
        if sent.resent >= MOST_RESENDS || now >= until {
            return self.attempt_failed(shot, Failure::Reset);
        }
        sent.resent += 1;
        self.retries.push(now, shot);
    }

    /// Resolves `shot` without a response.
    pub(crate) fn give_up(&mut self, shot: u32, failure: Failure, now: u64) {
        let slot = self.supply.slot_mut(shot);
        let (exposed, record) = (slot.exposed, &mut slot.sent);
        record.status = 0;
        record.last_byte_ns = now;
        record.failure = Some(failure);
        record.error = Some(match (record.attempts, exposed) {
            (0, _) => SendError::NeverSent,
            (_, true) => SendError::Unknown,
            (_, false) => SendError::Refused,
        });
        self.resolve(shot, now);
    }

    /// Resolves a request that is waiting for its next attempt or redirect.
    pub(crate) fn give_up_waiting(&mut self, shot: u32, failure: Failure, now: u64) {
        let slot = self.supply.slot_mut(shot);
        slot.sent.indeterminate = slot.exposed;
        self.give_up(shot, failure, now);
    }

    /// Gives up everything: the run was stopped.
    pub(crate) fn abandon(&mut self) {
        let now = self.clock.now();
        for slot in 0..self.pool.slots.len() as u32 {
            let connection = &self.pool.slots[slot as usize];
            let (shot, exposed) = (
                connection.shot,
                connection.written > 0 && connection.phase != Phase::Connecting,
            );
            if connection.phase != Phase::Closed && shot != NONE {
                self.pool.close(slot);
                self.supply.slot_mut(shot).exposed |= exposed;
                self.give_up(shot, Failure::Stopped, now);
            }
        }
        while let Some(shot) = self.retries.pop() {
            self.give_up_waiting(shot, Failure::Stopped, now);
        }
        while let Some(shot) = self.agenda.abandon() {
            self.supply.ensure(shot);
            self.give_up(shot, Failure::Stopped, now);
        }
    }

    /// Ends attempts that take too long and requests past their deadline.
    pub(crate) fn sweep(&mut self, now: u64) {
        let timeout = self.options.retry.attempt_timeout.as_nanos() as u64;
        for slot in 0..self.pool.slots.len() as u32 {
            let connection = &self.pool.slots[slot as usize];
            let exchanging = matches!(
                connection.phase,
                Phase::Connecting | Phase::Writing | Phase::Awaiting
            );
            let expired = connection.shot != NONE && now >= self.deadline(connection.shot);
            let told = connection.phase == Phase::Doubtful && now >= connection.started + DOUBT;
            if told || exchanging && (expired || now >= connection.started.saturating_add(timeout)) {
                let failure = match connection.phase {
                    Phase::Doubtful => Failure::Reset,
                    // The handshake thread has the socket.
                    Phase::Connecting if connection.stream.is_none() => Failure::Tls,
                    Phase::Connecting => Failure::Refused,
                    _ => Failure::Timeout,
                };
                self.lose(slot, failure);
            }
        }
    }

    fn resolve(&mut self, shot: u32, now: u64) {
        self.unresolved -= 1;
        let until = self.deadline(shot);
        let is_queued = self.options.queues && self.blocked_since.is_some();
        let slot = self.supply.slot_mut(shot);
        let id = slot.sent.id;
        self.in_flight -= u32::from(slot.sent.attempts > 0);
        self.tally.resolved(&slot.sent, is_queued);
        if let Some(live) = &self.options.live {
            slot.forwarded = live.try_send(slot.sent).is_ok();
        }
        if let Some(delivery) = &mut self.delivery {
            delivery.resolved(&slot.sent, now);
        }
        self.redirects.end(shot);
        self.supply.resolved(shot);
        self.agenda.resolved(&mut self.supply, id, until, now);
    }

    pub(crate) fn deadline(&self, shot: u32) -> u64 {
        let slot = self.supply.slot(shot);
        (slot.sent.intended_ns + slot.queued).saturating_add(self.options.deadline.as_nanos() as u64)
    }
}
