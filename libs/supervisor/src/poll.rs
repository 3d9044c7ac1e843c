//! Waits for a change that no event announces.

use std::time::Duration;

use tokio::time::Instant;

/// The timeout and the interval of a polling loop.
///
/// A loop calls [`again`](Self::again) after each failed attempt. One that has work to do before it retries calls
/// [`is_expired`](Self::is_expired) and [`pause`](Self::pause) instead. Only the async methods need a runtime.
#[derive(Debug)]
pub struct Poller {
    started: Instant,
    timeout: Duration,
    interval: Duration,
}

impl Poller {
    /// Starts the timeout.
    pub fn new(timeout: Duration, interval: Duration) -> Self {
        Self {
            started: Instant::now(),
            timeout,
            interval,
        }
    }

    /// The time since the start.
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Whether the timeout has passed.
    pub fn is_expired(&self) -> bool {
        self.elapsed() >= self.timeout
    }

    /// Blocks for one interval.
    pub fn pause(&self) {
        std::thread::sleep(self.interval);
    }

    /// Waits for one interval without blocking the thread.
    pub async fn pause_async(&self) {
        tokio::time::sleep(self.interval).await;
    }

    /// Blocks until the next attempt is due. Returns false at once if the timeout has passed.
    pub fn again(&self) -> bool {
        if self.is_expired() {
            return false;
        }
        self.pause();
        true
    }

    /// Like [`again`](Self::again), without blocking the thread.
    pub async fn again_async(&self) -> bool {
        if self.is_expired() {
            return false;
        }
        self.pause_async().await;
        true
    }
}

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

    use super::{Poller, poll_until};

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

    #[test]
    fn a_poller_blocks_between_attempts_until_it_expires() {
        let poller = Poller::new(Duration::MAX, INTERVAL);
        assert!(poller.again());
        assert!(poller.elapsed() >= INTERVAL);

        let poller = Poller::new(INTERVAL, INTERVAL);
        poller.pause();
        assert!(!poller.again());
    }

    #[tokio::test]
    async fn a_poller_yields_between_attempts_until_it_expires() {
        let poller = Poller::new(Duration::MAX, INTERVAL);
        assert!(poller.again_async().await);
        assert!(poller.elapsed() >= INTERVAL);

        let poller = Poller::new(INTERVAL, INTERVAL);
        poller.pause_async().await;
        assert!(!poller.again_async().await);
    }
}
