//! A timeout that follows the observed time to commit, so that load is not taken for a fault.
//!
//! With a fixed timeout an overloaded set changes its view, signs its open batches again, and so times out again. The cap
//! is against a faulty primary, which could otherwise slow down step by step and never be replaced.
//!
//! A backup that waits for a request leaves the view after the timeout. After half of it, the worker sends its request
//! to all replicas, and a replica that lacks something asks the others. In the suite `report` the timeout stays at its
//! cap, because the first commits of a burst take longer than the lower bound.

use std::time::Duration;

use super::settings::Settings;
use crate::mutant::{self, Mutant};

/// The timeout is this many times the recent time to commit.
const MARGIN: u32 = 3;
/// Each commit takes one part in this many off the remembered time.
const DECAY: u32 = 16;

/// How long to wait for the next commit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Patience {
    floor: Duration,
    cap: Duration,
    /// Rises at once with a slow commit, and falls gradually.
    learned: Duration,
}

impl Patience {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            floor: settings.base_timeout,
            cap: if mutant::is(Mutant::UncappedTimeout) {
                Duration::MAX
            } else {
                settings.max_timeout
            },
            learned: Duration::ZERO,
        }
    }

    /// A commit took this long.
    pub(super) fn observe(&mut self, took: Duration) {
        let decayed = self.learned.saturating_sub(self.learned / DECAY);
        self.learned = decayed.max(took.saturating_mul(MARGIN)).min(self.cap);
    }

    /// After this long without a commit, the primary is suspected.
    pub(super) fn timeout(&self) -> Duration {
        self.learned.max(self.floor)
    }

    /// After this long a message may have been lost. Its repetition has the other half of the timeout to arrive.
    pub(super) fn retransmit_after(&self) -> Duration {
        self.timeout() / 2
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{PlatformConfig, Suite};

    use super::*;

    #[test]
    fn the_timeout_rises_at_once_up_to_its_cap_and_falls_gradually_to_its_floor() {
        let mut patience = Patience::new(&Settings::of(&PlatformConfig::default()));
        let mut after = |commits, millis| {
            for _ in 0..commits {
                patience.observe(Duration::from_millis(millis));
            }
            patience.timeout().as_millis()
        };
        assert_eq!(after(1, 5), 250);
        assert_eq!(after(1, 200), 600);
        assert_eq!(after(1, 60_000), 1_000);
        assert_eq!(after(1, 5), 937);
        assert_eq!(after(21, 5), 250);
    }

    #[test]
    fn with_rsa_quick_commits_do_not_make_the_next_burst_time_out() {
        let mut patience = Patience::new(&Settings::of(&PlatformConfig {
            suite: Suite::Report,
            ..PlatformConfig::default()
        }));
        patience.observe(Duration::from_millis(50));
        assert_eq!(patience.timeout(), Duration::from_secs(1));
    }
}
