//! Pods: workers and replicas, each with its state machine while it runs.

use std::time::Duration;

use tally_consensus::{Keys, SignatureCounts, Unsupported};
use tally_model::{Instant, Layer, Machine, NodeId, Observation, PlatformConfig, SetId, Suite, TaskId};
use tally_roles::lies::{Count, Liar, Lie};
use tally_roles::member::{MemberCommand, MemberEvent};
use tally_roles::packet::Packet;
use tally_roles::replica::ReplicaRole;
use tally_roles::worker::WorkerRole;

use crate::world_event::WorldEvent;

#[derive(Debug)]
pub(crate) enum PodCommand {
    Send(NodeId, Packet),
    Observe(Observation),
    /// Burns CPU for this long, as the work of a task.
    Spin(TaskId, Duration),
}

impl From<MemberCommand> for PodCommand {
    fn from(command: MemberCommand) -> Self {
        match command {
            MemberCommand::Send { to, packet } => Self::Send(to, packet),
            MemberCommand::Spin { task, duration } => Self::Spin(task, duration),
            MemberCommand::Call(_) => unreachable!("no module is deployed in a simulation"),
            MemberCommand::Observe(observation) => Self::Observe(observation),
        }
    }
}

#[derive(Debug)]
pub(crate) enum PodMachine {
    Worker(Box<WorkerRole>),
    Replica(Box<ReplicaRole>),
}

#[derive(Debug)]
pub(crate) enum PodEvent {
    Packet(NodeId, Packet),
    SpinDone(TaskId),
    /// The connection to another member broke.
    PeerLost(NodeId),
    /// Answer wrongly from now on, or correctly again.
    Corrupt(bool),
    Wake,
}

impl PodEvent {
    /// A copy of the event, for a twin machine.
    pub(crate) fn duplicate(&self) -> Self {
        match self {
            Self::Packet(from, packet) => Self::Packet(*from, packet.clone()),
            Self::SpinDone(task) => Self::SpinDone(*task),
            Self::PeerLost(node) => Self::PeerLost(*node),
            Self::Corrupt(answers_wrongly) => Self::Corrupt(*answers_wrongly),
            Self::Wake => Self::Wake,
        }
    }
}

impl PodMachine {
    /// Creates the state machine of a node.
    pub(crate) fn new(
        config: &PlatformConfig,
        cluster: [u8; 16],
        node: NodeId,
        incarnation: u32,
        keys: Keys,
    ) -> Result<Self, Unsupported> {
        let config = match node.set() {
            Some(set) => config.for_layer(set.layer).into_owned(),
            None => config.clone(),
        };
        Ok(match node {
            NodeId::Worker(_) => Self::Worker(Box::new(WorkerRole::new(
                config,
                cluster,
                node,
                incarnation,
                keys,
            )?)),
            NodeId::Replica(..) | NodeId::Control => Self::Replica(Box::new(ReplicaRole::new(
                config,
                cluster,
                node,
                incarnation,
                keys,
            )?)),
        })
    }

    /// Handles one event; the resulting commands go into `commands`.
    pub(crate) fn step(
        &mut self,
        now: Instant,
        event: PodEvent,
        buffer: &mut Vec<MemberCommand>,
        commands: &mut Vec<PodCommand>,
    ) {
        let event = match event {
            PodEvent::Packet(from, packet) => Some(MemberEvent::Packet { from, packet }),
            PodEvent::SpinDone(task) => Some(MemberEvent::SpinDone { task }),
            PodEvent::PeerLost(node) => Some(MemberEvent::PeerLost { node }),
            PodEvent::Corrupt(answers_wrongly) => Some(MemberEvent::Corrupt(answers_wrongly)),
            PodEvent::Wake => None,
        };
        match (self, event) {
            (Self::Worker(worker), Some(event)) => worker.handle(now, event, buffer),
            (Self::Worker(worker), None) => worker.wake(now, buffer),
            (Self::Replica(replica), Some(event)) => replica.handle(now, event, buffer),
            (Self::Replica(replica), None) => replica.wake(now, buffer),
        }
        commands.extend(buffer.drain(..).map(PodCommand::from));
    }

    /// When it wants to be woken.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let deadline = match self {
            Self::Worker(worker) => worker.deadline(),
            Self::Replica(replica) => replica.deadline(),
        };
        deadline.map(|deadline| deadline.at)
    }

    /// Signatures made and checked so far.
    pub(crate) fn signature_counts(&self) -> SignatureCounts {
        match self {
            Self::Worker(worker) => worker.effort(),
            Self::Replica(replica) => replica.effort(),
        }
    }
}

/// The simulation's state of a pod, stored under the same index as in the cluster model.
#[derive(Debug)]
pub(crate) struct PodState {
    pub(crate) node: NodeId,
    /// Distinguishes it from earlier pods with the same node id.
    pub(crate) incarnation: u32,
    /// The index of its set among all sets that ever existed.
    pub(crate) set_index: usize,
    /// None before it listens and after it is gone.
    pub(crate) machine: Option<PodMachine>,
    pub(crate) public_key: String,
    pub(crate) paused: bool,
    /// Events that came while it was paused.
    pub(crate) held_events: Vec<WorldEvent>,
    /// The time of its scheduled wake-up. Wake-ups in the event queue for other times are stale.
    pub(crate) wake_at: Option<Instant>,
    /// Until when its CPU is busy with signatures.
    pub(crate) busy_until: Instant,
    /// Its creation time, for counting replica-seconds.
    pub(crate) created_at: Instant,
    /// False once it has terminated.
    pub(crate) alive: bool,
    /// Its keys, kept so that a twin can share its identity.
    pub(crate) keys: Option<Keys>,
    /// Its Byzantine behaviour, if any.
    pub(crate) byzantine: Option<Box<ByzantineState>>,
    /// The counts of its last lie, once that has ended.
    pub(crate) last_lie_count: Count,
    /// How far its clock is ahead.
    pub(crate) clock_offset: Duration,
}

impl PodState {
    /// The set whose lifetime is measured by this pod's, if any. One pod represents each set in the usage figures:
    /// the worker, or the first replica if the protocol has no worker.
    pub(crate) const fn represented_set(&self, config: &PlatformConfig) -> Option<SetId> {
        match self.node {
            NodeId::Worker(set) => Some(set),
            NodeId::Replica(set, 0) if !config.protocol.has_worker() => Some(set),
            NodeId::Replica(..) | NodeId::Control => None,
        }
    }

    /// The next deadline of its machines, by the world's clock.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let twin = self
            .byzantine
            .as_deref()
            .and_then(|byzantine| byzantine.twin.as_ref());
        let deadlines = self.machine.iter().chain(twin).filter_map(PodMachine::deadline);
        deadlines.min().map(|at| at - self.clock_offset)
    }

    /// Ends its Byzantine behaviour, if any, and returns what it was.
    pub(crate) fn stop_lying(&mut self) -> Option<Lie> {
        let byzantine = self.byzantine.take()?;
        self.last_lie_count = byzantine.liar.count();
        Some(byzantine.liar.lie())
    }

    /// A pod that was just created.
    pub(crate) const fn new(node: NodeId, incarnation: u32, set: usize, now: Instant) -> Self {
        Self {
            node,
            incarnation,
            set_index: set,
            machine: None,
            public_key: String::new(),
            paused: false,
            held_events: Vec::new(),
            wake_at: None,
            busy_until: now,
            created_at: now,
            alive: true,
            keys: None,
            byzantine: None,
            last_lie_count: Count {
                attempted: 0,
                changed: 0,
            },
            clock_offset: Duration::ZERO,
        }
    }
}

/// Checks that a worker can be created for the configured protocol.
///
/// # Errors
/// [`Unsupported`] if it cannot.
pub(crate) fn check_supported(config: &PlatformConfig) -> Result<(), Unsupported> {
    let set = SetId {
        layer: Layer::Add,
        number: 0,
    };
    let keys = Keys::generate(Suite::Modern, [1; 32]).map_err(|_| Unsupported(config.protocol))?;
    PodMachine::new(config, [0; 16], NodeId::Worker(set), 1, keys).map(drop)
}

/// The present members of a set.
#[derive(Debug, Default)]
pub(crate) struct SetPods {
    pub(crate) worker: Option<tally_substrate::PodIndex>,
    pub(crate) replicas: Vec<Option<tally_substrate::PodIndex>>,
}

impl SetPods {
    /// The pods of all members.
    pub(crate) fn all(&self) -> impl Iterator<Item = tally_substrate::PodIndex> + '_ {
        self.replicas.iter().flatten().copied().chain(self.worker)
    }

    /// The newest pod with this node id.
    pub(crate) fn pod_of(&self, node: NodeId) -> Option<tally_substrate::PodIndex> {
        match node {
            NodeId::Worker(_) => self.worker,
            NodeId::Replica(_, index) => self.replicas.get(usize::from(index)).copied().flatten(),
            NodeId::Control => None,
        }
    }

    /// Makes `pod` the current pod of `node`.
    pub(crate) fn set_pod(&mut self, node: NodeId, pod: tally_substrate::PodIndex) {
        match node {
            NodeId::Worker(_) => self.worker = Some(pod),
            NodeId::Replica(_, index) => {
                let index = usize::from(index);
                if self.replicas.len() <= index {
                    self.replicas.resize(index + 1, None);
                }
                self.replicas[index] = Some(pod);
            }
            NodeId::Control => {}
        }
    }
}

/// The additional state of a Byzantine pod.
#[derive(Debug)]
pub(crate) struct ByzantineState {
    pub(crate) liar: Liar,
    /// A second state machine with the same identity, which lets the pod tell different peers different things.
    pub(crate) twin: Option<PodMachine>,
}
