//! A replica that an experiment can make lie, for a while.
//!
//! The replica inside is the normal one. While no lie is active, its messages pass unchanged.
//!
//! For [`Lie::Twin`], a second state machine with the same identity runs beside the replica and talks to some of its
//! peers.

use std::collections::VecDeque;
use std::time::Duration;

use rand::{Rng as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_consensus::{MemberIdentity, Unsupported};
use tally_model::{Deadline, Instant, Machine, NodeId, SetRecord};

use super::{Count, Liar, Lie, Peers, SentPacket};
use crate::member::{MemberCommand, MemberEvent};
use crate::packet::Packet;
use crate::replica::ReplicaRole;

/// Messages that may be late at the same time; further ones are lost, as the transport allows.
const MAX_DELAYED: usize = 8_192;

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

/// The effect of a [`LieSpec`].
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
    Replica(MemberEvent),
    /// Start a lie; an earlier lie ends.
    Lie(LieSpec),
}

/// The commands that a `ByzantineReplica` issues.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// A command of the replica inside.
    Replica(MemberCommand),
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
    fault: Option<Box<LieState>>,
    /// Messages that are late, in the order in which they are due.
    delayed_packets: VecDeque<(Instant, NodeId, Packet)>,
    /// Buffer, kept to reuse its memory.
    output: Vec<MemberCommand>,
}

/// One of the two state machines that share the identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Instance {
    Original,
    Twin,
}

/// The state of a lie. It is kept after the lie ends, so that its counters are still reported.
#[derive(Debug)]
struct LieState {
    name: String,
    liar: Liar,
    twin: Option<ReplicaRole>,
    ends_at: Instant,
    is_over: bool,
    random: ChaCha8Rng,
}

fn new_replica(identity: &MemberIdentity) -> Result<ReplicaRole, Unsupported> {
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
            replica: new_replica(&identity)?,
            identity: Box::new(identity),
            record: None,
            fault: None,
            delayed_packets: VecDeque::new(),
            output: Vec::new(),
        })
    }

    fn begin_lie(&mut self, now: Instant, spec: LieSpec, out: &mut Vec<Command>) {
        self.end_lie(now, out);
        let twin = match (spec.lie, &self.record) {
            (Lie::Twin(_), Some(record)) => new_replica(&self.identity).ok().map(|mut twin| {
                let packet = Packet::Configure(record.clone());
                let from = NodeId::Control;
                // The twin's output is discarded: the set has already received it from the first machine.
                twin.handle(now, MemberEvent::Packet { from, packet }, &mut Vec::new());
                twin
            }),
            _ => None,
        };
        if spec.lie == Lie::Wrong {
            self.replica
                .handle(now, MemberEvent::Corrupt(true), &mut self.output);
        }

        self.fault = Some(Box::new(LieState {
            name: spec.name,
            liar: Liar::new(spec.lie),
            twin,
            ends_at: now + spec.length,
            is_over: false,
            random: ChaCha8Rng::seed_from_u64(spec.seed),
        }));
        self.flush_output(now, Instance::Original, out);
        self.report(out);
    }

    /// Ends the active lie, if any.
    fn end_lie(&mut self, now: Instant, out: &mut Vec<Command>) {
        let Some(fault) = self.fault.as_mut().filter(|fault| !fault.is_over) else {
            return;
        };
        fault.is_over = true;
        fault.twin = None;
        if fault.liar.lie() == Lie::Wrong {
            self.replica
                .handle(now, MemberEvent::Corrupt(false), &mut self.output);
        }
        self.flush_output(now, Instance::Original, out);
        self.report(out);
    }

    fn report(&self, out: &mut Vec<Command>) {
        out.extend(self.fault.as_ref().map(|fault| {
            Command::Report(Report {
                name: fault.name.clone(),
                count: fault.liar.count(),
                is_over: fault.is_over,
            })
        }));
    }

    /// Passes on the commands of one of the machines, as changed by the liar.
    fn flush_output(&mut self, now: Instant, instance: Instance, out: &mut Vec<Command>) {
        let replicas = self.record.as_ref().map_or(0, |record| record.replicas.len());
        let peers = Peers {
            replicas: replicas as u64,
            non_member: None,
        };
        let Some(fault) = &mut self.fault else {
            out.extend(self.output.drain(..).map(Command::Replica));
            return;
        };

        let from_twin = instance == Instance::Twin;
        let count_before = fault.liar.count();
        for output in self.output.drain(..) {
            let (to, packet) = match output {
                MemberCommand::Send { to, packet } => (to, packet),
                MemberCommand::Observe(_) if from_twin => continue,
                MemberCommand::Observe(_) | MemberCommand::Spin { .. } | MemberCommand::Call(_) => {
                    out.push(Command::Replica(output));
                    continue;
                }
            };

            let original = SentPacket::unmodified(self.identity.node, to, packet);
            let packets = if fault.is_over {
                vec![fault.liar.send_unchanged(original)]
            } else {
                fault
                    .liar
                    .intercept(now, fault.random.next_u64(), original, from_twin, &peers)
            };
            for SentPacket {
                to,
                packet,
                delay_millis,
                ..
            } in packets
            {
                if delay_millis == 0 {
                    out.push(Command::Replica(MemberCommand::Send { to, packet }));
                } else if self.delayed_packets.len() < MAX_DELAYED {
                    let due = now + Duration::from_millis(u64::from(delay_millis));
                    let index = self.delayed_packets.partition_point(|(at, ..)| *at <= due);
                    self.delayed_packets.insert(index, (due, to, packet));
                }
            }
        }

        if fault.liar.count() != count_before {
            self.report(out);
        }
    }

    /// Runs one of the machines, and passes its output through the liar.
    fn run_machine(
        &mut self,
        now: Instant,
        instance: Instance,
        out: &mut Vec<Command>,
        drive: impl FnOnce(&mut ReplicaRole, &mut Vec<MemberCommand>),
    ) {
        let twin = self.fault.as_mut().and_then(|fault| fault.twin.as_mut());
        let machine = match instance {
            Instance::Original => Some(&mut self.replica),
            Instance::Twin => twin,
        };
        if let Some(machine) = machine {
            drive(machine, &mut self.output);
            self.flush_output(now, instance, out);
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
            Event::Lie(spec) => return self.begin_lie(now, spec, out),
            Event::Replica(event) => event,
        };

        let twin_fault = self.fault.as_ref().filter(|fault| fault.twin.is_some());
        let (to_replica, to_twin) = match (&event, twin_fault) {
            (_, None) => (true, false),
            (MemberEvent::Packet { from, .. }, Some(fault)) => fault.liar.recipients(*from),
            (_, Some(_)) => (true, true),
        };
        if let MemberEvent::Packet {
            from: NodeId::Control,
            packet: Packet::Configure(record),
        } = &event
        {
            self.record = Some(record.clone());
        }

        if to_twin {
            let event = event.clone();
            self.run_machine(now, Instance::Twin, out, |twin, output| {
                twin.handle(now, event, output);
            });
        }
        if to_replica {
            self.run_machine(now, Instance::Original, out, |replica, output| {
                replica.handle(now, event, output);
            });
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Command>) {
        while self.delayed_packets.front().is_some_and(|(due, ..)| *due <= now) {
            if let Some((_, to, packet)) = self.delayed_packets.pop_front() {
                out.push(Command::Replica(MemberCommand::Send { to, packet }));
            }
        }
        if self.fault.as_ref().is_some_and(|fault| fault.ends_at <= now) {
            self.end_lie(now, out);
        }
        for instance in [Instance::Original, Instance::Twin] {
            self.run_machine(now, instance, out, |machine, output| {
                if is_due(machine, now) {
                    machine.wake(now, output);
                }
            });
        }
    }

    fn deadline(&self) -> Option<Deadline> {
        let due = |at, reason| Deadline { at, reason };
        let late = self
            .delayed_packets
            .front()
            .map(|(at, ..)| due(*at, "a late message leaves"));
        let fault = self.fault.as_ref().filter(|fault| !fault.is_over);
        let end = fault.map(|fault| due(fault.ends_at, "a lie ends"));
        let twin = fault.and_then(|fault| fault.twin.as_ref()?.deadline());
        let machines_deadline = Deadline::earlier(self.replica.deadline(), twin);
        Deadline::earlier(machines_deadline, Deadline::earlier(late, end))
    }
}

#[cfg(test)]
mod tests;
