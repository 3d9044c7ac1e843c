//! The record of a worker set in the metadata store, under `sets/<id>`, written by the cluster service alone.

use serde::{Deserialize, Serialize};

use crate::{Epoch, Instant, NodeId, PlatformConfig, SetId};

/// What a member of a set does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// Computes.
    Worker,
    /// Orders and collects the votes (the leader of the current view).
    Leader,
    /// Votes.
    Follower,
}

impl MemberRole {
    /// The name used in flags and files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Worker => "worker",
            Self::Leader => "leader",
            Self::Follower => "follower",
        }
    }
}

/// One process or pod of a set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Which member it is.
    pub node: NodeId,
    /// How many members had this place before it; each incarnation has its own key.
    pub incarnation: u32,
    /// Host and port of its gRPC server.
    pub address: String,
    /// Public key in the encoding of the suite, as hexadecimal digits.
    pub public_key: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SetState {
    /// Members are being created.
    Starting,
    /// Takes tasks.
    Ready,
    /// A member hangs or is being replaced; its worker takes no new tasks.
    Fenced,
    /// Finishes its tasks, then is deleted.
    Draining,
}

/// A worker set: its members, their addresses and keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetRecord {
    /// Its name.
    pub id: SetId,
    /// Raised with every change of members, in `collect` also of the leader, and in `pbft` when the quorum is lost.
    pub epoch: Epoch,
    /// The epoch in which all members were up and began as voters, with an empty state. Later members have to copy the state
    /// first. None while the set starts, and in `pbft` from the loss of its quorum until all members are up again.
    #[serde(default)]
    pub founded: Option<Epoch>,
    pub state: SetState,
    /// Index of the leading replica. In `collect` it is drawn from the seed and the epoch (the report's randomised
    /// election). In `pbft` it is the primary that f+1 replicas last reported to the worker.
    pub leader: u8,
    /// The worker, once it is up.
    pub worker: Option<Member>,
    /// The replicas that are up, by index; empty with `protocol = none`.
    pub replicas: Vec<Member>,
    /// When its creation was asked for.
    pub created: Instant,
    /// When it first was ready.
    pub ready: Option<Instant>,
}

impl SetRecord {
    /// The role that `node` has in this set now.
    pub fn role_of(&self, node: NodeId) -> Option<MemberRole> {
        match node {
            NodeId::Worker(set) if set == self.id => Some(MemberRole::Worker),
            NodeId::Replica(set, index) if set == self.id && index == self.leader => Some(MemberRole::Leader),
            NodeId::Replica(set, _) if set == self.id => Some(MemberRole::Follower),
            NodeId::Control | NodeId::Worker(_) | NodeId::Replica(..) => None,
        }
    }

    /// Every member that is up.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.worker.iter().chain(&self.replicas)
    }
}

/// Everything that a client needs to check certificates. It holds no secret.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PublicKeys {
    /// The cluster id, which every signature covers: 32 hexadecimal digits.
    pub cluster: String,
    /// Gives the protocol, the suite and the size of a quorum.
    pub config: PlatformConfig,
    /// The members of each set in each epoch, oldest first.
    pub sets: Vec<SetRecord>,
}
