//! How long the worker waits for a quorum, and when it stops trusting a leader that finds none.
//!
//! How long members take is unknown, so the timeout doubles when it expired and the next epoch begins with batches still
//! unanswered; otherwise members that are merely slower than the timeout would be replaced forever (Castro and Liskov, OSDI
//! 1999, section 4.4; Dwork, Lynch and Stockmeyer, JACM 1988). A leader that reports missing votes may be suppressing them
//! itself, so it is trusted for one epoch only.

use std::time::Duration;

use tally_model::{Epoch, Instant};

/// The limit of the exponential backoff. Half a second times 2^6 is 32 s, longer than anybody waits for a task.
const MAX_DOUBLINGS: u32 = 6;

/// A leader, as (index, incarnation).
pub(super) type LeaderId = (u8, u32);

/// The worker's timeout, and what it knows of leaders without a quorum.
#[derive(Debug)]
pub(super) struct QuorumTimeout {
    base: Duration,
    doublings: u32,
    /// A timeout expired in this epoch, and nothing was certified since.
    timed_out: bool,
    /// The leader that found no quorum, and the epoch in which it first reported that; none if a batch was certified since.
    leader_without_quorum: Option<(LeaderId, Epoch)>,
}

impl QuorumTimeout {
    pub(super) const fn new(base: Duration) -> Self {
        Self {
            base,
            doublings: 0,
            timed_out: false,
            leader_without_quorum: None,
        }
    }

    /// How long to wait for an answer now.
    pub(super) fn timeout(&self) -> Duration {
        self.base * (1 << self.doublings)
    }

    /// By how much the timeout exceeds its base.
    pub(super) fn extra_time(&self) -> Duration {
        self.timeout().saturating_sub(self.base)
    }

    pub(super) const fn on_timeout(&mut self) {
        self.timed_out = true;
    }

    /// Doubles the timeout if it expired in the last epoch and batches are still unanswered.
    pub(super) fn on_new_epoch(&mut self, has_unanswered_batches: bool) {
        if std::mem::take(&mut self.timed_out) && has_unanswered_batches {
            self.doublings = (self.doublings + 1).min(MAX_DOUBLINGS);
        }
    }

    /// A batch was certified, `latency` after it was proposed. If that is under a quarter of the timeout, the timeout is halved, down to its
    /// base.
    pub(super) fn on_certified(&mut self, latency: Duration) {
        self.timed_out = false;
        self.leader_without_quorum = None;
        if latency < self.timeout() / 4 {
            self.doublings = self.doublings.saturating_sub(1);
        }
    }

    /// Records that `leader` found no quorum. True if it found none in an earlier epoch either, although members were replaced since.
    pub(super) fn record_no_quorum(&mut self, leader: LeaderId, epoch: Epoch) -> bool {
        match self.leader_without_quorum {
            Some((earlier_leader, since)) if earlier_leader == leader => since < epoch,
            _ => {
                self.leader_without_quorum = Some((leader, epoch));
                false
            }
        }
    }

    /// Whether a leader that reports a missing quorum for a batch proposed at `proposed` has waited long enough for the votes.
    pub(super) fn has_waited_for_votes(&self, proposed: Instant, now: Instant) -> bool {
        now.since(proposed) >= super::vote_timeout(self.timeout())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: Duration = Duration::from_millis(100);

    /// The timeout doubles, up to a limit, only if it expired and the next epoch began with unanswered batches; quick answers
    /// halve it.
    #[test]
    fn the_timeout_backs_off_without_progress_and_recovers() {
        let mut quorum_timer = QuorumTimeout::new(BASE);
        quorum_timer.on_new_epoch(true);
        assert_eq!(quorum_timer.timeout(), BASE, "somebody else was replaced");
        quorum_timer.on_timeout();
        quorum_timer.on_new_epoch(false);
        assert_eq!(quorum_timer.timeout(), BASE, "nothing waits");
        for _ in 0..20 {
            quorum_timer.on_timeout();
            quorum_timer.on_new_epoch(true);
        }
        assert_eq!(quorum_timer.timeout(), BASE * 64);
        assert_eq!(quorum_timer.extra_time(), BASE * 63);
        quorum_timer.on_certified(BASE * 16);
        assert_eq!(quorum_timer.timeout(), BASE * 64, "it needed them");
        for _ in 0..20 {
            quorum_timer.on_certified(Duration::ZERO);
        }
        assert_eq!(quorum_timer.timeout(), BASE);
    }

    /// A leader that reports no quorum is trusted for one epoch only; an answer or a new leader resets that.
    #[test]
    fn a_leader_without_a_quorum_is_trusted_for_one_epoch() {
        let mut quorum_timer = QuorumTimeout::new(BASE);
        assert!(!quorum_timer.record_no_quorum((2, 0), Epoch(5)));
        assert!(
            !quorum_timer.record_no_quorum((2, 0), Epoch(5)),
            "the same report again"
        );
        assert!(quorum_timer.record_no_quorum((2, 0), Epoch(6)));
        assert!(
            !quorum_timer.record_no_quorum((2, 1), Epoch(7)),
            "another incarnation"
        );
        quorum_timer.on_certified(BASE);
        assert!(!quorum_timer.record_no_quorum((2, 1), Epoch(8)));
    }
}
