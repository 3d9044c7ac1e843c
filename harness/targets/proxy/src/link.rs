//! The state of one route: the program behind it, its current fault, and what that fault has affected.

use std::net::SocketAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rand::Rng;
use tokio::sync::watch;

use crate::clock::Clock;
use crate::fault::NetworkFault;
use crate::slowdown::Slowdown;

/// Counters of a route. All but `reached` count from the start of the last fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Connections that were made to the program since the proxy runs.
    pub reached: u64,
    /// Connections that were affected: some of their bytes were held, or they were broken off.
    pub connections: u64,
    /// Bytes that were delayed, for any length of time.
    pub bytes: u64,
    /// The longest that any of them was held, in nanoseconds; only of those that have passed since.
    pub longest: u64,
    /// Nobody listens: new connections are refused.
    pub is_closed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    counts: Mutex<Counts>,
    changed: Condvar,
}

impl Counters {
    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn now(&self) -> Counts {
        *self.lock()
    }

    pub(crate) fn note(&self, change: impl FnOnce(&mut Counts)) {
        change(&mut self.lock());
        self.changed.notify_all();
    }

    /// Waits until `seen` holds of the counts; none if it does not within `limit`.
    pub(crate) fn until(&self, limit: Duration, seen: impl Fn(&Counts) -> bool) -> Option<Counts> {
        let begun = Instant::now();
        let mut counts = self.lock();
        loop {
            if seen(&counts) {
                return Some(*counts);
            }
            let rest = limit.checked_sub(begun.elapsed())?;
            let waited = self.changed.wait_timeout(counts, rest);
            counts = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

/// The current fault of a route.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct State {
    pub(crate) fault: Option<NetworkFault>,
    pub(crate) seed: u64,
    /// Grows with every change.
    pub(crate) generation: u64,
}

#[derive(Debug)]
pub(crate) struct Link {
    /// Addresses of the program, tried in this order.
    pub(crate) to: Vec<SocketAddr>,
    pub(crate) counters: Counters,
    pub(crate) clock: Arc<Clock>,
    /// Bytes that its connections hold back.
    pub(crate) buffered: AtomicUsize,
    state: watch::Sender<State>,
    /// When each direction has nothing more to send.
    free: Mutex<[u64; 2]>,
    /// Connections that were affected since the last change, by number.
    affected: Mutex<Vec<u64>>,
}

impl Link {
    pub(crate) fn new(to: Vec<SocketAddr>, clock: Arc<Clock>) -> Self {
        Self {
            to,
            counters: Counters::default(),
            clock,
            buffered: AtomicUsize::new(0),
            state: watch::Sender::default(),
            free: Mutex::default(),
            affected: Mutex::default(),
        }
    }

    /// Replaces the current fault; each new fault resets the counts.
    pub(crate) fn change(&self, fault: Option<NetworkFault>, seed: u64) {
        if fault.is_some() {
            self.affected
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .clear();
            self.counters.note(|counts| {
                (counts.connections, counts.bytes, counts.longest) = (0, 0, 0);
            });
        }
        self.state.send_modify(|now| {
            *now = State {
                fault,
                seed,
                generation: now.generation + 1,
            }
        });
    }

    pub(crate) fn state(&self) -> watch::Receiver<State> {
        self.state.subscribe()
    }

    /// Nanoseconds since the proxy was started.
    pub(crate) fn now(&self) -> u64 {
        self.clock.now()
    }

    /// See [`Slowdown::arrival`].
    pub(crate) fn arrival(
        &self,
        slowdown: &Slowdown,
        upstream: bool,
        (now, bytes): (u64, usize),
        last: &mut u64,
        rng: &mut impl Rng,
    ) -> u64 {
        let mut free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        slowdown.arrival(now, bytes, &mut free[usize::from(upstream)], last, rng)
    }

    pub(crate) fn reached(&self) {
        self.counters.note(|counts| counts.reached += 1);
    }

    /// Counts delayed bytes of a connection, or a delayed connection setup.
    pub(crate) fn held(&self, connection: u64, bytes: usize) {
        let mut affected = self.affected.lock().unwrap_or_else(PoisonError::into_inner);
        let place = affected.binary_search(&connection);
        if let Err(place) = place {
            affected.insert(place, connection);
        }
        self.counters.note(|counts| {
            counts.connections += u64::from(place.is_err());
            counts.bytes += bytes as u64;
        });
    }

    /// Counts a connection that was broken off.
    pub(crate) fn broke(&self, connection: u64) {
        self.held(connection, 0);
    }

    /// Records that bytes were delivered after a delay of `nanos`.
    pub(crate) fn passed(&self, nanos: u64) {
        self.counters
            .note(|counts| counts.longest = counts.longest.max(nanos));
    }
}
