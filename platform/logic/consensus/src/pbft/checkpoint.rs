//! Checkpoints: once 2f+1 members signed the same state, the log before it can be dropped.
//!
//! This file holds a PBFT replica's votes and snapshots; `stability.rs` handles the messages.

use std::collections::BTreeMap;

use tally_model::Epoch;

use crate::Signature;
use crate::certificate::Vote;
use crate::digest::Digest;
use crate::message::pbft::{Checkpoint, CheckpointProof};

/// Checkpoints remembered per member; more than twice as many as fit in the log's window.
const MAX_VOTES_PER_MEMBER: usize = 8;

/// Votes, proofs and states.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// The proof of the last stable checkpoint; none before the first of the epoch.
    pub(super) stable_proof: Option<CheckpointProof>,
    /// This member's snapshots with their digests, by sequence number, from the last stable checkpoint on.
    pub(super) snapshots: BTreeMap<u64, (Digest, Vec<u8>)>,
    /// The proof of a later state, which this member has not reached yet.
    pub(super) unreached_proof: Option<CheckpointProof>,
    /// By member, then by sequence number: the digest of the state that the member signed, and its signature.
    votes: BTreeMap<u8, BTreeMap<u64, (Digest, Signature)>>,
}

impl Checkpoints {
    /// Begins an epoch: drops everything that was signed with the old keys.
    pub(super) fn enter_epoch(&mut self) {
        self.votes.clear();
        self.unreached_proof = None;
        self.stable_proof = None;
    }

    /// Whether a vote is above the stable checkpoint and not a duplicate.
    pub(super) fn is_new_vote(&self, vote: &Checkpoint) -> bool {
        let stable = self.stable_proof.as_ref();
        let is_obsolete = stable.is_some_and(|stable| vote.sequence <= stable.sequence);
        let is_duplicate = self
            .votes
            .get(&vote.member)
            .is_some_and(|votes| votes.contains_key(&vote.sequence));
        !is_obsolete && !is_duplicate
    }

    /// Records a vote whose signature was checked. Returns the proof if `quorum` votes match.
    pub(super) fn record_vote(
        &mut self,
        vote: Checkpoint,
        epoch: Epoch,
        quorum: u8,
    ) -> Option<CheckpointProof> {
        let Checkpoint {
            sequence,
            member,
            digest,
            signature,
        } = vote;
        let member_votes = self.votes.entry(member).or_default();
        member_votes.entry(sequence).or_insert((digest, signature));
        while member_votes.len() > MAX_VOTES_PER_MEMBER {
            member_votes.pop_first();
        }

        let votes: Vec<Vote> = self
            .votes
            .iter()
            .filter_map(|(member, votes)| {
                let (_, signature) = votes
                    .get(&sequence)
                    .filter(|(voted_digest, _)| *voted_digest == digest)?;
                Some(Vote {
                    member: *member,
                    signature: signature.clone(),
                })
            })
            .take(usize::from(quorum))
            .collect();
        (votes.len() >= usize::from(quorum)).then_some(CheckpointProof {
            epoch,
            sequence,
            digest,
            votes,
        })
    }

    /// The votes of member `me` for sequence numbers above `after`.
    pub(super) fn own_votes_after(&self, me: u8, after: u64) -> Vec<Checkpoint> {
        self.votes
            .get(&me)
            .into_iter()
            .flatten()
            .filter(|(sequence, _)| **sequence > after)
            .map(|(sequence, (digest, signature))| Checkpoint {
                sequence: *sequence,
                member: me,
                digest: *digest,
                signature: signature.clone(),
            })
            .collect()
    }

    pub(super) fn is_newer_than_stable(&self, proof: &CheckpointProof) -> bool {
        let stable = self.stable_proof.as_ref();
        stable.is_none_or(|stable| proof.sequence > stable.sequence)
    }

    /// Makes a checkpoint the stable one and drops everything before it.
    pub(super) fn stabilise(&mut self, proof: CheckpointProof) {
        let sequence = proof.sequence;
        self.snapshots = self.snapshots.split_off(&sequence);
        for votes in self.votes.values_mut() {
            *votes = votes.split_off(&sequence.saturating_add(1));
        }
        if self
            .unreached_proof
            .as_ref()
            .is_some_and(|ahead| ahead.sequence <= sequence)
        {
            self.unreached_proof = None;
        }
        self.stable_proof = Some(proof);
    }
}
