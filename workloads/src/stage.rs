//! Stages: a rate or a number of users that moves linearly from one target to the next, as in k6.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_base::nanos;

/// One stage. The first starts from zero at the start of the trial, and the target of the last holds until the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage<T> {
    /// How long it takes to reach the target; zero for a jump.
    pub length: Duration,
    /// The value at its end.
    pub target: T,
}

/// A stage as a straight line, from the value `from` at `start` to the value `to` at `end`. Times are in nanoseconds.
pub(crate) struct Line<T> {
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) from: T,
    pub(crate) to: T,
}

/// The line of each stage, and a last line that holds the final target for ever.
pub(crate) fn lines<T: Copy + Default>(stages: &[Stage<T>]) -> impl Iterator<Item = Line<T>> {
    let hold = stages.last().map(|last| (u64::MAX, last.target));
    let lengths_and_targets = stages
        .iter()
        .map(|stage| (nanos(stage.length), stage.target))
        .chain(hold);
    lengths_and_targets.scan((0_u64, T::default()), |previous_end, (length, to)| {
        let (start, from) = *previous_end;
        let end = start.saturating_add(length);
        *previous_end = (end, to);
        Some(Line { start, end, from, to })
    })
}

/// The first time from `at` on at which user number `user`, counted from 0, is active: that is while the line is above `user`.
pub fn next_active(stages: &[Stage<u32>], user: u32, at: u64) -> Option<u64> {
    lines(stages).find_map(|Line { start, end, from, to }| {
        // When the line passes `user`. Computed only if it does, because a level line would divide by zero.
        let crossing = || {
            start
                + (u128::from(end - start) * u128::from(from.abs_diff(user)) / u128::from(from.abs_diff(to)))
                    as u64
        };
        let is_active_at_start = from > user;
        let is_active_at_end = to > user;
        let (active_from, active_until) = match (is_active_at_start, is_active_at_end) {
            (true, true) => (start, end),
            (false, true) => (crossing(), end),
            (true, false) => (start, crossing()),
            (false, false) => return None,
        };
        let earliest = active_from.max(at);
        (earliest < active_until).then_some(earliest)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Arrivals, Pattern, Rate, Span, Stream};

    const SECOND: u64 = 1_000_000_000;

    fn stage<T>((seconds, target): (u64, T)) -> Stage<T> {
        Stage {
            length: Duration::from_secs(seconds),
            target,
        }
    }

    #[test]
    fn users_ramp_up_and_down_and_come_back() {
        let stages = [(4, 8), (2, 0), (1, 0), (0, 3)].map(stage);
        let active = |second: u64| {
            let at = second * SECOND + 1;
            (0..9)
                .filter(|user| next_active(&stages, *user, at) == Some(at))
                .count()
        };
        assert_eq!(
            [0, 1, 2, 3, 4, 5, 6, 7, 999].map(active),
            [1, 3, 5, 7, 8, 4, 0, 3, 3]
        );
        assert_eq!(
            [2, 3].map(|user| next_active(&stages, user, 6 * SECOND)),
            [Some(7 * SECOND), None]
        );
    }

    #[test]
    fn a_pattern_ends_when_it_drops_to_zero_for_good() {
        let span = Span {
            warmup: Duration::from_secs(2),
            measure: Duration::from_secs(8),
        };
        for (stages, end) in [
            (&[(2, 4)][..], 10),
            (&[(2, 4), (3, 0)], 5),
            (&[(2, 4), (0, 0), (3, 0)], 2),
            (&[(2, 4), (0, 0), (3, 0), (0, 1)], 10),
            (&[(2, 4), (0, 0), (9, 0), (1, 1)], 2),
        ] {
            let rates = stages
                .iter()
                .map(|&(seconds, rate)| stage((seconds, Rate::from_micro(rate))));
            let users = stages
                .iter()
                .map(|&(seconds, users)| stage((seconds, users as u32)));
            for pattern in [
                Pattern::Stages {
                    stages: rates.collect(),
                },
                Pattern::Users {
                    stages: users.collect(),
                },
            ] {
                assert_eq!(pattern.end(span), end * SECOND, "{pattern:?}");
            }
        }
    }

    #[test]
    fn arrivals_follow_the_area_under_the_stages() {
        let stages = [(2, 40), (0, 100), (1, 100), (1, 0), (1, 0), (0, 7)];
        let stages = stages
            .map(|(seconds, rate)| stage((seconds, Rate::from_micro(rate * 1_000_000))))
            .to_vec();
        let (pattern, mut counts) = (Pattern::Stages { stages }, [0; 7]);
        let span = Span {
            warmup: Duration::from_secs(2),
            measure: Duration::from_secs(5),
        };
        for due in Arrivals::new(&pattern, span, Stream::new(1, "a", "b")) {
            counts[(due / SECOND) as usize] += 1;
        }
        assert_eq!(counts, [10, 30, 100, 50, 0, 7, 7]);
        assert_eq!(pattern.expected_requests(span.warmup, span.measure), 204);
    }
}
