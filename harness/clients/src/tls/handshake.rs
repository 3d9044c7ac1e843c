//! A thread that does the TLS handshakes, so that the sending thread never waits for one.
//!
//! A handshake takes a third of a millisecond of CPU, as much as thirty requests. The sending thread connects, hands the socket
//! over, and gets it back when the handshake is done.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::time::{Duration, Instant};

use rustix::event::{EventfdFlags, epoll, eventfd};
use rustls::ClientConnection;

use super::{Tls, cause, explain};
use crate::clock::timespec;

/// The epoll token that notifies the sending thread of finished handshakes.
pub(crate) const HANDSHAKE_DONE: u64 = u64::MAX - 1;
/// The epoll token that notifies the handshake thread of new sockets.
const NEW_SOCKET: u64 = u64::MAX;

/// A connection after its handshake, without a session if the server declined optional TLS; or why the handshake failed.
pub(crate) type HandshakeResult = Result<(TcpStream, Option<Box<ClientConnection>>), String>;

/// The sending thread's end of the channel.
#[derive(Debug)]
pub(crate) struct Handshakes {
    to: SyncSender<(u64, Arc<Tls>, TcpStream)>,
    from: Receiver<(u64, HandshakeResult)>,
    requested: Arc<OwnedFd>,
    done_event: Arc<OwnedFd>,
}

/// The handshake thread's end of the channel.
#[derive(Debug)]
pub(crate) struct HandshakeWorker {
    timeout: Duration,
    epoll: OwnedFd,
    from: Receiver<(u64, Arc<Tls>, TcpStream)>,
    to: SyncSender<(u64, HandshakeResult)>,
    /// Kept open for as long as it is watched.
    _requested: Arc<OwnedFd>,
    /// Wakes the sending thread.
    done_event: Arc<OwnedFd>,
    /// With whether the server has agreed to start TLS, and the deadline.
    open: BTreeMap<u64, (TcpStream, Box<ClientConnection>, Arc<Tls>, bool, Instant)>,
}

/// Both ends, for at most `most` connections at once.
///
/// # Errors
/// When the process may open no more files.
pub(crate) fn handshakes(timeout: Duration, most: usize) -> io::Result<(Handshakes, HandshakeWorker)> {
    let flags = EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK;
    let (requested, done_event) = (Arc::new(eventfd(0, flags)?), Arc::new(eventfd(0, flags)?));
    let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    watch(&epoll, &requested, NEW_SOCKET)?;
    let (to, from) = sync_channel(most);
    let (done, finished) = sync_channel(most);
    let handshakes = Handshakes {
        to,
        from: finished,
        requested: Arc::clone(&requested),
        done_event: Arc::clone(&done_event),
    };
    let worker = HandshakeWorker {
        timeout,
        epoll,
        from,
        to: done,
        _requested: requested,
        done_event,
        open: BTreeMap::new(),
    };
    Ok((handshakes, worker))
}

/// Edge-triggered, so that a counter need never be read.
fn watch(epoll: &OwnedFd, what: impl std::os::fd::AsFd, token: u64) -> io::Result<()> {
    let flags = epoll::EventFlags::IN | epoll::EventFlags::OUT | epoll::EventFlags::ET;
    Ok(epoll::add(epoll, what, epoll::EventData::new_u64(token), flags)?)
}

/// It fails only when 2^64 - 2 wake-ups are outstanding, and then the other side is awake anyway.
fn wake(counter: &OwnedFd) {
    let _ = rustix::io::write(counter, &1u64.to_ne_bytes());
}

impl Handshakes {
    /// Lets `epoll` wake when a handshake is finished.
    ///
    /// # Errors
    /// When the process may watch no more files.
    pub(crate) fn register(&self, epoll: &OwnedFd) -> io::Result<()> {
        watch(epoll, &self.done_event, HANDSHAKE_DONE)
    }

    /// Hands a connected socket to the handshake thread; returns false if its queue is full.
    pub(crate) fn begin(&self, token: u64, security: Arc<Tls>, stream: TcpStream) -> bool {
        let given = self.to.try_send((token, security, stream)).is_ok();
        wake(&self.requested);
        given
    }

    /// The next finished handshake, if any.
    pub(crate) fn next(&self) -> Option<(u64, HandshakeResult)> {
        self.from.try_recv().ok()
    }
}

impl Drop for Handshakes {
    fn drop(&mut self) {
        // The channels must be closed before the handshake thread is woken to check them.
        self.to = sync_channel(0).0;
        wake(&self.requested);
    }
}

impl HandshakeWorker {
    /// Runs handshakes until the sending thread is done.
    pub(crate) fn run(mut self) {
        let empty = epoll::Event {
            flags: epoll::EventFlags::empty(),
            data: epoll::EventData::new_u64(0),
        };
        let mut events = [empty; 64];
        loop {
            // Find the earliest deadline by a linear scan; there are few open handshakes.
            let end = self.open.values().map(|(.., end)| *end).min();
            let left = end.map(|end| end.saturating_duration_since(Instant::now()));
            let left = left.map(|left| timespec(left.as_nanos() as u64 + 1_000_000));
            let count = epoll::wait(&self.epoll, &mut events, left.as_ref()).unwrap_or(0);
            for event in &events[..count] {
                match event.data.u64() {
                    NEW_SOCKET => {
                        if !self.take_new() {
                            return;
                        }
                    }
                    token => self.advance(token),
                }
            }
            let now = Instant::now();
            let late: Vec<u64> = self
                .open
                .iter()
                .filter(|(_, (.., end))| *end <= now)
                .map(|(token, _)| *token)
                .collect();
            for token in late {
                self.open.remove(&token);
                self.report(
                    token,
                    Err("the server did not finish the TLS handshake in time".to_owned()),
                );
            }
        }
    }

    /// Starts the queued handshakes; returns false once the sending thread has closed the channel.
    fn take_new(&mut self) -> bool {
        loop {
            let (token, security, stream) = match self.from.try_recv() {
                Ok(requested) => requested,
                Err(TryRecvError::Empty) => return true,
                Err(TryRecvError::Disconnected) => return false,
            };
            let connection = security
                .connection(stream.peer_addr().ok())
                .map_err(|error| explain(&error));
            let watched = security
                .request_start(&mut &stream)
                .and_then(|()| watch(&self.epoll, &stream, token))
                .map_err(|error| error.to_string());
            match connection.and_then(|connection| watched.map(|()| connection)) {
                Ok(connection) => {
                    let end = Instant::now() + self.timeout;
                    self.open
                        .insert(token, (stream, Box::new(connection), security, false, end));
                    self.advance(token);
                }
                Err(reason) => self.report(token, Err(reason)),
            }
        }
    }

    /// Advances the handshake of `token` as far as possible without blocking.
    fn advance(&mut self, token: u64) {
        let Some((mut stream, mut connection, security, mut is_started, end)) = self.open.remove(&token)
        else {
            return;
        };
        let outcome = loop {
            if !connection.is_handshaking() && !connection.wants_write() {
                if let Some(reason) = security.disagrees(&connection) {
                    break Err(reason.to_owned());
                }
                break Ok(Some(connection));
            }
            let step = if is_started {
                connection.complete_io(&mut stream).map(|_| true)
            } else {
                security.confirm_start(&mut stream)
            };
            match step {
                Ok(true) => is_started = true,
                Ok(false) => break Ok(None),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.open
                        .insert(token, (stream, connection, security, is_started, end));
                    return;
                }
                Err(error) => break Err(cause(&error)),
            }
        };
        // From here on the sending thread watches the socket.
        let outcome = outcome.and_then(|session| {
            epoll::delete(&self.epoll, &stream).map_err(|error| error.to_string())?;
            Ok((stream, session))
        });
        self.report(token, outcome);
    }

    fn report(&self, token: u64, outcome: HandshakeResult) {
        // This fails only if the run is over.
        let _ = self.to.send((token, outcome));
        wake(&self.done_event);
    }
}
