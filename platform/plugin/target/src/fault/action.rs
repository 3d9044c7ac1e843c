//! Translates a fault of an experiment into an action on the platform's members: a signal, or interference with their
//! messages.
//!
//! Local processes, pods and the simulation share this translation, so a fault means the same for all three.

use std::collections::BTreeSet;
use std::time::Duration;

use tally_core::{Direction, FaultKind, NetworkFailure, NetworkFault, Primitive, ProcessFault};
use tally_model::FaultType;
use tally_platform_config::{Corrupt, Lie as CorruptionKind};
use tally_roles::lies::Lie;
use tally_substrate::{Count, Flow, LinkConditions, NetworkFailure as Link, NodeNetworkFault};

use super::victims::Victim;

/// Delay of a message that is to be reordered: longer than members need to agree.
const REORDER_DELAY: Duration = Duration::from_millis(20);
/// Message delay of a slow Byzantine replica: long enough for its set to commit several times.
const SLOW_REPLICA_DELAY_MS: u32 = 250;
/// Bit mask of the members that talk to the twin of an equivocating replica: every second replica, but not the worker.
const TWIN_PEER_MASK: u16 = 0x2aaa;

/// What a fault does to its victims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Their processes are signalled.
    Signal(Signal),
    /// Their messages are disturbed or falsified.
    Messages(MessageFault),
}

/// What a signal does to a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// It is killed.
    Kill,
    /// It stops until the fault is over.
    Pause,
    /// A worker computes wrong results until the fault is over.
    Corrupt,
}

/// What is wrong with the messages of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageFault {
    /// A network fault disturbs their delivery.
    Network {
        /// What happens to the messages.
        network: NodeNetworkFault,
        /// Whether the victims still reach each other.
        is_partition: bool,
    },
    /// The member is Byzantine.
    Lie(Lie),
}

impl Action {
    /// What a fault of `kind` does to members with `role`; none if it does not act on members.
    pub fn of(kind: &FaultKind, role: FaultType) -> Option<Self> {
        match kind.primitive() {
            Some(Primitive::Process(fault)) => Self::process(fault),
            Some(Primitive::Network(fault)) => Self::network(&fault),
            _ => Some(Self::corrupt(kind.downcast::<Corrupt>()?.how, role)),
        }
    }

    pub(super) const fn process(fault: ProcessFault) -> Option<Self> {
        match fault {
            ProcessFault::Kill => Some(Self::Signal(Signal::Kill)),
            ProcessFault::Pause => Some(Self::Signal(Signal::Pause)),
            ProcessFault::LimitMemory(_) | ProcessFault::Stop(_) => None,
        }
    }

    pub(super) fn network(fault: &NetworkFault) -> Option<Self> {
        let link_failure = match fault.failure {
            NetworkFailure::Slow {
                delay,
                jitter,
                loss,
                duplicate,
                reorder,
                bandwidth: _,
            } => {
                // The delay is that of a round trip: half of it in each direction, or all of it in the only affected one.
                let directions = if fault.direction == Direction::Both { 2 } else { 1 };
                Link::Rough(LinkConditions {
                    // The fault means delay +/- jitter; a link takes the minimum and the width of that range.
                    delay: delay.saturating_sub(jitter) / directions,
                    jitter: jitter * 2 / directions,
                    drop: loss,
                    duplicate,
                    reorder,
                    hold: REORDER_DELAY,
                })
            }
            NetworkFailure::Blackhole | NetworkFailure::Partition => Link::Held,
            NetworkFailure::Refuse
            | NetworkFailure::Reset
            | NetworkFailure::HalfOpen
            | NetworkFailure::Http(_) => return None,
        };
        let flow = match fault.direction {
            Direction::Both => Flow::Both,
            Direction::Upstream => Flow::Inward,
            Direction::Downstream => Flow::Outward,
        };
        // For a partition, this is filled in once the victims are chosen.
        let spared = BTreeSet::new();
        Some(Self::Messages(MessageFault::Network {
            network: NodeNetworkFault {
                flow,
                does: link_failure,
                spared,
            },
            is_partition: fault.failure == NetworkFailure::Partition,
        }))
    }

    pub(super) fn corrupt(how: CorruptionKind, role: FaultType) -> Self {
        Self::Messages(MessageFault::Lie(match how {
            // A worker's messages need no tampering: a signal makes it compute wrong results.
            CorruptionKind::Wrong if role == FaultType::Worker => return Self::Signal(Signal::Corrupt),
            CorruptionKind::Wrong => Lie::Wrong,
            CorruptionKind::Equivocate => Lie::Twin(TWIN_PEER_MASK),
            CorruptionKind::Replay => Lie::Replay,
            CorruptionKind::Forge => Lie::Forge,
            CorruptionKind::Mute => Lie::Mute,
            CorruptionKind::Slow => Lie::Slow(SLOW_REPLICA_DELAY_MS),
            CorruptionKind::Withhold => Lie::Withhold,
            CorruptionKind::Flood => Lie::Flood,
        }))
    }
}

impl MessageFault {
    /// Lets the `victims` of a partition still reach each other.
    pub fn keep_victims_connected(&mut self, victims: &[Victim]) {
        if let Self::Network {
            network,
            is_partition: true,
        } = self
        {
            network.spared = victims.iter().map(|victim| victim.node).collect();
        }
    }

    /// Describes the fault's effect for the fault log.
    pub fn evidence(&self, count: Count) -> String {
        let effect = match self {
            Self::Network { network, .. } => match network.does {
                Link::Held => "held back",
                Link::Rough(_) => "late, lost or doubled",
            },
            Self::Lie(Lie::Mute | Lie::Withhold) => "not said",
            Self::Lie(Lie::Slow(_)) => "said late",
            Self::Lie(_) => "false",
        };
        format!("{} of {} messages were {effect}", count.affected, count.seen)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A round trip is longer by the delay, give or take the jitter, however many directions are affected.
    #[test]
    fn delay_applies_to_the_round_trip() {
        let ms = Duration::from_millis;
        for (direction, directions) in [
            (Direction::Both, 2),
            (Direction::Upstream, 1),
            (Direction::Downstream, 1),
        ] {
            let failure = NetworkFailure::Slow {
                delay: ms(100),
                jitter: ms(20),
                bandwidth: None,
                loss: 0,
                duplicate: 0,
                reorder: 0,
            };
            let action = Action::network(&NetworkFault {
                failure,
                direction,
                ..NetworkFault::PARTITION
            });
            let Some(Action::Messages(MessageFault::Network { network, .. })) = action else {
                panic!("{action:?}");
            };
            let Link::Rough(conditions) = network.does else {
                panic!("{network:?}");
            };
            let min = conditions.delay * directions;
            let max = min + conditions.jitter * directions;
            assert_eq!((min, max), (ms(80), ms(120)), "{direction:?}");
        }
    }
}
