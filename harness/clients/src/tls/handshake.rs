//! A thread that does the TLS handshakes, so that the sending thread never waits for one.
//!
//! A handshake takes a third of a millisecond of CPU, as much as thirty requests. The sending thread connects, hands the socket
//! over, and gets it back when the handshake is done.
//!
//! Both channels identify a connection by its epoll token, a `u64`.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::time::{Duration, Instant};

use rustix::event::{EventfdFlags, epoll, eventfd};
use rustls::ClientConnection;

use super::{Tls, explain, explain_io_error};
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
    socket_sender: SyncSender<(u64, Arc<Tls>, TcpStream)>,
    result_receiver: Receiver<(u64, HandshakeResult)>,
    /// An eventfd that wakes the handshake thread.
    new_socket_event: Arc<OwnedFd>,
    done_event: Arc<OwnedFd>,
}

/// The handshake thread's end of the channel.
#[derive(Debug)]
pub(crate) struct HandshakeWorker {
    timeout: Duration,
    epoll: OwnedFd,
    socket_receiver: Receiver<(u64, Arc<Tls>, TcpStream)>,
    result_sender: SyncSender<(u64, HandshakeResult)>,
    /// Kept open for as long as it is watched.
    _new_socket_event: Arc<OwnedFd>,
    /// Wakes the sending thread.
    done_event: Arc<OwnedFd>,
    /// The unfinished handshakes, by token.
    in_progress: BTreeMap<u64, PendingHandshake>,
}

#[derive(Debug)]
struct PendingHandshake {
    stream: TcpStream,
    connection: Box<ClientConnection>,
    security: Arc<Tls>,
    /// Whether the server has agreed to start TLS. Only a protocol that begins in plain text has to wait for that.
    has_server_agreed: bool,
    deadline: Instant,
}

/// Both ends, for at most `max_connections` connections at once.
///
/// # Errors
/// When the process may open no more files.
pub(crate) fn handshakes(
    timeout: Duration,
    max_connections: usize,
) -> io::Result<(Handshakes, HandshakeWorker)> {
    let flags = EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK;
    let (new_socket_event, done_event) = (Arc::new(eventfd(0, flags)?), Arc::new(eventfd(0, flags)?));
    let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    watch(&epoll, &new_socket_event, NEW_SOCKET)?;
    let (socket_sender, socket_receiver) = sync_channel(max_connections);
    let (result_sender, result_receiver) = sync_channel(max_connections);
    let handshakes = Handshakes {
        socket_sender,
        result_receiver,
        new_socket_event: Arc::clone(&new_socket_event),
        done_event: Arc::clone(&done_event),
    };
    let worker = HandshakeWorker {
        timeout,
        epoll,
        socket_receiver,
        result_sender,
        _new_socket_event: new_socket_event,
        done_event,
        in_progress: BTreeMap::new(),
    };
    Ok((handshakes, worker))
}

/// Adds `descriptor` to `epoll`. It is edge-triggered, so that an eventfd need not be read to reset it.
fn watch(epoll: &OwnedFd, descriptor: impl std::os::fd::AsFd, token: u64) -> io::Result<()> {
    let flags = epoll::EventFlags::IN | epoll::EventFlags::OUT | epoll::EventFlags::ET;
    Ok(epoll::add(
        epoll,
        descriptor,
        epoll::EventData::new_u64(token),
        flags,
    )?)
}

/// Signals an eventfd. The write fails only when 2^64 - 2 wake-ups are outstanding, and then the other thread is awake
/// anyway.
fn wake(event: &OwnedFd) {
    let _ = rustix::io::write(event, &1u64.to_ne_bytes());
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
        let is_queued = self.socket_sender.try_send((token, security, stream)).is_ok();
        wake(&self.new_socket_event);
        is_queued
    }

    /// The next finished handshake, if any.
    pub(crate) fn next(&self) -> Option<(u64, HandshakeResult)> {
        self.result_receiver.try_recv().ok()
    }
}

impl Drop for Handshakes {
    fn drop(&mut self) {
        // Replacing the sender closes the channel, which must happen before the handshake thread wakes to check it.
        self.socket_sender = sync_channel(0).0;
        wake(&self.new_socket_event);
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
            let deadline = self.in_progress.values().map(|pending| pending.deadline).min();
            let time_left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            // An extra millisecond makes sure that the deadline has passed on waking.
            let time_left = time_left.map(|time_left| timespec(time_left.as_nanos() as u64 + 1_000_000));
            let count = epoll::wait(&self.epoll, &mut events, time_left.as_ref()).unwrap_or(0);
            for event in &events[..count] {
                match event.data.u64() {
                    NEW_SOCKET => {
                        if !self.start_queued() {
                            return;
                        }
                    }
                    token => self.advance(token),
                }
            }
            let now = Instant::now();
            let timed_out: Vec<u64> = self
                .in_progress
                .iter()
                .filter(|(_, pending)| pending.deadline <= now)
                .map(|(token, _)| *token)
                .collect();
            for token in timed_out {
                self.in_progress.remove(&token);
                self.report(
                    token,
                    Err("the server did not finish the TLS handshake in time".to_owned()),
                );
            }
        }
    }

    /// Starts the queued handshakes; returns false once the sending thread has closed the channel.
    fn start_queued(&mut self) -> bool {
        loop {
            let (token, security, stream) = match self.socket_receiver.try_recv() {
                Ok(queued) => queued,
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
            match (connection, watched) {
                (Ok(connection), Ok(())) => {
                    let deadline = Instant::now() + self.timeout;
                    let pending = PendingHandshake {
                        stream,
                        connection: Box::new(connection),
                        security,
                        has_server_agreed: false,
                        deadline,
                    };
                    self.in_progress.insert(token, pending);
                    self.advance(token);
                }
                (Err(reason), _) | (_, Err(reason)) => self.report(token, Err(reason)),
            }
        }
    }

    /// Advances the handshake of `token` as far as possible without blocking.
    fn advance(&mut self, token: u64) {
        let Some(PendingHandshake {
            mut stream,
            mut connection,
            security,
            mut has_server_agreed,
            deadline,
        }) = self.in_progress.remove(&token)
        else {
            return;
        };
        let outcome = loop {
            if !connection.is_handshaking() && !connection.wants_write() {
                if let Some(reason) = security.alpn_mismatch(&connection) {
                    break Err(reason.to_owned());
                }
                break Ok(Some(connection));
            }
            let uses_tls = if has_server_agreed {
                connection.complete_io(&mut stream).map(|_| true)
            } else {
                security.confirm_start(&mut stream)
            };
            match uses_tls {
                Ok(true) => has_server_agreed = true,
                Ok(false) => break Ok(None),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let pending = PendingHandshake {
                        stream,
                        connection,
                        security,
                        has_server_agreed,
                        deadline,
                    };
                    self.in_progress.insert(token, pending);
                    return;
                }
                Err(error) => break Err(explain_io_error(&error)),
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
        let _ = self.result_sender.send((token, outcome));
        wake(&self.done_event);
    }
}
