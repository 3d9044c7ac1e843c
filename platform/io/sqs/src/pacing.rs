//! Retry backoff.

use std::time::Duration;

use rand::RngExt;

/// Rounds for entries of a batch that fail alone, the first included. The SDK has tried each call that failed as a whole
/// three times already.
pub(crate) const MAX_ROUNDS: u32 = 4;
/// The longest pause before the second round; it doubles with each.
const BASE_DELAY: Duration = Duration::from_millis(50);

/// Full jitter (M. Brooker, "Exponential Backoff and Jitter", AWS Architecture Blog, 2015): many callers that failed
/// together do not come back together.
pub(crate) fn backoff(round: u32) -> Duration {
    let max_delay = BASE_DELAY * 2_u32.saturating_pow(round.min(8));
    max_delay.mul_f64(rand::rng().random_range(0.0..1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pause is never longer than its round allows.
    #[test]
    fn pauses_are_bounded() {
        for round in 0..20 {
            let max_delay = BASE_DELAY * 2_u32.pow(round.min(8));
            assert!((0..100).all(|_| backoff(round) <= max_delay), "round {round}");
        }
    }
}
