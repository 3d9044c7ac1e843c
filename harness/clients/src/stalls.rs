//! The times in which a sending thread stood still, as when Tally is suspended or its container is frozen.
//!
//! A request in flight can then neither be written nor read, so that time does not count towards its timeout.

use std::collections::VecDeque;
use std::ops::Range;

/// The shortest stall. With a request in flight, a sending thread never sleeps for more than a tenth of this.
const MIN_STALL_NS: u64 = 250_000_000;
/// How many stalls are remembered.
const MAX_STALLS: usize = 64;

#[derive(Debug)]
pub(crate) struct Stalls {
    last_active: u64,
    /// The oldest first.
    recent: VecDeque<Range<u64>>,
}

impl Stalls {
    pub(crate) fn starting_at(now: u64) -> Self {
        Self {
            last_active: now,
            recent: VecDeque::with_capacity(MAX_STALLS),
        }
    }

    /// Notes that the thread runs at `now`.
    pub(crate) fn note_activity(&mut self, now: u64) {
        if now >= self.last_active + MIN_STALL_NS {
            if self.recent.len() == MAX_STALLS {
                self.recent.pop_front();
            }
            self.recent.push_back(self.last_active..now);
        }
        self.last_active = now.max(self.last_active);
    }

    /// For how long the thread has stood still since `start`.
    pub(crate) fn since(&self, start: u64) -> u64 {
        let later = self.recent.iter().rev().take_while(|stall| stall.end > start);
        later.map(|stall| stall.end - stall.start.max(start)).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_part_of_a_long_gap_after_the_start_counts() {
        const S: u64 = MIN_STALL_NS;
        let mut stalls = Stalls::starting_at(10 * S);
        for now in [11 * S - 1, 11 * S, 15 * S, 15 * S + 1, 17 * S + 1] {
            stalls.note_activity(now);
        }
        assert_eq!(
            [0, 12 * S, 16 * S + 1, 18 * S].map(|start| stalls.since(start)),
            [6 * S, 5 * S, S, 0]
        );
    }

    #[test]
    fn the_oldest_stall_is_forgotten() {
        let mut stalls = Stalls::starting_at(0);
        for index in 1..=MAX_STALLS as u64 + 1 {
            stalls.note_activity(index * MIN_STALL_NS);
        }
        assert_eq!(stalls.since(0), MAX_STALLS as u64 * MIN_STALL_NS);
    }
}
