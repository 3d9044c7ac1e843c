//! The events and commands of workers and replicas, which share one driver.

use std::time::Duration;

use tally_model::{Job, NodeId, Observation, TaskId};

use crate::packet::Packet;
use crate::worker::Execution;

/// The events that a member handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberEvent {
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
        /// The packet.
        packet: Packet,
    },
    /// Use the CPU for a time, then send [`MemberEvent::SpinDone`]. A worker has at most one at a time.
    Spin {
        /// Which task.
        task: TaskId,
        /// CPU time.
        duration: Duration,
    },
    /// Run a function, then send [`MemberEvent::Called`]. Several may run at a time. Of the replicas, only those of
    /// `direct` do.
    Call(Job),
    /// Record an observation.
    Observe(Observation),
}
