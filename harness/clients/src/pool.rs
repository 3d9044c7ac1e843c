//! The connections of one thread.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::event::{PollFd, PollFlags, epoll, poll};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, ipproto, socket_with, sockopt};
use rustls::ClientConnection;

use crate::Endpoint;
use crate::clock::timespec;
use crate::files::reserve_files;
use crate::handshake::Handshakes;
use crate::http2::Session;
use crate::limits::Quota;
use crate::message::Reading;

/// No request.
pub(crate) const NONE: u32 = u32::MAX;

/// A connection that was idle for longer than this many nanoseconds is checked for a close before it is used.
const STALE: u64 = 1_000_000;
/// For how long an address is skipped after a connection to it failed.
const AVOID: u64 = 1_000_000_000;

/// The connection for a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Choice {
    /// The idle one in this slot.
    Idle(u32),
    /// A new one, to the address with this index; the caller must call [`Pool::open`].
    New(usize),
}

/// One address of the server.
#[derive(Debug)]
struct Address {
    socket: SocketAddr,
    /// Its idle connections. The most recently used one is taken first, so that the server can time out those that are not needed.
    idle: Vec<u32>,
    avoided_until: u64,
}

/// What a connection is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Closed,
    Connecting,
    Idle,
    Writing,
    Awaiting,
    /// The server closed the connection without an answer; a reset may still arrive and show that it had not read the request.
    Doubtful,
}

/// One slot of the pool.
#[derive(Debug)]
pub(crate) struct Connection {
    /// None while the handshake thread has the socket.
    pub(crate) stream: Option<TcpStream>,
    /// The index of its address.
    pub(crate) address: usize,
    /// For https.
    pub(crate) secure: Option<Box<ClientConnection>>,
    /// For HTTP/2.
    pub(crate) session: Option<Box<Session>>,
    /// Whether the server said over TLS that nothing more will come.
    pub(crate) ended: bool,
    /// Counts uses of the slot, so that an event of an earlier connection is recognised.
    pub(crate) generation: u32,
    pub(crate) phase: Phase,
    /// The request it carries, or [`NONE`].
    pub(crate) shot: u32,
    /// Bytes of the request the kernel has taken.
    pub(crate) written: usize,
    /// When it was opened.
    pub(crate) opened: u64,
    /// When the attempt began.
    pub(crate) started: u64,
    pub(crate) first_byte: u64,
    /// How long it was idle before it was given the request; none for its first request.
    pub(crate) idled: Option<u64>,
    /// When it last became idle.
    pub(crate) idle_since: u64,
    /// How long connecting took: an estimate of the round-trip time.
    pub(crate) round_trip: u64,
    /// Whether it carries a HEAD, whose response has no body.
    pub(crate) headless: bool,
    /// How far the response is read.
    pub(crate) reading: Reading,
    /// Start of a response that did not arrive in one piece.
    pub(crate) pending: Vec<u8>,
}

impl Connection {
    /// The connection's epoll token.
    fn token(&self, slot: u32) -> u64 {
        u64::from(self.generation) << 32 | u64::from(slot)
    }
}

/// Registered once for everything, edge-triggered: no `epoll_ctl` on the send path.
fn watch(epoll: &OwnedFd, stream: &TcpStream, token: u64) -> io::Result<()> {
    let flags =
        epoll::EventFlags::IN | epoll::EventFlags::OUT | epoll::EventFlags::RDHUP | epoll::EventFlags::ET;
    Ok(epoll::add(
        epoll,
        stream,
        epoll::EventData::new_u64(token),
        flags,
    )?)
}

/// All connections of a thread, and the epoll instance that watches them.
#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) epoll: Arc<OwnedFd>,
    pub(crate) slots: Vec<Connection>,
    addresses: Vec<Address>,
    /// The index of the address that got the last request.
    turn: usize,
    vacant: Vec<u32>,
    /// How many slots are [`Phase::Connecting`].
    pub(crate) connecting: usize,
    pub(crate) handshakes: Option<Handshakes>,
    /// Dropped after the sockets, which it accounts for.
    quota: Quota,
}

impl Pool {
    pub(crate) fn new(
        endpoint: &Endpoint,
        most: usize,
        quota: Quota,
        handshakes: Option<Handshakes>,
    ) -> io::Result<Self> {
        let slots = (0..most).map(|_| Connection {
            stream: None,
            address: 0,
            secure: None,
            session: None,
            ended: false,
            generation: 0,
            phase: Phase::Closed,
            shot: NONE,
            written: 0,
            opened: 0,
            started: 0,
            first_byte: 0,
            idled: None,
            idle_since: 0,
            round_trip: 0,
            headless: false,
            reading: Reading::default(),
            pending: Vec::new(),
        });
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        reserve_files(most);
        let sockets = std::iter::once(&endpoint.address).chain(&endpoint.others);
        let addresses = sockets.map(|socket| Address {
            socket: *socket,
            idle: Vec::with_capacity(most),
            avoided_until: 0,
        });
        if let Some(handshakes) = &handshakes {
            handshakes.register(&epoll)?;
        }
        Ok(Self {
            epoll: Arc::new(epoll),
            slots: slots.collect(),
            addresses: addresses.collect(),
            turn: 0,
            vacant: (0..most as u32).rev().collect(),
            connecting: 0,
            handshakes,
            quota,
        })
    }

    /// Finds the connection for a request, at the address whose turn it is if possible; none if all are busy and no more are allowed.
    pub(crate) fn choose(&mut self, now: u64) -> Option<Choice> {
        let address = self.next_address(now);
        if let Some(slot) = self.take_idle(address, now) {
            return Some(Choice::Idle(slot));
        }
        if !self.vacant.is_empty() && self.quota.acquire(false) {
            return Some(Choice::New(address));
        }
        if let Some(slot) = (0..self.addresses.len()).find_map(|other| self.take_idle(other, now)) {
            return Some(Choice::Idle(slot));
        }
        (!self.vacant.is_empty() && self.quota.acquire(true)).then_some(Choice::New(address))
    }

    fn next_address(&mut self, now: u64) -> usize {
        let count = self.addresses.len();
        let mut following = (1..=count).map(|step| (self.turn + step) % count);
        let usable = following.find(|address| self.addresses[*address].avoided_until <= now);
        self.turn = usable.unwrap_or((self.turn + 1) % count);
        self.turn
    }

    /// Skips an address for a while; returns whether another one is worth trying.
    pub(crate) fn avoid(&mut self, address: usize, now: u64) -> bool {
        self.addresses[address].avoided_until = now + AVOID;
        self.addresses.iter().any(|other| other.avoided_until <= now)
    }

    fn take_idle(&mut self, address: usize, now: u64) -> Option<u32> {
        while let Some(slot) = self.addresses[address].idle.pop() {
            let connection = &self.slots[slot as usize];
            if now < connection.idle_since + STALE || !connection.stream.as_ref().is_some_and(is_closed) {
                return Some(slot);
            }
            self.close(slot);
        }
        None
    }

    pub(crate) fn idle_count(&self) -> usize {
        self.addresses.iter().map(|address| address.idle.len()).sum()
    }

    /// Whether asking for a new connection may succeed.
    pub(crate) fn may_grow(&self) -> bool {
        !self.vacant.is_empty() && !self.quota.is_waiting()
    }

    /// Closes idle connections for other pools that are waiting; `needs` says that a request of this one is due.
    pub(crate) fn yield_idle(&mut self, needs: bool) {
        while let Some(&slot) = self.addresses.iter().find_map(|address| address.idle.first())
            && self.quota.should_yield(needs)
        {
            self.close(slot);
        }
    }

    /// No request is waiting for a connection any more.
    pub(crate) fn withdraw(&mut self) {
        self.quota.withdraw();
    }

    pub(crate) fn put_idle(&mut self, slot: u32, now: u64) {
        let connection = &mut self.slots[slot as usize];
        connection.idle_since = now;
        connection.phase = Phase::Idle;
        connection.shot = NONE;
        connection.pending.clear();
        connection.reading = Reading::default();
        self.addresses[connection.address].idle.push(slot);
    }

    /// Whether a connection has been open for about `life` nanoseconds: each has its own limit, between 0.5 and 1.5 times that.
    pub(crate) fn is_old(&self, slot: u32, life: u64, now: u64) -> bool {
        let connection = &self.slots[slot as usize];
        // Fibonacci hashing (Knuth, TAOCP 3, 6.4) spreads neighbours evenly.
        let mixed =
            (connection.token(slot) ^ connection.token(slot) >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let share = (mixed >> 54) + 512;
        now.saturating_sub(connection.opened) >= life / 1_024 * share
    }

    /// Begins to connect; the request `shot` is to be written as soon as that succeeds.
    pub(crate) fn open(&mut self, address: usize, shot: u32, now: u64) -> io::Result<()> {
        self.connect(address, shot, now)
            .inspect_err(|_| self.quota.release())
    }

    /// Opens a connection that no request is waiting for; returns false if that is not allowed or fails.
    pub(crate) fn open_ahead(&mut self, now: u64) -> bool {
        let address = self.next_address(now);
        !self.vacant.is_empty() && self.quota.acquire(false) && self.open(address, NONE, now).is_ok()
    }

    fn connect(&mut self, address: usize, shot: u32, now: u64) -> io::Result<()> {
        let stream = connect(self.addresses[address].socket)?;
        let Some(slot) = self.vacant.pop() else {
            return Err(io::Error::other("the connection pool is full"));
        };
        let connection = &mut self.slots[slot as usize];
        connection.generation = connection.generation.wrapping_add(1) & 0x7fff_ffff;
        if let Err(error) = watch(&self.epoll, &stream, connection.token(slot)) {
            self.vacant.push(slot);
            return Err(error);
        }
        connection.stream = Some(stream);
        connection.address = address;
        connection.phase = Phase::Connecting;
        self.connecting += 1;
        connection.shot = shot;
        connection.written = 0;
        connection.opened = now;
        connection.started = now;
        connection.idled = None;
        connection.pending.clear();
        connection.reading = Reading::default();
        Ok(())
    }

    /// Hands a connected socket to the handshake thread; returns false if that fails.
    pub(crate) fn shake(&mut self, slot: u32) -> bool {
        let connection = &mut self.slots[slot as usize];
        let (Some(stream), Some(handshakes)) = (connection.stream.take(), &self.handshakes) else {
            return false;
        };
        epoll::delete(&self.epoll, &stream).is_ok() && handshakes.begin(connection.token(slot), stream)
    }

    /// Takes a socket back after its handshake.
    pub(crate) fn secured(
        &mut self,
        slot: u32,
        stream: TcpStream,
        secure: Box<ClientConnection>,
    ) -> io::Result<()> {
        let connection = &mut self.slots[slot as usize];
        watch(&self.epoll, &stream, connection.token(slot))?;
        connection.stream = Some(stream);
        connection.secure = Some(secure);
        Ok(())
    }

    /// A connection is established and not idle yet.
    pub(crate) fn connected(&mut self, slot: u32, now: u64) {
        self.connecting -= 1;
        let connection = &mut self.slots[slot as usize];
        connection.phase = Phase::Writing;
        connection.round_trip = now.saturating_sub(connection.opened);
    }

    /// The slot an event is for, unless its connection is gone.
    pub(crate) fn slot_of(&self, token: u64) -> Option<u32> {
        let slot = token as u32;
        let connection = self.slots.get(slot as usize)?;
        (connection.phase != Phase::Closed && u64::from(connection.generation) == token >> 32).then_some(slot)
    }

    /// Closes a connection; returns the request it carried, or [`NONE`].
    pub(crate) fn close(&mut self, slot: u32) -> u32 {
        let connection = &mut self.slots[slot as usize];
        if connection.phase == Phase::Idle {
            self.addresses[connection.address]
                .idle
                .retain(|idle| *idle != slot);
        }
        if connection.phase == Phase::Connecting {
            self.connecting -= 1;
        }
        connection.phase = Phase::Closed;
        connection.stream = None;
        connection.secure = None;
        connection.session = None;
        connection.ended = false;
        self.vacant.push(slot);
        self.quota.release();
        std::mem::replace(&mut connection.shot, NONE)
    }
}

/// Whether the server has closed or reset the connection.
fn is_closed(stream: &TcpStream) -> bool {
    let mut watched = [PollFd::new(stream, PollFlags::RDHUP)];
    poll(&mut watched, Some(&timespec(0))) == Ok(1)
}

fn connect(target: SocketAddr) -> io::Result<TcpStream> {
    let family = if target.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    let socket = socket_with(family, SocketType::STREAM, flags, Some(ipproto::TCP))?;
    sockopt::set_tcp_nodelay(&socket, true)?;
    match rustix::net::connect(&socket, &target) {
        Ok(()) | Err(Errno::INPROGRESS) => Ok(socket.into()),
        Err(error) => Err(error.into()),
    }
}
