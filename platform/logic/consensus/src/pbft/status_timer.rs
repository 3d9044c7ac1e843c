//! Decides when a PBFT replica sends STATUS, which asks its peers to retransmit what it has missed: after a time
//! without progress, and only while it lacks something.

use tally_model::Instant;

use super::settings::Settings;

/// A new member is certain to lack the state, which the others can send after a few round trips. So it asks this many times
/// during its first interval, and only then at the usual pace.
const EARLY_REQUESTS: u32 = 8;

/// When the next STATUS is due, and the progress made when that was decided.
#[derive(Debug, Default)]
pub(super) struct StatusTimer {
    next: Option<(Instant, u64)>,
    statuses_sent: u32,
}

impl StatusTimer {
    /// Runs the timer while something is `missing`. `progress` is a number that grows when the member executes a batch
    /// or gets a stable checkpoint; each change of it restarts the timer.
    pub(super) fn update(
        &mut self,
        now: Instant,
        settings: &Settings,
        missing: bool,
        progress: u64,
        is_learner: bool,
    ) {
        self.next = match self.next {
            _ if !missing => None,
            Some((at, earlier_progress)) if earlier_progress == progress => Some((at, earlier_progress)),
            _ if is_learner && self.statuses_sent < EARLY_REQUESTS => {
                Some((now + settings.status_after / EARLY_REQUESTS, progress))
            }
            _ => Some((now + settings.status_after, progress)),
        };
    }

    /// The STATUS was sent.
    pub(super) fn sent(&mut self) {
        self.next = None;
        self.statuses_sent = self.statuses_sent.saturating_add(1);
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.next.is_some_and(|(at, _)| at <= now)
    }

    pub(super) fn at(&self) -> Option<Instant> {
        self.next.map(|(at, _)| at)
    }
}
