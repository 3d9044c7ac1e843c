//! The host that all processes share, with its threads and their jobs.

use std::collections::{BTreeSet, VecDeque};

use tally_model::Instant;
use tally_substrate::PodIndex;

use crate::costs::Host;
use crate::cpus::Cpus;
use crate::pods::{PodEvent, PodRequest};
use crate::world_event::{Role, RoleEvent};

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
    Tell(RoleEvent),
    /// A role is woken.
    Wake(Role),
    /// A pod gets an event.
    Turn(PodIndex, PodEvent),
    /// A pod has signed its messages; the flag is set for the twin machine of a liar.
    Say(PodIndex, Vec<PodRequest>, bool),
    /// A step of a pod's start is done, and this many are left.
    Start(PodIndex, u32),
    /// Nothing: another thread of the same step ends it.
    Nothing,
}

/// The host, if there is one.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) costs: Host,
    pub(crate) cpus: Cpus<Thread, Job>,
    pub(crate) armed: Option<Instant>,
    /// Pods that are starting, and those that wait to start.
    pub(crate) starting: BTreeSet<PodIndex>,
    pub(crate) waiting: VecDeque<PodIndex>,
}

impl Shared {
    pub(crate) fn new(costs: Host) -> Self {
        Self {
            costs,
            cpus: Cpus::new(costs.cpus)
                .with_light(|thread| matches!(thread, Thread::Pod(_) | Thread::Spin(_))),
            armed: None,
            starting: BTreeSet::new(),
            waiting: VecDeque::new(),
        }
    }
}
