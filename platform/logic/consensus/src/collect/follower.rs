//! A follower of the `collect` protocol: computes each batch that the leader sends, and returns a signed vote on its
//! own result. It never signs two different votes for one sequence number.

use std::collections::{BTreeMap, BTreeSet};

use tally_model::NodeId;

use super::{Signer, check_bounds, execute, leaves, message_in_epoch, verify_propose};
use crate::Signature;
use crate::certificate::Ballot;
use crate::membership::Membership;
use crate::merkle;
use crate::message::{Body, Commit, PrePrepare};
use crate::replica::{Outgoing, Refusal};

/// Sequence numbers that are remembered individually. Lower ones count as used.
const MAX_USED_SEQUENCES: usize = 1024;

/// One follower in one epoch.
#[derive(Debug)]
pub(super) struct Follower {
    index: u8,
    last_vote_by_slot: BTreeMap<u8, LastVote>,
    /// The sequence numbers that this follower has voted on. A second batch under one of them is refused.
    used_sequences: BTreeSet<u64>,
    highest_forgotten_sequence: u64,
}

/// The last batch of a slot, and this follower's vote on it, which may be sent again but never changed.
#[derive(Debug)]
struct LastVote {
    timestamp: u64,
    sequence: u64,
    worker_signature: Signature,
    leader_signature: Signature,
    commit: Commit,
}

impl Follower {
    pub(super) const fn new(index: u8) -> Self {
        Self {
            index,
            last_vote_by_slot: BTreeMap::new(),
            used_sequences: BTreeSet::new(),
            highest_forgotten_sequence: 0,
        }
    }

    /// Votes on a new batch, or repeats the earlier vote if the batch is a retransmission.
    pub(super) fn on_pre_prepare(
        &mut self,
        signer: &mut Signer,
        membership: &Membership,
        pre_prepare: PrePrepare,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let propose = &pre_prepare.propose;
        check_bounds(membership, propose)?;
        if pre_prepare.outcomes.len() != propose.items.len() {
            return Err(Refusal::OutOfBounds);
        }

        if let Some(last) = self.last_vote_by_slot.get(&propose.slot)
            && last.is_duplicate(&pre_prepare)?
        {
            out.push(to_leader(membership, last.commit.clone()));
            return Ok(());
        }
        if pre_prepare.sequence <= self.highest_forgotten_sequence
            || self.used_sequences.contains(&pre_prepare.sequence)
        {
            return Err(Refusal::Conflict);
        }

        let commit = self.vote(signer, membership, &pre_prepare)?;
        self.remember(pre_prepare, commit.clone());
        out.push(to_leader(membership, commit));
        Ok(())
    }

    /// Verifies both signatures, computes the batch, and signs the result.
    fn vote(
        &self,
        signer: &mut Signer,
        membership: &Membership,
        pre_prepare: &PrePrepare,
    ) -> Result<Commit, Refusal> {
        let suite = membership.suite();
        let digests = pre_prepare.propose.digests(suite);
        verify_propose(signer, membership, &pre_prepare.propose, &digests)?;

        let outcomes = execute(&pre_prepare.propose.items);
        let own_ballot = Ballot {
            sequence: pre_prepare.sequence,
            leaves: digests.len() as u16,
            root: merkle::root(suite, leaves(suite, &digests, &outcomes)),
        };

        // The leader signed its own outcomes, so its signature is verified against those, even if they are wrong.
        let agrees_with_leader = outcomes == pre_prepare.outcomes;
        let leader_ballot = if agrees_with_leader {
            own_ballot
        } else {
            Ballot {
                root: merkle::root(suite, leaves(suite, &digests, &pre_prepare.outcomes)),
                ..own_ballot
            }
        };
        let leader = membership.leader();
        let statement = leader_ballot.collect_statement(&membership.scope, leader);
        signer.verify_replica(membership, leader, &statement, &pre_prepare.signature)?;

        Ok(Commit {
            sequence: own_ballot.sequence,
            member: self.index,
            root: own_ballot.root,
            outcomes: if agrees_with_leader { Vec::new() } else { outcomes },
            signature: signer.sign(&own_ballot.collect_statement(&membership.scope, self.index)),
        })
    }

    fn remember(&mut self, pre_prepare: PrePrepare, commit: Commit) {
        self.used_sequences.insert(pre_prepare.sequence);
        while self.used_sequences.len() > MAX_USED_SEQUENCES {
            self.highest_forgotten_sequence = self
                .used_sequences
                .pop_first()
                .unwrap_or(self.highest_forgotten_sequence);
        }
        self.last_vote_by_slot.insert(
            pre_prepare.propose.slot,
            LastVote {
                timestamp: pre_prepare.propose.timestamp,
                sequence: pre_prepare.sequence,
                worker_signature: pre_prepare.propose.signature,
                leader_signature: pre_prepare.signature,
                commit,
            },
        );
    }
}

impl LastVote {
    /// True if it repeats the slot's last batch, false if it is newer. An older batch is refused, and so is a
    /// different one with the same timestamp.
    fn is_duplicate(&self, pre_prepare: &PrePrepare) -> Result<bool, Refusal> {
        let propose = &pre_prepare.propose;
        if propose.timestamp < self.timestamp {
            return Err(Refusal::Stale);
        }
        if propose.timestamp > self.timestamp {
            return Ok(false);
        }
        let is_identical = pre_prepare.sequence == self.sequence
            && propose.signature == self.worker_signature
            && pre_prepare.signature == self.leader_signature;
        if is_identical {
            Ok(true)
        } else {
            Err(Refusal::Conflict)
        }
    }
}

fn to_leader(membership: &Membership, commit: Commit) -> Outgoing {
    Outgoing {
        to: NodeId::Replica(membership.set(), membership.leader()),
        message: message_in_epoch(membership, Body::Commit(commit)),
    }
}
