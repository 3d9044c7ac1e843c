//! Computes tasks and asks its replicas to agree. With `dispatch = whole` it is given an expression instead, and computes all of it.
//!
//! A task's service time passes in one of the worker's slots, then it is computed and proposed to the replicas. Tasks without
//! a service time need no slot. With `protocol = none` the worker's own value is the answer.
//!
//! A replica that the scheduler asks itself, in `direct` and in the fallback of `pbft`, runs this machine too, and signs its own
//! value.
//!
//! Calls of deployed functions are run by the driver.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tally_consensus::mutant::{self, Mutant};
use tally_consensus::{
    Client, ClientEvent, ClusterId, Item, Keys, MemberIdentity, SignatureCounts, Unsupported, Voter,
};
use tally_expression::compute;
use tally_model::{
    Accusation, Deadline, Epoch, FaultEvent, FaultType, Instant, Job, Machine, NodeId, Observation, Outcome,
    PlatformConfig, Protocol, SetRecord, Step, TaskId, TaskMessage,
};

use crate::fleet::Led;
use crate::member::{MemberCommand, MemberEvent};
use crate::packet::{CallOutput, MemberStatus, Packet, Query, TaskDone};

mod calls;
mod service;
#[cfg(test)]
mod tests;

pub use service::service_time;
pub(crate) use service::{longest_service, replica_service};

/// A finished task with more bytes is not remembered, but computed again if it is assigned again.
const MAX_REMEMBERED_TASK_BYTES: usize = 128 << 10;

/// A worker's process.
#[derive(Debug)]
pub struct WorkerRole {
    config: PlatformConfig,
    node: NodeId,
    incarnation: u32,
    /// The consensus client that proposes results to the replicas; none in a replica, and with `protocol = none`.
    client: Option<Box<dyn Client>>,
    /// Signs the results of a replica; none in a worker.
    voter: Option<Voter>,
    /// Tasks that wait for a slot or for the CPU, and when they arrived.
    waiting: VecDeque<(Instant, TaskMessage, service::Service)>,
    /// The occupied slots, oldest first.
    running: Vec<Running>,
    /// Calls that the driver is running, and when they arrived.
    calls: BTreeMap<TaskId, (Instant, TaskMessage)>,
    /// Tasks proposed to the replicas, with the worker's own result.
    proposed: BTreeMap<TaskId, Proposed>,
    /// Every task that waits, is worked on or is proposed.
    tasks_in_flight: BTreeSet<TaskId>,
    /// The last finished tasks, to answer a repeated assignment. Boxed, because the map moves its values.
    recent_results: BTreeMap<TaskId, Box<TaskDone>>,
    /// The keys of `recent_results`, oldest first.
    result_order: VecDeque<TaskId>,
    /// The newest epoch that its consensus client knows.
    epoch: Epoch,
    /// See [`MemberStatus::announced`].
    announced: Epoch,
    reported_own_fault: bool,
    /// Whether it answers wrongly, for an experiment.
    corrupt: bool,
}

/// A task in a slot.
#[derive(Debug)]
struct Running {
    task: TaskMessage,
    waited: Duration,
    started: Instant,
    /// When the delay ends; none while the task uses the CPU.
    delay_ends: Option<Instant>,
    /// The delay that follows the use of the CPU.
    delay: Duration,
}

impl Running {
    const fn is_spinning(&self) -> bool {
        self.delay_ends.is_none()
    }
}

#[derive(Debug)]
struct Proposed {
    own_outcome: Outcome,
    output: Option<Arc<CallOutput>>,
    durations: TaskDurations,
}

/// How long a task waited and was worked on.
#[derive(Clone, Copy, Debug, Default)]
struct TaskDurations {
    waited: Duration,
    worked: Duration,
}

impl WorkerRole {
    /// A worker, which learns its set from `Packet::Configure`.
    ///
    /// # Errors
    /// [`Unsupported`] if the protocol has no replicas.
    pub fn new(
        config: PlatformConfig,
        cluster: ClusterId,
        node: NodeId,
        incarnation: u32,
        keys: Keys,
    ) -> Result<Self, Unsupported> {
        let identity = MemberIdentity {
            cluster,
            node,
            incarnation,
            keys,
            config: config.clone(),
        };
        let (client, voter) = match (config.protocol, node) {
            (Protocol::None, _) => (None, None),
            (Protocol::Direct, _) | (_, NodeId::Replica(..)) => (None, Some(Voter::new(identity))),
            _ => (Some(tally_consensus::client(identity)?), None),
        };
        Ok(Self {
            config,
            node,
            incarnation,
            client,
            voter,
            waiting: VecDeque::new(),
            running: Vec::new(),
            calls: BTreeMap::new(),
            proposed: BTreeMap::new(),
            tasks_in_flight: BTreeSet::new(),
            recent_results: BTreeMap::new(),
            result_order: VecDeque::new(),
            epoch: Epoch::default(),
            announced: Epoch::default(),
            reported_own_fault: false,
            corrupt: false,
        })
    }

    /// The signatures made and verified so far.
    pub fn effort(&self) -> SignatureCounts {
        match (&self.client, &self.voter) {
            (Some(client), _) => client.effort(),
            (None, Some(voter)) => voter.effort(),
            (None, None) => SignatureCounts::default(),
        }
    }

    /// Tasks that wait, are worked on or are proposed.
    pub fn in_flight(&self) -> usize {
        self.tasks_in_flight.len()
    }

    fn on_assign(&mut self, now: Instant, task: TaskMessage, out: &mut Vec<MemberCommand>) {
        let id = task.job.task;
        if let Some(done) = self.recent_results.get(&id).filter(|done| done.job == task.job) {
            let done = done.clone();
            out.extend(self.result_packet(done));
            return;
        }
        if self.tasks_in_flight.contains(&id) {
            return;
        }
        if self.tasks_in_flight.len() >= self.config.limits.in_flight || !self.serves_operation(&task.job) {
            out.push(to_control(Packet::Busy(id)));
            return;
        }
        self.tasks_in_flight.insert(id);
        if task.job.runs_module() {
            return self.start_call(now, task, out);
        }
        match service::service(&self.config, &task.job, task.work_key) {
            Some(service) => {
                self.waiting.push_back((now, task, service));
                self.start_waiting_tasks(now, out);
            }
            None => self.compute_and_submit(now, task, None, None, TaskDurations::default(), out),
        }
    }

    fn serves_operation(&self, job: &Job) -> bool {
        self.node.set().is_some_and(|set| set.layer.serves(job.operation))
    }

    /// Starts waiting tasks while a slot is free and no task uses the CPU.
    fn start_waiting_tasks(&mut self, now: Instant, out: &mut Vec<MemberCommand>) {
        while self.running.len() < self.config.slots as usize
            && self.running.iter().all(|running| !running.is_spinning())
        {
            let Some((arrived, task, service)) = self.waiting.pop_front() else {
                return;
            };

            self.announce_to_replicas(&task, out);
            let delay_ends = if service.spin.is_zero() {
                Some(now + service.delay)
            } else {
                out.push(MemberCommand::Spin {
                    task: task.job.task,
                    duration: service.spin,
                });
                None
            };
            self.running.push(Running {
                task,
                waited: now.since(arrived),
                started: now,
                delay_ends,
                delay: service.delay,
            });
        }
    }

    /// Tells the replicas that a task begins, so that they work on it at the same time.
    fn announce_to_replicas(&self, task: &TaskMessage, out: &mut Vec<MemberCommand>) {
        let NodeId::Worker(set) = self.node else { return };
        // The replicas need no head start on a task that takes them no time.
        if !task.job.runs_module() && replica_service(&self.config, &task.job, task.work_key).is_none() {
            return;
        }

        out.extend(
            (0..self.config.replicas_per_set()).map(|index| MemberCommand::Send {
                to: NodeId::Replica(set, index),
                packet: Packet::Assign(task.clone()),
            }),
        );
    }

    /// The driver has used the CPU for as long as a task asked.
    fn on_spin_done(&mut self, now: Instant, task: TaskId, out: &mut Vec<MemberCommand>) {
        let mut slots = self.running.iter();
        let Some(slot) = slots.position(|running| running.is_spinning() && running.task.job.task == task)
        else {
            return;
        };
        let running = &mut self.running[slot];
        if running.delay.is_zero() {
            self.finish_slot(now, slot, out);
        } else {
            running.delay_ends = Some(now + running.delay);
        }
        self.start_waiting_tasks(now, out);
    }

    /// The first slot whose delay has passed.
    fn due_slot(&self, now: Instant) -> Option<usize> {
        self.running
            .iter()
            .position(|running| running.delay_ends.is_some_and(|delay_ends| delay_ends <= now))
    }

    /// The service time of the task in a slot has passed.
    fn finish_slot(&mut self, now: Instant, slot: usize, out: &mut Vec<MemberCommand>) {
        // A planted bug, to test the checks: the task gets the result of the first slot.
        let mut result = None;
        if mutant::is(Mutant::WrongSlot) {
            result = Some(Arc::new(compute(&self.running[0].task.job)));
        }

        let running = self.running.remove(slot);
        let durations = TaskDurations {
            waited: running.waited,
            worked: now.since(running.started),
        };
        self.compute_and_submit(now, running.task, result, None, durations, out);
    }

    /// Computes a task, unless `result` already has its outcome. Then proposes it to the replicas or, without a
    /// consensus client, completes it.
    fn compute_and_submit(
        &mut self,
        now: Instant,
        task: TaskMessage,
        result: Option<Arc<Outcome>>,
        output: Option<Arc<CallOutput>>,
        durations: TaskDurations,
        out: &mut Vec<MemberCommand>,
    ) {
        let TaskMessage { job, work_key, .. } = task;
        let own_outcome = result.as_deref().cloned().unwrap_or_else(|| compute(&job));
        if let Some(client) = &mut self.client {
            self.proposed.insert(
                job.task,
                Proposed {
                    own_outcome,
                    output,
                    durations,
                },
            );
            let mut events = Vec::new();
            let item = Item {
                job,
                work_key,
                result,
            };
            client.submit(now, item, &mut events);
            self.handle_client_events(now, events, out);
        } else {
            let done = TaskDone {
                job,
                outcome: own_outcome,
                certificate: None,
                votes: 0,
                members: 0,
                worked: durations.worked,
                waited: durations.waited,
                output,
            };
            self.complete(done, out);
        }
    }

    /// The packet that tells the scheduler a result. A voter signs only here, so that a task that is repeated in a new
    /// epoch is not computed again.
    fn result_packet(&mut self, mut done: Box<TaskDone>) -> Option<MemberCommand> {
        if let Some(voter) = &mut self.voter {
            let vote = if self.corrupt {
                voter.vote_wrongly(&done.job, &done.outcome)?
            } else {
                voter.vote(&done.job, &done.outcome)?
            };
            done.certificate = Some(vote.encode());
            done.outcome = vote.outcome;
            done.votes = 1;
            done.members = self.config.replicas;
        } else if self.corrupt {
            // An arbitrary wrong value.
            done.outcome = Outcome::Value("-1/7".into());
        }
        Some(to_control(Packet::Done(done)))
    }

    /// Remembers the final result of a task, and reports it to the scheduler.
    fn complete(&mut self, done: TaskDone, out: &mut Vec<MemberCommand>) {
        let id = done.job.task;
        let done = Box::new(done);
        self.tasks_in_flight.remove(&id);
        if done.bytes() <= MAX_REMEMBERED_TASK_BYTES && self.recent_results.insert(id, done.clone()).is_none()
        {
            self.result_order.push_back(id);
        }

        while self.result_order.len() > self.config.limits.in_flight * 2 {
            if let Some(old) = self.result_order.pop_front() {
                self.recent_results.remove(&old);
            }
        }
        out.extend(self.result_packet(done));
    }

    /// Those of `tasks` that it is not working on.
    pub(crate) fn missing_tasks(&self, mut tasks: Vec<TaskId>) -> Vec<TaskId> {
        tasks.retain(|task| !self.tasks_in_flight.contains(task));
        tasks
    }

    fn status(&self, Query { asked_at, tasks }: Query) -> Packet {
        Packet::Status(Box::new(MemberStatus {
            asked_at,
            announced: self.announced,
            missing_tasks: self.missing_tasks(tasks),
            abstention: None,
        }))
    }

    fn configure(&mut self, now: Instant, record: &SetRecord, out: &mut Vec<MemberCommand>) {
        if record.founded.is_some() {
            self.announced = self.announced.max(record.epoch);
        }
        if let Some(voter) = &mut self.voter
            && let Err(error) = voter.configure(record)
        {
            out.push(self.observation(now, Step::CertificateRefused, None, Some(error.to_string())));
        }
        let Some(client) = &mut self.client else {
            return;
        };
        let mut events = Vec::new();
        let result = client.configure(now, record, &mut events);
        if result.is_ok() && record.founded.is_some() && record.epoch > self.epoch {
            self.epoch = record.epoch;
            // Certificates of earlier epochs are accepted for a short time only. The replicas still have their answers.
            self.recent_results.clear();
            self.result_order.clear();
        }
        self.handle_client_events(now, events, out);
        if let Err(error) = result {
            out.push(self.observation(now, Step::CertificateRefused, None, Some(error.to_string())));
        }
    }

    fn handle_client_events(&mut self, now: Instant, events: Vec<ClientEvent>, out: &mut Vec<MemberCommand>) {
        for event in events {
            match event {
                ClientEvent::Send(sent) => out.push(MemberCommand::Send {
                    to: sent.to,
                    packet: Packet::Set(sent.message),
                }),
                ClientEvent::Certified {
                    job,
                    outcome,
                    certificate,
                    votes,
                    members,
                } => {
                    let Some(Proposed {
                        own_outcome,
                        output,
                        durations,
                    }) = self.proposed.remove(&job.task)
                    else {
                        continue;
                    };
                    if own_outcome != outcome {
                        self.report_own_fault(now, &job, &own_outcome, &outcome, out);
                    }
                    let done = TaskDone {
                        job,
                        outcome,
                        certificate: Some(certificate),
                        votes,
                        members,
                        worked: durations.worked,
                        waited: durations.waited,
                        output,
                    };
                    self.complete(done, out);
                }
                ClientEvent::Suspect {
                    kind,
                    node,
                    incarnation,
                    reason,
                } => out.push(to_control(Packet::Suspect(FaultEvent {
                    kind,
                    node,
                    incarnation,
                    source: Accusation {
                        accuser: self.node,
                        reason: &reason,
                    }
                    .to_string(),
                    noticed: now,
                }))),
                ClientEvent::PrimaryChanged { epoch, leader } => {
                    out.push(to_control(Packet::Led(Led { epoch, leader })));
                }
                ClientEvent::Refused(error) => {
                    out.push(self.observation(now, Step::CertificateRefused, None, Some(error.to_string())));
                }
                ClientEvent::Degraded { voting, .. } => {
                    out.push(self.observation(now, Step::DegradedCertificate, Some(voting), None));
                }
                ClientEvent::Full { members } => {
                    out.push(self.observation(now, Step::FullCertificate, Some(members), None));
                }
            }
        }
    }

    /// The replicas certified another value than the worker computed, so the worker is faulty (Byzantine type I).
    fn report_own_fault(
        &mut self,
        now: Instant,
        job: &Job,
        own_outcome: &Outcome,
        certified: &Outcome,
        out: &mut Vec<MemberCommand>,
    ) {
        let note = format!(
            "task {}: worker computed {:.500}, its replicas certified {:.500}",
            job.task,
            own_outcome.text(),
            certified.text()
        );
        out.push(self.observation(now, Step::CertificateRefused, None, Some(note.clone())));

        if !self.reported_own_fault {
            self.reported_own_fault = true;
            out.push(to_control(Packet::Suspect(FaultEvent {
                kind: FaultType::Worker,
                node: self.node,
                incarnation: self.incarnation,
                source: note,
                noticed: now,
            })));
        }
    }

    fn observation(
        &self,
        now: Instant,
        step: Step,
        value: Option<u8>,
        note: Option<String>,
    ) -> MemberCommand {
        let mut observation = Observation::new(now, step).with_node(self.node);
        if let Some(set) = self.node.set() {
            observation = observation.with_set(set);
        }
        observation.value = value.map(f64::from);
        observation.note = note;
        MemberCommand::Observe(observation)
    }
}

fn to_control(packet: Packet) -> MemberCommand {
    MemberCommand::Send {
        to: NodeId::Control,
        packet,
    }
}

impl Machine for WorkerRole {
    type Event = MemberEvent;
    type Command = MemberCommand;

    fn handle(&mut self, now: Instant, event: MemberEvent, out: &mut Vec<MemberCommand>) {
        match event {
            MemberEvent::SpinDone { task } => self.on_spin_done(now, task, out),
            MemberEvent::Called { task, execution } => self.on_called(now, task, execution, out),
            MemberEvent::Corrupt(corrupt) => self.corrupt = corrupt && self.config.corruptible,
            MemberEvent::PeerLost { node } => {
                let mut events = Vec::new();
                if let Some(client) = &mut self.client {
                    client.peer_lost(now, node, &mut events);
                }
                self.handle_client_events(now, events, out);
            }
            MemberEvent::Packet { from, packet } => match (from, packet) {
                (NodeId::Control, Packet::Configure(record)) => self.configure(now, &record, out),
                (NodeId::Control, Packet::Assign(task)) => self.on_assign(now, task, out),
                (NodeId::Control, Packet::Query(query)) => out.push(to_control(self.status(query))),
                (from, Packet::Set(message)) => {
                    let mut events = Vec::new();
                    if let Some(client) = &mut self.client {
                        client.handle(now, from, message, &mut events);
                    }
                    self.handle_client_events(now, events, out);
                }
                _ => {}
            },
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<MemberCommand>) {
        while let Some(slot) = self.due_slot(now) {
            self.finish_slot(now, slot, out);
        }
        self.start_waiting_tasks(now, out);

        let mut events = Vec::new();
        if let Some(client) = &mut self.client {
            client.wake(now, &mut events);
        }
        self.handle_client_events(now, events, out);
    }

    fn deadline(&self) -> Option<Deadline> {
        let service = self.running.iter().filter_map(|running| running.delay_ends).min();
        let service = service.map(|at| Deadline {
            at,
            reason: "a service time ends",
        });
        let client = self.client.as_ref().and_then(|client| client.deadline());
        Deadline::earlier(service, client)
    }
}
