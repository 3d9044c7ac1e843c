//! The events and commands of workers and replicas, which share one driver.

use std::sync::Arc;
use std::time::Duration;

use tally_model::{Failure, Job, NodeId, Observation, Outcome, TaskId};

use crate::packet::{CallOutput, Packet};

/// A call that ran to its end, or until its time was over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Execution {
    /// Its result, or the function's failure.
    pub outcome: Arc<Outcome>,
    /// How long the function ran.
    pub worked: Duration,
    /// Its response and its log, if it has either.
    pub output: Option<Arc<CallOutput>>,
}

impl Execution {
    /// Whether the call exceeded its time limit. A faster member may finish it, so no member may vote for this outcome.
    pub fn is_out_of_time(&self) -> bool {
        *self.outcome == Outcome::Error(Failure::Deadline)
    }
}

/// The events that a member handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberEvent {
    /// A packet arrived.
    Packet {
        /// The sender, according to the transport.
        from: NodeId,
        packet: Packet,
    },
    /// Answer wrongly from now on, or correctly again; for experiments.
    Corrupt(bool),
    /// The transport reports that the connection to a node broke: it may be dead.
    PeerLost {
        /// Which node.
        node: NodeId,
    },
    /// The response to [`MemberCommand::Call`].
    Called {
        /// Which task.
        task: TaskId,
        /// None if the function could not be run here.
        execution: Option<Execution>,
    },
    /// The response to [`MemberCommand::Spin`].
    SpinDone {
        /// Which task.
        task: TaskId,
    },
}

/// The commands that a member issues.
#[derive(Clone, Debug, PartialEq)]
pub enum MemberCommand {
    /// Send a packet.
    Send {
        /// The receiver.
        to: NodeId,
        packet: Packet,
    },
    /// Use the CPU for a time, then send [`MemberEvent::SpinDone`]. A worker has at most one at a time.
    Spin {
        /// Which task.
        task: TaskId,
        /// CPU time.
        duration: Duration,
    },
    /// Run a function, then send [`MemberEvent::Called`]. Several may run at a time. A replica does so only for a task
    /// that it has from the scheduler.
    Call(Job),
    /// Record an observation.
    Observe(Observation),
}
