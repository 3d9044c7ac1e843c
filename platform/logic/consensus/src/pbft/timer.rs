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
    base: Duration,
    doublings: u32,
    has_executed_since_timeout: bool,
    /// What the timer waits for, and when it expires; none while it is stopped.
    watch: Option<(WaitingFor, Instant)>,
}

impl Timer {
    pub(super) const fn new(base: Duration) -> Self {
        Self {
            base,
            doublings: 0,
            has_executed_since_timeout: true,
            watch: None,
        }
    }

    /// Starts the timer for `awaited`, unless it runs for that already; stops it for none.
    pub(super) fn watch(&mut self, now: Instant, awaited: Option<WaitingFor>) {
        let Some(awaited) = awaited else {
            self.watch = None;
            return;
        };
        if self.watch.is_none_or(|(watched, _)| watched != awaited) {
            self.watch = Some((awaited, now + self.base * (1 << self.doublings)));
        }
    }

    pub(super) fn watched(&self) -> Option<WaitingFor> {
        self.watch.map(|(awaited, _)| awaited)
    }

    pub(super) fn at(&self) -> Option<Instant> {
        self.watch.map(|(_, at)| at)
    }

    pub(super) fn expired(&self, now: Instant) -> bool {
        self.at().is_some_and(|at| at <= now)
    }

    /// Stops the timer, because a view is entered or left.
    pub(super) fn stop(&mut self) {
        self.watch = None;
    }

    /// The view timed out. If nothing was executed since the last time, the next one gets twice as long.
    pub(super) fn on_timeout(&mut self) {
        if !self.has_executed_since_timeout {
            self.doublings = (self.doublings + 1).min(MAX_DOUBLINGS);
        }
        self.has_executed_since_timeout = false;
        self.watch = None;
    }

    /// Something new was executed.
    pub(super) fn progress(&mut self) {
        self.doublings = 0;
        self.has_executed_since_timeout = true;
    }
}
