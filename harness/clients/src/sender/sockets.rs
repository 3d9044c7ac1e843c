//! Opens connections, and moves bytes between their sockets and their codecs.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use bytes::Bytes;
use rustix::event::epoll::EventFlags;
use rustix::io::Errno;

use super::Sender;
use super::redirects::Redirected;
use crate::arrival::read_timestamped;
use crate::codec::websocket::INCOMING_ID;
use crate::codec::websocket::request::Verb;
use crate::codec::{DecodeError, Event};
use crate::connection::{InFlight, Phase, WARM_UP_ID};
use crate::endpoint::is_self_connected;
use crate::options::Options;
use crate::realtime::run_delay;
use crate::sent::Failure;
use crate::supply::Supply;
use crate::tls;
use crate::tls::handshake::Handshakes;

/// A close that comes later than this after a request, beyond the round trip, did not race with it: the server had the request.
const CLOSE_RACE_WINDOW_NS: u64 = 100_000_000;
/// Keep-alive timeouts are a second or more; the client sees a little less.
const MIN_KEEP_ALIVE_NS: u64 = 900_000_000;
/// A response of up to this many bytes fits TCP's first receive window, so its server does not wait for it to be read.
const SMALL_RESPONSE_BYTES: usize = 16 << 10;

impl Sender<'_> {
    /// Opens a connection for `id`, as `Pool::choose` allowed.
    pub(super) fn open_for(&mut self, address: usize, id: u32, now: u64) {
        if let Err(error) = self.pool.open(address, Some(id), self.connection_owner(id), now) {
            self.last_connect_failure = now;
            let limit = match Errno::from_io_error(&error) {
                Some(Errno::MFILE | Errno::NFILE) => Failure::NoFiles,
                Some(Errno::ADDRNOTAVAIL) => Failure::NoPorts,
                // The latter is the limit on sockets that epoll watches.
                Some(Errno::NOMEM | Errno::NOBUFS | Errno::NOSPC) => Failure::NoMemory,
                _ => return self.connect_failed(address, id),
            };
            self.counters
                .count_malformed(format!("this machine cannot open another connection: {error}"));
            self.attempt_failed(id, limit);
        }
    }

    /// Goes on to the server's next address, as other clients do; the attempt has failed if there is none.
    fn connect_failed(&mut self, address: usize, id: u32) {
        let now = self.clock.now();
        let is_routed = self.options.routing.is_some() && address < self.pool.endpoint_address_count;
        // A request that is routed to one node must not fall back to another.
        let has_other_address = !is_routed && self.pool.avoid(address, now);
        if has_other_address && now < self.deadline(id) {
            self.supply.slot_mut(id).continues_attempt = true;
            self.retries.push(now, id);
        } else {
            self.attempt_failed(id, Failure::Refused);
        }
    }

    /// Handles an epoll event for a connection that is being opened.
    fn on_opening(&mut self, slot: u32, flags: EventFlags) {
        let stream = self.pool.slots[slot as usize].stream.as_ref();
        if flags.intersects(EventFlags::ERR | EventFlags::HUP) {
            self.last_connect_failure = self.clock.now();
            self.on_connection_lost(slot, Failure::Refused);
        } else if stream.is_some_and(is_self_connected) {
            self.on_connection_lost(slot, Failure::Refused);
        } else if !flags.contains(EventFlags::OUT) {
            // Not connected yet.
        } else if self.options.server(self.pool.origin(slot)).security.is_none() {
            self.on_established(slot);
        } else if !self.pool.start_handshake(slot) {
            self.on_connection_lost(slot, Failure::NoConnection);
        }
    }

    /// Takes back the connections whose handshakes have finished.
    pub(super) fn take_finished_handshakes(&mut self) {
        while let Some((token, outcome)) = self.pool.handshakes.as_ref().and_then(Handshakes::next) {
            // If there is no such connection, it was closed during the handshake.
            let Some(slot) = self.pool.slot_of(token) else {
                continue;
            };
            let secured = outcome.and_then(|(stream, session)| {
                let secured = self.pool.finish_handshake(slot, stream, session);
                secured.map_err(|error| error.to_string())
            });
            match secured {
                Ok(()) => self.on_established(slot),
                Err(reason) => {
                    self.counters.count_malformed(reason);
                    self.last_connect_failure = self.clock.now();
                    self.on_connection_lost(slot, Failure::Tls);
                }
            }
        }
    }

    /// Starts the codec of a new connection, and sends the request that it was opened for.
    fn on_established(&mut self, slot: u32) {
        let now = self.clock.now();
        let server = self.pool.mark_connected(slot, now);
        let origin = self.pool.origin(slot);
        let connection = &mut self.pool.slots[slot as usize];
        let options = self.options;
        connection.codec = Some(options.server(origin).open_codec(
            server,
            options.response_limit,
            &mut connection.out,
        ));
        if connection.in_flight.is_empty() && !self.started && options.warm_up.is_some() {
            connection
                .in_flight
                .push_back(InFlight::new(WARM_UP_ID, now, None));
        }
        self.encode(slot, now);
        self.flush_held();
        // The handshake thread may have read past the handshake: some servers speak first.
        self.receive(slot, 0, None, false);
    }

    /// The bytes of a request that is not resolved, up to its upload.
    pub(super) fn request_bytes<'b>(
        options: &'b Options,
        supply: &'b Supply<'_>,
        redirects: &'b BTreeMap<u32, Redirected>,
        id: u32,
    ) -> &'b [u8] {
        match redirects.get(&id) {
            Some(redirected) => &redirected.request,
            None if id == WARM_UP_ID => options.warm_up.as_deref().unwrap_or_default(),
            None => supply.bytes(id),
        }
    }

    /// Encodes the newest request of a connection, and sends it unless more of the same burst may follow there.
    pub(super) fn encode(&mut self, slot: u32, now: u64) {
        let server = self.pool.server(slot);
        if let Some(id) = self.pool.slots[slot as usize]
            .in_flight
            .back()
            .map(|request| request.id)
        {
            let verb = (id != WARM_UP_ID).then(|| self.verb(id)).flatten();
            if verb == Some(Verb::Open) {
                self.begin_websocket(slot, id);
            }
            let connection = &mut self.pool.slots[slot as usize];
            let encoded = match Self::request_bytes(self.options, &self.supply, &self.redirects, id) {
                [] => Err("the request cannot be built from its values"),
                bytes => {
                    let has_head = verb.is_none_or(|verb| verb == Verb::Open);
                    let addressed = has_head
                        .then(|| self.options.endpoint.with_host_header(bytes, server))
                        .flatten();
                    let bytes = addressed.as_deref().unwrap_or(bytes);
                    // A redirected request has its body in `bytes`.
                    let is_original = id != WARM_UP_ID && !self.redirects.contains_key(&id);
                    let upload = if is_original { self.supply.upload(id) } else { &[] };
                    let length = bytes.len() + upload.iter().map(Bytes::len).sum::<usize>();
                    connection.encode(bytes, upload).map(|()| length as u32)
                }
            };
            match encoded {
                Ok(_) if id == WARM_UP_ID => {}
                Ok(length) => {
                    let sent = &mut self.supply.slot_mut(id).sent;
                    sent.bytes_sent = sent.bytes_sent.saturating_add(length);
                    let is_first_use = !connection.is_used;
                    connection.is_used = true;
                    let goes_to_endpoint = sent.origin.is_none();
                    if is_first_use && goes_to_endpoint {
                        sent.new_connections = sent.new_connections.saturating_add(1);
                    }
                    if let Supply::Scripted(scripted) = &self.supply
                        && let Some(end) = scripted.script.stream_end(id)
                    {
                        connection.end_stream_at(end);
                    }
                }
                Err(reason) => {
                    connection.in_flight.pop_back();
                    let failure = self.count_unusable(reason);
                    if id != WARM_UP_ID {
                        self.attempt_failed(id, failure);
                    }
                }
            }
        }

        // Output is held for one connection at a time, and only while that can take more requests.
        if self.unflushed_slot != Some(slot) {
            self.flush_held();
            self.unflushed_slot = Some(slot);
        }
        if !self.pool.slots[slot as usize].has_room() {
            self.flush_held();
        }
        self.pool.update(slot, now);
    }

    /// Sends the output that [`Self::encode`] has held back.
    pub(super) fn flush_held(&mut self) {
        let Some(slot) = self.unflushed_slot.take() else {
            return;
        };
        if let Err(error) = self.pool.slots[slot as usize].flush() {
            self.urgency.require_prompt_reads();
            self.urgency.on_partial_transfer();
            if error.kind() != ErrorKind::WouldBlock {
                // The server may have responded and closed before it had read the whole request.
                self.read(slot, EventFlags::HUP);
            }
            self.pool.update(slot, self.clock.now());
        }
    }

    /// Handles an epoll event for the connection of `token`.
    pub(super) fn on_event(&mut self, token: u64, flags: EventFlags) {
        let Some(slot) = self.pool.slot_of(token) else {
            return;
        };
        let connection = &self.pool.slots[slot as usize];
        match connection.phase {
            Phase::Connecting => self.on_opening(slot, flags),
            Phase::Open => {
                if connection.is_blocked {
                    self.unflushed_slot = Some(slot);
                    self.flush_held();
                    self.pool.update(slot, self.clock.now());
                }
                self.read(slot, flags);
            }
            Phase::HalfClosed(_) if flags.intersects(EventFlags::ERR | EventFlags::HUP) => {
                self.on_connection_lost(slot, Failure::Reset);
            }
            Phase::HalfClosed(_) | Phase::Closed => {}
        }
    }

    /// Reads what has arrived.
    pub(super) fn read(&mut self, slot: u32, flags: EventFlags) {
        let is_server_closing = flags.intersects(EventFlags::RDHUP | EventFlags::HUP | EventFlags::ERR);
        let mut has_more = is_server_closing || flags.contains(EventFlags::IN);
        while has_more && self.pool.slots[slot as usize].phase == Phase::Open {
            let Some(stream) = &self.pool.slots[slot as usize].stream else {
                return;
            };
            match read_timestamped(stream, &mut self.read_buffer) {
                Ok((0, _)) => return self.on_eof(slot),
                Ok((count, timestamp)) => {
                    self.receive(slot, count, timestamp, is_server_closing);
                    has_more = is_server_closing || count == self.read_buffer.len();
                }
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return,
                Err(error) if error == Errno::PIPE || self.raced_with_close(slot, 0) => {
                    let is_unread = true;
                    return self.disconnect(slot, is_unread, Failure::Reset);
                }
                Err(_) => return self.on_connection_lost(slot, Failure::Reset),
            }
        }
    }

    /// Decodes the first `count` bytes of `read_buffer`; `is_server_closing` says that the server is closing the connection.
    fn receive(&mut self, slot: u32, count: usize, timestamp: Option<i64>, is_server_closing: bool) {
        let moment = self.clock.moment();
        let now = moment.at;
        let connection = &mut self.pool.slots[slot as usize];
        let arrived = timestamp.map_or(now, |timestamp| {
            self.arrivals.readable_at(timestamp, moment, run_delay)
        });
        // Timestamps are out of order if TCP segments were, but arrival times must not go backwards.
        let arrived = arrived.max(connection.last_read_at);
        let input = match connection.decrypt(&self.read_buffer[..count], &mut self.plain_text) {
            Ok(input) => input,
            Err(error) => {
                self.counters.count_malformed(tls::explain(&error));
                return self.on_connection_lost(slot, Failure::Tls);
            }
        };
        connection.is_draining |= is_server_closing || connection.tls_closed;

        let mut result = Ok(());
        if let Some(codec) = &mut connection.codec
            && !input.is_empty()
        {
            connection.last_read_at = arrived;
            self.decoded.now = arrived;
            result = codec.decode(input, &mut self.decoded, &mut connection.out);
            if connection.in_flight.is_empty() && codec.capacity() == 0 {
                // A server that rejects logins must not be flooded with spare connections.
                self.last_connect_failure = now;
            }

            // A read has one timestamp, which cannot time several responses, or the parts of one.
            let is_one_response = connection.in_flight.len() == 1
                && matches!(self.decoded.events[..], [(_, Event::Response(_), _)]);
            if !is_one_response || count > SMALL_RESPONSE_BYTES {
                self.urgency.require_prompt_reads();
            } else if timestamp.is_some() {
                self.urgency.on_deferrable_read();
            }
        }

        self.on_decoded(slot, arrived, now);
        if let Err(reason) = result {
            let failure = self.count_unusable(reason);
            let is_unread = false;
            return self.disconnect(slot, is_unread, failure);
        }

        // A lost connection is reported by an epoll event.
        let _ = self.pool.slots[slot as usize].flush();
        self.pool.update(slot, now);
    }

    /// Handles the events that the codec decoded from bytes received at the time `arrived`.
    fn on_decoded(&mut self, slot: u32, arrived: u64, now: u64) {
        let mut decoded = std::mem::take(&mut self.decoded);
        for (id, event, bytes) in decoded.events.drain(..) {
            let id = match event {
                Event::Response(message) if id == INCOMING_ID => {
                    let awaiting = self.on_incoming(slot, &message, &bytes, arrived);
                    awaiting.unwrap_or(id)
                }
                _ => id,
            };
            let is_old = self.pool.is_past_lifetime(slot, now);
            let connection = &mut self.pool.slots[slot as usize];
            let Some(index) = connection.in_flight.iter().position(|request| request.id == id) else {
                continue;
            };
            // A server may speak before it is asked.
            let arrived = arrived.max(connection.in_flight[index].started_at);
            let first_byte = *connection.in_flight[index].first_byte_at.get_or_insert(arrived);
            if event == Event::Partial {
                connection.in_flight[index].last_progress = now;
                self.urgency.on_partial_transfer();
                continue;
            }

            connection.in_flight.remove(index);
            // The server may have responded before it had all of the request.
            let is_upload_cut_off = connection.is_blocked && !connection.cancel(id);
            let server_will_close = matches!(event, Event::Response(message) if !message.keep_alive);
            connection.is_draining |= is_old || is_upload_cut_off || server_will_close;

            let failure = match event {
                Event::Invalid(reason) => self.count_unusable(reason),
                _ => Failure::Reset,
            };
            match event {
                _ if id == WARM_UP_ID => {}
                Event::Response(message) => {
                    self.on_response(id, message, bytes, first_byte..arrived, now);
                }
                Event::Unprocessed => self.resend(id),
                _ => {
                    self.supply.slot_mut(id).may_have_reached_server = true;
                    self.attempt_failed(id, failure);
                }
            }
        }

        self.decoded = decoded;
    }

    /// Handles the server closing the connection, which may mark the end of a response.
    fn on_eof(&mut self, slot: u32) {
        let now = self.clock.now();
        let connection = &mut self.pool.slots[slot as usize];
        // Over TLS, a close without `close_notify` could come from anyone, so it does not complete a response.
        let is_close_trusted = connection.tls.is_none() || connection.tls_closed;
        if is_close_trusted && let Some(codec) = &mut connection.codec {
            codec.eof(&mut self.decoded);
            self.on_decoded(slot, now, now);
        }
        let connection = &self.pool.slots[slot as usize];
        let unanswered = connection
            .in_flight
            .back()
            .filter(|last| !connection.is_blocked && connection.is_last_and_unanswered(last));
        let is_unread = unanswered.is_some()
            && (connection.was_closed_before_last_write() || self.raced_with_close(slot, MIN_KEEP_ALIVE_NS));
        let is_last_attempt =
            unanswered.is_some_and(|last| last.id != WARM_UP_ID && self.is_last_attempt(last.id));
        if is_last_attempt && !is_unread && connection.in_flight.len() == 1 {
            // Wait before failing the request: a reset may still follow, and show that the server never read it.
            self.pool.slots[slot as usize].phase = Phase::HalfClosed(now);
            return self.pool.update(slot, now);
        }
        self.disconnect(slot, is_unread, Failure::Reset);
    }

    /// Whether the timing suggests that the server closed an idle connection just as the last request was sent. The
    /// connection must have been idle for at least `min_idle_ns`. Timing is no proof, so this applies only to safe
    /// requests (RFC 9110, section 9.2.2).
    ///
    /// After a reset, any idle time will do, because a reset shows that bytes were left unread. An orderly close
    /// usually means that the server read the request and dropped it. It counts as a race only if the idle time could
    /// be a keep-alive timeout: then a proxy may be passing on the server's close.
    fn raced_with_close(&self, slot: u32, min_idle_ns: u64) -> bool {
        let connection = &self.pool.slots[slot as usize];
        let (Some(request), Some(codec)) = (connection.in_flight.back(), &connection.codec) else {
            return false;
        };
        request
            .idle_before_ns
            .is_some_and(|idle_before_ns| idle_before_ns >= min_idle_ns)
            && self.clock.now() <= request.started_at + connection.round_trip_ns + CLOSE_RACE_WINDOW_NS
            && codec.is_safe(Self::request_bytes(
                self.options,
                &self.supply,
                &self.redirects,
                request.id,
            ))
    }

    /// Counts a request or response that cannot be used.
    fn count_unusable(&mut self, error: impl Into<DecodeError>) -> Failure {
        let error = error.into();
        self.counters.count_malformed(error.reason());
        match error {
            DecodeError::TooLarge => Failure::TooLarge,
            DecodeError::Malformed(_) => Failure::Malformed,
        }
    }

    /// Handles a lost connection; its requests are retried if the policy allows.
    pub(super) fn on_connection_lost(&mut self, slot: u32, failure: Failure) {
        let is_unread = self.pool.slots[slot as usize].was_closed_before_last_write();
        self.disconnect(slot, is_unread, failure);
    }

    /// Closes a connection and fails its requests; `is_unread` says that the server never read the last bytes.
    pub(super) fn disconnect(&mut self, slot: u32, is_unread: bool, failure: Failure) {
        if matches!(failure, Failure::Timeout | Failure::Stopped)
            && let Some(cancellations) = &self.cancellations
        {
            self.pool.cancel(slot, cancellations);
        }
        let mut connection = self.pool.close(slot);
        let mut codec = connection.codec.take();
        for request in connection
            .in_flight
            .iter()
            .filter(|request| request.id != WARM_UP_ID)
        {
            let is_exposed =
                connection.has_sent(request) && !(is_unread && connection.is_last_and_unanswered(request));
            self.supply.slot_mut(request.id).may_have_reached_server |= is_exposed;
            let partial = codec
                .as_mut()
                .and_then(|codec| codec.take_partial(request.id, self.clock.now()));
            self.record_partial_response(request, partial);

            match failure {
                Failure::Stopped => self.give_up(request.id, failure, self.clock.now()),
                Failure::Refused => self.connect_failed(connection.address, request.id),
                // The server closed a reused connection without reading the request, so resending is safe. On a new
                // connection, the close cannot be an idle timeout and counts as a failure.
                Failure::Reset if !is_exposed && request.idle_before_ns.is_some() => self.resend(request.id),
                _ => self.attempt_failed(request.id, failure),
            }
        }
    }
}
