//! The start time of a trial, in a form that several machines can share.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The start of a trial by the monotonic and the wall clock of this machine.
#[derive(Clone, Copy, Debug)]
pub struct TrialStart {
    /// By the monotonic clock.
    pub start: Instant,
    /// Nanoseconds since 1970.
    pub wall: u64,
}

impl TrialStart {
    /// A start time that lies `ahead` in the future.
    pub fn after(ahead: Duration) -> Self {
        Self {
            start: Instant::now() + ahead,
            wall: wall() + ahead.as_nanos() as u64,
        }
    }

    /// Nanoseconds since the start; 0 before it.
    pub fn elapsed(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    /// The start at a time of the wall clock; none if that has passed.
    pub fn at(wall_at: u64) -> Option<Self> {
        let ahead = wall_at.checked_sub(wall())?;
        Some(Self {
            start: Instant::now() + Duration::from_nanos(ahead),
            wall: wall_at,
        })
    }
}

/// This machine's wall clock, in nanoseconds since 1970.
pub fn wall() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_nanos() as u64)
}
