//! The run's clock: nanoseconds since its start, read from `CLOCK_MONOTONIC`, which the kernel also uses for sleeps.

use std::time::Instant;

use rustix::time::{ClockId, Timespec, clock_gettime};

use crate::arrival::Moment;

/// The monotonic clock with the start of the run as its zero. Times before the start read as zero.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The start of the run, in nanoseconds of the monotonic clock.
    origin: u64,
}

impl Clock {
    /// A clock that is zero at `start`, which may lie ahead.
    pub(crate) fn starting_at(start: Instant) -> Self {
        // `Instant` is this same clock but does not say its value, so the distance to it is measured: about 50 ns of error.
        let now = monotonic();
        let instant_now = Instant::now();
        let until_start = start.saturating_duration_since(instant_now).as_nanos() as u64;
        let since_start = instant_now.saturating_duration_since(start).as_nanos() as u64;
        Self {
            origin: (now + until_start).saturating_sub(since_start),
        }
    }

    /// Nanoseconds since the start.
    pub(crate) fn now(self) -> u64 {
        monotonic().saturating_sub(self.origin)
    }

    /// Reads the wall clock and then this clock. In this order, an interruption in between can only make timestamps seem later.
    pub(crate) fn moment(self) -> Moment {
        let wall = nanoseconds(clock_gettime(ClockId::Realtime)) as i64;
        let at = self.now();
        Moment {
            at,
            wall_origin: wall - at as i64,
        }
    }

    /// Converts nanoseconds since the start to a reading of the monotonic clock.
    pub(crate) const fn absolute(self, time: u64) -> u64 {
        self.origin + time
    }

    /// The inverse of `absolute`.
    pub(crate) const fn relative(self, monotonic: u64) -> u64 {
        monotonic.saturating_sub(self.origin)
    }

    /// Nanoseconds until the start; zero once it has passed.
    pub(crate) fn until_start(self) -> u64 {
        self.origin.saturating_sub(monotonic())
    }
}

/// Nanoseconds of the monotonic clock.
pub(crate) fn monotonic() -> u64 {
    nanoseconds(clock_gettime(ClockId::Monotonic))
}

/// CPU time of the calling thread, nanoseconds of user and system together.
pub(crate) fn thread_cpu() -> u64 {
    nanoseconds(clock_gettime(ClockId::ThreadCPUTime))
}

/// CPU time of all threads of this process.
pub(crate) fn process_cpu() -> u64 {
    nanoseconds(clock_gettime(ClockId::ProcessCPUTime))
}

fn nanoseconds(time: Timespec) -> u64 {
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

pub(crate) fn timespec(nanos: u64) -> Timespec {
    Timespec {
        tv_sec: (nanos / 1_000_000_000) as i64,
        tv_nsec: (nanos % 1_000_000_000) as i64,
    }
}
