//! The state that is shared by the steps of one reconciliation pass, in which the fleet moves pods and stored records
//! towards their desired state.

use tally_model::{Instant, Observation};

use super::Command;
use super::backoff::RequeueTimer;
use super::pods::PodCache;
use super::store_writer::StoreWriter;

/// The parts of the fleet that the steps of one pass use.
#[derive(Debug)]
pub(super) struct ReconcileContext<'a> {
    pub(super) now: Instant,
    pub(super) store: &'a mut StoreWriter,
    pub(super) pods: &'a mut PodCache,
    pub(super) requeue: &'a mut RequeueTimer,
    pub(super) out: &'a mut Vec<Command>,
}

impl ReconcileContext<'_> {
    pub(super) fn observe(&mut self, observation: Observation) {
        self.out.push(Command::Observe(observation));
    }
}
