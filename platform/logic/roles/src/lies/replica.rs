//! A replica that an experiment can make lie, for a while.
//!
//! The replica inside is the normal one. While no lie is active, its messages pass unchanged.

use std::collections::VecDeque;
use std::time::Duration;

use rand::{Rng as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_consensus::{MemberIdentity, Unsupported};
use tally_model::{Deadline, Instant, Machine, NodeId, SetRecord};

use super::{Count, Liar, Lie, Peers, SentPacket};
use crate::packet::Packet;
use crate::replica::{ReplicaCommand, ReplicaEvent, ReplicaRole};

/// Messages that may be late at the same time; further ones are lost, as the transport allows.
const LATE_MAX: usize = 8_192;

/// An instruction to a replica to lie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LieSpec {
    /// Name of the fault, for [`Report`].
    pub name: String,
    /// How it lies.
    pub lie: Lie,
    /// How long the lie lasts. It ends by itself, even if the requester is gone.
    pub length: Duration,
    /// Seed of the lie's random choices.
    pub seed: u64,
}

/// The effect of an [`LieSpec`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Name of the fault.
    pub name: String,
    /// The replica's message counters, including messages after the lie ended.
    pub count: Count,
    /// Whether the lie has ended.
    pub is_over: bool,
}

/// The events that a `ByzantineReplica` handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// An event for the replica inside.
    Replica(ReplicaEvent),
    /// Start a lie; an earlier lie ends.
    Lie(LieSpec),
}

/// The commands that a `ByzantineReplica` issues.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// A command of the replica inside.
    Replica(ReplicaCommand),
    /// Record this report; it replaces the previous one.
    Report(Report),
}

/// A replica that lies on demand.
#[derive(Debug)]
pub struct ByzantineReplica {
    identity: Box<MemberIdentity>,
    replica: ReplicaRole,
    /// The newest record of its set, to configure a twin.
    record: Option<SetRecord>,
    /// The active lie, or else the last one.
    case: Option<Box<Case>>,
    /// Messages that are late, in the order in which they are due.
    late: VecDeque<(Instant, NodeId, Packet)>,
    /// Buffer, kept to reuse its memory.
    wanted: Vec<ReplicaCommand>,
}

#[derive(Debug)]
struct Case {
    name: String,
    liar: Liar,
    twin: Option<ReplicaRole>,
    until: Instant,
    is_over: bool,
    random: ChaCha8Rng,
}

fn machine(identity: &MemberIdentity) -> Result<ReplicaRole, Unsupported> {
    let MemberIdentity {
        cluster,
        node,
        incarnation,
        keys,
        config,
    } = identity.clone();
    ReplicaRole::new(config, cluster, node, incarnation, keys)
}

impl ByzantineReplica {
    /// An honest replica, which learns its set from `Packet::Configure`.
    ///
    /// # Errors
    /// [`Unsupported`] if the protocol has no replicas.
    pub fn new(identity: MemberIdentity) -> Result<Self, Unsupported> {
        Ok(Self {
            replica: machine(&identity)?,
            identity: Box::new(identity),
            record: None,
            case: None,
            late: VecDeque::new(),
            wanted: Vec::new(),
        })
    }

    fn begin(&mut self, now: Instant, order: LieSpec, out: &mut Vec<Command>) {
        self.end(now, out);
        let twin = match (order.lie, &self.record) {
            (Lie::Twin(_), Some(record)) => machine(&self.identity).ok().map(|mut twin| {
                let packet = Packet::Configure(record.clone());
                let from = NodeId::Control;
                // The twin's output is discarded: the set has already received it from the first machine.
                twin.handle(now, ReplicaEvent::Packet { from, packet }, &mut Vec::new());
                twin
            }),
            _ => None,
        };
        if order.lie == Lie::Wrong {
            self.replica
                .handle(now, ReplicaEvent::Corrupt(true), &mut self.wanted);
        }
        self.case = Some(Box::new(Case {
            name: order.name,
            liar: Liar::new(order.lie),
            twin,
            until: now + order.length,
            is_over: false,
            random: ChaCha8Rng::seed_from_u64(order.seed),
        }));
        self.say(now, false, out);
        self.report(out);
    }

    /// Ends the active lie, if any.
    fn end(&mut self, now: Instant, out: &mut Vec<Command>) {
        let Some(case) = self.case.as_mut().filter(|case| !case.is_over) else {
            return;
        };
        case.is_over = true;
        case.twin = None;
        if case.liar.lie() == Lie::Wrong {
            self.replica
                .handle(now, ReplicaEvent::Corrupt(false), &mut self.wanted);
        }
        self.say(now, false, out);
        self.report(out);
    }

    fn report(&self, out: &mut Vec<Command>) {
        out.extend(self.case.as_ref().map(|case| {
            Command::Report(Report {
                name: case.name.clone(),
                count: case.liar.count(),
                is_over: case.is_over,
            })
        }));
    }

    /// Passes on the commands of one of the machines, as changed by the liar.
    fn say(&mut self, now: Instant, of_twin: bool, out: &mut Vec<Command>) {
        let replicas = self.record.as_ref().map_or(0, |record| record.replicas.len());
        let around = Peers {
            replicas: replicas as u64,
            stranger: None,
        };
        let Some(case) = &mut self.case else {
            out.extend(self.wanted.drain(..).map(Command::Replica));
            return;
        };
        let before = case.liar.count();
        for wanted in self.wanted.drain(..) {
            let (to, packet) = match wanted {
                ReplicaCommand::Send { to, packet } => (to, packet),
                ReplicaCommand::Observe(_) if of_twin => continue,
                ReplicaCommand::Observe(_) => {
                    out.push(Command::Replica(wanted));
                    continue;
                }
            };
            let truth = SentPacket::truly(self.identity.node, to, packet);
            let reported = if case.is_over {
                vec![case.liar.send_unchanged(truth)]
            } else {
                case.liar
                    .tell(now, case.random.next_u64(), truth, of_twin, &around)
            };
            for SentPacket { to, packet, late, .. } in reported {
                if late == 0 {
                    out.push(Command::Replica(ReplicaCommand::Send { to, packet }));
                } else if self.late.len() < LATE_MAX {
                    let due = now + Duration::from_millis(u64::from(late));
                    let place = self.late.partition_point(|(at, ..)| *at <= due);
                    self.late.insert(place, (due, to, packet));
                }
            }
        }
        if case.liar.count() != before {
            self.report(out);
        }
    }

    /// Runs one of the machines, and passes its output through the liar.
    fn turn(
        &mut self,
        now: Instant,
        of_twin: bool,
        out: &mut Vec<Command>,
        act: impl FnOnce(&mut ReplicaRole, &mut Vec<ReplicaCommand>),
    ) {
        let twin = self.case.as_mut().and_then(|case| case.twin.as_mut());
        let machine = if of_twin { twin } else { Some(&mut self.replica) };
        if let Some(machine) = machine {
            act(machine, &mut self.wanted);
            self.say(now, of_twin, out);
        }
    }
}

/// Whether a machine's deadline has passed.
fn is_due(machine: &ReplicaRole, now: Instant) -> bool {
    machine.deadline().is_some_and(|deadline| deadline.at <= now)
}

impl Machine for ByzantineReplica {
    type Event = Event;
    type Command = Command;

    fn handle(&mut self, now: Instant, event: Event, out: &mut Vec<Command>) {
        let event = match event {
            Event::Lie(order) => return self.begin(now, order, out),
            Event::Replica(event) => event,
        };
        let case = self.case.as_ref().filter(|case| case.twin.is_some());
        let (first, second) = match (&event, case) {
            (_, None) => (true, false),
            (ReplicaEvent::Packet { from, .. }, Some(case)) => case.liar.hears(*from),
            (_, Some(_)) => (true, true),
        };
        if let ReplicaEvent::Packet {
            from: NodeId::Control,
            packet: Packet::Configure(record),
        } = &event
        {
            self.record = Some(record.clone());
        }
        if second {
            let event = event.clone();
            self.turn(now, true, out, |twin, wanted| {
                twin.handle(now, event, wanted);
            });
        }
        if first {
            self.turn(now, false, out, |replica, wanted| {
                replica.handle(now, event, wanted);
            });
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Command>) {
        while self.late.front().is_some_and(|(due, ..)| *due <= now) {
            if let Some((_, to, packet)) = self.late.pop_front() {
                out.push(Command::Replica(ReplicaCommand::Send { to, packet }));
            }
        }
        if self.case.as_ref().is_some_and(|case| case.until <= now) {
            self.end(now, out);
        }
        for of_twin in [false, true] {
            self.turn(now, of_twin, out, |machine, wanted| {
                if is_due(machine, now) {
                    machine.wake(now, wanted);
                }
            });
        }
    }

    fn deadline(&self) -> Option<Deadline> {
        let due = |at, reason| Deadline { at, reason };
        let late = self
            .late
            .front()
            .map(|(at, ..)| due(*at, "a late message leaves"));
        let case = self.case.as_ref().filter(|case| !case.is_over);
        let end = case.map(|case| due(case.until, "a lie ends"));
        let twin = case.and_then(|case| case.twin.as_ref()?.deadline());
        let own = Deadline::earlier(self.replica.deadline(), twin);
        Deadline::earlier(own, Deadline::earlier(late, end))
    }
}

#[cfg(test)]
mod tests;
