//! One request on one connection: connect, write, read, and every way that can end.

use std::io::{ErrorKind, Read as _};
use std::net::TcpStream;

use rustix::event::epoll::EventFlags;

use crate::http2::ReadProgress;
use crate::message::{Message, Parsed, TOO_LONG};
use crate::pool::{NONE, Phase};
use crate::sender::Sender;
use crate::{Failure, secure, tls};

/// A close that comes later than this after a request, beyond the round trip, did not race with it: the server had the request.
const RACE: u64 = 100_000_000;
/// Keep-alive timeouts are a second or more; the client sees a little less.
const KEEP_ALIVE: u64 = 900_000_000;

/// How the server ended a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Close {
    /// With FIN, as after reading everything.
    Orderly,
    /// With RST, as with unread bytes.
    Reset,
}

impl Sender<'_> {
    /// Writes `shot` on an idle connection.
    pub(crate) fn write_new(&mut self, slot: u32, shot: u32, now: u64) {
        let connection = &mut self.pool.slots[slot as usize];
        connection.shot = shot;
        connection.phase = Phase::Writing;
        connection.started = now;
        connection.idled = Some(now.saturating_sub(connection.idle_since));
        connection.written = 0;
        self.write(slot);
    }

    /// Hands the rest of the request to the kernel.
    pub(crate) fn write(&mut self, slot: u32) {
        let connection = &mut self.pool.slots[slot as usize];
        let bytes = match connection.shot {
            NONE => &self.warm_up,
            shot => match self.redirects.bytes(shot) {
                Some(bytes) => bytes,
                None => self.supply.bytes(shot),
            },
        };
        let Some(stream) = &mut connection.stream else {
            return;
        };
        if bytes.is_empty() {
            self.tally
                .malformed("a request is empty, or cannot be said in this version of HTTP");
            return self.lose(slot, Failure::Malformed);
        }
        connection.headless = bytes.starts_with(b"HEAD ");
        let secure = connection.secure.as_deref_mut();
        let wrote = match &mut connection.session {
            None => secure::write(stream, secure, bytes, &mut connection.written),
            Some(session) => {
                connection.written = session.submit(bytes, connection.written);
                session.write(|out, sent| secure::write(stream, secure, out, sent))
            }
        };
        match wrote {
            Ok(()) if connection.written == bytes.len() => connection.phase = Phase::Awaiting,
            Err(error) if error.kind() != ErrorKind::WouldBlock => {
                if connection
                    .session
                    .as_ref()
                    .is_some_and(|session| session.sent == 0)
                {
                    connection.written = 0;
                }
                // The server may have answered without reading on.
                self.read(slot, EventFlags::HUP);
            }
            // Wait until the kernel, or an HTTP/2 server, accepts more bytes.
            _ => connection.phase = Phase::Writing,
        }
    }

    /// Sends pending HTTP/2 control frames.
    pub(crate) fn write_frames(&mut self, slot: u32) {
        let connection = &mut self.pool.slots[slot as usize];
        if let (Some(stream), Some(session)) = (&mut connection.stream, &mut connection.session) {
            let secure = connection.secure.as_deref_mut();
            // Frames that do not fit are sent with the next request, and a lost connection is reported by an epoll event.
            let _ = session.write(|out, sent| secure::write(stream, secure, out, sent));
        }
    }

    /// Handles an epoll event for the connection of `token`.
    pub(crate) fn on_event(&mut self, token: u64, flags: EventFlags) {
        let Some(slot) = self.pool.slot_of(token) else {
            return;
        };
        match self.pool.slots[slot as usize].phase {
            Phase::Closed => {}
            Phase::Connecting => self.on_opening(slot, flags),
            Phase::Writing => {
                self.write(slot);
                self.read(slot, flags);
            }
            Phase::Awaiting | Phase::Idle => self.read(slot, flags),
            Phase::Doubtful if flags.intersects(EventFlags::ERR | EventFlags::HUP) => {
                self.lose(slot, Failure::Reset);
            }
            Phase::Doubtful => {}
        }
    }

    /// Reads what has arrived.
    fn read(&mut self, slot: u32, flags: EventFlags) {
        let ending = flags.intersects(EventFlags::RDHUP | EventFlags::HUP | EventFlags::ERR);
        if !ending && !flags.contains(EventFlags::IN) {
            return;
        }
        loop {
            let connection = &mut self.pool.slots[slot as usize];
            let Some(stream) = &mut connection.stream else {
                return;
            };
            let count = match stream.read(&mut self.scratch) {
                Ok(0) => return self.ended(slot),
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == ErrorKind::BrokenPipe && connection.pending.is_empty() => {
                    return self.part(slot, true, Failure::Reset);
                }
                Err(_) if self.raced(slot, Close::Reset) => return self.part(slot, true, Failure::Reset),
                Err(_) => return self.lose(slot, Failure::Reset),
            };
            let now = self.clock.now();
            let text = match &mut connection.secure {
                None => count,
                Some(secure) => match secure::read(secure, &self.scratch[..count], &mut self.plain) {
                    Ok((count, ended)) => {
                        connection.ended |= ended;
                        count
                    }
                    Err(error) => {
                        self.tally.malformed(tls::explain(&error));
                        return self.lose(slot, Failure::Tls);
                    }
                },
            };
            // TLS records without application data are ignored, unless they close an idle connection.
            let is_told = text > 0 || (connection.ended && connection.phase == Phase::Idle);
            if is_told && !self.hear(slot, text, ending, now) {
                return;
            }
            if count < self.scratch.len() && !ending {
                return;
            }
        }
    }

    /// Processes `count` bytes from the server; returns false if there is nothing more to read on this connection.
    pub(crate) fn hear(&mut self, slot: u32, count: usize, ending: bool, now: u64) -> bool {
        let limit = self.options.response_limit;
        let connection = &mut self.pool.slots[slot as usize];
        let text = match &connection.secure {
            None => &self.scratch[..count],
            Some(_) => &self.plain[..count],
        };
        let is_first = connection.pending.is_empty();
        if is_first {
            connection.first_byte = now;
        }
        if let Some(session) = &mut connection.session {
            let heard = session.read(text, &mut connection.pending, limit);
            return self.understand(slot, heard, ending, now);
        }
        if connection.written == 0 || connection.phase == Phase::Idle {
            // Bytes that nobody asked for: whatever they are, they must not be taken for the next response.
            self.lose(slot, Failure::Reset);
            return false;
        }
        if !is_first {
            connection.pending.extend_from_slice(text);
        }
        let received = if is_first { text } else { &connection.pending[..] };
        match connection.reading.read(received, connection.headless, limit) {
            Parsed::Partial if is_first => connection.pending.extend_from_slice(text),
            Parsed::Partial => {}
            Parsed::Refused(reason) => {
                self.reject(slot, reason);
                return false;
            }
            Parsed::Complete(message) => {
                self.finish(slot, message, ending, now);
                return false;
            }
        }
        true
    }

    /// Acts on the result of parsing the server's HTTP/2 frames.
    fn understand(&mut self, slot: u32, heard: ReadProgress, ending: bool, now: u64) -> bool {
        let connection = &self.pool.slots[slot as usize];
        let is_closing = connection.session.as_ref().is_some_and(|session| session.closing);
        match heard {
            ReadProgress::Nothing if connection.phase == Phase::Idle && is_closing => {
                self.lose(slot, Failure::Reset);
            }
            ReadProgress::Nothing => {
                if connection.phase == Phase::Writing {
                    self.write(slot);
                } else {
                    self.write_frames(slot);
                }
                return true;
            }
            ReadProgress::Answer(message) => {
                self.write_frames(slot);
                self.finish(slot, message, ending, now);
            }
            ReadProgress::Unread => self.part(slot, true, Failure::Reset),
            ReadProgress::Reset => self.part(slot, false, Failure::Reset),
            ReadProgress::Broken(reason) => self.reject(slot, reason),
        }
        false
    }

    /// Handles the server closing the connection, which may mark the end of a response.
    fn ended(&mut self, slot: u32) {
        let now = self.clock.now();
        let connection = &self.pool.slots[slot as usize];
        // Over TLS, a close without `close_notify` could come from anyone, so it does not complete a response.
        let announced = connection.secure.is_none() || connection.ended;
        let whole = connection.reading.ended(&connection.pending);
        if let Some(message) = whole.filter(|_| announced) {
            return self.finish(slot, message, true, now);
        }
        let silent = connection.phase == Phase::Awaiting && connection.pending.is_empty();
        let closed_before = connection.stream.as_ref().is_some_and(closed_before);
        let unread = silent && (closed_before || self.raced(slot, Close::Orderly));
        let shot = connection.shot;
        if silent && !unread && shot != NONE && self.is_last_attempt(shot) {
            let connection = &mut self.pool.slots[slot as usize];
            (connection.phase, connection.started) = (Phase::Doubtful, now);
            return;
        }
        self.part(slot, unread, Failure::Reset);
    }

    /// A response is complete; `ending` says that the server ends the connection.
    fn finish(&mut self, slot: u32, message: Message, ending: bool, now: u64) {
        let connection = &self.pool.slots[slot as usize];
        // If the server answered before the request was fully written, the connection cannot be reused.
        let is_clean = !(ending || connection.ended) && connection.phase == Phase::Awaiting;
        let shot = connection.shot;
        let goes_on = shot != NONE && self.is_redirected(slot, &message);
        let connection = &self.pool.slots[slot as usize];
        if shot != NONE && !goes_on {
            let text = match &connection.secure {
                _ if !connection.pending.is_empty() => &connection.pending[..],
                None => &self.scratch[..],
                Some(_) => &self.plain[..],
            };
            let record = &mut self.supply.slot_mut(shot).sent;
            record.first_byte_ns = connection.first_byte;
            record.last_byte_ns = now;
            record.status = message.status;
            record.retry_after = message.retry_after;
            let name = self.options.name.filter(|_| message.status == 202);
            record.id = name.and_then(|name| name(&text[message.body..message.end]));
            if let Some(delivery) = &mut self.delivery {
                delivery.answer(text, &message);
            }
        }
        let life = self.options.life.map(|life| life.as_nanos() as u64);
        let is_old = life.is_some_and(|life| self.pool.is_old(slot, life, now));
        if message.keep_alive && is_clean && !is_old {
            self.pool.put_idle(slot, now);
        } else {
            self.pool.close(slot);
        }
        if goes_on {
            self.retries.push(now, shot);
        } else if shot != NONE {
            self.answered(shot, now);
        }
    }

    /// Handles a lost connection; its request is retried if the policy allows.
    pub(crate) fn lose(&mut self, slot: u32, failure: Failure) {
        let connection = &self.pool.slots[slot as usize];
        let silent = connection.phase != Phase::Connecting && connection.pending.is_empty();
        let unread = silent && connection.stream.as_ref().is_some_and(closed_before);
        self.part(slot, unread, failure);
    }

    /// Closes a connection whose response cannot be used.
    fn reject(&mut self, slot: u32, reason: &'static str) {
        self.tally.malformed(reason);
        let failure = if reason == TOO_LONG {
            Failure::TooLarge
        } else {
            Failure::Malformed
        };
        self.part(slot, false, failure);
    }

    /// Whether a request without a response raced with the close of its idle connection, as far as timing can tell. That is no
    /// proof, so it applies only to safe methods (RFC 9110, section 9.2.2). An orderly close usually means that the server read
    /// the request and dropped it; only after a keep-alive timeout can it be a proxy passing on the server's close.
    fn raced(&self, slot: u32, close: Close) -> bool {
        let connection = &self.pool.slots[slot as usize];
        let (Some(idled), true) = (connection.idled, connection.shot != NONE) else {
            return false;
        };
        let silent = connection.first_byte < connection.started && connection.session.is_none();
        let prompt = self.clock.now() <= connection.started + connection.round_trip + RACE;
        let bytes = self.redirects.bytes(connection.shot);
        let bytes = bytes.unwrap_or_else(|| self.supply.bytes(connection.shot));
        let safe: [&[u8]; 3] = [b"GET ", b"HEAD ", b"OPTIONS "];
        let is_safe = safe.iter().any(|method| bytes.starts_with(method));
        silent && prompt && is_safe && (close == Close::Reset || idled >= KEEP_ALIVE)
    }

    /// Closes a connection; `unread` says that the server never read the request it carries.
    fn part(&mut self, slot: u32, unread: bool, failure: Failure) {
        let connection = &self.pool.slots[slot as usize];
        let written = connection.written > 0 && connection.phase != Phase::Connecting;
        // A server that closes a new connection is not closing an idle one. HTTP/2 says itself what may be resent.
        let may_resend = connection.idled.is_some() || (unread && connection.session.is_some());
        let address = connection.address;
        let shot = self.pool.close(slot);
        if shot == NONE {
            return;
        }
        if failure == Failure::Refused {
            return self.connect_failed(address, shot);
        }
        if may_resend && failure == Failure::Reset && (unread || !written) {
            return self.resend(shot);
        }
        self.supply.slot_mut(shot).exposed |= written && !unread;
        self.attempt_failed(shot, failure);
    }
}

/// Whether the server closed the connection before all of the request had arrived, so that it never read it.
///
/// A closed socket sends FIN, and then RST in reply to later bytes (RFC 9293, section 3.6.1); Linux reports that sequence as
/// `EPIPE`. A server that read the request and then died sends only FIN or only RST.
fn closed_before(stream: &TcpStream) -> bool {
    matches!(stream.take_error(), Ok(Some(error)) if error.kind() == ErrorKind::BrokenPipe)
}
