//! The report's protocol: the leader collects signed votes and answers the worker (section 3.3).
//!
//! It is not PBFT: followers do not talk to each other, and there are no views. It is safe because 2f+1 members sign (job, outcome)
//! and worker and scheduler verify those signatures. A faulty leader can withhold an answer or accuse others, but not forge an answer;
//! the control plane replaces it in a new epoch.
//!
//! Without faults, a request costs the following, whatever `count_leader_vote` says. In each epoch the leader also
//! signs one health report, which the worker verifies.
//!
//! | who | signs | verifies | sends |
//! |---|---|---|---|
//! | worker | 1 | 2f+1 | 1 |
//! | leader | 2 | 1 + (n-1) | (n-1) + 1 |
//! | each of n-1 followers | 1 | 2 | 1 |
//! | all | n+2 | 3n+2f-1 | 2n |

use std::time::Duration;

use tally_expression::compute;
use tally_model::{Deadline, Epoch, Instant, NodeId, Outcome, SetRecord, Suite};

use crate::digest::{Digest, leaf};
use crate::membership::{Membership, MembershipError};
use crate::message::{Body, Item, MAX_BATCH, Message, Propose};
use crate::mutant::{self, Mutant};
use crate::replica::{MemberIdentity, Outgoing, Refusal, Refusals, Replica, SignatureCounts};
use crate::signer::Signer;

mod client;
mod early;
mod flight;
mod follower;
mod leader;
mod quorum_timeout;
mod round;
mod vote_monitor;

pub(crate) use client::CollectClient;
pub(crate) use early::EarlyMessages;
use follower::Follower;
use leader::Leader;

/// The maximum number of batches a worker has in flight. Jobs that come meanwhile share the next batch.
pub(crate) const SLOTS: u8 = 2;
/// An unanswered message is sent again after the quorum timeout divided by this.
const RESENDS_PER_TIMEOUT: u32 = 4;

/// How long to wait before sending again.
fn resend_interval(quorum_timeout: Duration) -> Duration {
    quorum_timeout / RESENDS_PER_TIMEOUT
}

/// How long a leader collects votes, if the worker waits for `timeout`. The last quarter is left for the
/// answer to reach the worker.
fn vote_timeout(timeout: Duration) -> Duration {
    timeout * 3 / 4
}

#[derive(Debug)]
pub(crate) struct CollectReplica {
    signer: Signer,
    index: u8,
    membership: Option<Membership>,
    role: Role,
    /// Messages of an epoch whose membership has not arrived yet.
    early: EarlyMessages,
    refused: Refusals,
}

/// The replica's role in its epoch.
#[derive(Debug)]
enum Role {
    /// Not a member.
    None,
    Leader(Box<Leader>),
    Follower(Follower),
}

/// Verifies the worker's signature of a proposal.
fn verify_propose(
    signer: &mut Signer,
    membership: &Membership,
    propose: &Propose,
    digests: &[Digest],
) -> Result<(), Refusal> {
    let worker = membership.worker().ok_or(Refusal::NotAMember)?;
    let statement = propose.statement(&membership.scope, digests);
    signer.verify(&worker.key, &statement, &propose.signature)
}

/// A message with this body, labelled with the set, epoch and view of `membership`.
fn message_in_epoch(membership: &Membership, body: Body) -> Message {
    Message {
        set: membership.set(),
        epoch: membership.epoch(),
        view: membership.scope.view,
        body,
    }
}

/// Whether slot, number of jobs and operation are allowed.
fn check_bounds(membership: &Membership, propose: &Propose) -> Result<(), Refusal> {
    if propose.slot >= SLOTS || propose.items.is_empty() || propose.items.len() > MAX_BATCH {
        return Err(Refusal::OutOfBounds);
    }
    let layer = membership.set().layer;
    if propose.items.iter().any(|item| !layer.serves(item.job.operation)) {
        return Err(Refusal::OtherOperation);
    }
    Ok(())
}

/// Computes the outcomes of a batch. A function call that this member has already run carries its result.
pub(crate) fn execute(items: &[Item]) -> Vec<Outcome> {
    // A deliberate bug that tests switch on, to show that they detect it.
    if mutant::is(Mutant::WrongValue) {
        return items.iter().map(|_| Outcome::Value("1".to_owned())).collect();
    }
    items
        .iter()
        .map(|item| {
            item.result
                .as_deref()
                .cloned()
                .unwrap_or_else(|| compute(&item.job))
        })
        .collect()
}

/// The leaves of the Merkle tree over a batch and its outcomes.
pub(crate) fn leaves(suite: Suite, digests: &[Digest], outcomes: &[Outcome]) -> Vec<Digest> {
    digests
        .iter()
        .zip(outcomes)
        .map(|(digest, outcome)| leaf(suite, *digest, outcome))
        .collect()
}

impl CollectReplica {
    pub(crate) fn new(identity: MemberIdentity) -> Self {
        let index = identity.replica_index();
        Self {
            signer: Signer::new(identity),
            index,
            membership: None,
            role: Role::None,
            early: EarlyMessages::default(),
            refused: Refusals::new(),
        }
    }

    fn dispatch(&mut self, now: Instant, message: Message, out: &mut Vec<Outgoing>) -> Result<(), Refusal> {
        let membership = self.membership.as_ref().ok_or(Refusal::Unconfigured)?;
        if message.view != membership.scope.view {
            return Err(Refusal::OtherView);
        }
        match (&mut self.role, message.body) {
            (Role::None, _) => Err(Refusal::NotAMember),
            (Role::Leader(leader), Body::Propose(propose)) => {
                leader.on_propose(&mut self.signer, membership, now, propose, out)
            }
            (Role::Leader(leader), Body::Commit(commit)) => {
                leader.on_commit(&mut self.signer, membership, now, commit, out)
            }
            (Role::Follower(follower), Body::PrePrepare(pre_prepare)) => {
                follower.on_pre_prepare(&mut self.signer, membership, pre_prepare, out)
            }
            (Role::Leader(_) | Role::Follower(_), _) => Err(Refusal::Misdirected),
        }
    }

    /// This replica's role in `membership`; none if it was replaced.
    fn role_in(&self, membership: &Membership) -> Role {
        let identity = &self.signer.identity;
        let is_member = membership.replica(self.index).is_some_and(|peer| {
            peer.incarnation == identity.incarnation && &peer.key == identity.keys.public_key()
        });
        if !is_member {
            return Role::None;
        }
        if membership.leader() == self.index {
            Role::Leader(Box::new(Leader::new(
                self.index,
                self.signer.identity.config.timing.quorum_timeout,
            )))
        } else {
            Role::Follower(Follower::new(self.index))
        }
    }
}

/// Whether a record is newer than `known`: it has a later epoch, or the same epoch with a changed membership,
/// as when more members have come up.
pub(crate) fn is_newer_membership(
    known: Option<&Membership>,
    record_epoch: Epoch,
    next: &Membership,
) -> bool {
    known.is_none_or(|known| record_epoch > known.epoch() || (record_epoch == known.epoch() && next != known))
}

impl Replica for CollectReplica {
    fn configure(
        &mut self,
        now: Instant,
        record: &SetRecord,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), MembershipError> {
        if self.signer.identity.node.set() != Some(record.id) {
            return Ok(());
        }
        let next =
            Membership::from_record(record, self.signer.identity.cluster, &self.signer.identity.config)?;
        if !is_newer_membership(self.membership.as_ref(), record.epoch, &next) {
            return Ok(());
        }

        let role = self.role_in(&next);
        let same_epoch = self
            .membership
            .as_ref()
            .is_some_and(|known| known.epoch() == next.epoch());
        let same_role = std::mem::discriminant(&role) == std::mem::discriminant(&self.role);
        // Within an epoch votes are kept: a replica that forgot its vote might vote again, and differently.
        if !same_epoch || !same_role {
            self.role = role;
        }

        let epoch = next.epoch();
        self.membership = Some(next);
        for (from, message) in self.early.release(epoch) {
            self.handle(now, from, message, out);
        }
        Ok(())
    }

    fn handle(&mut self, now: Instant, from: NodeId, message: Message, out: &mut Vec<Outgoing>) {
        let own_epoch = self.membership.as_ref().map(Membership::epoch);
        let admitted = self
            .early
            .admit(self.signer.identity.node.set(), own_epoch, from, message);
        let result = admitted.and_then(|due| due.map_or(Ok(()), |message| self.dispatch(now, message, out)));
        if let Err(refusal) = result {
            *self.refused.entry(refusal).or_default() += 1;
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Outgoing>) {
        if let (Role::Leader(leader), Some(membership)) = (&mut self.role, &self.membership) {
            leader.wake(&mut self.signer, membership, now, out);
        }
    }

    fn deadline(&self) -> Option<Deadline> {
        match &self.role {
            Role::Leader(leader) => leader.deadline(),
            Role::None | Role::Follower(_) => None,
        }
    }

    fn effort(&self) -> SignatureCounts {
        self.signer.signature_counts
    }

    fn refused(&self) -> &Refusals {
        &self.refused
    }
}
