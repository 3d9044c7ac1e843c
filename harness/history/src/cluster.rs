//! What a trial records about a cluster: which nodes had which role, and which nodes and links a fault hit.

use serde::{Deserialize, Serialize};

use crate::time::TrialTime;

/// The name of Tally's own clients as an end of a [`Link`].
pub const CLIENTS: &str = "clients";

/// One line of `roles.jsonl`: who had a role. It holds until the next observation of the same program and role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleObservation {
    /// When it was seen.
    pub at: TrialTime,
    /// The program whose nodes were probed; `PROGRAM/SHARD` if it has shards.
    pub program: String,
    /// The name of the role, such as `leader`.
    pub role: String,
    /// The nodes that claimed the role.
    pub holders: Vec<String>,
    /// The nodes that did not respond to the probe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable: Vec<String>,
}

impl RoleObservation {
    /// The name of the shard, if the program has shards.
    pub fn shard(&self) -> Option<&str> {
        self.program.split_once('/').map(|(_, shard)| shard)
    }
}

/// The nodes and links that a fault hit; empty if its target does not name them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultScope {
    /// The nodes that it was aimed at.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub victims: Vec<Victim>,
    /// The links that it cut or degraded, one entry for each direction.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
}

/// A node that a fault hit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Victim {
    /// Its name.
    pub node: String,
    /// Its roles when the fault fired.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<String>,
}

/// One direction of the traffic between two nodes, or between a node and [`CLIENTS`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Link {
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
}

/// What happened to the roles of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSummary {
    pub nodes: Vec<String>,
    /// Who had which role, by program, role and time.
    pub roles: Vec<RolePeriod>,
    /// One for each fault that hit or unseated a leader.
    pub failovers: Vec<Failover>,
}

/// A time in which the holders of a role did not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolePeriod {
    /// The observation with which it began.
    #[serde(flatten)]
    pub seen: RoleObservation,
    /// When it ended; none if it lasted as long as the trial.
    pub until: Option<TrialTime>,
    /// Whether exactly one node should have this role.
    pub is_leader: bool,
}

/// How a cluster replaced its leader. Times are nanoseconds since the fault took effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failover {
    /// The name of the fault.
    pub fault: String,
    /// The leader when the fault fired.
    pub old_leader: String,
    /// The first other node that claimed the role.
    pub new_leader: Option<String>,
    /// The time until the new leader was seen.
    pub time_to_new_leader: Option<u64>,
    /// The time until writes were acknowledged again.
    pub time_to_first_write: Option<u64>,
}
