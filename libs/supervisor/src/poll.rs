//! Waits for a change that no event announces.

use std::time::Duration;

/// Repeats `attempt` until it succeeds, and blocks for `interval` between attempts.
///
/// `give_up` is called after each failure, so there is one attempt even if a deadline has already passed.
///
/// # Errors
/// The last error of `attempt`, once `give_up` returns true.
pub fn poll_until<T, E>(
    interval: Duration,
    give_up: impl Fn() -> bool,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    loop {
        match attempt() {
            Err(_) if !give_up() => std::thread::sleep(interval),
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::{Duration, Instant};

    use super::poll_until;

    const INTERVAL: Duration = Duration::from_millis(2);

    /// Returns the number of the last attempt.
    fn poll(succeeds_at: u32, limit: u32) -> Result<u32, u32> {
        let tries = Cell::new(0);
        let give_up = || tries.get() >= limit;
        poll_until(INTERVAL, give_up, || {
            let n = tries.get() + 1;
            tries.set(n);
            if n == succeeds_at { Ok(n) } else { Err(n) }
        })
    }

    #[test]
    fn it_pauses_between_attempts_until_one_succeeds() {
        let begun = Instant::now();
        assert_eq!(poll(3, 5), Ok(3));
        assert!(begun.elapsed() >= INTERVAL * 2);
    }

    #[test]
    fn giving_up_returns_the_last_error() {
        assert_eq!(poll(3, 2), Err(2));
    }

    #[test]
    fn there_is_always_one_attempt() {
        assert_eq!(poll(1, 0), Ok(1));
        assert_eq!(poll(2, 0), Err(1));
    }
}
