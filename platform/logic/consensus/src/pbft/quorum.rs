//! How a replica verifies the certificates in other replicas' messages, and how many votes are needed.

use std::collections::BTreeSet;

use super::statement::{checkpoint, pre_prepare, prepare, scope};
use crate::certificate::Vote;
use crate::membership::Membership;
use crate::message::pbft::{CheckpointProof, PreparedProof};
use crate::mutant::{self, Mutant};
use crate::replica::Refusal;
use crate::signer::Signer;
use crate::statement::Statement;

/// The primary of a view: the replicas take turns, in the order of their indexes.
pub(super) fn primary(membership: &Membership, view: u32) -> u8 {
    (view % u32::from(membership.size().max(1))) as u8
}

/// Checks that at least `needed` distinct members signed their statements.
fn check_votes(
    signer: &mut Signer,
    membership: &Membership,
    votes: &[Vote],
    needed: u8,
    statement: impl Fn(u8) -> Statement,
) -> Result<(), Refusal> {
    let distinct_members: BTreeSet<u8> = votes.iter().map(|vote| vote.member).collect();
    if distinct_members.len() != votes.len() || votes.len() < usize::from(needed) {
        return Err(Refusal::Certificate);
    }
    votes.iter().try_for_each(|vote| {
        signer.verify_replica(membership, vote.member, &statement(vote.member), &vote.signature)
    })
}

impl CheckpointProof {
    /// Checks that 2f+1 members of its epoch signed the same state.
    pub(super) fn check(&self, signer: &mut Signer, membership: &Membership) -> Result<(), Refusal> {
        if self.epoch != membership.epoch() {
            return Err(Refusal::OtherEpoch);
        }
        check_votes(signer, membership, &self.votes, membership.quorum(), |member| {
            checkpoint(membership, self.sequence, member, self.digest)
        })
    }
}

impl PreparedProof {
    /// Checks that the view's primary ordered the batch, and that 2f distinct backups prepared the same.
    pub(super) fn check(&self, signer: &mut Signer, membership: &Membership) -> Result<(), Refusal> {
        if self.epoch != membership.epoch() {
            return Err(Refusal::OtherEpoch);
        }
        let scope = scope(membership, self.view);
        let primary = primary(membership, self.view);
        if self.prepares.iter().any(|vote| vote.member == primary) {
            return Err(Refusal::Certificate);
        }
        let pre_prepare_statement = pre_prepare(&scope, self.sequence, primary, self.digest);
        signer.verify_replica(membership, primary, &pre_prepare_statement, &self.signature)?;
        let needed = 2 * membership.max_faulty();
        check_votes(signer, membership, &self.prepares, needed, |member| {
            prepare(&scope, self.sequence, member, self.digest)
        })
    }
}

/// PREPAREs of backups that are needed beside the primary's PRE-PREPARE: 2f.
pub(super) fn prepares_needed(membership: &Membership) -> u8 {
    if mutant::is(Mutant::CommitUnprepared) {
        return 0;
    }
    let needed = 2 * membership.max_faulty();
    if mutant::is(Mutant::PrimaryPrepares) {
        return needed - 1;
    }
    needed
}

/// COMMITs that are needed to execute: 2f+1.
pub(super) fn commits_needed(membership: &Membership) -> usize {
    if mutant::is(Mutant::DecideEarly) {
        return usize::from(membership.weak_quorum());
    }
    usize::from(membership.quorum())
}
