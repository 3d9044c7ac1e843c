//! Decides when to stop writing to a key whose writes add up, such as a counter, and move on to a new key.
//!
//! Writes with an unknown outcome can hide lost ones. After 10 acknowledged increments and 2 that timed out, a read of
//! 10 may be correct, or may mean that 2 acknowledged increments were lost. So a key with acknowledged writes must not
//! collect many unknown outcomes.

use crate::call::Ended;
use crate::generator::Moment;

/// Around a fault, this many writes without a response suggest that the service hangs.
const MAX_PENDING: u32 = 4;

/// The writes to one key.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    /// How many have been sent and have not completed.
    pending: u32,
    /// Whether one had an unknown outcome or was repeated, so that it is unclear how often it was applied.
    has_unknown: bool,
    /// The [`epoch`] of the first acknowledgement.
    acknowledged_in: Option<usize>,
}

/// Numbers the periods of a trial. A new one begins when a fault is announced, and another when it starts.
fn epoch(at: Moment<'_>) -> usize {
    at.timeline.announced_count(at.now) + at.timeline.started_count(at.now)
}

impl Writes {
    pub(crate) const fn send(&mut self) {
        self.pending += 1;
    }

    pub(crate) fn complete(&mut self, at: Moment<'_>, ended: &Ended) {
        self.pending = self.pending.saturating_sub(1);
        self.has_unknown |= ended.is_unknown() || ended.repeats > 0;
        if ended.applied().is_some() {
            self.acknowledged_in.get_or_insert(epoch(at));
        }
    }

    /// Whether further writes should go to a new key.
    pub(crate) fn must_stop(&self, at: Moment<'_>) -> bool {
        let Some(first_acknowledged_in) = self.acknowledged_in else {
            // There is no acknowledged write whose loss could be hidden.
            return false;
        };
        let hangs_around_fault = || self.pending >= MAX_PENDING && first_acknowledged_in < epoch(at);
        self.has_unknown || hangs_around_fault()
    }
}
