//! The limits on request rate and open connections that all runs of the generator against one service share.
//!
//! The rate limit is a token bucket, stored as a single time (the generic cell rate algorithm). At 100 requests a
//! second, each request moves `spent_until` 10 ms ahead, and requests wait while that time is too far in the future.
//!
//! Each sending thread has a connection pool, and connections are counted across all pools. At the limit, a pool that
//! needs a connection waits, and another pool closes one to make room.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::clock::monotonic;
use crate::control::Control;

/// What a request is to the rate limit. Scheduled requests of an open loop are neither kind: they never wait, because their
/// schedule is checked against the limit beforehand. They do spend the budget, so the others get what is left.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Priority {
    /// A user's next request in a closed loop. Waiting costs nothing, so these are evenly spaced.
    User,
    /// A retry or a redirect. Waiting adds to its latency, so these may borrow a second of the budget.
    FollowUp,
}

/// A handle to the limits; clones share them.
#[derive(Clone, Debug)]
pub struct Limits {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// Nanoseconds of the budget that one request spends.
    interval_ns: u64,
    /// The monotonic time until which the budget is spent.
    spent_until: AtomicU64,
    max_connections: usize,
    pools: Mutex<Vec<PoolAccount>>,
    /// How many pools wait, so that the others need no lock to see that none does.
    waiting_pools: AtomicUsize,
}

/// The connections of one pool.
#[derive(Debug)]
struct PoolAccount {
    /// Whether it waits for a connection; also identifies the pool.
    waits: Arc<AtomicBool>,
    /// Its connections, including the `granted` ones, which it has yet to open.
    held: usize,
    granted: usize,
    control: Control,
}

impl PoolAccount {
    fn waits(&self) -> bool {
        self.waits.load(Ordering::Acquire)
    }
}

impl Limits {
    /// At most `per_second` requests and `connections` open connections.
    pub fn new(per_second: f64, connections: usize) -> Self {
        Self {
            shared: Arc::new(Shared {
                // An hour at most, so that sums cannot overflow.
                interval_ns: (1e9 / per_second).min(3.6e12).ceil() as u64,
                spent_until: AtomicU64::new(0),
                max_connections: connections,
                pools: Mutex::default(),
                waiting_pools: AtomicUsize::new(0),
            }),
        }
    }

    /// No limits.
    pub fn none() -> Self {
        Self::new(f64::INFINITY, usize::MAX)
    }

    /// Spends the budget for a request that another process sent.
    pub fn count_request(&self) {
        self.spend(monotonic());
    }

    /// Spends the budget for a request at the monotonic time `at`.
    pub(crate) fn spend(&self, at: u64) {
        let Shared {
            interval_ns,
            spent_until,
            ..
        } = &*self.shared;
        let spend = |until: u64| Some(until.max(at).saturating_add(*interval_ns));
        // The closure always gives a value.
        let _ = spent_until.try_update(Ordering::Relaxed, Ordering::Relaxed, spend);
    }

    /// The monotonic time from which a request of this priority may be sent.
    pub(crate) fn ready_at(&self, priority: Priority) -> u64 {
        let credit_ns = match priority {
            // Makes up for late wake-ups, which would otherwise lower the rate.
            Priority::User => 10_000_000,
            Priority::FollowUp => 1_000_000_000,
        };
        let until = self.shared.spent_until.load(Ordering::Relaxed);
        until.saturating_sub(credit_ns)
    }

    /// Registers a pool, whose thread `control` wakes.
    pub(crate) fn register_pool(&self, control: &Control) -> Quota {
        let waits = Arc::new(AtomicBool::new(false));
        self.shared.pools().push(PoolAccount {
            waits: Arc::clone(&waits),
            held: 0,
            granted: 0,
            control: control.clone(),
        });
        Quota {
            shared: Arc::clone(&self.shared),
            waits,
            has_waited: false,
        }
    }
}

impl Shared {
    fn pools(&self) -> MutexGuard<'_, Vec<PoolAccount>> {
        self.pools.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_free_connection(&self, pools: &[PoolAccount]) -> bool {
        pools.iter().map(|pool| pool.held).sum::<usize>() < self.max_connections
    }

    /// Sets whether `pool` waits; returns whether that is a change.
    fn set_waiting(&self, pool: &PoolAccount, waits: bool) -> bool {
        let changed = pool.waits.swap(waits, Ordering::AcqRel) != waits;
        if changed && waits {
            self.waiting_pools.fetch_add(1, Ordering::AcqRel);
        } else if changed {
            self.waiting_pools.fetch_sub(1, Ordering::AcqRel);
        }
        changed
    }

    /// Grants free connections to waiting pools: first to those that have the fewest, and among equals in turns.
    fn grant(&self, pools: &mut [PoolAccount]) {
        while self.has_free_connection(pools) {
            let waiting = (0..pools.len()).filter(|pool_index| pools[*pool_index].waits());
            let Some(pool_index) = waiting.min_by_key(|pool_index| pools[*pool_index].held) else {
                return;
            };
            let pool = &mut pools[pool_index];
            pool.held += 1;
            pool.granted += 1;
            self.set_waiting(pool, false);
            pool.control.wake();
            // Moves the pool to the end, so that equals take turns.
            pools[pool_index..].rotate_left(1);
        }
    }
}

/// One pool's access to the shared connections; dropping it returns them all.
#[derive(Debug)]
pub(crate) struct Quota {
    shared: Arc<Shared>,
    waits: Arc<AtomicBool>,
    /// Whether the pool has waited for a connection since the last [`Self::withdraw`].
    has_waited: bool,
}

impl Quota {
    fn pool_index(&self, pools: &[PoolAccount]) -> usize {
        match pools
            .iter()
            .position(|pool| Arc::ptr_eq(&pool.waits, &self.waits))
        {
            Some(pool_index) => pool_index,
            None => unreachable!("a pool is registered until it is dropped"),
        }
    }

    /// Tries to take the right to open a connection. If that fails and `should_wait` is set, the pool joins the waiting
    /// pools, and is woken when it is granted a connection.
    pub(crate) fn acquire(&mut self, should_wait: bool) -> bool {
        let mut pools = self.shared.pools();
        let own_index = self.pool_index(&pools);
        if pools[own_index].granted > 0 {
            pools[own_index].granted -= 1;
            return true;
        }
        if self.shared.has_free_connection(&pools) {
            pools[own_index].held += 1;
            return true;
        }
        if should_wait && self.shared.set_waiting(&pools[own_index], true) {
            self.has_waited = true;
            // Wakes the other pools, so that they check whether to give up a connection.
            let others = pools
                .iter()
                .enumerate()
                .filter(|(pool_index, _)| *pool_index != own_index);
            others.for_each(|(_, pool)| pool.control.wake());
        }
        false
    }

    /// Returns the right to a connection that is closed.
    pub(crate) fn release(&self) {
        let mut pools = self.shared.pools();
        let own_index = self.pool_index(&pools);
        pools[own_index].held -= 1;
        // It goes last, so that a pool which gave a connection up does not get it straight back.
        pools[own_index..].rotate_left(1);
        self.shared.grant(&mut pools);
    }

    /// Stops waiting, and returns what was granted and not used.
    pub(crate) fn withdraw(&mut self) {
        if std::mem::take(&mut self.has_waited) {
            let mut pools = self.shared.pools();
            let own_index = self.pool_index(&pools);
            self.shared.set_waiting(&pools[own_index], false);
            pools[own_index].held -= std::mem::take(&mut pools[own_index].granted);
            self.shared.grant(&mut pools);
        }
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.waits.load(Ordering::Acquire)
    }

    /// Whether to close an idle connection for a pool that waits. If this pool needs the connection itself, it yields only
    /// to a pool that has none, or at least two fewer.
    pub(crate) fn should_yield(&self, needs_connection: bool) -> bool {
        // No other pool is waiting.
        if self.shared.waiting_pools.load(Ordering::Acquire) <= usize::from(self.is_waiting()) {
            return false;
        }
        let pools = self.shared.pools();
        let own_index = self.pool_index(&pools);
        let mut others = pools
            .iter()
            .enumerate()
            .filter(|(pool_index, _)| *pool_index != own_index);
        others.any(|(_, pool)| {
            pool.waits() && (!needs_connection || pool.held == 0 || pool.held + 1 < pools[own_index].held)
        })
    }
}

impl Drop for Quota {
    fn drop(&mut self) {
        let mut pools = self.shared.pools();
        let own_index = self.pool_index(&pools);
        let account = pools.remove(own_index);
        self.shared.set_waiting(&account, false);
        self.shared.grant(&mut pools);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// A closed loop gets the part of the rate that the schedule leaves.
    #[test]
    fn users_get_what_the_schedule_leaves() {
        let limits = Limits::new(100.0, 1);
        let mut users = 0;
        for now in (SECOND..11 * SECOND).step_by(1_000_000) {
            if now % (SECOND / 40) == 0 {
                limits.spend(now);
            }
            if limits.ready_at(Priority::User) <= now {
                limits.spend(now);
                users += 1;
            }
            assert!(limits.ready_at(Priority::FollowUp) <= now);
        }
        assert!((598..=602).contains(&users), "{users}");
    }

    /// A connection that one pool gives up goes to the pool that waits, even if the first asks again at once.
    #[test]
    fn a_connection_goes_to_the_pool_that_waits() {
        let (limits, control) = (Limits::new(1.0, 1), Control::new(0).unwrap());
        let (mut first, mut second) = (limits.register_pool(&control), limits.register_pool(&control));
        assert!(first.acquire(true) && !first.acquire(true) && !first.should_yield(false));
        assert!(!second.acquire(true) && first.should_yield(true));
        first.release();
        assert!(!first.acquire(true) && second.acquire(true));
        drop(second);
        assert!(!first.is_waiting() && first.acquire(true));
    }
}
