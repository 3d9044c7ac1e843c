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
use oversized::giant;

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
    /// Does not send its COMMITs (`pbft`) or its votes (`collect`).
    Withhold,
    /// Sends every message many times, half of them forged.
    Flood,
    /// Now and then sends a message of the largest allowed size, or more.
    Giant,
    /// Type I: a worker that gives its replicas another job than it was assigned, or reports another outcome than they certified.
    Tamper,
}

/// Messages a replaying member remembers.
const SAID_MAX: usize = 64;
/// Copies of each message in a flood.
const FLOOD: u64 = 8;
/// One in this many messages is enlarged.
const GIANTS: u64 = 8;

/// A packet as it is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentPacket {
    /// The claimed sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The packet.
    pub packet: Packet,
    /// How late it is, in milliseconds.
    pub late: u32,
}

impl SentPacket {
    /// The packet unchanged and on time, as a correct member sends it.
    pub const fn truly(from: NodeId, to: NodeId, packet: Packet) -> Self {
        Self {
            from,
            to,
            packet,
            late: 0,
        }
    }
}

/// The nodes that a lying member can impersonate or reach.
#[derive(Clone, Copy, Debug, Default)]
pub struct Peers {
    /// The number of replicas in its set.
    pub replicas: u64,
    /// A member of another set, if it can reach one.
    pub stranger: Option<NodeId>,
}

impl Peers {
    /// A replica of the same set, chosen by the random `word`.
    fn another(&self, from: NodeId, word: u64) -> NodeId {
        match from.set() {
            Some(set) if self.replicas > 0 => NodeId::Replica(set, (word % self.replicas) as u8),
            _ => from,
        }
    }
}

/// Message counters of a lying member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Messages that its state machine wanted to send.
    pub said: u64,
    /// Messages that were changed, held back, repeated, or false.
    pub changed: u64,
}

/// Applies a lie to a member's messages, and holds the state that this needs.
#[derive(Clone, Debug)]
pub struct Liar {
    lie: Lie,
    said: Vec<(NodeId, Packet)>,
    count: Count,
}

/// The bit of a member in a mask.
const fn bit(node: NodeId) -> u16 {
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
            Body::PrePrepare(it) => !it.outcomes.is_empty(),
            Body::Commit(it) => !it.outcomes.is_empty(),
            Body::Reply(it) => !it.outcomes.is_empty(),
            Body::Pbft(body) => matches!(**body, pbft::Body::Reply(_)),
            Body::Propose(_) | Body::NoQuorum(_) | Body::Health(_) => false,
        },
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
        _ => false,
    }
}

/// Copies of a packet, every second one forged.
fn flood(truth: &SentPacket, word: u64) -> Vec<SentPacket> {
    let copy = |number: u64| {
        let mut copy = truth.clone();
        if number % 2 == 1 {
            forge(&mut copy.packet, word.rotate_left(number as u32 * 7));
        }
        copy
    };
    (0..FLOOD).map(copy).collect()
}

impl Liar {
    /// A liar that has sent nothing yet.
    pub const fn new(lie: Lie) -> Self {
        Self {
            lie,
            said: Vec::new(),
            count: Count { said: 0, changed: 0 },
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
    pub const fn hears(&self, from: NodeId) -> (bool, bool) {
        match (self.lie, from) {
            (Lie::Twin(_), NodeId::Control) => (true, true),
            (Lie::Twin(mask), from) => {
                let twin = mask & bit(from) != 0;
                (!twin, twin)
            }
            _ => (true, false),
        }
    }

    /// What is sent in place of a packet. `word` is random; `of_twin` says that the second machine wants to send it.
    pub fn tell(
        &mut self,
        now: Instant,
        word: u64,
        truth: SentPacket,
        of_twin: bool,
        around: &Peers,
    ) -> Vec<SentPacket> {
        self.count.said += 1;
        let falsified = self.falsify(now, word, truth.clone(), of_twin, around);
        let lies = match self.lie {
            Lie::Wrong => has_outcomes(&truth.packet),
            // Half of the set receives from the second machine instead of the first, or nothing if the second sends nothing.
            Lie::Twin(_) => of_twin != falsified.is_empty(),
            Lie::Impersonate => falsified.iter().any(|falsified| falsified.from != truth.from),
            Lie::Forge | Lie::Flood => falsified.iter().any(|falsified| falsified.packet != truth.packet),
            Lie::Replay
            | Lie::Mute
            | Lie::Slow(_)
            | Lie::Alternate(_)
            | Lie::Censor(_)
            | Lie::Withhold
            | Lie::Giant
            | Lie::Tamper => falsified != [truth.clone()],
        };
        let is_of_set = truth.to != NodeId::Control || self.lie == Lie::Tamper;
        self.count.changed += u64::from(lies && is_of_set);
        falsified
    }

    /// Passes a packet on unchanged after the lie has ended, and counts it.
    pub const fn send_unchanged(&mut self, truth: SentPacket) -> SentPacket {
        self.count.said += 1;
        truth
    }

    fn falsify(
        &mut self,
        now: Instant,
        word: u64,
        truth: SentPacket,
        of_twin: bool,
        around: &Peers,
    ) -> Vec<SentPacket> {
        let (from, to) = (truth.from, truth.to);
        let nothing = match self.lie {
            Lie::Mute => true,
            Lie::Censor(mask) => mask & bit(to) != 0,
            Lie::Twin(mask) => to != NodeId::Control && (mask & bit(to) != 0) != of_twin,
            Lie::Alternate(millis) => now.as_nanos() / (u64::from(millis.max(1)) * 1_000_000) % 2 == 1,
            Lie::Withhold => is_vote(&truth.packet),
            _ => false,
        };
        if nothing {
            return Vec::new();
        }
        let mut truth = truth;
        let more = match self.lie {
            Lie::Flood => return flood(&truth, word),
            Lie::Slow(late) => {
                truth.late = late;
                None
            }
            Lie::Impersonate => Some(SentPacket {
                from: around.another(from, word),
                ..truth.clone()
            }),
            Lie::Forge => {
                let mut forged = truth.clone();
                forge(&mut forged.packet, word);
                Some(forged)
            }
            Lie::Giant => {
                if word.is_multiple_of(GIANTS) {
                    giant(&mut truth.packet, word / GIANTS);
                }
                None
            }
            Lie::Replay => self.replay(&truth, word, around),
            Lie::Tamper => {
                if let (Packet::Done(done), 0) = (&mut truth.packet, word & 1) {
                    done.outcome = Outcome::Value("666".to_owned());
                }
                None
            }
            Lie::Wrong | Lie::Twin(_) | Lie::Mute | Lie::Alternate(_) | Lie::Censor(_) | Lie::Withhold => {
                None
            }
        };
        std::iter::once(truth).chain(more).collect()
    }

    /// Remembers messages, and now and then replays one: to its original receiver, to another member of the set, or to a member
    /// of another set.
    fn replay(&mut self, truth: &SentPacket, word: u64, around: &Peers) -> Option<SentPacket> {
        if self.said.len() == SAID_MAX {
            self.said.remove((word % SAID_MAX as u64) as usize);
        }
        self.said.push((truth.to, truth.packet.clone()));
        if !word.is_multiple_of(3) {
            return None;
        }
        let (first, packet) = self.said[(word >> 8) as usize % self.said.len()].clone();
        let to = match word >> 6 & 3 {
            0 | 1 => first,
            2 => around.another(truth.from, word >> 16),
            _ => around.stranger.unwrap_or(first),
        };
        Some(SentPacket {
            from: truth.from,
            to,
            packet,
            late: 1,
        })
    }
}
