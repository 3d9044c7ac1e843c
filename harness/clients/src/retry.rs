//! Requests that will be tried again, apart from the schedule so that they cannot delay it.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::options::RetryPolicy;

/// Requests by the time of their next attempt.
#[derive(Debug)]
pub(crate) struct Retries {
    /// The due time, in nanoseconds since the start of the run, and the id of each request; the earliest first.
    queue: BinaryHeap<Reverse<(u64, u32)>>,
    seed: u64,
    /// How many random numbers have been drawn for jitter.
    draws: u64,
}

impl Retries {
    /// An empty queue that holds `capacity` requests without allocating. `seed` determines the jitter.
    pub(crate) fn new(capacity: usize, seed: u64) -> Self {
        Self {
            queue: BinaryHeap::with_capacity(capacity),
            seed,
            draws: 0,
        }
    }

    pub(crate) fn push(&mut self, at: u64, id: u32) {
        self.queue.push(Reverse((at, id)));
    }

    pub(crate) fn earliest(&self) -> Option<u64> {
        self.queue.peek().map(|Reverse((at, _))| *at)
    }

    /// The due time and id of the earliest request.
    pub(crate) fn peek(&self) -> Option<(u64, u32)> {
        self.queue.peek().map(|Reverse(next)| *next)
    }

    pub(crate) fn pop(&mut self) -> Option<u32> {
        self.queue.pop().map(|Reverse((_, id))| id)
    }

    /// Nanoseconds to wait after attempt number `attempts`. The pause doubles with each attempt up to the policy's cap, and
    /// jitter then scales it by 0.5 to 1.5.
    pub(crate) fn draw_backoff_ns(&mut self, policy: &RetryPolicy, attempts: u16) -> u64 {
        let doublings = u32::from(attempts.saturating_sub(1)).min(20);
        let pause = policy
            .initial_backoff
            .saturating_mul(1 << doublings)
            .min(policy.max_backoff);
        let nanos = (pause.as_nanos() as u64).max(1);
        self.draws += 1;
        nanos / 2 + draw(self.seed, self.draws) % nanos
    }
}

/// The number at `index` of the SplitMix64 stream from `seed` (Steele, Lea, Flood, OOPSLA 2014).
pub(crate) const fn draw(seed: u64, index: u64) -> u64 {
    let mut z = seed.wrapping_add(index.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Pauses double up to the cap and every draw stays between half and one and a half of it.
    #[test]
    fn pauses_double_up_to_the_cap_with_bounded_jitter() {
        let policy = RetryPolicy {
            initial_backoff: Duration::from_micros(1),
            max_backoff: Duration::from_micros(6),
            ..RetryPolicy::default()
        };
        let mut retries = Retries::new(0, 7);
        for (attempts, middle) in [(1, 1_000), (2, 2_000), (3, 4_000), (4, 6_000), (60, 6_000)] {
            let draws: Vec<u64> = (0..200)
                .map(|_| retries.draw_backoff_ns(&policy, attempts))
                .collect();
            assert!(
                draws.iter().all(|d| (middle / 2..middle * 3 / 2).contains(d)),
                "{attempts}"
            );
            assert!(
                draws.iter().any(|d| *d < middle) && draws.iter().any(|d| *d > middle),
                "{attempts}"
            );
        }
    }
}
