//! PBFT's view-change timer. When it expires, a replica gives up on the current primary and asks for the next view. The
//! timeout doubles with each further expiry, until something is executed.

use std::time::Duration;

use tally_model::{Epoch, Instant};

use super::client_table::ClientId;

/// The limit of the exponential backoff. A quarter of a second times 2^10 is four minutes, longer than any client
/// waits.
const MAX_DOUBLINGS: u32 = 10;

/// What the view-change timer is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitingFor {
    /// The execution of the request with this client and timestamp.
    Request(ClientId, u64),
    /// The execution of this sequence number.
    Sequence(u64),
    /// The NEW-VIEW of this view.
    View(u32),
    /// The change to this epoch.
    Epoch(Epoch),
}

/// The view-change timer of a backup.
#[derive(Debug)]
pub(super) struct Timer {
    base_timeout: Duration,
    doublings: u32,
    has_executed_since_timeout: bool,
    /// What the timer waits for, and when it expires; none while it is stopped.
    running: Option<(WaitingFor, Instant)>,
}

impl Timer {
    pub(super) const fn new(base_timeout: Duration) -> Self {
        Self {
            base_timeout,
            doublings: 0,
            has_executed_since_timeout: true,
            running: None,
        }
    }

    /// Starts the timer for `awaited`, unless it runs for that already; stops it for none.
    pub(super) fn wait_for(&mut self, now: Instant, awaited: Option<WaitingFor>) {
        let Some(awaited) = awaited else {
            self.running = None;
            return;
        };
        if self.running.is_none_or(|(watched, _)| watched != awaited) {
            self.running = Some((awaited, now + self.base_timeout * (1 << self.doublings)));
        }
    }

    pub(super) fn waiting_for(&self) -> Option<WaitingFor> {
        self.running.map(|(awaited, _)| awaited)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.running.map(|(_, at)| at)
    }

    pub(super) fn has_expired(&self, now: Instant) -> bool {
        self.deadline().is_some_and(|at| at <= now)
    }

    /// Stops the timer, because a view is entered or left.
    pub(super) fn stop(&mut self) {
        self.running = None;
    }

    /// The view timed out. If nothing was executed since the last time, the next one gets twice as long.
    pub(super) fn on_timeout(&mut self) {
        if !self.has_executed_since_timeout {
            self.doublings = (self.doublings + 1).min(MAX_DOUBLINGS);
        }
        self.has_executed_since_timeout = false;
        self.running = None;
    }

    /// Returns to the base timeout, because something new was executed.
    pub(super) fn reset_backoff(&mut self) {
        self.doublings = 0;
        self.has_executed_since_timeout = true;
    }
}
