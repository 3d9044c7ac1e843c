//! Decides when a PBFT replica sends STATUS, which asks its peers to retransmit what it has missed: after a time
//! without progress, and only while it lacks something.

use std::time::Duration;

use tally_model::Instant;

/// A learner is certain to lack the state, which the others can send after a few round trips. So it asks this many
/// times during its first interval, and only then at the usual pace.
const EARLY_REQUESTS: u32 = 8;

/// When the next STATUS is due, and the progress made when that was decided.
#[derive(Debug, Default)]
pub(super) struct StatusTimer {
    due_at: Option<Instant>,
    progress_at_start: u64,
    statuses_sent: u32,
}

impl StatusTimer {
    /// Runs the timer while something is missing. `progress` is a number that grows when the member executes a batch
    /// or gets a stable checkpoint; each change of it restarts the timer.
    pub(super) fn update(
        &mut self,
        now: Instant,
        interval: Duration,
        is_missing_something: bool,
        progress: u64,
        is_learner: bool,
    ) {
        if !is_missing_something {
            self.due_at = None;
            return;
        }
        if self.due_at.is_some() && self.progress_at_start == progress {
            return;
        }

        let delay = if is_learner && self.statuses_sent < EARLY_REQUESTS {
            interval / EARLY_REQUESTS
        } else {
            interval
        };
        self.due_at = Some(now + delay);
        self.progress_at_start = progress;
    }

    pub(super) fn on_status_sent(&mut self) {
        self.due_at = None;
        self.statuses_sent = self.statuses_sent.saturating_add(1);
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.due_at.is_some_and(|at| at <= now)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.due_at
    }
}
