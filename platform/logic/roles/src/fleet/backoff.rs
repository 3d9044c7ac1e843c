//! Exponential backoff between failed attempts.

use std::time::Duration;

use tally_model::{Deadline, Instant};

use crate::port::PortError;

const MIN_DELAY: Duration = Duration::from_millis(50);
const MAX_DELAY: Duration = Duration::from_secs(5);

/// A delay that doubles from 50 ms to 5 s with every failure in a row.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    failures: u32,
    next_attempt_at: Instant,
}

impl Backoff {
    pub(super) fn record_failure(&mut self, now: Instant) {
        // The cap on the exponent only keeps the shift from overflowing.
        let wait = MIN_DELAY
            .saturating_mul(1 << self.failures.min(16))
            .min(MAX_DELAY);
        self.failures = self.failures.saturating_add(1);
        self.next_attempt_at = now + wait;
    }

    /// Records a failure that will not go away soon.
    pub(super) fn fail_with_max_delay(&mut self, now: Instant) {
        self.failures = self.failures.saturating_add(1);
        self.next_attempt_at = now + MAX_DELAY;
    }

    /// When the next attempt may be made.
    pub(super) const fn next_attempt_at(&self) -> Instant {
        self.next_attempt_at
    }
}

/// Delays the next attempt, depending on the error.
pub(super) fn postpone(backoff: &mut Backoff, now: Instant, error: &PortError) {
    if error.transient {
        backoff.record_failure(now);
    } else {
        backoff.fail_with_max_delay(now);
    }
}

/// The earliest time at which another pass has something to do.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RequeueTimer(Option<Deadline>);

impl RequeueTimer {
    /// True if `at` has been reached; otherwise schedules a wake-up for then.
    pub(super) fn is_due_or_schedule(&mut self, now: Instant, at: Instant, reason: &'static str) -> bool {
        if now >= at {
            return true;
        }
        self.0 = Deadline::earlier(self.0, Some(Deadline { at, reason }));
        false
    }

    pub(super) const fn deadline(self) -> Option<Deadline> {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// However often it fails, the next attempt is between 50 ms and 5 s away.
    #[test]
    fn the_wait_is_bounded_on_both_sides() {
        let mut backoff = Backoff::default();
        let mut last = Duration::ZERO;
        for _ in 0..100 {
            backoff.record_failure(Instant::ZERO);
            let wait = backoff.next_attempt_at().since(Instant::ZERO);
            assert!((MIN_DELAY..=MAX_DELAY).contains(&wait) && wait >= last);
            last = wait;
        }
        assert_eq!(last, MAX_DELAY);
    }
}
