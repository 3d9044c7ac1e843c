//! What a Byzantine member sends in place of its messages. Its state machine is the normal one: only what leaves it is changed.
//!
//! The simulated world and real processes both use this. At most f members of a set may lie; the caller must ensure that.
//!
//! A twin is a second machine with the same identity and keys (Bano et al., Twins, OPODIS 2021). One talks with some of the members, the
//! other with the rest. That gives equivocation, double voting and amnesia, all properly signed.

use serde::{Deserialize, Serialize};
use tally_consensus::{Body, pbft};
use tally_model::{Instant, NodeId, Outcome};

use crate::packet::Packet;

mod forge;
mod oversized;
/// A replica that can be made to lie.
pub mod replica;

use forge::forge;
use oversized::enlarge;

/// How a member lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Lie {
    /// Signs results that are off by one; only in a platform that is `corruptible`.
    Wrong,
    /// Two machines with one identity; bit i of the mask: member i talks with the second one.
    Twin(u16),
    /// Repeats old messages to anybody, also to members of other sets.
    Replay,
    /// Sends invalid or missing signatures, and numbers that are off by one (ByzzFuzz, OOPSLA 2023).
    Forge,
    /// Sends messages in the name of another member.
    Impersonate,
    /// Sends nothing.
    Mute,
    /// Sends everything late, by this many milliseconds.
    Slow(u32),
    /// Is alternately silent and active, for this many milliseconds each.
    Alternate(u32),
    /// Sends nothing to some: bit i of the mask is for member i, bit 15 for the worker.
    Censor(u16),
    /// Does not send its COMMITs (`pbft`) or its votes (`collect`, `direct`).
    Withhold,
    /// Sends every message many times, half of them forged.
    Flood,
    /// Now and then sends a message of the largest allowed size, or more.
    Giant,
    /// Type I: a worker that gives its replicas another job than it was assigned, or reports another outcome than they certified.
    Tamper,
}

/// Messages a replaying member remembers.
const MAX_HISTORY: usize = 64;
/// Copies of each message in a flood.
const FLOOD_COPIES: u64 = 8;
/// One in this many messages is enlarged.
const OVERSIZE_ONE_IN: u64 = 8;
/// One in this many messages is followed by a replayed one.
const REPLAY_ONE_IN: u64 = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentPacket {
    /// The claimed sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    pub packet: Packet,
    /// How late it is, in milliseconds.
    pub delay_millis: u32,
}

impl SentPacket {
    /// The packet unchanged and on time, as a correct member sends it.
    pub const fn unmodified(from: NodeId, to: NodeId, packet: Packet) -> Self {
        Self {
            from,
            to,
            packet,
            delay_millis: 0,
        }
    }
}

/// The nodes that a lying member can impersonate or reach.
#[derive(Clone, Copy, Debug, Default)]
pub struct Peers {
    /// The number of replicas in its set.
    pub replicas: u64,
    /// A member of another set, if it can reach one.
    pub non_member: Option<NodeId>,
}

impl Peers {
    /// A replica of the same set, chosen by `random_bits`.
    fn random_replica(&self, from: NodeId, random_bits: u64) -> NodeId {
        match from.set() {
            Some(set) if self.replicas > 0 => NodeId::Replica(set, (random_bits % self.replicas) as u8),
            _ => from,
        }
    }
}

/// Message counters of a lying member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Messages that its state machine wanted to send.
    pub attempted: u64,
    /// Messages that were changed, held back, repeated, or false.
    pub changed: u64,
}

/// Applies a lie to a member's messages, and holds the state that this needs.
#[derive(Clone, Debug)]
pub struct Liar {
    lie: Lie,
    /// Sent packets with their receivers, kept for replays.
    history: Vec<(NodeId, Packet)>,
    count: Count,
}

/// The bit of a member in a mask.
const fn mask_bit(node: NodeId) -> u16 {
    match node {
        NodeId::Replica(_, index) => 1 << (index % 15),
        NodeId::Worker(_) => 1 << 15,
        NodeId::Control => 0,
    }
}

/// Whether the packet carries outcomes of jobs.
fn has_outcomes(packet: &Packet) -> bool {
    match packet {
        Packet::Set(message) => match &message.body {
            Body::PrePrepare(body) => !body.outcomes.is_empty(),
            Body::Commit(body) => !body.outcomes.is_empty(),
            Body::Reply(body) => !body.outcomes.is_empty(),
            Body::Pbft(body) => matches!(**body, pbft::Body::Reply(_)),
            Body::Propose(_) | Body::NoQuorum(_) | Body::Health(_) => false,
        },
        Packet::Done(_) => true,
        _ => false,
    }
}

/// Whether the packet is a vote that the set needs to decide.
fn is_vote(packet: &Packet) -> bool {
    match packet {
        Packet::Set(message) => match &message.body {
            Body::Commit(_) => true,
            Body::Pbft(body) => matches!(**body, pbft::Body::Commit(_)),
            _ => false,
        },
        Packet::Done(_) => true,
        _ => false,
    }
}

/// Copies of a packet, every second one forged.
fn flood(original: &SentPacket, random_bits: u64) -> Vec<SentPacket> {
    let copy = |number: u64| {
        let mut copy = original.clone();
        if number % 2 == 1 {
            // The rotation gives each copy its own random choices.
            forge(&mut copy.packet, random_bits.rotate_left(number as u32 * 7));
        }
        copy
    };
    (0..FLOOD_COPIES).map(copy).collect()
}

impl Liar {
    /// A liar that has sent nothing yet.
    pub const fn new(lie: Lie) -> Self {
        Self {
            lie,
            history: Vec::new(),
            count: Count {
                attempted: 0,
                changed: 0,
            },
        }
    }

    /// How it lies.
    pub const fn lie(&self) -> Lie {
        self.lie
    }

    /// Its message counters so far.
    pub const fn count(&self) -> Count {
        self.count
    }

    /// Whether the first and the second machine get a packet from `from`. Both get the packets of the control plane.
    pub const fn recipients(&self, from: NodeId) -> (bool, bool) {
        match (self.lie, from) {
            (Lie::Twin(_), NodeId::Control) => (true, true),
            (Lie::Twin(mask), from) => {
                let talks_to_twin = mask & mask_bit(from) != 0;
                (!talks_to_twin, talks_to_twin)
            }
            _ => (true, false),
        }
    }

    /// Returns the packets to send in place of `original`, and updates the counters. `from_twin` is true if the second
    /// state machine of a [`Lie::Twin`] produced it.
    pub fn intercept(
        &mut self,
        now: Instant,
        random_bits: u64,
        original: SentPacket,
        from_twin: bool,
        peers: &Peers,
    ) -> Vec<SentPacket> {
        self.count.attempted += 1;
        let falsified = self.falsify(now, random_bits, original.clone(), from_twin, peers);
        let is_lie = match self.lie {
            // The state machine has already falsified the outcomes, so the packet passes unchanged.
            Lie::Wrong => has_outcomes(&original.packet),
            // It is a lie to send a packet of the second machine, or to drop one of the first.
            Lie::Twin(_) if from_twin => !falsified.is_empty(),
            Lie::Twin(_) => falsified.is_empty(),
            Lie::Impersonate => falsified.iter().any(|falsified| falsified.from != original.from),
            Lie::Forge | Lie::Flood => falsified
                .iter()
                .any(|falsified| falsified.packet != original.packet),
            Lie::Replay
            | Lie::Mute
            | Lie::Slow(_)
            | Lie::Alternate(_)
            | Lie::Censor(_)
            | Lie::Withhold
            | Lie::Giant
            | Lie::Tamper => falsified != [original.clone()],
        };

        // Of the packets for the control plane, only task results can count as lies, except those of twins, which agree.
        let is_countable_result =
            matches!(original.packet, Packet::Done(_)) && !matches!(self.lie, Lie::Twin(_));
        let is_countable = original.to != NodeId::Control || is_countable_result;
        self.count.changed += u64::from(is_lie && is_countable);
        falsified
    }

    /// Passes a packet on unchanged after the lie has ended, and counts it.
    pub const fn send_unchanged(&mut self, original: SentPacket) -> SentPacket {
        self.count.attempted += 1;
        original
    }

    fn falsify(
        &mut self,
        now: Instant,
        random_bits: u64,
        original: SentPacket,
        from_twin: bool,
        peers: &Peers,
    ) -> Vec<SentPacket> {
        let from = original.from;
        let to = original.to;
        let dropped = match self.lie {
            Lie::Mute => true,
            Lie::Censor(mask) => mask & mask_bit(to) != 0,
            Lie::Twin(mask) => {
                // Each member hears only one of the two machines; the control plane hears both.
                let talks_to_twin = mask & mask_bit(to) != 0;
                to != NodeId::Control && talks_to_twin != from_twin
            }
            Lie::Alternate(millis) => {
                let phase_nanos = u64::from(millis.max(1)) * 1_000_000;
                let phase = now.as_nanos() / phase_nanos;
                phase % 2 == 1
            }
            Lie::Withhold => is_vote(&original.packet),
            _ => false,
        };
        if dropped {
            return Vec::new();
        }

        let mut original = original;
        let extra_packet = match self.lie {
            Lie::Flood => return flood(&original, random_bits),
            Lie::Slow(delay_millis) => {
                original.delay_millis = delay_millis;
                None
            }
            Lie::Impersonate => Some(SentPacket {
                from: peers.random_replica(from, random_bits),
                ..original.clone()
            }),
            Lie::Forge => {
                let mut forged = original.clone();
                forge(&mut forged.packet, random_bits);
                Some(forged)
            }
            Lie::Giant => {
                if random_bits.is_multiple_of(OVERSIZE_ONE_IN) {
                    enlarge(&mut original.packet, random_bits / OVERSIZE_ONE_IN);
                }
                None
            }
            Lie::Replay => self.replay(&original, random_bits, peers),
            Lie::Tamper => {
                if random_bits.is_multiple_of(2)
                    && let Packet::Done(done) = &mut original.packet
                {
                    done.outcome = Outcome::Value("666".to_owned());
                }
                None
            }
            Lie::Wrong | Lie::Twin(_) | Lie::Mute | Lie::Alternate(_) | Lie::Censor(_) | Lie::Withhold => {
                None
            }
        };
        std::iter::once(original).chain(extra_packet).collect()
    }

    /// Remembers messages, and now and then replays one: to its original receiver, to another member of the set, or to a member
    /// of another set.
    fn replay(&mut self, original: &SentPacket, random_bits: u64, peers: &Peers) -> Option<SentPacket> {
        if self.history.len() == MAX_HISTORY {
            self.history.remove((random_bits % MAX_HISTORY as u64) as usize);
        }
        self.history.push((original.to, original.packet.clone()));
        if !random_bits.is_multiple_of(REPLAY_ONE_IN) {
            return None;
        }

        // The shifts draw the packet and its receiver from the same random number.
        let (receiver, packet) = self.history[(random_bits >> 8) as usize % self.history.len()].clone();
        let to = match random_bits >> 6 & 3 {
            0 | 1 => receiver,
            2 => peers.random_replica(original.from, random_bits >> 16),
            _ => peers.non_member.unwrap_or(receiver),
        };
        Some(SentPacket {
            from: original.from,
            to,
            packet,
            delay_millis: 1,
        })
    }
}
