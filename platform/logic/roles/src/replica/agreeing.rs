//! A replica behind a worker: `pbft`, `collect` and `vote`.
//!
//! It passes packets to the consensus protocol. If the experiment asks for it (`work.replicas = true`), it takes the
//! service time of each job once, one job after the other, by holding back the message that carries the job.
//!
//! In the fallback of `pbft` it also gets tasks from the scheduler, and answers those as a replica of `direct` does.

use std::collections::VecDeque;

use tally_consensus::{
    Body, Item, MemberIdentity, Message, Outgoing, Replica, SignatureCounts, Unsupported, pbft,
};
use tally_model::{
    Deadline, Epoch, Instant, Machine, NodeId, Observation, PlatformConfig, Step, TaskMessage,
};

use super::computed::Computed;
use crate::member::{MemberCommand, MemberEvent};
use crate::packet::{MemberStatus, Packet};
use crate::worker::{WorkerRole, replica_service};

/// Batches held back at once: more than a worker has slots, so that repetitions do not crowd out new ones.
const MAX_HELD_MESSAGES: usize = 16;

#[derive(Debug)]
pub(super) struct AgreeingReplica {
    config: PlatformConfig,
    node: NodeId,
    protocol: Box<dyn Replica>,
    /// Computes and signs the tasks that come from the scheduler; none without the fallback.
    voter: Option<WorkerRole>,
    /// The messages that wait for the service times of their jobs, in the order in which they are due.
    held: VecDeque<HeldMessage>,
    computed: Computed,
    /// See [`MemberStatus::announced`].
    announced: Epoch,
    /// The epoch, and the number of the view in it.
    last_observed_view: Option<(Epoch, u32)>,
    /// Buffer for the protocol's messages, kept to reuse its memory.
    outgoing: Vec<Outgoing>,
}

#[derive(Debug)]
struct HeldMessage {
    until: Instant,
    from: NodeId,
    message: Message,
}

impl AgreeingReplica {
    pub(super) fn new(identity: MemberIdentity) -> Result<Self, Unsupported> {
        let new_voter = || {
            let MemberIdentity {
                cluster,
                node,
                incarnation,
                keys,
                config,
            } = identity.clone();
            WorkerRole::new(config, cluster, node, incarnation, keys)
        };
        Ok(Self {
            voter: identity.config.falls_back().then(new_voter).transpose()?,
            computed: Computed::new(identity.config.slots),
            config: identity.config.clone(),
            node: identity.node,
            protocol: tally_consensus::replica(identity)?,
            held: VecDeque::new(),
            announced: Epoch::default(),
            last_observed_view: None,
            outgoing: Vec::new(),
        })
    }

    pub(super) fn effort(&self) -> SignatureCounts {
        let mut effort = self.protocol.effort();
        effort.signed += self.voter.as_ref().map_or(0, |voter| voter.effort().signed);
        effort
    }

    /// Begins a task that the worker has begun, ahead of the message that proposes it.
    fn begin_task(&mut self, now: Instant, task: &TaskMessage, out: &mut Vec<MemberCommand>) {
        let Some(service) = replica_service(&self.config, &task.job, task.work_key) else {
            return;
        };

        // Start the service time now, so that the later proposal waits only for the rest of it.
        self.computed
            .schedule_all(now, std::iter::once((&task.job, service.total())));
        if !service.spin.is_zero() {
            out.push(MemberCommand::Spin {
                task: task.job.task,
                duration: service.spin,
            });
        }
    }

    /// Delivers a message to the protocol once the service times of its jobs have passed. A message with jobs is
    /// dropped if a copy is already held back, or if the buffer is full.
    fn on_message(&mut self, now: Instant, from: NodeId, message: Message, out: &mut Vec<MemberCommand>) {
        let is_already_held = self.held.iter().any(|held| held.message == message);
        let until = match items_to_compute(&message) {
            Some(_) if is_already_held || self.held.len() >= MAX_HELD_MESSAGES => return,
            Some(items) => {
                let config = &self.config;
                let jobs = items.filter_map(|item| {
                    let service = replica_service(config, &item.job, item.work_key)?;
                    Some((&item.job, service.total()))
                });
                self.computed.schedule_all(now, jobs)
            }
            None => now,
        };

        if until > now {
            let index = self.held.partition_point(|held| held.until <= until);
            self.held.insert(index, HeldMessage { until, from, message });
        } else {
            self.deliver(now, from, message, out);
        }
    }

    fn deliver(&mut self, now: Instant, from: NodeId, message: Message, out: &mut Vec<MemberCommand>) {
        self.protocol.handle(now, from, message, &mut self.outgoing);
        self.flush_outgoing(out);
    }

    fn flush_outgoing(&mut self, out: &mut Vec<MemberCommand>) {
        let sent = self.outgoing.drain(..);
        out.extend(sent.map(|Outgoing { to, message }| MemberCommand::Send {
            to,
            packet: Packet::Set(message),
        }));
    }

    /// Reports every view that the replica enters, once.
    fn observe_view(&mut self, now: Instant, out: &mut Vec<MemberCommand>) {
        let entered = self.protocol.entered();
        if entered.is_none() || entered == self.last_observed_view {
            return;
        }
        self.last_observed_view = entered;
        if let Some((epoch, view)) = entered {
            let observation = Observation::new(now, Step::ViewEntered)
                .with_node(self.node)
                .with_value(f64::from(view))
                .with_note(epoch.0.to_string());
            out.push(MemberCommand::Observe(observation));
        }
    }
}

/// The jobs that a message asks this replica to compute.
fn items_to_compute(message: &Message) -> Option<impl Iterator<Item = &Item>> {
    let items: Vec<&[Item]> = match &message.body {
        Body::Propose(propose) => vec![&propose.items],
        Body::PrePrepare(pre_prepare) => vec![&pre_prepare.propose.items],
        Body::Pbft(body) => match &**body {
            pbft::Body::Request(request) => vec![&request.items],
            pbft::Body::PrePrepare(pre_prepare) => pre_prepare
                .batch
                .requests
                .iter()
                .map(|request| &request.items[..])
                .collect(),
            _ => return None,
        },
        Body::Commit(_) | Body::Reply(_) | Body::NoQuorum(_) | Body::Health(_) => return None,
    };
    Some(items.into_iter().flatten())
}

/// Whether the voter needs an event. It sees nothing that members send, so a faulty worker cannot make it sign.
const fn concerns_voter(event: &MemberEvent) -> bool {
    match event {
        MemberEvent::Packet { from, packet } => {
            matches!(
                (from, packet),
                (NodeId::Control, Packet::Configure(_) | Packet::Assign(_))
            )
        }
        MemberEvent::Called { .. } | MemberEvent::Corrupt(_) | MemberEvent::SpinDone { .. } => true,
        MemberEvent::PeerLost { .. } => false,
    }
}

impl Machine for AgreeingReplica {
    type Event = MemberEvent;
    type Command = MemberCommand;

    fn handle(&mut self, now: Instant, event: MemberEvent, out: &mut Vec<MemberCommand>) {
        if let Some(voter) = self.voter.as_mut().filter(|_| concerns_voter(&event)) {
            voter.handle(now, event.clone(), out);
        }
        let (from, packet) = match event {
            MemberEvent::Packet { from, packet } => (from, packet),
            MemberEvent::Called { .. } => return,
            MemberEvent::Corrupt(corrupt) => return self.protocol.corrupt(corrupt),
            MemberEvent::SpinDone { .. } => return,
            MemberEvent::PeerLost { node } => {
                self.protocol.peer_lost(now, node, &mut self.outgoing);
                self.flush_outgoing(out);
                self.observe_view(now, out);
                return;
            }
        };

        match packet {
            Packet::Configure(record) if from == NodeId::Control => {
                if record.founded.is_some() {
                    self.announced = self.announced.max(record.epoch);
                }
                if let Err(error) = self.protocol.configure(now, &record, &mut self.outgoing) {
                    out.push(MemberCommand::Observe(
                        Observation::new(now, Step::CertificateRefused)
                            .with_node(self.node)
                            .with_note(error.to_string()),
                    ));
                }
                self.flush_outgoing(out);
            }
            Packet::Query(query) if from == NodeId::Control => out.push(MemberCommand::Send {
                to: from,
                packet: Packet::Status(Box::new(MemberStatus {
                    asked_at: query.asked_at,
                    announced: self.announced,
                    missing_tasks: self
                        .voter
                        .as_ref()
                        .map_or(Vec::new(), |voter| voter.missing_tasks(query.tasks)),
                    abstention: self.protocol.abstention(query.asked_at),
                })),
            }),
            // Only the worker of this replica's own set may announce a task.
            Packet::Assign(task) if self.node.set().map(NodeId::Worker) == Some(from) => {
                self.begin_task(now, &task, out);
            }
            Packet::Set(message) => self.on_message(now, from, message, out),
            Packet::Configure(_)
            | Packet::Assign(_)
            | Packet::Busy(_)
            | Packet::Done(_)
            | Packet::Led(_)
            | Packet::Module(_)
            | Packet::Preload(_)
            | Packet::Query(_)
            | Packet::Status(_)
            | Packet::Suspect(_) => {}
        }
        self.observe_view(now, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<MemberCommand>) {
        while self.held.front().is_some_and(|held| held.until <= now) {
            if let Some(HeldMessage { from, message, .. }) = self.held.pop_front() {
                self.deliver(now, from, message, out);
            }
        }
        if let Some(voter) = &mut self.voter {
            voter.wake(now, out);
        }
        self.protocol.wake(now, &mut self.outgoing);
        self.flush_outgoing(out);
        self.observe_view(now, out);
    }

    fn deadline(&self) -> Option<Deadline> {
        let held = self.held.front().map(|held| Deadline {
            at: held.until,
            reason: "a service time ends",
        });
        let voter = self.voter.as_ref().and_then(WorkerRole::deadline);
        Deadline::earlier(Deadline::earlier(held, voter), self.protocol.deadline())
    }
}
