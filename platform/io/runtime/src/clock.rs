//! Real time: the wall clock at the start, plus the monotonic clock from then on.

use std::future::Future;
use std::time::SystemTime;

use tally_model::Instant;
use tally_ports::Clock;

/// The system clock. Cheap to copy; all copies agree.
#[derive(Clone, Copy, Debug)]
pub struct SystemClock {
    /// When the clock was started, on the monotonic clock.
    origin: std::time::Instant,
    /// The same moment on the wall clock, including any offset.
    origin_unix_nanos: u64,
}

impl SystemClock {
    /// Reads the wall clock once.
    pub fn start() -> Self {
        Self::with_offset_millis(0)
    }

    /// Starts a clock that is `millis` ahead of the wall clock; behind, if negative.
    pub fn with_offset_millis(millis: i64) -> Self {
        let origin_unix_nanos = SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .map_or(0, |d| d.as_nanos() as u64);
        Self {
            origin: std::time::Instant::now(),
            origin_unix_nanos: origin_unix_nanos.saturating_add_signed(millis.saturating_mul(1_000_000)),
        }
    }

    /// Converts to the standard library's instant.
    pub fn to_std(&self, at: Instant) -> std::time::Instant {
        self.origin + at.since(Instant::from_nanos(self.origin_unix_nanos))
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Instant {
        Instant::from_nanos(self.origin_unix_nanos) + self.origin.elapsed()
    }

    fn sleep_until(&self, at: Instant) -> impl Future<Output = ()> + Send {
        tokio::time::sleep_until(self.to_std(at).into())
    }
}
