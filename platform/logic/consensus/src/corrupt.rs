//! A replica that answers wrongly on demand, for experiments.
//!
//! It follows its protocol, but reports a result that is off by one and signs it with its own key: a Byzantine fault that
//! no signature reveals. Two such replicas agree on the same wrong value, so f+1 of them can certify it. It exists only if
//! `PlatformConfig::corruptible` is set.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tally_expression::apply;
use tally_model::{Deadline, Epoch, Instant, NodeId, Operation, Outcome, SetRecord};

use crate::certificate::Ballot;
use crate::collect::leaves;
use crate::digest::{Digest, job_digest};
use crate::membership::{Membership, MembershipError};
use crate::merkle;
use crate::message::{Body, Commit, Item, Message};
use crate::pbft;
use crate::replica::{MemberIdentity, Outgoing, Refusals, Replica, SignatureCounts};

/// Requests whose jobs are remembered, to find the jobs of a reply.
const MAX_REQUESTS: usize = 256;
/// Proposals that are remembered, to find the outcomes behind a vote. Each carries one request.
const MAX_PROPOSALS: usize = MAX_REQUESTS;

/// The slot and timestamp that identify a worker's request.
type RequestKey = (u8, u64);

/// Wraps a replica of any protocol.
#[derive(Debug)]
pub(crate) struct Corruptible {
    identity: MemberIdentity,
    inner: Box<dyn Replica>,
    membership: Option<Membership>,
    corrupted: bool,
    job_digests: BTreeMap<RequestKey, Vec<Digest>>,
    /// The keys of `job_digests`, oldest first.
    arrival_order: VecDeque<RequestKey>,
    /// The batches that a leader of `collect` has proposed lately, the newest last.
    proposals: VecDeque<Proposal>,
}

#[derive(Debug)]
struct Proposal {
    sequence: u64,
    request: RequestKey,
    outcomes: Vec<Outcome>,
}

/// The value plus one; any other outcome becomes 0.
pub(crate) fn wrong(outcome: &Outcome) -> Outcome {
    match outcome {
        Outcome::Value(value) => apply(Operation::Add, value, "1"),
        Outcome::Error(_) | Outcome::Text(_) | Outcome::FailedCall(..) => Outcome::Value("0".into()),
    }
}

impl Corruptible {
    pub(crate) fn new(identity: MemberIdentity, inner: Box<dyn Replica>) -> Self {
        Self {
            identity,
            inner,
            membership: None,
            corrupted: false,
            job_digests: BTreeMap::new(),
            arrival_order: VecDeque::new(),
            proposals: VecDeque::new(),
        }
    }

    fn remember_job_digests(&mut self, slot: u8, timestamp: u64, items: &[Item]) {
        let suite = self.identity.config.suite;
        let digests = items.iter().map(|item| job_digest(suite, &item.job)).collect();
        if self.job_digests.insert((slot, timestamp), digests).is_none() {
            self.arrival_order.push_back((slot, timestamp));
        }
        while self.arrival_order.len() > MAX_REQUESTS {
            if let Some(oldest) = self.arrival_order.pop_front() {
                self.job_digests.remove(&oldest);
            }
        }
    }

    /// Remembers the jobs of an incoming message. A false result is signed together with its jobs, which the outgoing
    /// votes and replies do not contain.
    fn record_jobs(&mut self, message: &Message) {
        match &message.body {
            Body::Propose(propose) => {
                self.remember_job_digests(propose.slot, propose.timestamp, &propose.items);
            }
            Body::PrePrepare(pre_prepare) => {
                let propose = &pre_prepare.propose;
                self.remember_job_digests(propose.slot, propose.timestamp, &propose.items);
                if self.proposals.len() == MAX_PROPOSALS {
                    self.proposals.pop_front();
                }
                if self.corrupted {
                    self.proposals.push_back(Proposal {
                        sequence: pre_prepare.sequence,
                        request: (propose.slot, propose.timestamp),
                        outcomes: pre_prepare.outcomes.clone(),
                    });
                }
            }
            Body::Pbft(body) => {
                let requests = match &**body {
                    pbft::Body::Request(request) => std::slice::from_ref(request),
                    pbft::Body::PrePrepare(pre_prepare) => &pre_prepare.batch.requests,
                    _ => return,
                };
                for request in requests {
                    self.remember_job_digests(request.slot, request.timestamp, &request.items);
                }
            }
            _ => {}
        }
    }

    /// Replaces the results in the messages that are about to be sent.
    fn falsify(&self, out: &mut [Outgoing]) {
        if !self.corrupted {
            return;
        }
        let Some(membership) = &self.membership else {
            return;
        };

        for outgoing in out {
            match &mut outgoing.message.body {
                Body::Pbft(body) => {
                    if let pbft::Body::Reply(reply) = &mut **body {
                        self.falsify_reply(membership, reply);
                    }
                }
                Body::PrePrepare(pre_prepare) => {
                    let request = (pre_prepare.propose.slot, pre_prepare.propose.timestamp);
                    pre_prepare.outcomes = pre_prepare.outcomes.iter().map(wrong).collect();
                    if let Some(ballot) = self.ballot(request, pre_prepare.sequence, &pre_prepare.outcomes) {
                        let statement = ballot.collect_statement(&membership.scope, membership.leader());
                        pre_prepare.signature = self.identity.keys.sign(&statement);
                    }
                }
                Body::Commit(commit) => self.falsify_vote(membership, commit),
                _ => {}
            }
        }
    }

    fn falsify_vote(&self, membership: &Membership, commit: &mut Commit) {
        let Some(proposal) = self
            .proposals
            .iter()
            .rfind(|proposal| proposal.sequence == commit.sequence)
        else {
            return;
        };
        // A vote lists its outcomes only if they differ from the leader's.
        let correct_outcomes = if commit.outcomes.is_empty() {
            &proposal.outcomes
        } else {
            &commit.outcomes
        };
        let outcomes: Vec<Outcome> = correct_outcomes.iter().map(wrong).collect();
        if let Some(ballot) = self.ballot(proposal.request, commit.sequence, &outcomes) {
            commit.root = ballot.root;
            commit.outcomes = outcomes;
            commit.signature = self
                .identity
                .keys
                .sign(&ballot.collect_statement(&membership.scope, commit.member));
        }
    }

    fn falsify_reply(&self, membership: &Membership, reply: &mut pbft::Reply) {
        let outcomes: Arc<[Outcome]> = reply.outcomes.iter().map(wrong).collect();
        if let Some(ballot) = self.ballot((reply.slot, reply.timestamp), reply.sequence, &outcomes) {
            reply.outcomes = outcomes;
            reply.signature = self
                .identity
                .keys
                .sign(&ballot.reply_statement(&membership.scope, reply.member));
        }
    }

    /// What to sign for `outcomes`; none if the jobs of the request (slot, timestamp) are no longer remembered.
    fn ballot(&self, request: RequestKey, sequence: u64, outcomes: &[Outcome]) -> Option<Ballot> {
        let job_digests = self.job_digests.get(&request)?;
        let suite = self.identity.config.suite;
        Some(Ballot {
            sequence,
            leaves: job_digests.len() as u16,
            root: merkle::root(suite, leaves(suite, job_digests, outcomes)),
        })
    }
}

impl Replica for Corruptible {
    fn configure(
        &mut self,
        now: Instant,
        record: &SetRecord,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), MembershipError> {
        let next = Membership::from_record(record, self.identity.cluster, &self.identity.config)?;
        self.membership = Some(next);
        let first_new_message = out.len();
        let result = self.inner.configure(now, record, out);
        self.falsify(&mut out[first_new_message..]);
        result
    }

    fn handle(&mut self, now: Instant, from: NodeId, message: Message, out: &mut Vec<Outgoing>) {
        self.record_jobs(&message);
        let first_new_message = out.len();
        self.inner.handle(now, from, message, out);
        self.falsify(&mut out[first_new_message..]);
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<Outgoing>) {
        let first_new_message = out.len();
        self.inner.wake(now, out);
        self.falsify(&mut out[first_new_message..]);
    }

    fn peer_lost(&mut self, now: Instant, peer: NodeId, out: &mut Vec<Outgoing>) {
        self.inner.peer_lost(now, peer, out);
    }

    fn corrupt(&mut self, corrupted: bool) {
        self.corrupted = corrupted;
    }

    fn abstention(&mut self, asked_at: Instant) -> Option<crate::Abstention> {
        self.inner.abstention(asked_at)
    }

    fn entered(&self) -> Option<(Epoch, u32)> {
        self.inner.entered()
    }

    fn deadline(&self) -> Option<Deadline> {
        self.inner.deadline()
    }

    fn effort(&self) -> SignatureCounts {
        self.inner.effort()
    }

    fn refused(&self) -> &Refusals {
        self.inner.refused()
    }
}
