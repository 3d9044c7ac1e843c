//! The faults of queues, store and links that are in force.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_model::NodeId;

use crate::world_event::WorldEvent;

/// Faults of queues and store. Numbers are probabilities in millionths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PortFaults {
    /// A sent message is duplicated.
    pub duplicate: u32,
    /// A delete is confirmed and does not happen.
    pub lost_delete: u32,
    /// A receive is counted, but its messages get lost.
    pub lost_receive: u32,
    /// A sent message becomes visible only after `late_by`, and later ones before it.
    pub late: u32,
    /// See `late`.
    pub late_by: Duration,
    /// A call fails; half of those that write have written.
    pub failure: u32,
}

/// Links whose messages are held back, in order.
#[derive(Debug, Default)]
pub(crate) struct HeldLinks {
    pub(crate) nodes: BTreeSet<NodeId>,
    pub(crate) held: BTreeMap<NodeId, Vec<WorldEvent>>,
}

impl HeldLinks {
    /// The end of this link at which messages are held back, if any.
    pub(crate) fn at(&self, from: NodeId, to: NodeId) -> Option<NodeId> {
        if self.nodes.is_empty() {
            return None;
        }
        [from, to].into_iter().find(|node| self.nodes.contains(node))
    }

    pub(crate) fn hold(&mut self, node: NodeId, event: WorldEvent) {
        self.held.entry(node).or_default().push(event);
    }
}
