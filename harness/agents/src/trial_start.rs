//! The start time of a trial, in a form that several machines can share.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The start of a trial by the monotonic and the wall clock of this machine.
#[derive(Clone, Copy, Debug)]
pub struct TrialStart {
    /// By the monotonic clock.
    pub instant: Instant,
    /// Nanoseconds since 1970.
    pub unix_ns: u64,
}

impl TrialStart {
    /// A start time that is `delay` from now.
    pub fn after(delay: Duration) -> Self {
        Self {
            instant: Instant::now() + delay,
            unix_ns: wall() + delay.as_nanos() as u64,
        }
    }

    /// Nanoseconds since the start; 0 before it.
    pub fn elapsed(&self) -> u64 {
        self.instant.elapsed().as_nanos() as u64
    }

    /// The start at a time of the wall clock; none if that has passed.
    pub fn at(start_unix_ns: u64) -> Option<Self> {
        let delay = start_unix_ns.checked_sub(wall())?;
        Some(Self {
            instant: Instant::now() + Duration::from_nanos(delay),
            unix_ns: start_unix_ns,
        })
    }
}

/// This machine's wall clock, in nanoseconds since 1970.
pub fn wall() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
    since_epoch.map_or(0, |since_epoch| since_epoch.as_nanos() as u64)
}
