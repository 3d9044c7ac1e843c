//! The connections of one sending thread, and which of them gets a request.
//!
//! An argument named `address` is an index into the pool's list of server addresses.

mod owned;
mod websockets;

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::event::{PollFd, PollFlags, epoll, poll};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, ipproto, socket_with, sockopt};
use rustls::ClientConnection;

use crate::arrival::request_timestamps;
use crate::cancel::Cancellations;
use crate::clock::timespec;
use crate::connection::{Connection, InFlight, Phase};
use crate::descriptors::reserve_files;
use crate::endpoint::Endpoint;
use crate::limits::Quota;
use crate::options::Options;
use crate::tls::Tls;
use crate::tls::handshake::Handshakes;

/// A connection that was idle for longer than this many nanoseconds is checked for a close before it is used.
const STALE_CHECK_AFTER_NS: u64 = 1_000_000;
/// For how long an address is skipped after a connection to it failed.
const AVOID_ADDRESS_NS: u64 = 1_000_000_000;

/// The connection for a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Choice {
    /// The one in this slot; the caller must call [`Pool::update`] when it has added the request.
    Open(u32),
    /// A new one, to the address with this index; the caller must call [`Pool::open`].
    New(usize),
}

/// One address of a server.
#[derive(Debug)]
struct Address {
    socket: SocketAddr,
    /// The index of its server in [`Options::origins`]; none for the endpoint.
    origin: Option<usize>,
    security: Option<Arc<Tls>>,
    /// Its idle connections. The most recently used one is taken first, so that the server can time out those that are not needed.
    idle: Vec<u32>,
    /// Its connections that have requests in flight and room for more.
    shared: Vec<u32>,
    avoided_until: u64,
}

/// Which list of its address a connection is in. A connection that belongs to a user is marked in the same way, but is kept
/// out of the address's lists, so that no other user takes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum List {
    /// No request is in flight.
    Idle,
    /// Multiplexed, with requests in flight and room for more.
    Shared,
}

impl Address {
    /// All addresses of `server`, each with room for this many `idle` connections.
    fn all(server: &Endpoint, origin: Option<usize>, idle: usize) -> impl Iterator<Item = Self> {
        let security = server.tls().map(Arc::new);
        let sockets = std::iter::once(&server.address).chain(&server.others);
        sockets.map(move |socket| Self {
            socket: *socket,
            origin,
            security: security.clone(),
            idle: Vec::with_capacity(idle),
            shared: Vec::new(),
            avoided_until: 0,
        })
    }

    const fn list(&mut self, list: List) -> &mut Vec<u32> {
        match list {
            List::Idle => &mut self.idle,
            List::Shared => &mut self.shared,
        }
    }
}

/// All connections of a thread, and the epoll instance that watches them.
#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) epoll: Arc<OwnedFd>,
    /// Grows when a slot is first used, so that a sweep costs nothing for the connections that are merely allowed.
    pub(crate) slots: Vec<Connection>,
    /// The list that each connection is in, by slot.
    list_by_slot: Vec<Option<List>>,
    addresses: Vec<Address>,
    /// How many of them are the endpoint's. Those of [`Options::origins`] follow, as far as they have been used.
    pub(crate) endpoint_address_count: usize,
    owned: owned::Owned,
    codec: crate::codec::CodecFactory,
    /// The index of the address that got the last request.
    last_address: usize,
    /// The slots without a connection.
    vacant: Vec<u32>,
    /// [`Options::connection_lifetime`] in nanoseconds.
    lifetime_ns: Option<u64>,
    /// The token of the connection that was last drained for another pool.
    yielded_token: Option<u64>,
    /// How many slots are [`Phase::Connecting`].
    pub(crate) connecting: usize,
    pub(crate) handshakes: Option<Handshakes>,
    /// Dropped after the sockets, which it accounts for.
    quota: Quota,
}

impl Pool {
    pub(crate) fn new(options: &Options, quota: Quota, handshakes: Option<Handshakes>) -> io::Result<Self> {
        let max_connections = options.connections_max;
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        reserve_files(max_connections);
        if let Some(handshakes) = &handshakes {
            handshakes.register(&epoll)?;
        }
        Ok(Self {
            epoll: Arc::new(epoll),
            slots: Vec::with_capacity(max_connections),
            list_by_slot: vec![None; max_connections],
            addresses: Address::all(&options.endpoint, None, max_connections).collect(),
            owned: owned::Owned::default(),
            endpoint_address_count: 1 + options.endpoint.others.len(),
            codec: options.endpoint.codec.clone(),
            last_address: 0,
            vacant: (0..max_connections as u32).rev().collect(),
            lifetime_ns: options
                .connection_lifetime
                .map(|lifetime| lifetime.as_nanos() as u64),
            yielded_token: None,
            connecting: 0,
            handshakes,
            quota,
        })
    }

    /// Finds the connection for a request, at the address whose turn it is if possible; none if all are full and no more are allowed.
    /// Of the busy ones, it prefers `unflushed`, where the request can share a system call with the one before it.
    pub(crate) fn choose(&mut self, now: u64, unflushed: Option<u32>) -> Option<Choice> {
        let address = self.next_address(now);
        let idle = self.take_idle(address, now);
        let shared = || {
            // Behind a load balancer, more connections reach more servers.
            if self.lifetime_ns.is_some() {
                return None;
            }
            let unflushed = unflushed.filter(|slot| self.addresses[address].shared.contains(slot));
            unflushed.or_else(|| self.least_busy(address))
        };

        if let Some(slot) = idle.or_else(shared) {
            return Some(Choice::Open(slot));
        }
        if self.try_reserve_connection() {
            return Some(Choice::New(address));
        }
        // No connection may be opened, so try the open ones at every address of the endpoint.
        let count = self.endpoint_address_count;
        let mut all = (0..count).map(|step| (address + step) % count);
        if let Some(slot) =
            all.find_map(|other| self.take_idle(other, now).or_else(|| self.least_busy(other)))
        {
            return Some(Choice::Open(slot));
        }
        // Other origins are in use, and closing one of their connections may make room.
        if self.endpoint_address_count < self.addresses.len() {
            return self.choose_at(address, now);
        }
        // Asks again, this time joining the pools that wait for a connection.
        (!self.vacant.is_empty() && self.quota.acquire(true)).then_some(Choice::New(address))
    }

    /// Like [`Self::choose`], for a request that must go to `address`. At the limit, a connection to another address makes room.
    pub(crate) fn choose_at(&mut self, address: usize, now: u64) -> Option<Choice> {
        if let Some(slot) = self.take_idle(address, now).or_else(|| self.least_busy(address)) {
            return Some(Choice::Open(slot));
        }
        self.make_room().then_some(Choice::New(address))
    }

    /// Takes the right to open a connection if one is free, without joining the pools that wait.
    fn try_reserve_connection(&mut self) -> bool {
        !self.vacant.is_empty() && self.quota.acquire(false)
    }

    /// Takes the right to open a connection. At the limit it closes an idle one for that, or drains the busy ones and fails.
    fn make_room(&mut self) -> bool {
        // The pool waits for other pools only if it has no connection of its own to give up.
        while self.vacant.is_empty() || !self.quota.acquire(self.spare_capacity() == 0) {
            if let Some(slot) = self.oldest(List::Idle) {
                self.close(slot);
            } else if let Some(slot) = self.oldest(List::Shared) {
                self.slots[slot as usize].is_draining = true;
                self.move_to_list(slot, None);
            } else {
                return false;
            }
        }
        true
    }

    /// The oldest entry of `list` at the first address that has any. One without an owner comes first.
    fn oldest(&self, list: List) -> Option<u32> {
        let unowned = self.addresses.iter().find_map(|address| match list {
            List::Idle => address.idle.first(),
            List::Shared => address.shared.first(),
        });
        unowned.copied().or_else(|| self.oldest_owned(list))
    }

    /// The index of the address to use for `server`, whose index in [`Options::origins`] is `origin`. It prefers the
    /// address whose last failure is longest ago. A server's addresses are added at its first use.
    pub(crate) fn address_of(&mut self, origin: usize, server: &Endpoint) -> usize {
        let addresses = self.addresses.iter().enumerate();
        let known = addresses.filter(|(_, address)| address.origin == Some(origin));
        if let Some((index, _)) = known.min_by_key(|(_, address)| address.avoided_until) {
            return index;
        }
        let first = self.addresses.len();
        self.addresses.extend(Address::all(server, Some(origin), 0));
        first
    }

    /// The endpoint's next address in round-robin order. Addresses that failed recently are skipped, unless all did.
    fn next_address(&mut self, now: u64) -> usize {
        let count = self.endpoint_address_count;
        let mut following = (1..=count).map(|step| (self.last_address + step) % count);
        let usable = following.find(|address| self.addresses[*address].avoided_until <= now);
        self.last_address = usable.unwrap_or((self.last_address + 1) % count);
        self.last_address
    }

    /// Skips an address for a while; returns whether another one is worth trying.
    pub(crate) fn avoid(&mut self, address: usize, now: u64) -> bool {
        self.addresses[address].avoided_until = now + AVOID_ADDRESS_NS;
        let origin = self.addresses[address].origin;
        self.addresses
            .iter()
            .any(|other| other.origin == origin && other.avoided_until <= now)
    }

    /// The index of a connection's server in [`Options::origins`].
    pub(crate) fn origin(&self, slot: u32) -> Option<usize> {
        self.addresses[self.slots[slot as usize].address].origin
    }

    fn take_idle(&mut self, address: usize, now: u64) -> Option<u32> {
        while let Some(slot) = self.addresses[address].idle.pop() {
            self.list_by_slot[slot as usize] = None;
            if !self.is_stale(slot, now) {
                return Some(slot);
            }
            self.close(slot);
        }
        None
    }

    /// Whether the server has closed an idle connection.
    fn is_stale(&self, slot: u32, now: u64) -> bool {
        let connection = &self.slots[slot as usize];
        now >= connection.idle_since + STALE_CHECK_AFTER_NS
            && connection.stream.as_ref().is_some_and(is_closed)
    }

    fn least_busy(&self, address: usize) -> Option<u32> {
        let shared = self.addresses[address].shared.iter().copied();
        shared.min_by_key(|slot| self.slots[*slot as usize].in_flight.len())
    }

    /// How many requests can be sent at once without opening a connection, at least; a multiplexed connection counts for two.
    pub(crate) fn spare_capacity(&self) -> usize {
        let addresses = self.addresses.iter();
        let unowned = addresses.map(|address| address.idle.len() + 2 * address.shared.len());
        unowned.sum::<usize>() + self.owned.with_room
    }

    /// Whether asking for a new connection may succeed.
    pub(crate) fn may_grow(&self) -> bool {
        !self.vacant.is_empty() && !self.quota.is_waiting()
    }

    /// Gives up connections for other pools that are waiting; `has_due_request` says that a request of this one is due.
    pub(crate) fn yield_connections(&mut self, has_due_request: bool) {
        while self.spare_capacity() > 0
            && self.quota.should_yield(has_due_request)
            && let Some(slot) = self.oldest(List::Idle)
        {
            self.close(slot);
        }
        // A multiplexed connection may never become idle by itself. One is drained at a time.
        if self.spare_capacity() > 0
            && self
                .yielded_token
                .is_none_or(|token| self.slot_of(token).is_none())
            && self.quota.should_yield(true)
            && let Some(slot) = self.oldest(List::Shared)
        {
            self.slots[slot as usize].is_draining = true;
            self.yielded_token = Some(self.slots[slot as usize].token(slot));
            self.move_to_list(slot, None);
        }
    }

    /// No request is waiting for a connection any more.
    pub(crate) fn stop_waiting(&mut self) {
        self.quota.withdraw();
    }

    /// Makes a connection available for as many requests as it has room for. Closes one that is empty and has no room.
    pub(crate) fn update(&mut self, slot: u32, now: u64) {
        let connection = &mut self.slots[slot as usize];
        if connection.phase != Phase::Open {
            return self.move_to_list(slot, None);
        }
        if connection.websocket_of.is_some() {
            if connection.in_flight.is_empty() && connection.is_spent() {
                self.close(slot);
            }
            return;
        }
        let has_room = connection.has_room();
        if !connection.in_flight.is_empty() {
            self.move_to_list(slot, has_room.then_some(List::Shared));
        } else if !has_room {
            self.close(slot);
        } else if self.list_by_slot[slot as usize] != Some(List::Idle) {
            connection.idle_since = now;
            self.move_to_list(slot, Some(List::Idle));
        }
    }

    fn move_to_list(&mut self, slot: u32, to: Option<List>) {
        let from = std::mem::replace(&mut self.list_by_slot[slot as usize], to);
        let connection = &self.slots[slot as usize];
        if connection.owner.is_some() {
            self.owned.with_room += usize::from(to.is_some());
            self.owned.with_room -= usize::from(from.is_some());
            return;
        }
        if from == to {
            return;
        }
        let address = &mut self.addresses[connection.address];
        if let Some(list) = from {
            address.list(list).retain(|other| *other != slot);
        }
        if let Some(list) = to {
            address.list(list).push(slot);
        }
    }

    /// Whether a connection has outlived [`Options::connection_lifetime`]: each has its own limit, between 0.5 and 1.5 times that.
    pub(crate) fn is_past_lifetime(&self, slot: u32, now: u64) -> bool {
        let connection = &self.slots[slot as usize];
        let Some(lifetime_ns) = self.lifetime_ns.filter(|_| connection.websocket_of.is_none()) else {
            return false;
        };
        // Fibonacci hashing (Knuth, TAOCP 3, 6.4) spreads neighbours evenly.
        let token = connection.token(slot);
        let hash = (token ^ (token >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        // The top ten bits give a factor from 512/1024 to 1535/1024.
        let factor = (hash >> 54) + 512;
        now.saturating_sub(connection.opened_at) >= lifetime_ns / 1_024 * factor
    }

    /// Begins to connect; `request` is to be sent as soon as that succeeds.
    pub(crate) fn open(
        &mut self,
        address: usize,
        request: Option<u32>,
        owner: Option<u32>,
        now: u64,
    ) -> io::Result<()> {
        let slot = self
            .connect(address, request, now)
            .inspect_err(|_| self.quota.release())?;
        if let Some(owner) = owner {
            self.assign(slot, owner);
        }
        Ok(())
    }

    /// Opens a connection that no request is waiting for; returns false if that is not allowed or fails.
    pub(crate) fn open_ahead(&mut self, now: u64) -> bool {
        let address = self.next_address(now);
        self.try_reserve_connection() && self.open(address, None, None, now).is_ok()
    }

    fn connect(&mut self, address: usize, request: Option<u32>, now: u64) -> io::Result<u32> {
        let stream = connect(self.codec.destination(self.addresses[address].socket))?;
        let slot = self.occupy(&stream)?;
        let connection = &mut self.slots[slot as usize];
        self.connecting += 1;
        connection.phase = Phase::Connecting;
        connection.stream = Some(stream);
        connection.address = address;
        connection.opened_at = now;
        if let Some(id) = request {
            connection.in_flight.push_back(InFlight::new(id, now, None));
        }
        Ok(slot)
    }

    /// Takes a vacant slot, and watches `stream` for it.
    fn occupy(&mut self, stream: &TcpStream) -> io::Result<u32> {
        let Some(&slot) = self.vacant.last() else {
            return Err(io::Error::other("the connection pool is full"));
        };
        // Unused slots are taken in ascending order.
        if slot as usize == self.slots.len() {
            self.slots.push(Connection::default());
        }
        register_with_epoll(&self.epoll, stream, self.slots[slot as usize].token(slot))?;
        self.vacant.pop();
        Ok(slot)
    }

    /// Hands a connected socket to the handshake thread; returns false if that fails.
    pub(crate) fn start_handshake(&mut self, slot: u32) -> bool {
        let connection = &mut self.slots[slot as usize];
        let security = self.addresses[connection.address].security.clone();
        let (Some(stream), Some(handshakes), Some(security)) =
            (connection.stream.take(), &self.handshakes, security)
        else {
            return false;
        };
        epoll::delete(&self.epoll, &stream).is_ok()
            && handshakes.begin(connection.token(slot), security, stream)
    }

    /// Takes a socket back after its handshake.
    pub(crate) fn finish_handshake(
        &mut self,
        slot: u32,
        stream: TcpStream,
        tls: Option<Box<ClientConnection>>,
    ) -> io::Result<()> {
        let connection = &mut self.slots[slot as usize];
        register_with_epoll(&self.epoll, &stream, connection.token(slot))?;
        connection.stream = Some(stream);
        connection.tls = tls;
        Ok(())
    }

    /// A connection is established; returns the address of its server.
    pub(crate) fn mark_connected(&mut self, slot: u32, now: u64) -> SocketAddr {
        self.connecting -= 1;
        let connection = &mut self.slots[slot as usize];
        connection.phase = Phase::Open;
        connection.round_trip_ns = now.saturating_sub(connection.opened_at);
        self.addresses[connection.address].socket
    }

    /// The address of the server of a connection.
    pub(crate) fn server(&self, slot: u32) -> SocketAddr {
        self.addresses[self.slots[slot as usize].address].socket
    }

    /// The slot an event is for, unless its connection is gone.
    pub(crate) fn slot_of(&self, token: u64) -> Option<u32> {
        let slot = token as u32;
        let generation = token >> 32;
        let connection = self.slots.get(slot as usize)?;
        (connection.phase != Phase::Closed && u64::from(connection.generation) == generation).then_some(slot)
    }

    /// Has the server stop working on the request of a connection, which the caller must close next.
    pub(crate) fn cancel(&mut self, slot: u32, cancellations: &Cancellations) {
        let connection = &mut self.slots[slot as usize];
        if let Some(request) = connection.codec.as_ref().and_then(|codec| codec.cancellation())
            && let Some(stream) = connection.stream.take()
        {
            cancellations.push(self.addresses[connection.address].socket, request, stream);
        }
    }

    /// Closes a connection and returns what is left of it, with the requests that it carried.
    pub(crate) fn close(&mut self, slot: u32) -> Connection {
        self.move_to_list(slot, None);
        let mut connection = self.slots[slot as usize].take();
        connection.stream = None;
        if let Some(owner) = connection.owner {
            self.owned.release(slot, owner);
        }
        if connection.phase != Phase::Closed {
            self.connecting -= usize::from(connection.phase == Phase::Connecting);
            self.vacant.push(slot);
            self.quota.release();
        }
        connection
    }
}

/// Registered once for everything, edge-triggered: no `epoll_ctl` on the send path.
fn register_with_epoll(epoll: &OwnedFd, stream: &TcpStream, token: u64) -> io::Result<()> {
    let flags =
        epoll::EventFlags::IN | epoll::EventFlags::OUT | epoll::EventFlags::RDHUP | epoll::EventFlags::ET;
    Ok(epoll::add(
        epoll,
        stream,
        epoll::EventData::new_u64(token),
        flags,
    )?)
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
    request_timestamps(&socket);
    match rustix::net::connect(&socket, &target) {
        Ok(()) | Err(Errno::INPROGRESS) => Ok(socket.into()),
        Err(error) => Err(error.into()),
    }
}
