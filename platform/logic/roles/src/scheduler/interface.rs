//! The events and commands of the scheduler.

use tally_model::function::Version;
use tally_model::{Depth, Layer, NodeId, Observation, SetId};

use crate::packet::Packet;
use crate::port::{PortCommand, PortEvent};

/// The events that a scheduler handles.
#[derive(Debug)]
pub enum Event {
    /// A port responded.
    Port(PortEvent),
    /// A node sent something.
    Packet {
        /// The sender.
        from: NodeId,
        /// What it sent.
        packet: Packet,
    },
    /// The stream to a node is up.
    PeerUp(NodeId),
    /// The stream to a node broke.
    PeerLost(NodeId),
    /// A member asked for a module that is no longer stored.
    ModuleGone(Version),
    /// The modules that the members of a set are still compiling have changed.
    Compiling {
        set: SetId,
        /// All such modules.
        versions: Vec<Version>,
    },
    /// A `TriggerParsing` call asks for an immediate poll of the queues; answered by [`Command::Triggered`].
    Trigger {
        /// Names the call.
        call: u64,
    },
}

/// The commands that a scheduler issues.
#[derive(Debug)]
pub enum Command {
    /// Call a port.
    Port(PortCommand),
    /// Notify the transport where a node is, or that it is gone.
    Route {
        node: NodeId,
        /// Host and port.
        address: Option<String>,
    },
    /// Send to a node.
    Send {
        /// Receiver.
        to: NodeId,
        /// What to send.
        packet: Packet,
    },
    /// Notify the autoscaler that tasks have arrived at a layer, so that every enqueue triggers a depth poll.
    Enqueued {
        layer: Layer,
        /// The number of tasks.
        count: u64,
    },
    /// The depth of a layer has changed. Not issued if tasks are queued, because the queue then has the depth.
    Depth {
        layer: Layer,
        /// Its tasks that wait, and those that are at a set.
        depth: Depth,
    },
    /// Answer a TriggerParsing call with the number of pending requests.
    Triggered {
        /// Which call.
        call: u64,
        /// Pending requests.
        pending: u64,
    },
    /// Record something that happened.
    Observe(Observation),
}
