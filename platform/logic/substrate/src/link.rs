//! The links between nodes: they may drop, delay, duplicate and reorder, and may be cut in one direction.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_model::NodeId;

/// Probabilities are in millionths.
pub const PER_MILLION: u32 = 1_000_000;

/// What happens to messages on every link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkConditions {
    /// How long a message takes at least.
    pub delay: Duration,
    /// The maximum extra delay, drawn uniformly; messages may overtake each other.
    pub jitter: Duration,
    /// Probability that it is lost, in millionths.
    pub drop: u32,
    /// Probability that it arrives twice, in millionths.
    pub duplicate: u32,
    /// Probability that it is held back for `hold`, in millionths: later ones overtake it.
    pub reorder: u32,
    /// The extra delay of a message that is held back.
    pub hold: Duration,
}

impl LinkConditions {
    /// Nothing but a delay.
    pub const fn with_delay(delay: Duration) -> Self {
        Self {
            delay,
            jitter: Duration::ZERO,
            drop: 0,
            duplicate: 0,
            reorder: 0,
            hold: Duration::ZERO,
        }
    }

    const fn is_delay_only(&self) -> bool {
        self.jitter.is_zero() && self.drop == 0 && self.duplicate == 0 && self.reorder == 0
    }

    /// Decides what happens to one message; `draw` returns uniformly random 64-bit values.
    pub fn transit(&self, draw: &mut dyn FnMut() -> u64) -> Transit {
        if self.is_delay_only() {
            return Transit::Arrives(self.delay);
        }

        let mut happens =
            |millionths: u32| millionths > 0 && draw() % u64::from(PER_MILLION) < u64::from(millionths);
        let is_lost = happens(self.drop);
        let is_duplicated = happens(self.duplicate);
        let is_held = happens(self.reorder);
        if is_lost {
            return Transit::Lost;
        }

        let first = self.sample_delay(is_held, draw);
        if is_duplicated {
            Transit::Twice(first, self.sample_delay(false, draw))
        } else {
            Transit::Arrives(first)
        }
    }

    fn sample_delay(&self, is_held: bool, draw: &mut dyn FnMut() -> u64) -> Duration {
        let jitter = self.jitter.as_nanos() as u64;
        let jitter_nanos = if jitter == 0 { 0 } else { draw() % jitter };
        let hold = if is_held { self.hold } else { Duration::ZERO };
        self.delay + Duration::from_nanos(jitter_nanos) + hold
    }
}

/// What happens to one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transit {
    /// It never arrives.
    Lost,
    /// It arrives after this long.
    Arrives(Duration),
    /// It arrives twice, after each of these delays.
    Twice(Duration, Duration),
}

/// All links of a network.
#[derive(Clone, Debug)]
pub struct Link {
    /// The conditions of every link that is not cut.
    pub conditions: LinkConditions,
    cut: BTreeSet<(NodeId, NodeId)>,
}

impl Link {
    /// Links with these conditions, none of them cut.
    pub const fn new(conditions: LinkConditions) -> Self {
        Self {
            conditions,
            cut: BTreeSet::new(),
        }
    }

    /// Cuts one direction.
    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cut.insert((from, to));
    }

    /// Repairs one direction.
    pub fn repair(&mut self, from: NodeId, to: NodeId) {
        self.cut.remove(&(from, to));
    }

    /// Repairs every direction from and to a node.
    pub fn repair_node(&mut self, node: NodeId) {
        self.cut.retain(|(from, to)| *from != node && *to != node);
    }

    /// Whether this direction is cut.
    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        !self.cut.is_empty() && self.cut.contains(&(from, to))
    }

    /// Decides what happens to a message sent now; `draw` returns uniformly random 64-bit values.
    pub fn transit(&self, from: NodeId, to: NodeId, draw: &mut dyn FnMut() -> u64) -> Transit {
        if self.is_cut(from, to) {
            return Transit::Lost;
        }
        self.conditions.transit(draw)
    }
}
