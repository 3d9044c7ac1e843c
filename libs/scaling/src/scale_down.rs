//! Limits how fast a policy removes sets: late, in steps, and to zero only after a long time without work.

use std::time::Duration;

use tally_base::Instant;

use crate::peak::SlidingMax;

/// Keeps the last set for a minute after the last work, because a task that finds none waits for a whole start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LastSet {
    last_busy: Option<Instant>,
}

impl LastSet {
    const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

    /// How many existing sets must stay: 1 or 0. If there has never been work, the minute runs from the first call.
    pub(crate) fn min_sets(&mut self, now: Instant, has_work: bool) -> u32 {
        let last_busy = self.last_busy.get_or_insert(now);
        if has_work {
            *last_busy = now;
        }
        u32::from(now.since(*last_busy) < Self::IDLE_TIMEOUT)
    }
}

/// Keeps the largest number of sets that was needed within a window, halves it at most every 15 s, and keeps the last set
/// for a minute without work. Adding sets is not limited.
#[derive(Clone, Debug, Default)]
pub(crate) struct ScaleDown {
    recent_needs: SlidingMax<u32>,
    last_step_down: Option<Instant>,
    last_set: LastSet,
}

impl ScaleDown {
    /// Time between two steps down.
    const STEP_INTERVAL: Duration = Duration::from_secs(15);

    /// How many sets to have next, if there are `current` now and `needed` would be enough.
    pub(crate) fn next(
        &mut self,
        now: Instant,
        current: u32,
        needed: u32,
        window: Duration,
        has_work: bool,
    ) -> u32 {
        let min_sets = self.last_set.min_sets(now, has_work);
        let peak_needed = self.recent_needs.add(now, needed, window);
        if peak_needed >= current {
            return needed.max(current);
        }
        if self
            .last_step_down
            .is_some_and(|last| now.since(last) < Self::STEP_INTERVAL)
        {
            return current;
        }

        let next = peak_needed.max(current / 2).max(min_sets);
        if next < current {
            self.last_step_down = Some(now);
        }
        next.min(current)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    /// The number of sets in each second, given the number needed.
    fn simulate(needed: impl Iterator<Item = (u32, bool)>) -> Vec<u32> {
        let mut scale_down = ScaleDown::default();
        let mut wanted = 0;
        let window = Duration::from_secs(10);
        needed
            .enumerate()
            .map(|(second, (needed, busy))| {
                wanted = scale_down.next(at(second as u64), wanted, needed, window, busy);
                wanted
            })
            .collect()
    }

    /// Scales up at once. Scales down after the window, by half every 15 s.
    #[test]
    fn scale_down_is_delayed_and_stepwise() {
        let needed = [8]
            .into_iter()
            .chain(std::iter::repeat_n(1, 60))
            .map(|sets| (sets, true));
        let wanted = simulate(needed);
        assert_eq!(wanted[10], 8);
        assert_eq!(wanted[11..26], [4; 15]);
        assert_eq!(wanted[26..41], [2; 15]);
        assert_eq!(wanted[41], 1);
    }

    /// The last set stays for a minute after the last work, however little is needed.
    #[test]
    fn the_last_set_stays_until_the_idle_timeout() {
        let needed = [(1, true)].into_iter().chain(std::iter::repeat_n((0, false), 80));
        let wanted = simulate(needed);
        assert_eq!(wanted[59], 1);
        assert_eq!(wanted[60], 0);
    }
}
