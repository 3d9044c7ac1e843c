//! Ends the requests whose time is up: with a timeout, or as a stream of events that has lasted as long as it should.

use rustix::event::epoll::EventFlags;

use super::Sender;
use crate::codec::Message;
use crate::connection::{Connection, InFlight, Phase, WARM_UP_ID};
use crate::response::Response;
use crate::sent::Failure;
use crate::supply::Supply;

/// How long a reset may take to follow a close.
const RESET_DELAY_NS: u64 = 250_000_000;

impl Sender<'_> {
    /// Ends attempts that take too long and requests past their deadline.
    pub(super) fn expire_attempts(&mut self, now: u64) {
        for slot in 0..self.pool.slots.len() as u32 {
            let connection = &self.pool.slots[slot as usize];
            match connection.phase {
                Phase::Open if self.find_expired(connection, now).is_some() => {
                    // A response that has arrived is no timeout, even if this thread has had no time to read it.
                    self.read(slot, EventFlags::IN);
                    if self.pool.slots[slot as usize].phase == Phase::Open {
                        self.cancel_expired(slot, now);
                    }
                }
                Phase::HalfClosed(since) if now >= since + RESET_DELAY_NS => {
                    self.on_connection_lost(slot, Failure::Reset);
                }
                Phase::Connecting
                    if self.is_timed_out(connection.opened_at, now)
                        || self.find_expired(connection, now).is_some() =>
                {
                    // Without a stream, the handshake thread has the socket.
                    let failure = if connection.stream.is_none() {
                        Failure::Tls
                    } else {
                        Failure::Refused
                    };
                    self.on_connection_lost(slot, failure);
                }
                _ => {}
            }
        }
    }

    fn is_timed_out(&self, started: u64, now: u64) -> bool {
        now >= (started + self.stalls.since(started))
            .saturating_add(self.options.retry.attempt_timeout.as_nanos() as u64)
    }

    /// The index of a request in flight whose time is up.
    fn find_expired(&self, connection: &Connection, now: u64) -> Option<usize> {
        connection.in_flight.iter().position(|request| {
            // A stream with a duration of its own times out only by falling silent.
            if let Some(stream_ends_at) = request.stream_ends_at {
                return now >= stream_ends_at || self.is_timed_out(request.last_progress, now);
            }

            self.is_timed_out(request.started_at, now)
                || (request.id != WARM_UP_ID && now >= self.deadline(request.id))
        })
    }

    /// Ends the expired requests of an open connection, keeping the connection if its protocol can cancel them.
    fn cancel_expired(&mut self, slot: u32, now: u64) {
        while let Some(index) = self.find_expired(&self.pool.slots[slot as usize], now) {
            let connection = &mut self.pool.slots[slot as usize];
            let request = connection.in_flight[index].clone();
            let partial = connection
                .codec
                .as_mut()
                .and_then(|codec| codec.take_partial(request.id, now));
            let is_cancelled = connection.cancel(request.id);
            if !is_cancelled && partial.is_none() {
                return self.on_connection_lost(slot, Failure::Timeout);
            }

            connection.in_flight.remove(index);
            // A connection that was silent for the whole attempt may be dead, so it gets no new requests. The requests
            // already on it keep their own timeouts.
            let was_silent = connection.last_read_at < request.started_at;
            connection.is_draining |= !is_cancelled || was_silent;
            // A lost connection is reported by an epoll event.
            let _ = connection.flush();
            self.pool.update(slot, now);

            if request.id != WARM_UP_ID {
                self.on_expired(&request, partial, now);
            }
        }
    }

    /// A stream that has lasted its full duration and delivered an event ends as a response. Anything else is a
    /// timeout.
    fn on_expired(&mut self, request: &InFlight, mut partial: Option<(Message, Vec<u8>)>, now: u64) {
        let has_lasted_full_duration = request.stream_ends_at.is_some_and(|end| now >= end);
        if has_lasted_full_duration
            && let Some((message, bytes)) = &mut partial
            && let Some(events) = message.events.as_mut().filter(|events| events.count > 0)
        {
            events.has_reached_end = true;
            return self.on_response(
                request.id,
                *message,
                std::mem::take(bytes),
                request.first_byte_at.unwrap_or(now)..now,
                now,
            );
        }

        // Even output that is still queued may be sent later.
        self.supply.slot_mut(request.id).may_have_reached_server = true;
        self.record_partial_response(request, partial);
        self.attempt_failed(request.id, Failure::Timeout);
    }

    /// Keeps what had arrived for an attempt that failed.
    pub(super) fn record_partial_response(
        &mut self,
        request: &InFlight,
        partial: Option<(Message, Vec<u8>)>,
    ) {
        let Some((message, bytes)) = partial else { return };
        let sent = &mut self.supply.slot_mut(request.id).sent;
        sent.first_byte_ns = request.first_byte_at.unwrap_or(0);
        sent.events = message.events;

        if let Supply::Scripted(scripted) = &mut self.supply {
            scripted
                .script
                .on_partial(request.id, Response::new(bytes, &message));
        }
    }
}
