//! Temporary network faults of one node: its messages are delayed, lost, duplicated, reordered, or held back.
//!
//! Real processes apply them where they hand a message over; the simulated world uses the same code.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_model::{Instant, NodeId};

use crate::link::{LinkConditions, Transit};

/// The maximum number of faults that one node remembers; those that have ended make room for others.
const MAX_FAULTS: usize = 64;

/// Which messages of a node are affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Flow {
    /// Both directions.
    #[default]
    Both,
    /// Messages to the node.
    Inward,
    /// Messages from the node.
    Outward,
}

impl Flow {
    const fn includes(self, inward: bool) -> bool {
        match self {
            Self::Both => true,
            Self::Inward => inward,
            Self::Outward => !inward,
        }
    }
}

/// What happens to the affected messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NetworkFailure {
    /// None gets through. Those that were sent meanwhile arrive at the end, in their order.
    Held,
    /// They are delayed, lost or duplicated. They keep their order, as on one connection, unless `reorder` is more than 0. What
    /// is still on its way at the end arrives then.
    Rough(LinkConditions),
}

/// A network fault of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeNetworkFault {
    /// Which messages are affected.
    pub flow: Flow,
    /// What happens to them.
    pub does: NetworkFailure,
    /// Nodes whose messages are not affected, in either direction.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub spared: BTreeSet<NodeId>,
}

/// The message counters of one fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Messages in the fault's scope, including those after its end.
    pub seen: u64,
    /// Messages that were delayed, lost or duplicated.
    pub affected: u64,
}

#[derive(Clone, Debug)]
struct FaultState {
    name: String,
    network_fault: NodeNetworkFault,
    until: Instant,
    count: Count,
    /// When the last message arrives, by peer and direction (true for inward). It keeps messages in order.
    last_arrival: BTreeMap<(NodeId, bool), Instant>,
}

/// All network faults of one node.
#[derive(Clone, Debug, Default)]
pub struct NodeNetworkFaults {
    faults: Vec<FaultState>,
}

impl NodeNetworkFaults {
    /// Starts a fault that ends by itself, replacing one of the same name. False if there are too many.
    pub fn begin(
        &mut self,
        name: &str,
        network_fault: NodeNetworkFault,
        now: Instant,
        until: Instant,
    ) -> bool {
        self.faults.retain(|fault| fault.name != name);
        if self.faults.len() >= MAX_FAULTS {
            let expired = self.faults.iter().position(|fault| fault.until <= now);
            let Some(expired) = expired else { return false };
            self.faults.remove(expired);
        }

        self.faults.push(FaultState {
            name: name.to_owned(),
            network_fault,
            until,
            count: Count::default(),
            last_arrival: BTreeMap::new(),
        });
        true
    }

    /// For a message that the node receives (`inward`) or sends, returns the delay of each copy; empty if the message is lost.
    /// `draw` returns uniformly random 64-bit values.
    pub fn delays_of_copies(
        &mut self,
        inward: bool,
        peer: NodeId,
        now: Instant,
        draw: &mut dyn FnMut() -> u64,
    ) -> Vec<Duration> {
        let mut copy_delays = vec![Duration::ZERO];
        for fault in &mut self.faults {
            copy_delays = fault.apply(inward, peer, now, copy_delays, draw);
        }
        copy_delays
    }

    /// Each remembered fault: its name, its counters, and whether it has ended.
    pub fn counts(&self, now: Instant) -> impl Iterator<Item = (&str, Count, bool)> {
        let faults = self.faults.iter();
        faults.map(move |fault| (fault.name.as_str(), fault.count, fault.until <= now))
    }
}

impl FaultState {
    /// Takes the delays that earlier faults gave the copies of a message, and returns them as this fault changes them.
    fn apply(
        &mut self,
        inward: bool,
        peer: NodeId,
        now: Instant,
        copy_delays: Vec<Duration>,
        draw: &mut dyn FnMut() -> u64,
    ) -> Vec<Duration> {
        if !self.network_fault.flow.includes(inward) || self.network_fault.spared.contains(&peer) {
            return copy_delays;
        }
        self.count.seen += 1;
        if now >= self.until {
            return copy_delays;
        }

        let remaining = self.until.since(now);
        let delays: Vec<Duration> = match &self.network_fault.does {
            NetworkFailure::Held => copy_delays.iter().map(|delay| remaining.max(*delay)).collect(),
            NetworkFailure::Rough(conditions) => {
                let mut delays = Vec::new();
                for delay in &copy_delays {
                    match conditions.transit(draw) {
                        Transit::Lost => {}
                        Transit::Arrives(after) => delays.push(*delay + after.min(remaining)),
                        Transit::Twice(first, second) => {
                            delays.extend([*delay + first.min(remaining), *delay + second.min(remaining)]);
                        }
                    }
                }
                // Keep the order: no copy arrives before the previous one on its connection.
                if conditions.reorder == 0 {
                    let last_arrival = self.last_arrival.entry((peer, inward)).or_default();
                    for delay in &mut delays {
                        *last_arrival = (*last_arrival).max(now + *delay);
                        *delay = last_arrival.since(now);
                    }
                }
                delays
            }
        };

        self.count.affected += u64::from(delays != copy_delays);
        delays
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Layer, SetId};

    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const IDEAL: LinkConditions = LinkConditions::with_delay(Duration::ZERO);

    fn at(millis: u32) -> Instant {
        Instant::ZERO + MS * millis
    }

    fn replica(index: u8) -> NodeId {
        let set = SetId {
            layer: Layer::Add,
            number: 0,
        };
        NodeId::Replica(set, index)
    }

    fn affected_by(does: NetworkFailure, flow: Flow, spared: &[NodeId]) -> NodeNetworkFaults {
        let network_fault = NodeNetworkFault {
            flow,
            does,
            spared: spared.iter().copied().collect(),
        };
        let mut network_faults = NodeNetworkFaults::default();
        assert!(network_faults.begin("f", network_fault, at(0), at(100)));
        network_faults
    }

    /// A deterministic sequence of distinct numbers.
    fn rng() -> impl FnMut() -> u64 {
        let mut state = 0_u64;
        move || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            state >> 33
        }
    }

    /// Held messages arrive when the fault ends, not before. The other direction, spared nodes and later messages are unaffected.
    #[test]
    fn a_held_message_arrives_at_the_end() {
        let mut network_faults = affected_by(NetworkFailure::Held, Flow::Inward, &[replica(2)]);
        let mut pass =
            |inward, other, now| network_faults.delays_of_copies(inward, other, at(now), &mut rng());
        assert_eq!(pass(true, replica(1), 30), [MS * 70]);
        assert_eq!(pass(false, replica(1), 30), [Duration::ZERO]);
        assert_eq!(pass(true, replica(2), 30), [Duration::ZERO]);
        assert_eq!(pass(true, replica(1), 100), [Duration::ZERO]);
        let counts: Vec<_> = network_faults.counts(at(100)).collect();
        assert_eq!(counts, [("f", Count { seen: 2, affected: 1 }, true)]);
    }

    /// Jitter alone lets no message overtake another; with `reorder` some do.
    #[test]
    fn only_reorder_changes_the_order() {
        let jitter = LinkConditions {
            delay: MS * 2,
            jitter: MS * 8,
            ..IDEAL
        };
        let reorder = LinkConditions {
            reorder: 500_000,
            hold: MS * 9,
            ..IDEAL
        };
        for (conditions, keeps_order) in [(jitter, true), (reorder, false)] {
            let mut network_faults = affected_by(NetworkFailure::Rough(conditions), Flow::Both, &[]);
            let mut draw = rng();
            let arrivals: Vec<Instant> = (0..80)
                .map(|now| at(now) + network_faults.delays_of_copies(true, replica(1), at(now), &mut draw)[0])
                .collect();
            assert_eq!(arrivals.is_sorted(), keeps_order, "{arrivals:?}");
        }
    }

    /// Messages are lost and duplicated at the configured rates, each affected one is counted, and none is in transit after the
    /// end.
    #[test]
    fn loss_and_duplication_match_their_rates() {
        let conditions = LinkConditions {
            delay: MS * 60,
            drop: 250_000,
            duplicate: 500_000,
            ..IDEAL
        };
        let mut network_faults = affected_by(NetworkFailure::Rough(conditions), Flow::Outward, &[]);
        let mut draw = rng();
        let mut copies = [0; 3];
        for _ in 0..10_000 {
            let passed = network_faults.delays_of_copies(false, NodeId::Control, at(50), &mut draw);
            assert!(passed.iter().all(|after| *after == MS * 50));
            copies[passed.len()] += 1;
        }
        let [lost, once, twice] = copies.map(|count| count / 100);
        assert!(
            (23..=27).contains(&lost) && (35..=40).contains(&once) && (35..=40).contains(&twice),
            "{copies:?}"
        );
        let count = network_faults.counts(at(50)).next().unwrap().1;
        assert_eq!((count.seen, count.affected), (10_000, 10_000));
    }

    /// Faults that have ended make room; active ones do not.
    #[test]
    fn faults_per_node_are_bounded() {
        let network_fault = NodeNetworkFault {
            flow: Flow::Both,
            does: NetworkFailure::Held,
            spared: BTreeSet::new(),
        };
        let mut network_faults = NodeNetworkFaults::default();
        let mut begin = |name: usize, now| {
            network_faults.begin(&name.to_string(), network_fault.clone(), at(now), at(now + 10))
        };
        assert!((0..MAX_FAULTS).all(|name| begin(name, 0)));
        assert!(!begin(MAX_FAULTS, 5));
        assert!(begin(MAX_FAULTS, 10));
    }
}
