//! One batch at the leader of the `collect` protocol, from its proposal to its last vote.
//!
//! A vote signs the Merkle root of the batch's results, so votes match if their roots are equal. 2f+1 matching votes
//! certify the batch, even if they contradict the leader's own result.

use std::collections::BTreeMap;

use tally_model::{Instant, Outcome};

use crate::Signature;
use crate::certificate::{Ballot, Vote};
use crate::digest::Digest;
use crate::membership::Membership;
use crate::message::{Commit, PrePrepare, Reply};

#[derive(Debug)]
pub(super) enum Phase {
    /// Fewer than 2f+1 votes match so far.
    Collecting {
        /// When to report missing votes to the worker.
        until: Instant,
    },
    /// Answered; late votes still show that a member is alive.
    Certified(Box<Reply>),
    /// The worker was notified that votes are missing. Votes are collected again if it asks again.
    Failed,
}

/// A batch and its votes. Its jobs and outcomes are dropped when it is kept only to recognise late votes.
#[derive(Debug)]
pub(super) struct Round {
    /// What the leader itself voted for.
    pub(super) leader_ballot: Ballot,
    pub(super) phase: Phase,
    /// The batch as it was sent to the followers. `None` once the round is compacted.
    pub(super) pre_prepare: Option<Box<PrePrepare>>,
    pub(super) job_digests: Vec<Digest>,
    pub(super) resend_at: Option<Instant>,
    pub(super) resend_count: u32,
    /// By member: the Merkle root that it voted for, and its signature.
    votes: BTreeMap<u8, (Digest, Signature)>,
    /// The outcomes behind each root that differs from the leader's.
    dissenting_outcomes: BTreeMap<Digest, Vec<Outcome>>,
}

/// How a vote compares with the member's earlier one.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum VoteStatus {
    /// The member's first vote.
    New,
    /// The same vote again.
    Repeated,
    Different,
}

impl Round {
    /// A round that collects no votes yet, like a failed one. The caller starts it by setting `phase` and `resend_at`.
    pub(super) fn new(ballot: Ballot, pre_prepare: PrePrepare, digests: Vec<Digest>) -> Self {
        Self {
            leader_ballot: ballot,
            phase: Phase::Failed,
            pre_prepare: Some(Box::new(pre_prepare)),
            job_digests: digests,
            resend_at: None,
            resend_count: 0,
            votes: BTreeMap::new(),
            dissenting_outcomes: BTreeMap::new(),
        }
    }

    /// Drops what is needed only to send the batch or its answer again.
    pub(super) fn compact(&mut self) {
        self.pre_prepare = None;
        self.job_digests = Vec::new();
        self.dissenting_outcomes.clear();
        self.resend_at = None;
        if let Phase::Certified(reply) = &mut self.phase {
            reply.outcomes = Vec::new();
        }
    }

    pub(super) fn classify(&self, commit: &Commit) -> VoteStatus {
        match self.votes.get(&commit.member) {
            None => VoteStatus::New,
            Some((root, _)) if *root == commit.root => VoteStatus::Repeated,
            Some(_) => VoteStatus::Different,
        }
    }

    /// Records a verified vote, the first one of its member.
    pub(super) fn record_vote(
        &mut self,
        member: u8,
        root: Digest,
        signature: Signature,
        outcomes: Vec<Outcome>,
    ) {
        self.votes.entry(member).or_insert((root, signature));
        if root != self.leader_ballot.root && self.pre_prepare.is_some() {
            self.dissenting_outcomes.entry(root).or_insert(outcomes);
        }
    }

    pub(super) fn has_vote(&self, member: u8) -> bool {
        self.votes.contains_key(&member)
    }

    /// Whether every replica, up or not, voted for the same result.
    pub(super) fn is_unanimous(&self, membership: &Membership) -> bool {
        self.votes.len() == usize::from(membership.size())
            && self
                .votes
                .values()
                .all(|(root, _)| *root == self.leader_ballot.root)
    }

    /// Outcomes and votes of the result that has 2f+1 votes that count, if there is one.
    pub(super) fn certified_result(&self, membership: &Membership) -> Option<(Vec<Outcome>, Vec<Vote>)> {
        let root = self.leading_root(membership);
        let votes: Vec<Vote> = self
            .votes
            .iter()
            .filter(|(member, (voted_root, _))| *voted_root == root && membership.counts_vote_of(**member))
            .map(|(member, (_, signature))| Vote {
                member: *member,
                signature: signature.clone(),
            })
            .take(usize::from(membership.quorum()))
            .collect();
        if votes.len() < usize::from(membership.quorum()) {
            return None;
        }

        let outcomes = if root == self.leader_ballot.root {
            self.pre_prepare.as_ref()?.outcomes.clone()
        } else {
            self.dissenting_outcomes.get(&root)?.clone()
        };
        Some((outcomes, votes))
    }

    /// Members whose vote is not among those for the leading result.
    pub(super) fn members_without_matching_vote(&self, membership: &Membership) -> Vec<u8> {
        let root = self.leading_root(membership);
        (0..membership.size())
            .filter(|member| {
                self.votes
                    .get(member)
                    .is_none_or(|(voted_root, _)| *voted_root != root)
            })
            .collect()
    }

    /// The result with the most votes; the leader's own if there is a tie.
    fn leading_root(&self, membership: &Membership) -> Digest {
        let mut counts: BTreeMap<Digest, usize> = BTreeMap::new();
        for (member, (root, _)) in &self.votes {
            *counts.entry(*root).or_default() += usize::from(membership.counts_vote_of(*member));
        }
        counts
            .into_iter()
            .max_by_key(|(root, count)| (*count, *root == self.leader_ballot.root))
            .map_or(self.leader_ballot.root, |(root, _)| root)
    }
}
