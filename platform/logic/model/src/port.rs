//! The values that queues, stores and clusters exchange with the roles. The traits are in `tally-ports`.

use serde::{Deserialize, Serialize};

use crate::{Layer, NodeId, QueueName};

/// The right to delete or extend one receive of one message. Stale once the message is received again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Receipt(pub String);

/// One received message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// What was sent.
    pub body: String,
    /// Needed to delete it.
    pub receipt: Receipt,
    /// How often it was received, this time included; at least 1.
    pub received: u32,
}

/// How many messages there are, approximately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Depth {
    /// Receivable now.
    pub visible: u64,
    /// Received and neither deleted nor timed out.
    pub in_flight: u64,
}

/// A value and the version that compare-and-put refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versioned {
    pub value: String,
    /// At least 1, and greater than that of every earlier write to the store. Keys that were created concurrently may share one.
    pub version: u64,
}

/// The condition for a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precondition {
    /// No condition.
    Any,
    /// The key does not exist.
    Absent,
    /// The key has this version.
    Version(u64),
}

/// The result of a write. A failed precondition is ordinary, so it is no error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Put {
    /// Durable, under this version.
    Written(u64),
    /// The precondition did not hold; this is what was there.
    Refused(Option<Versioned>),
}

/// A key to write, and the message to send if the key did not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub key: String,
    pub value: String,
    /// Where the message goes.
    pub queue: QueueName,
    /// The message.
    pub body: String,
}

/// One change seen by a watch; `None` means deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub key: String,
    /// Its newest value.
    pub value: Option<Versioned>,
}

/// How full a store is that has a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Its values, and the history of those that were replaced or deleted. At least the quota while writes are refused.
    pub used_bytes: u64,
    /// The size at which the store refuses every write.
    pub quota_bytes: u64,
}

impl Space {
    /// The size at which new requests are refused. The rest of the quota is for the answers of accepted requests that turn
    /// out larger than expected, for the writes of other roles, and for fragmentation.
    pub const fn budget_bytes(self) -> u64 {
        self.quota_bytes / 3 * 2
    }
}

/// A pod that should exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodSpec {
    /// Which member it runs.
    pub node: NodeId,
    /// Distinguishes the member from those that it replaced; with the node it makes the pod's name.
    pub incarnation: u32,
    /// The configuration handed to the process, JSON (see `tally_model::PlatformConfig`).
    pub config: String,
}

impl PodSpec {
    /// The pod's name: `add-3-worker-0`, `add-3-replica-2-1` (node, then incarnation).
    pub fn name(&self) -> String {
        format!("{}-{}", self.node.to_string().replace('/', "-"), self.incarnation)
    }
}

/// The state of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PodPhase {
    /// Exists, does not answer yet.
    Starting,
    /// Listens on its address.
    Running,
    /// Its process is gone.
    Gone,
}

/// A pod that exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pod {
    /// See [`PodSpec::name`].
    pub name: String,
    /// Which member it runs.
    pub node: NodeId,
    /// Distinguishes the member from those that it replaced.
    pub incarnation: u32,
    /// Its state.
    pub phase: PodPhase,
    /// Host and port of its gRPC server, once it runs.
    pub address: Option<String>,
    /// Process id on this host, if it is a process of this host.
    pub process: Option<u32>,
}

/// A named group of pods behind one address: the load balancer `LB_f` of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// Its name, `add`.
    pub name: String,
    /// The workers of this layer belong to it.
    pub operation: Layer,
    /// Addresses of the workers that run, filled in on reading.
    #[serde(default)]
    pub endpoints: Vec<String>,
}

/// A change of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodEvent {
    /// The pod as it is now.
    pub pod: Pod,
}
