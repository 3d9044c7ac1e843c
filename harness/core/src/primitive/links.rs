//! Which links a network fault affects, and in which direction.

use serde::{Deserialize, Serialize};

use super::{Direction, NetworkFailure, NetworkFault};

/// Narrows a network fault to some links. The default narrows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LinkFilter {
    /// Only links between a victim and one of these.
    pub peers: Vec<String>,
    /// Only links to ports with these names.
    pub ports: Vec<String>,
    /// Whether the connections that a victim opens are affected too. In a cluster, either node may have opened the
    /// connection that carries the data.
    pub outgoing: bool,
    /// Sets of nodes. If there are any, the fault affects the links between listed nodes that share no set, instead of
    /// a victim's links.
    pub sets: Vec<Vec<String>>,
    /// These nodes are split into two sets that share only the victims.
    pub bridged: Vec<String>,
}

impl LinkFilter {
    /// Narrows nothing.
    pub const NONE: Self = Self {
        peers: Vec::new(),
        ports: Vec::new(),
        outgoing: false,
        sets: Vec::new(),
        bridged: Vec::new(),
    };

    pub(crate) fn is_none(&self) -> bool {
        *self == Self::NONE
    }

    /// Whether links to the port with this name are included.
    pub fn has_port(&self, name: &str) -> bool {
        self.ports.is_empty() || self.ports.iter().any(|port| port == name)
    }

    /// Whether its sets or its bridge separate two nodes; none if it has neither.
    fn separates(&self, ends: [&str; 2], is_victim: impl Fn(&str) -> bool) -> Option<bool> {
        if !self.bridged.is_empty() {
            // The nodes other than the victims alternate between the two halves: even positions and odd positions.
            let position = |end: &str| {
                self.bridged
                    .iter()
                    .filter(|node| !is_victim(node))
                    .position(|node| node == end)
            };
            let [Some(one), Some(other)] = ends.map(position) else {
                // One end is a victim, which reaches both halves, or is not listed.
                return Some(false);
            };
            return Some(one % 2 != other % 2);
        }
        if self.sets.is_empty() {
            return None;
        }

        let has = |set: &[String], end: &str| set.iter().any(|node| node == end);
        let are_listed = ends.iter().all(|end| self.sets.iter().any(|set| has(set, end)));
        let share_a_set = self.sets.iter().any(|set| ends.iter().all(|end| has(set, end)));
        Some(are_listed && !share_a_set)
    }
}

impl NetworkFault {
    /// The affected traffic of connections from the client `from` to the server `to`, where upstream is towards the server.
    pub fn direction_on(&self, from: &str, to: &str, is_victim: impl Fn(&str) -> bool) -> Option<Direction> {
        if let Some(separates) = self.links.separates([from, to], &is_victim) {
            return separates.then_some(Direction::Both);
        }
        let is_partition = self.failure == NetworkFailure::Partition;
        // `self.from` limits the fault to connections that this program opens; a partition also cuts those that it
        // accepts.
        let matches_program = self
            .from
            .as_ref()
            .is_none_or(|program| program == from || (is_partition && program == to));
        // Programs on the same side of a partition can still reach each other.
        if !matches_program || (is_partition && is_victim(from) == is_victim(to)) {
            return None;
        }
        let is_peer =
            |name: &str| self.links.peers.is_empty() || self.links.peers.iter().any(|peer| peer == name);
        let affects_server = is_victim(to) && is_peer(from);
        let affects_client = (is_partition || self.links.outgoing) && is_victim(from) && is_peer(to);
        match (affects_server, affects_client) {
            (false, false) => None,
            (true, true) => Some(Direction::Both),
            (true, false) => Some(self.direction),
            // `self.direction` is relative to the victim, so it is reversed where the victim is the client.
            (false, true) => Some(match self.direction {
                Direction::Upstream => Direction::Downstream,
                Direction::Downstream => Direction::Upstream,
                Direction::Both => Direction::Both,
            }),
        }
    }

    /// Whether the fault can affect connections from `from` to `to` if some of `among` are victims.
    pub fn may_affect(&self, from: &str, to: &str, among: &[String]) -> bool {
        among
            .iter()
            .any(|victim| self.direction_on(from, to, |name| name == victim).is_some())
    }
}
