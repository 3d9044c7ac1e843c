//! The state of one route: its active faults, and what each of them has affected.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rand::Rng;
use rustix::io::Errno;
use tokio::sync::watch;

use crate::clock::Clock;
use crate::fault::NetworkFault;
use crate::http_fault::HttpFaults;
use crate::route::Route;
use crate::slowdown::Slowdown;

/// The state of a route.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Connections that were made to the program since the proxy started.
    pub reached: u64,
    /// Nobody listens: new connections are refused.
    pub is_closed: bool,
    /// What the proxy first lacked for a connection, which it therefore delayed or reset.
    pub shortage: Option<Shortage>,
}

/// A limit of this process or machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// Open files.
    Files,
    /// Local ports.
    Ports,
    /// The kernel's memory for sockets.
    Memory,
}

/// What one fault has affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Connections that were affected: some of their bytes were held, or they were broken off.
    pub connections: u64,
    /// Bytes that were delayed, for any length of time.
    pub bytes: u64,
    /// The longest delay of any bytes that have been delivered, in nanoseconds.
    pub longest_delay_ns: u64,
}

/// A value whose changes other threads can wait for.
#[derive(Debug, Default)]
pub(crate) struct Watched<T> {
    value: Mutex<T>,
    changed: Condvar,
}

impl<T: Copy> Watched<T> {
    fn lock(&self) -> MutexGuard<'_, T> {
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self) -> T {
        *self.lock()
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut T)) {
        change(&mut self.lock());
        self.changed.notify_all();
    }

    /// Waits until `condition` holds of the value; none if it does not within `limit`.
    pub(crate) fn until(&self, limit: Duration, condition: impl Fn(&T) -> bool) -> Option<T> {
        let waited = self
            .changed
            .wait_timeout_while(self.lock(), limit, |value| !condition(value));
        let (value, _timeout) = waited.unwrap_or_else(PoisonError::into_inner);
        condition(&value).then_some(*value)
    }
}

/// A fault on one route.
#[derive(Debug)]
pub(crate) struct Active {
    pub(crate) fault: NetworkFault,
    seed: u64,
    counts: Watched<Counts>,
    /// The numbers of the affected connections.
    affected_connections: Mutex<BTreeSet<u64>>,
}

/// Faults that are active together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Faults(pub(crate) Vec<Arc<Active>>);

impl Faults {
    pub(crate) fn any(&self, predicate: impl Fn(NetworkFault) -> bool) -> bool {
        self.0.iter().any(|active| predicate(active.fault))
    }

    pub(crate) fn only(&self, predicate: impl Fn(NetworkFault) -> bool) -> Self {
        Self(
            self.0
                .iter()
                .filter(|active| predicate(active.fault))
                .cloned()
                .collect(),
        )
    }

    /// The faults that are not among `others`.
    pub(crate) fn without(&self, others: &Self) -> Self {
        let is_new = |active: &&Arc<Active>| !others.0.iter().any(|other| Arc::ptr_eq(active, other));
        Self(self.0.iter().filter(is_new).cloned().collect())
    }

    /// The faults that delay or block bytes in one direction. A blackhole takes precedence over a slow link.
    pub(crate) fn holding(&self, upstream: bool) -> Self {
        if self.any(|fault| fault.blocks(upstream)) {
            return self.only(|fault| fault.blocks(upstream));
        }
        self.only(|fault| matches!(fault, NetworkFault::Slow(_, direction) if direction.includes(upstream)))
    }

    /// Their combined slowdown of one direction, and the seed of the first fault that slows it.
    pub(crate) fn slowdown(&self, upstream: bool) -> Option<(Slowdown, u64)> {
        let slowdowns = self.0.iter().filter_map(|active| match active.fault {
            NetworkFault::Slow(slow, direction) => {
                Some((Slowdown::of(&slow, direction, upstream)?, active.seed))
            }
            _ => None,
        });
        slowdowns.reduce(|(first, seed), (second, _)| (first.followed_by(second), seed))
    }

    /// Counts a connection that they delayed or broke, and its delayed bytes.
    pub(crate) fn record_affected(&self, connection: u64, bytes: usize) {
        for active in &self.0 {
            let is_new = active
                .affected_connections
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(connection);
            active.counts.update(|counts| {
                counts.connections += u64::from(is_new);
                counts.bytes += bytes as u64;
            });
        }
    }

    /// Records that bytes were delivered after a delay of `nanos`.
    pub(crate) fn record_delay(&self, nanos: u64) {
        for active in &self.0 {
            active
                .counts
                .update(|counts| counts.longest_delay_ns = counts.longest_delay_ns.max(nanos));
        }
    }
}

/// A fault that was injected into a route. It lasts until it is healed or dropped.
#[derive(Debug)]
#[must_use]
pub struct Injected {
    link: Arc<Link>,
    active: Arc<Active>,
}

impl Injected {
    pub(crate) fn new(link: Arc<Link>, fault: NetworkFault, seed: u64) -> Self {
        let active = Arc::new(Active {
            fault,
            seed,
            counts: Watched::default(),
            affected_connections: Mutex::default(),
        });
        link.faults
            .send_modify(|faults| faults.0.push(Arc::clone(&active)));
        Self { link, active }
    }

    /// Ends the fault. The bytes that it held arrive at once, unless another fault holds them too.
    pub fn heal(&self) {
        self.link
            .faults
            .send_modify(|faults| faults.0.retain(|other| !Arc::ptr_eq(other, &self.active)));
    }

    /// What it has affected.
    pub fn counts(&self) -> Counts {
        self.active.counts.get()
    }

    /// Waits until `condition` holds of its counts; none if it does not within `limit`.
    pub fn until(&self, limit: Duration, condition: impl Fn(&Counts) -> bool) -> Option<Counts> {
        self.active.counts.until(limit, condition)
    }
}

impl Drop for Injected {
    fn drop(&mut self) {
        self.heal();
    }
}

/// A route with the state that all its connections share.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) route: Route,
    pub(crate) status: Watched<Status>,
    pub(crate) clock: Arc<Clock>,
    /// Bytes that its connections hold back.
    pub(crate) buffered: AtomicUsize,
    pub(crate) http_faults: HttpFaults,
    faults: watch::Sender<Faults>,
    /// When each direction has sent its backlog, in nanoseconds of `clock`: `[downstream, upstream]`.
    free_at: Mutex<[u64; 2]>,
}

impl Link {
    pub(crate) fn new(route: Route, clock: Arc<Clock>) -> Self {
        Self {
            route,
            status: Watched::default(),
            clock,
            buffered: AtomicUsize::new(0),
            http_faults: HttpFaults::default(),
            faults: watch::Sender::default(),
            free_at: Mutex::default(),
        }
    }

    /// Records the shortage that `error` is due to, if any.
    pub(crate) fn note_shortage(&self, error: &std::io::Error) {
        let shortage = match Errno::from_io_error(error) {
            Some(Errno::MFILE | Errno::NFILE) => Shortage::Files,
            Some(Errno::ADDRNOTAVAIL) => Shortage::Ports,
            // The last is the limit on sockets that epoll watches.
            Some(Errno::NOMEM | Errno::NOBUFS | Errno::NOSPC) => Shortage::Memory,
            _ => return,
        };
        self.status
            .update(|status| status.shortage = status.shortage.or(Some(shortage)));
    }

    pub(crate) fn watch_faults(&self) -> watch::Receiver<Faults> {
        self.faults.subscribe()
    }

    /// Nanoseconds since the proxy was started.
    pub(crate) fn now(&self) -> u64 {
        self.clock.now()
    }

    /// When `bytes` that are sent `now` arrive. Reserves their share of the route's bandwidth; see [`Slowdown::arrival`].
    pub(crate) fn schedule_arrival(
        &self,
        slowdown: &Slowdown,
        upstream: bool,
        (now, bytes): (u64, usize),
        last_arrival: &mut u64,
        rng: &mut impl Rng,
    ) -> u64 {
        let mut free_at = self.free_at.lock().unwrap_or_else(PoisonError::into_inner);
        slowdown.arrival(now, bytes, &mut free_at[usize::from(upstream)], last_arrival, rng)
    }
}
