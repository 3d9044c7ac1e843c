//! Opening a connection: the socket, the handshake on another thread, and then its first use.

use rustix::event::epoll::EventFlags;
use rustix::io::Errno;

use crate::endpoint::met_itself;
use crate::http2::Session;
use crate::pool::NONE;
use crate::sender::Sender;
use crate::{Failure, Protocol, secure};

impl Sender<'_> {
    /// Opens a connection for `shot`, as [`crate::pool::Pool::choose`] allowed.
    pub(crate) fn open_for(&mut self, address: usize, shot: u32, now: u64) {
        if let Err(error) = self.pool.open(address, shot, now) {
            self.last_refused = now;
            match Errno::from_io_error(&error) {
                // Running out of file descriptors or local ports is not the server's doing.
                Some(Errno::MFILE | Errno::NFILE | Errno::ADDRNOTAVAIL | Errno::NOMEM | Errno::NOBUFS) => {
                    self.tally
                        .malformed(format!("this machine cannot open another connection: {error}"));
                    self.attempt_failed(shot, Failure::NoConnection);
                }
                _ => self.connect_failed(address, shot),
            }
        }
    }

    /// Goes on to the server's next address, as other clients do; the attempt has failed if there is none.
    pub(crate) fn connect_failed(&mut self, address: usize, shot: u32) {
        let now = self.clock.now();
        if self.pool.avoid(address, now) && now < self.deadline(shot) {
            self.supply.slot_mut(shot).continues = true;
            self.retries.push(now, shot);
        } else {
            self.attempt_failed(shot, Failure::Refused);
        }
    }

    /// Handles an epoll event for a connection that is being opened.
    pub(crate) fn on_opening(&mut self, slot: u32, flags: EventFlags) {
        let stream = self.pool.slots[slot as usize].stream.as_ref();
        if flags.intersects(EventFlags::ERR | EventFlags::HUP) {
            self.last_refused = self.clock.now();
            self.lose(slot, Failure::Refused);
        } else if stream.is_some_and(met_itself) {
            self.lose(slot, Failure::Refused);
        } else if !flags.contains(EventFlags::OUT) {
            // Not connected yet.
        } else if self.pool.handshakes.is_none() {
            self.use_first(slot);
        } else if !self.pool.shake(slot) {
            self.lose(slot, Failure::NoConnection);
        }
    }

    /// Takes back the connections whose handshakes have finished.
    pub(crate) fn take_shaken(&mut self) {
        while let Some((token, outcome)) = self.pool.handshakes.as_ref().and_then(|shaken| shaken.next()) {
            // If there is no such connection, it was closed during the handshake.
            let Some(slot) = self.pool.slot_of(token) else {
                continue;
            };
            let secured = outcome.and_then(|(stream, secure)| {
                let secured = self.pool.secured(slot, stream, secure);
                secured.map_err(|error| error.to_string())
            });
            match secured {
                Ok(()) => self.use_first(slot),
                Err(reason) => {
                    self.tally.malformed(reason);
                    self.last_refused = self.clock.now();
                    self.lose(slot, Failure::Tls);
                }
            }
        }
    }

    /// Sends the request that a newly opened connection was opened for.
    fn use_first(&mut self, slot: u32) {
        let now = self.clock.now();
        self.pool.connected(slot, now);
        let connection = &mut self.pool.slots[slot as usize];
        if self.options.endpoint.protocol == Protocol::Http2 {
            connection.session = Some(Box::new(Session::new()));
        }
        let is_warm_up = !self.started && !self.warm_up.is_empty();
        if connection.shot != NONE || is_warm_up {
            self.write(slot);
        } else {
            self.pool.put_idle(slot, now);
            self.write_frames(slot);
        }
        self.hear_early(slot);
    }

    /// Processes data that the handshake thread read past the handshake: an HTTP/2 server sends its first frame unasked.
    fn hear_early(&mut self, slot: u32) {
        let connection = &mut self.pool.slots[slot as usize];
        let (Some(secure), true) = (&mut connection.secure, connection.session.is_some()) else {
            return;
        };
        // An error here is reported again when the next bytes are read.
        if let Ok((count @ 1.., _)) = secure::read(secure, &[], &mut self.plain) {
            let now = self.clock.now();
            self.hear(slot, count, false, now);
        }
    }
}
