//! A replica of a set: computes and votes.

mod agreeing;
mod computed;

use std::time::Duration;

use tally_consensus::{ClusterId, Keys, MemberIdentity, SignatureCounts, Unsupported};
use tally_model::{Deadline, Instant, Job, Machine, NodeId, Observation, PlatformConfig, TaskId};

use crate::packet::Packet;
use crate::worker::{Execution, WorkerCommand, WorkerEvent, WorkerRole};
use agreeing::AgreeingReplica;

/// A replica's process.
#[derive(Debug)]
pub struct ReplicaRole(Kind);

#[derive(Debug)]
enum Kind {
    /// Gets its tasks from a worker.
    Agreeing(Box<AgreeingReplica>),
    /// Gets its tasks from the scheduler, as a worker does.
    Direct(Box<WorkerRole>),
}

/// The events that a replica handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaEvent {
    /// A packet arrived.
    Packet {
        /// The sender, according to the transport.
        from: NodeId,
        /// The packet.
        packet: Packet,
    },
    /// Answer wrongly from now on, or correctly again; for experiments.
    Corrupt(bool),
    /// The transport reports that the connection to a node broke: it may be dead.
    PeerLost {
        /// Which node.
        node: NodeId,
    },
    /// The response to [`ReplicaCommand::Call`].
    Called {
        /// Which task.
        task: TaskId,
        /// None if the function could not be run here.
        execution: Option<Execution>,
    },
    /// The response to [`ReplicaCommand::Spin`].
    SpinDone {
        /// Which task.
        task: TaskId,
    },
}

/// The commands that a replica issues.
#[derive(Clone, Debug, PartialEq)]
pub enum ReplicaCommand {
    /// Send a packet.
    Send {
        /// The receiver.
        to: NodeId,
        /// The packet.
        packet: Packet,
    },
    /// Use the CPU for a time, then send [`ReplicaEvent::SpinDone`].
    Spin {
        /// Which task.
        task: TaskId,
        /// CPU time.
        duration: Duration,
    },
    /// Run a function, then send [`ReplicaEvent::Called`]. Only with `protocol = direct`.
    Call(Job),
    /// Record an observation.
    Observe(Observation),
}

impl From<ReplicaEvent> for WorkerEvent {
    fn from(event: ReplicaEvent) -> Self {
        match event {
            ReplicaEvent::Packet { from, packet } => Self::Packet { from, packet },
            ReplicaEvent::Corrupt(corrupt) => Self::Corrupt(corrupt),
            ReplicaEvent::PeerLost { node } => Self::PeerLost { node },
            ReplicaEvent::SpinDone { task } => Self::SpinDone { task },
            ReplicaEvent::Called { task, execution } => Self::Called { task, execution },
        }
    }
}

impl From<WorkerCommand> for ReplicaCommand {
    fn from(command: WorkerCommand) -> Self {
        match command {
            WorkerCommand::Send { to, packet } => Self::Send { to, packet },
            WorkerCommand::Spin { task, duration } => Self::Spin { task, duration },
            WorkerCommand::Call(job) => Self::Call(job),
            WorkerCommand::Observe(observation) => Self::Observe(observation),
        }
    }
}

impl ReplicaRole {
    /// A replica, which learns its set from `Packet::Configure`.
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
        let kind = if config.protocol.has_worker() {
            let identity = MemberIdentity {
                cluster,
                node,
                incarnation,
                keys,
                config,
            };
            Kind::Agreeing(Box::new(AgreeingReplica::new(identity)?))
        } else {
            let worker = WorkerRole::new(config, cluster, node, incarnation, keys)?;
            Kind::Direct(Box::new(worker))
        };
        Ok(Self(kind))
    }

    /// The signatures made and verified so far.
    pub fn effort(&self) -> SignatureCounts {
        match &self.0 {
            Kind::Agreeing(replica) => replica.effort(),
            Kind::Direct(worker) => worker.effort(),
        }
    }
}

impl Machine for ReplicaRole {
    type Event = ReplicaEvent;
    type Command = ReplicaCommand;

    fn handle(&mut self, now: Instant, event: ReplicaEvent, out: &mut Vec<ReplicaCommand>) {
        match &mut self.0 {
            Kind::Agreeing(replica) => replica.handle(now, event, out),
            Kind::Direct(worker) => {
                let mut commands = Vec::new();
                worker.handle(now, event.into(), &mut commands);
                out.extend(commands.into_iter().map(ReplicaCommand::from));
            }
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<ReplicaCommand>) {
        match &mut self.0 {
            Kind::Agreeing(replica) => replica.wake(now, out),
            Kind::Direct(worker) => {
                let mut commands = Vec::new();
                worker.wake(now, &mut commands);
                out.extend(commands.into_iter().map(ReplicaCommand::from));
            }
        }
    }

    fn deadline(&self) -> Option<Deadline> {
        match &self.0 {
            Kind::Agreeing(replica) => replica.deadline(),
            Kind::Direct(worker) => worker.deadline(),
        }
    }
}
