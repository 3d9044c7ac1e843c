//! One pass of reconciliation: what its steps may use, and when the next pass is due.

use tally_model::{Deadline, Instant, Observation};

use super::Command;
use super::ledger::StoreWriter;
use super::pods::PodBook;

/// The earliest time at which another pass has something to do.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Alarm(Option<Deadline>);

impl Alarm {
    /// True if `at` has come; otherwise remembers to wake then.
    pub(super) fn due(&mut self, now: Instant, at: Instant, reason: &'static str) -> bool {
        if now >= at {
            return true;
        }
        self.0 = Deadline::earlier(self.0, Some(Deadline { at, reason }));
        false
    }

    pub(super) const fn deadline(self) -> Option<Deadline> {
        self.0
    }
}

/// The parts of the fleet that the steps of one pass use.
#[derive(Debug)]
pub(super) struct Pass<'a> {
    pub(super) now: Instant,
    pub(super) ledger: &'a mut StoreWriter,
    pub(super) pods: &'a mut PodBook,
    pub(super) alarm: &'a mut Alarm,
    pub(super) out: &'a mut Vec<Command>,
}

impl Pass<'_> {
    pub(super) fn observe(&mut self, observation: Observation) {
        self.out.push(Command::Observe(observation));
    }
}
