//! One randomised test case: the platform, load and faults that are drawn from a seed.

use std::time::Duration;

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tally_model::PlatformConfig;

use super::fault::{Fault, FaultKind};

/// Length of the safety phase: the part of a run in which requests are sent and faults are injected.
pub(super) const SAFETY_PHASE: Duration = Duration::from_secs(6);

/// The platform, load and faults of one seed.
#[derive(Clone, Debug)]
pub struct SwarmCase {
    pub seed: u64,
    /// The platform.
    pub config: PlatformConfig,
    /// The number of requests.
    pub requests: u64,
    /// The interval between requests.
    pub every: Duration,
    /// The faults, ordered by time.
    pub faults: Vec<Fault>,
}

impl SwarmCase {
    /// Whether store and queue share one database, as they do for three of four seeds.
    pub const fn joint(&self) -> bool {
        !self.seed.is_multiple_of(4)
    }

    /// Whether a standby takes over.
    pub fn has_takeover(&self) -> bool {
        self.faults
            .iter()
            .any(|fault| matches!(fault.kind, FaultKind::Takeover(_)))
    }

    /// Whether a member is made to lie.
    pub fn has_liar(&self) -> bool {
        self.faults
            .iter()
            .any(|fault| matches!(fault.kind, FaultKind::Lie(..)))
    }
}

pub(super) fn chance(rng: &mut ChaCha8Rng, percent: u32) -> bool {
    rng.random_range(0..100) < percent
}
