//! Sizes and timeouts of the protocol: fixed in production, smaller in tests so that limits are reached often.
//!
//! K, L and T are the symbols of the PBFT paper (Castro and Liskov, OSDI'99).

use std::time::Duration;

use tally_model::{PlatformConfig, Suite};

/// Sizes and timeouts of one replica. All replicas of a set must have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// K: the checkpoint interval, in sequence numbers; at least 1.
    pub checkpoint_interval: u64,
    /// L: sequence numbers between the watermarks, at least 2K and at most [`super::MAX_WINDOW`].
    pub window: u64,
    /// Batches that may be ordered and not yet executed. At this number the primary waits, and its next batch grows.
    pub max_batches_in_flight: u64,
    /// T: how long a backup waits for a request before it leaves the view, while commits are quick.
    pub base_timeout: Duration,
    /// The longest that slow commits can make it wait.
    pub max_timeout: Duration,
}

impl Settings {
    /// The production settings.
    ///
    /// The paper used K = 128 and L = 256 (section 6). Smaller values shorten a view change, which must prove and
    /// prepare again every sequence number since the last checkpoint while clients wait. Taking checkpoints four times
    /// as often adds 3 % to the cryptographic work.
    ///
    /// T is much shorter than the quorum timeout, because a view change costs only messages, whereas that timeout gets
    /// a member replaced. With RSA, eight batches in flight need more CPU time than that T. The timers would expire in a
    /// burst before its first commit could stretch them, and a backup that leaves its view alone is then replaced as silent.
    pub fn of(config: &PlatformConfig) -> Self {
        let timeout = config.timing.quorum_timeout;
        Self {
            checkpoint_interval: 32,
            window: 64,
            max_batches_in_flight: 8,
            base_timeout: match config.suite {
                Suite::Report => timeout / 2,
                Suite::Modern | Suite::Simulation => timeout / 8,
            },
            max_timeout: timeout / 2,
        }
    }
}
