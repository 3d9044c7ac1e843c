//! Counts the bytes and connections that a fault hit, and lets others wait for the first of them.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Counters of a route. All but `reached` count from the start of the last harm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Connections that were made to the program since the proxy runs.
    pub reached: u64,
    /// Connections that were hurt: some of their bytes were held, or they were broken off.
    pub connections: u64,
    /// Bytes that were delayed, for any length of time.
    pub bytes: u64,
    /// The longest that any of them was held, in nanoseconds; only of those that have passed since.
    pub longest: u64,
    /// Nobody listens: new connections are refused.
    pub is_shut: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    counts: Mutex<Counts>,
    changed: Condvar,
}

impl Ledger {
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
