//! The data that the simulated world consists of: clients, faults, the shared host, waiting receivers and pending
//! writes. Other modules have the behaviour.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tally_model::{AnswerMessage, ByLayer, Instant, NodeId, QueueName, RequestId};
use tally_roles::gateway::CallId;
use tally_roles::port::Token;
use tally_substrate::{MessageId, PodIndex};

use crate::costs::Host;
use crate::cpus::Cpus;
use crate::pods::{PodCommand, PodEvent};
use crate::timeline::{Request, Schedule, Sighting, TimelineRequest};
use crate::world_event::{Generation, Role, RoleEvent, WorldEvent};

/// Why a client called the gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallPurpose {
    Submit,
    /// Polls for an answer that has not arrived.
    Poll,
    /// Reads a known answer again, to check that it is unchanged.
    Recheck,
}

/// Closed-loop users with the same think time.
pub(crate) struct UserGroup {
    pub(crate) think_time: Duration,
    pub(crate) requests: Schedule,
}

pub(crate) struct OpenRequest {
    pub(crate) request: Request,
    /// Selects the simulated service times of its tasks.
    pub(crate) work_key: u64,
    /// The group of users that it belongs to.
    pub(crate) group: Option<usize>,
    /// Whether any attempt reached the platform, which may then have accepted the request.
    pub(crate) reached_platform: bool,
}

/// All clients of a run.
pub(crate) struct Clients {
    /// When the timeline began.
    pub(crate) timeline_start: Instant,
    /// The prefix of all idempotency keys.
    pub(crate) tag: String,
    /// How long a request whose connection fails is retried.
    pub(crate) timeout: Duration,
    /// When closed-loop users stop sending.
    pub(crate) closed_loop_end: Instant,
    pub(crate) schedule: Schedule,
    /// The request that is due next, already taken from `schedule`.
    pub(crate) next_request: Option<TimelineRequest>,
    /// A user had no further request to send.
    pub(crate) requests_exhausted: bool,
    pub(crate) groups: Vec<UserGroup>,
    /// The requests in flight, by number.
    pub(crate) open: BTreeMap<u64, OpenRequest>,
    /// The request number for each id that the platform gave out.
    pub(crate) numbers_by_id: BTreeMap<RequestId, u64>,
    /// Answers whose id belongs to no known request yet, with the time at which they came.
    pub(crate) unmatched_answers: BTreeMap<RequestId, Vec<(Instant, Arc<AnswerMessage>)>>,
    /// The request number and purpose of each gateway call in flight.
    pub(crate) calls: BTreeMap<CallId, (u64, CallPurpose)>,
    pub(crate) next_call: CallId,
    /// Whether the periodic polling for outstanding answers has begun.
    pub(crate) is_polling: bool,
    /// No new requests are sent; only those whose acceptance is unknown are repeated.
    pub(crate) draining: bool,
    pub(crate) finished: Vec<Request>,
    pub(crate) sightings: Vec<Sighting>,
}

impl std::fmt::Debug for Clients {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Clients")
            .field("open", &self.open.len())
            .finish_non_exhaustive()
    }
}

impl Default for Clients {
    fn default() -> Self {
        Self {
            timeline_start: Instant::ZERO,
            tag: String::new(),
            timeout: Duration::ZERO,
            closed_loop_end: Instant::ZERO,
            schedule: Box::new(std::iter::empty()),
            next_request: None,
            requests_exhausted: false,
            groups: Vec::new(),
            open: BTreeMap::new(),
            numbers_by_id: BTreeMap::new(),
            unmatched_answers: BTreeMap::new(),
            calls: BTreeMap::new(),
            next_call: 1,
            is_polling: false,
            draining: false,
            finished: Vec::new(),
            sightings: Vec::new(),
        }
    }
}

impl Clients {
    /// The number of requests in flight.
    pub(crate) fn open_count(&self) -> usize {
        self.open.len()
    }

    /// Whether requests with due times are still to come.
    pub(crate) const fn has_scheduled_requests(&self) -> bool {
        self.next_request.is_some()
    }

    /// Takes all open requests in their current state.
    pub(crate) fn take_open(&mut self) -> Vec<Request> {
        let left = std::mem::take(&mut self.open).into_values();
        left.map(|open| open.request).collect()
    }

    /// Registers a gateway call about request `n`, and returns its id.
    pub(crate) fn register_call(&mut self, n: u64, purpose: CallPurpose) -> CallId {
        let call = self.next_call;
        self.next_call += 1;
        self.calls.insert(call, (n, purpose));
        call
    }
}

/// Faults of queues and store. Numbers are probabilities in millionths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PortFaults {
    /// A sent message is duplicated.
    pub duplicate: u32,
    /// A delete is confirmed and does not happen.
    pub lost_delete: u32,
    /// A receive is counted, but its messages get lost.
    pub lost_receive: u32,
    /// A sent message becomes visible only after `late_by`, and later ones before it.
    pub late: u32,
    /// The delay of a late message.
    pub late_by: Duration,
    /// A call fails; half of the failed writes still take effect.
    pub failure: u32,
}

/// Links whose messages are held back, in order.
#[derive(Debug, Default)]
pub(crate) struct HeldLinks {
    pub(crate) nodes: BTreeSet<NodeId>,
    pub(crate) held: BTreeMap<NodeId, Vec<WorldEvent>>,
}

impl HeldLinks {
    /// The end of this link at which messages are held back, if any.
    pub(crate) fn holding_end(&self, from: NodeId, to: NodeId) -> Option<NodeId> {
        if self.nodes.is_empty() {
            return None;
        }
        [from, to].into_iter().find(|node| self.nodes.contains(node))
    }

    pub(crate) fn hold(&mut self, node: NodeId, event: WorldEvent) {
        self.held.entry(node).or_default().push(event);
    }
}

/// A thread that uses the CPUs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Thread {
    /// A role of the control plane, including the work of queue and store for it.
    Role(Role),
    /// One of the threads that start pods.
    Starter(u32),
    /// The state machine of a pod.
    Pod(PodIndex),
    /// A task that burns CPU time in a pod.
    Spin(PodIndex),
}

/// What happens when a thread finishes a job.
#[derive(Debug)]
pub(crate) enum Job {
    /// A role gets an event.
    RoleEvent(RoleEvent),
    /// A role is woken.
    Wake(Role),
    /// A pod gets an event.
    PodEvent(PodIndex, PodEvent),
    /// A pod has signed its messages; the flag is set if they come from a twin.
    Signed(PodIndex, Vec<PodCommand>, bool),
    /// A step of a pod's start is done, and this many are left.
    Start(PodIndex, u32),
    /// A share of a step of a pod's start. It only uses CPU time; another thread reports the step as done.
    StartShare,
}

/// A host whose CPUs all simulated processes compete for.
#[derive(Debug)]
pub(crate) struct SharedHost {
    pub(crate) costs: Host,
    pub(crate) cpus: Cpus<Thread, Job>,
    /// The time of the scheduled wake-up for the end of the next job.
    pub(crate) wake_at: Option<Instant>,
    /// Pods that hold one of the limited start slots.
    pub(crate) starting: BTreeSet<PodIndex>,
    /// Pods that wait for a start slot.
    pub(crate) waiting: VecDeque<PodIndex>,
}

impl SharedHost {
    pub(crate) fn new(costs: Host) -> Self {
        Self {
            costs,
            cpus: Cpus::new(costs.cpus)
                .with_light(|thread| matches!(thread, Thread::Pod(_) | Thread::Spin(_))),
            wake_at: None,
            starting: BTreeSet::new(),
            waiting: VecDeque::new(),
        }
    }
}

/// A receive that waits for messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiter {
    pub(crate) generation: Generation,
    pub(crate) role: Role,
    /// The most messages to deliver.
    pub(crate) limit: usize,
    pub(crate) until: Instant,
}

/// The waiting receives of each queue.
#[derive(Debug, Default)]
pub(crate) struct Receivers {
    pub(crate) waiters: [Vec<Waiter>; QueueName::ALL.len()],
    /// Whether a delivery is scheduled already.
    pub(crate) notify_scheduled: [bool; QueueName::ALL.len()],
    /// The time of each queue's scheduled wake-up.
    pub(crate) wake_at: [Option<Instant>; QueueName::ALL.len()],
}

impl Receivers {
    /// Consumes the queue's scheduled wake-up if it is for `now`. Returns false for a stale wake-up.
    pub(crate) fn take_due_wake(&mut self, queue: QueueName, now: Instant) -> bool {
        let armed = &mut self.wake_at[queue.index()];
        let is_current = *armed == Some(now);
        if is_current {
            *armed = None;
        }
        is_current
    }

    /// Drops all waiting receives.
    pub(crate) fn clear(&mut self) {
        self.waiters.iter_mut().for_each(Vec::clear);
    }
}

/// Resource usage so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Usage {
    /// Seconds that pods existed, workers and replicas together.
    pub pod_seconds: f64,
    /// Seconds that sets existed, by layer (workers' seconds).
    pub set_seconds: ByLayer<f64>,
}

/// Counters of the simulation's own work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// Events that were passed to a machine: a role, a pod, or a model of an external service.
    pub events: u64,
    /// The events that went to the platform's own machines.
    pub turns: u64,
    /// Packets that were put on links, whether they arrive or not.
    pub packets: u64,
}

/// A send that is not durable yet.
#[derive(Debug)]
pub(crate) struct PendingSend {
    /// The role to notify when it is durable; none if the sender saw the call fail.
    pub(crate) sender: Option<(Role, Token)>,
    pub(crate) messages: Vec<MessageId>,
    /// The key and value that are written with it, if it comes from a `PutAndSend`.
    pub(crate) key_and_value: Option<(String, String)>,
}

/// All sends that are not durable yet.
#[derive(Debug, Default)]
pub(crate) struct PendingWrites {
    /// The serial number of the next send.
    pub(crate) next_serial: u64,
    pub(crate) sends: BTreeMap<u64, PendingSend>,
    /// Sends that wait to share a commit, in order.
    pub(crate) awaiting_commit: Vec<u64>,
}
