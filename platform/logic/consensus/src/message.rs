//! The envelope of every consensus message, and the messages of the `collect` protocol, which are all signed.
//!
//! In `collect`, a set that tolerates f faulty replicas certifies a batch of jobs in four steps:
//!
//! 1. The worker sends the batch to the leader: [`Propose`].
//! 2. The leader numbers it, computes it, and sends it to the followers with its own vote: [`PrePrepare`].
//! 3. Each follower computes it too, and sends its vote to the leader: [`Commit`].
//! 4. The leader sends 2f+1 matching votes to the worker: [`Reply`]. If they do not come in time, it sends [`NoQuorum`].
//!
//! A quorum hides a member that has stopped voting, so the leader names such members in [`Health`], to have them replaced.

pub(crate) mod pbft;

use std::collections::VecDeque;
use std::sync::Arc;

use tally_model::{Epoch, Job, NodeId, Outcome, SetId, Suite};

use crate::Signature;
use crate::certificate::Vote;
use crate::digest::{Digest, Domain, digest, job_digest};
use crate::statement::{Kind, Scope, Statement};

/// The maximum number of jobs in one batch.
pub const MAX_BATCH: usize = 64;
/// Bytes of operands in one request or batch, unless a single job or request has more.
pub(crate) const BATCH_BYTES: usize = 128 * 1024;

/// A message between members of one set in one epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Which set.
    pub set: SetId,
    /// Which epoch; other epochs' messages are dropped.
    pub epoch: Epoch,
    /// The view; 0 in `collect`, and in `pbft` messages that belong to no view.
    pub view: u32,
    /// Its content.
    pub body: Body,
}

impl Message {
    /// Every job in it that its receiver may come to execute.
    pub fn items_mut(&mut self) -> Vec<&mut Item> {
        let requests: Vec<&mut pbft::Request> = match &mut self.body {
            Body::Propose(propose) | Body::PrePrepare(PrePrepare { propose, .. }) => {
                return propose.items.iter_mut().collect();
            }
            Body::Pbft(body) => match &mut **body {
                pbft::Body::Request(request) => vec![request],
                pbft::Body::PrePrepare(pre_prepare) => pre_prepare.batch.requests.iter_mut().collect(),
                pbft::Body::Batches(batches) => {
                    batches.iter_mut().flat_map(|batch| &mut batch.requests).collect()
                }
                _ => Vec::new(),
            },
            Body::Commit(_) | Body::Reply(_) | Body::NoQuorum(_) | Body::Health(_) => Vec::new(),
        };
        requests
            .into_iter()
            .flat_map(|request| Arc::make_mut(&mut request.items))
            .collect()
    }
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// See [`Propose`].
    Propose(Propose),
    /// See [`PrePrepare`].
    PrePrepare(PrePrepare),
    /// See [`Commit`].
    Commit(Commit),
    /// See [`Reply`].
    Reply(Reply),
    /// See [`NoQuorum`].
    NoQuorum(NoQuorum),
    /// See [`Health`].
    Health(Health),
    /// Any message of `pbft` or `vote`.
    Pbft(Box<pbft::Body>),
}

/// One job of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// What to compute.
    pub job: Job,
    /// Seeds the simulated service time, so that every member that computes the job takes equally long.
    pub work_key: u64,
    /// If the job calls a function: what this member got when it ran it. It is never sent, so no member can suggest a
    /// result to another.
    pub result: Option<Arc<Outcome>>,
}

impl Item {
    /// Bytes of its operands, and of the result of a call, whose size does not follow from them.
    pub(crate) fn bytes(&self) -> usize {
        let result = self.result.as_ref().map_or(0, |result| result.text().len());
        self.job.left.len() + self.job.right.len() + result
    }
}

/// Takes the jobs of the next batch from the front of `waiting`.
pub(crate) fn take_batch(waiting: &mut VecDeque<Item>) -> Vec<Item> {
    let mut items = Vec::new();
    let mut bytes = 0;
    while let Some(item) = waiting.front() {
        bytes += item.bytes();
        // The first job is taken whatever its size, or a large one would block the queue.
        if items.len() == MAX_BATCH || (bytes > BATCH_BYTES && !items.is_empty()) {
            break;
        }
        items.extend(waiting.pop_front());
    }
    items
}

/// The worker submits a batch.
///
/// The worker has several slots, each with at most one batch in flight. A slot's timestamp grows with every batch, so
/// replicas can tell a retransmission from a new batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Propose {
    /// Which of the worker's slots carries the batch.
    pub slot: u8,
    /// Grows with every batch of the slot.
    pub timestamp: u64,
    /// 1 to [`MAX_BATCH`] jobs.
    pub items: Vec<Item>,
    /// The worker's signature.
    pub signature: Signature,
}

/// The leader numbers a batch and sends its own result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrePrepare {
    /// The batch's sequence number, from 1 in every epoch.
    pub sequence: u64,
    /// The proposal, with the worker's signature.
    pub propose: Propose,
    /// The leader's outcomes, one per item. Followers compute for themselves.
    pub outcomes: Vec<Outcome>,
    /// The leader's vote on its own outcomes.
    pub signature: Signature,
}

/// A follower's vote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// Which batch.
    pub sequence: u64,
    /// Index of the sender.
    pub member: u8,
    /// What it votes for: the root of the Merkle tree with one leaf for each job and its outcome.
    pub root: Digest,
    /// The follower's outcomes, only if they differ from the leader's.
    pub outcomes: Vec<Outcome>,
    /// The follower's signature.
    pub signature: Signature,
}

/// A certified batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// From the proposal.
    pub slot: u8,
    /// From the proposal.
    pub timestamp: u64,
    /// The batch's sequence number.
    pub sequence: u64,
    /// One per item.
    pub outcomes: Vec<Outcome>,
    /// 2f+1 matching votes.
    pub votes: Vec<Vote>,
    /// The leader's signature.
    pub signature: Signature,
}

/// A batch that could not be certified in time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoQuorum {
    /// From the proposal.
    pub slot: u8,
    /// From the proposal.
    pub timestamp: u64,
    /// The batch's sequence number.
    pub sequence: u64,
    /// Members without a matching vote.
    pub missing: Vec<u8>,
    /// The leader's signature.
    pub signature: Signature,
}

/// A health report: which members vote. Sent when a member fell silent, and when all members voted for the first time or
/// again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// Grows with every report in an epoch.
    pub number: u64,
    /// Members whose votes have been outstanding for longer than the quorum timeout. Empty: all members voted on one
    /// batch.
    pub silent: Vec<u8>,
    /// The leader's signature.
    pub signature: Signature,
}

impl Propose {
    /// The digests of the batch's jobs.
    pub(crate) fn digests(&self, suite: Suite) -> Vec<Digest> {
        self.items
            .iter()
            .map(|item| job_digest(suite, &item.job))
            .collect()
    }

    /// The bytes that the worker signs. `digests` is the result of [`Propose::digests`].
    pub(crate) fn statement(&self, scope: &Scope, digests: &[Digest]) -> Statement {
        let work_keys: Vec<[u8; 8]> = self
            .items
            .iter()
            .map(|item| item.work_key.to_be_bytes())
            .collect();
        let parts: Vec<&[u8]> = digests
            .iter()
            .map(|digest| &digest.0[..])
            .chain(work_keys.iter().map(|key| &key[..]))
            .collect();
        let batch = digest(scope.suite, Domain::Batch, &parts);
        let body = [&[self.slot][..], &self.timestamp.to_be_bytes(), &batch.0].concat();
        // The sequence number is 0, because the leader has not assigned one yet.
        scope.statement(Kind::Propose, 0, NodeId::Worker(scope.set), &body)
    }
}

impl Reply {
    /// The bytes that the leader signs.
    pub(crate) fn statement(&self, scope: &Scope, leader: u8) -> Statement {
        let outcomes: Vec<Vec<u8>> = self.outcomes.iter().map(Outcome::canonical_bytes).collect();
        let members: Vec<[u8; 1]> = self.votes.iter().map(|vote| [vote.member]).collect();
        let mut parts: Vec<&[u8]> = outcomes.iter().map(Vec::as_slice).collect();
        for (member, vote) in members.iter().zip(&self.votes) {
            parts.push(member);
            parts.push(&vote.signature);
        }
        let content = digest(scope.suite, Domain::Reply, &parts);

        let body = [
            &[self.slot][..],
            &self.timestamp.to_be_bytes(),
            // The count fixes where the outcomes end and the votes begin among the digested parts.
            &(outcomes.len() as u16).to_be_bytes(),
            &content.0,
        ]
        .concat();
        scope.statement(
            Kind::Reply,
            self.sequence,
            NodeId::Replica(scope.set, leader),
            &body,
        )
    }
}

impl NoQuorum {
    /// The bytes that the leader signs.
    pub(crate) fn statement(&self, scope: &Scope, leader: u8) -> Statement {
        let body = [&[self.slot][..], &self.timestamp.to_be_bytes(), &self.missing].concat();
        scope.statement(
            Kind::NoQuorum,
            self.sequence,
            NodeId::Replica(scope.set, leader),
            &body,
        )
    }
}

impl Health {
    /// The bytes that the leader signs.
    pub(crate) fn statement(&self, scope: &Scope, leader: u8) -> Statement {
        scope.statement(
            Kind::Health,
            self.number,
            NodeId::Replica(scope.set, leader),
            &self.silent,
        )
    }
}
