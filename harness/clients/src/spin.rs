//! How long to spin before a due time, and how much of a CPU that may cost.
//!
//! A sleep may end late, so the sending thread wakes early and busy-waits until the due time. [`Window`] decides how
//! early.

use crate::options::Spin;

/// The kernel suspends a real-time thread for 50 ms once it has run for 95 % of a second. This limit stays below that.
const MAX_BUSY_PERCENT: u64 = 88;
/// While the thread is less busy than this, the cap on the window grows back.
const WIDEN_BELOW_BUSY_PERCENT: u64 = 75;
/// The period over which CPU use is measured. It is short, so that a forced nap is short too.
const TIME_SLICE_NS: u64 = 10_000_000;
/// With a cap below this, spinning less would save nothing more.
const NEGLIGIBLE_WINDOW_NS: u64 = 1_000;
const MIN_LEARNED_WINDOW_NS: u64 = 8_000;

/// The spin window, learned from wake-ups and narrowed when the thread is too busy.
#[derive(Debug)]
pub(crate) struct Window {
    spin: Spin,
    /// The window that would cover recent late wake-ups.
    learned_ns: u64,
    /// The current limit on the window. It is halved after each time slice in which the thread was too busy.
    cap_ns: u64,
    configured_ns: u64,
    slice_start: u64,
    /// How long the thread has slept in the current time slice.
    asleep_ns: u64,
}

impl Window {
    pub(crate) fn new(spin: Spin) -> Self {
        let configured_ns = match spin {
            Spin::Off => 0,
            Spin::Fixed(window) | Spin::Adaptive(window) => window.as_nanos() as u64,
        };
        Self {
            spin,
            learned_ns: configured_ns,
            cap_ns: configured_ns,
            configured_ns,
            slice_start: 0,
            asleep_ns: 0,
        }
    }

    /// Nanoseconds before the due time at which to stop sleeping.
    pub(crate) fn nanos(&self) -> u64 {
        match self.spin {
            Spin::Off => 0,
            Spin::Fixed(_) => self.cap_ns,
            Spin::Adaptive(_) => self.learned_ns.min(self.cap_ns),
        }
    }

    /// A sleep of `slept` ended; `overshoot` is how far past its time, if it was the timer that ended it.
    pub(crate) fn on_wake(&mut self, slept: u64, overshoot: Option<u64>) {
        self.asleep_ns += slept;
        if let Some(late) = overshoot {
            // Rises at once, falls by 1/512 per wake-up: about the p99.8 of recent wake-ups.
            let decayed = self.learned_ns - self.learned_ns / 512;
            let late_with_margin = late + late / 8;
            self.learned_ns = decayed
                .max(late_with_margin)
                .clamp(MIN_LEARNED_WINDOW_NS.min(self.configured_ns), self.configured_ns);
        }
    }

    /// Ends the current time slice if it is over. Returns the nanoseconds that a real-time thread must sleep now, if any.
    pub(crate) fn end_slice(&mut self, now: u64) -> Option<u64> {
        let elapsed = now.saturating_sub(self.slice_start);
        if elapsed < TIME_SLICE_NS {
            return None;
        }
        let busy_percent = 100 - (self.asleep_ns.min(elapsed) * 100 / elapsed);
        self.slice_start = now;
        self.asleep_ns = 0;
        if busy_percent > MAX_BUSY_PERCENT {
            // Spin less first. The thread naps only when there is no spinning left to give up.
            let must_nap = self.cap_ns < NEGLIGIBLE_WINDOW_NS;
            self.cap_ns /= 2;
            return must_nap.then_some(elapsed * (100 - MAX_BUSY_PERCENT) / 100);
        }
        if busy_percent < WIDEN_BELOW_BUSY_PERCENT {
            // Grows by a quarter, plus a little so that it can recover from zero.
            self.cap_ns = (self.cap_ns + self.cap_ns / 4 + 500).min(self.configured_ns);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A thread that never sleeps first gives up spinning and then is made to nap at least the reserve.
    #[test]
    fn a_thread_that_never_sleeps_is_made_to_nap() {
        let mut window = Window::new(Spin::Adaptive(Duration::from_micros(60)));
        let mut napped = 0;
        for slice in 1..=100u64 {
            napped += window.end_slice(slice * TIME_SLICE_NS).unwrap_or(0);
        }
        assert_eq!(window.nanos(), 0);
        assert!(
            napped >= 90 * TIME_SLICE_NS / 10,
            "{napped} ns of naps in 100 slices"
        );
    }

    /// The window is as wide as wake-ups are late, never wider than allowed, and narrows when they get better.
    #[test]
    fn the_window_follows_how_late_wake_ups_are() {
        let mut window = Window::new(Spin::Adaptive(Duration::from_micros(60)));
        for _ in 0..5_000 {
            window.on_wake(0, Some(20_000));
        }
        assert!((20_000..30_000).contains(&window.nanos()), "{}", window.nanos());
        window.on_wake(0, Some(1_000_000));
        assert_eq!(window.nanos(), 60_000);
    }

    /// A busy slice narrows the window, an idle one widens it again.
    #[test]
    fn the_window_recovers_when_there_is_room() {
        let mut window = Window::new(Spin::Fixed(Duration::from_micros(60)));
        window.end_slice(TIME_SLICE_NS);
        assert_eq!(window.nanos(), 30_000);
        for slice in 2..20u64 {
            window.on_wake(TIME_SLICE_NS / 2, None);
            assert_eq!(window.end_slice(slice * TIME_SLICE_NS), None);
        }
        assert_eq!(window.nanos(), 60_000);
    }
}
