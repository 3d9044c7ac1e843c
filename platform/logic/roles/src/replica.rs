//! A replica of a set: computes and votes.

mod agreeing;
mod computed;

use tally_consensus::{ClusterId, Keys, MemberIdentity, SignatureCounts, Unsupported};
use tally_model::{Deadline, Instant, Machine, NodeId, PlatformConfig};

use crate::member::{MemberCommand, MemberEvent};
use crate::worker::WorkerRole;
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
    type Event = MemberEvent;
    type Command = MemberCommand;

    fn handle(&mut self, now: Instant, event: MemberEvent, out: &mut Vec<MemberCommand>) {
        match &mut self.0 {
            Kind::Agreeing(replica) => replica.handle(now, event, out),
            Kind::Direct(worker) => worker.handle(now, event, out),
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<MemberCommand>) {
        match &mut self.0 {
            Kind::Agreeing(replica) => replica.wake(now, out),
            Kind::Direct(worker) => worker.wake(now, out),
        }
    }

    fn deadline(&self) -> Option<Deadline> {
        match &self.0 {
            Kind::Agreeing(replica) => replica.deadline(),
            Kind::Direct(worker) => worker.deadline(),
        }
    }
}
