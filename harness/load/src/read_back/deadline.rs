//! Until when a missing write is read again.
//!
//! A stated `within` is obeyed. Without one, the final read-back moves the deadline on whenever the set of missing writes
//! changes, because a service that is still working through a backlog of writes has not been seen to lose them.

use std::cell::Cell;
use std::time::Duration;

use tally_base::nanos;
use tally_history::Doubt;

use crate::requests::ReadBackCheck;

/// By how much a backlog can lengthen the wait.
const MAX_BACKLOG_WAIT: Duration = Duration::from_mins(5);

/// A service that showed a write late in the rehearsal gets this many times that delay, up to [`MAX_QUIET_PERIOD`]. One
/// sample says little about the longest delay, as with an index that is refreshed every few seconds.
const DELAY_FACTOR: u32 = 10;
const MAX_QUIET_PERIOD: Duration = Duration::from_mins(1);

/// For a check that states no `within`: how long the missing writes must stay the same.
pub(super) fn quiet_period(check: &ReadBackCheck) -> Duration {
    (check.rehearsed_delay() * DELAY_FACTOR)
        .min(MAX_QUIET_PERIOD)
        .max(check.within)
}

/// Its times are in nanoseconds since the start of the trial.
#[derive(Debug)]
pub(super) struct Deadline {
    /// Where the deadline is unless a backlog moves it.
    earliest: u64,
    last_change: Cell<u64>,
    /// How long the missing writes must stay the same; none if the deadline is fixed.
    pub(super) quiet_period: Cell<Option<Duration>>,
    /// The first and the latest time at which a missing write appeared.
    appearances: Cell<Option<(u64, u64)>>,
}

impl Deadline {
    pub(super) const fn new(earliest: u64, quiet_period: Option<Duration>) -> Self {
        Self {
            earliest,
            last_change: Cell::new(0),
            quiet_period: Cell::new(quiet_period),
            appearances: Cell::new(None),
        }
    }

    pub(super) fn at(&self) -> u64 {
        let moved = (self.quiet_period.get()).map(|period| self.last_change.get() + nanos(period));
        self.earliest.max(moved.unwrap_or(0))
    }

    /// Notes that a write was missed for the first time, or `has_appeared` after a miss.
    pub(super) fn note_change(&self, now: u64, has_appeared: bool) {
        self.last_change.set(now);
        if has_appeared {
            let first = self.appearances.get().map_or(now, |(first, _)| first);
            self.appearances.set(Some((first, now)));
        }
    }

    /// Whether a write that is missed again may still be in a backlog. It takes two misses after the deadline to rule that
    /// out, because all other missing writes are read between them, and have their chance to appear.
    pub(super) fn may_be_queued(&self, previous_miss: Option<u64>) -> bool {
        self.quiet_period.get().is_some() && previous_miss < Some(self.at())
    }

    /// Why Tally cannot tell, if writes have kept appearing for longer than it waits.
    pub(super) fn backlog_doubt(&self, check: &str) -> Option<Doubt> {
        let (first, latest) = self.appearances.get()?;
        let limit = self.quiet_period.get()? + MAX_BACKLOG_WAIT;
        (latest > first + nanos(limit)).then(|| {
            Doubt::new(
                format!("writes that the check `{check}` had missed were still appearing after {limit:?}"),
                "lower the rate, or set `within` of the check to the time that a write may take",
            )
        })
    }
}
