//! Makes checkpoints, and installs states that others certified (OSDI'99, section 4.3).
//!
//! A lagging replica or a learner catches up by installing a proven snapshot.

use super::client_table::ClientId;
use super::epochs::ReplicaStatus;
use super::execution::{Execution, state_digest};
use super::replica::Replica;
use super::statement;
use crate::Signature;
use crate::membership::Membership;
use crate::message::pbft::{Body, Checkpoint, CheckpointProof, State};
use crate::replica::{Outgoing, Refusal};

impl Replica {
    /// Sequence number of the last stable checkpoint; 0 before the first of the epoch.
    pub(super) fn stable_sequence(&self) -> u64 {
        self.checkpoints
            .stable_proof
            .as_ref()
            .map_or(0, |proof| proof.sequence)
    }

    /// Whether a checkpoint is due at the last executed sequence number: at a fixed interval, and where an epoch ends
    /// and the next begins.
    const fn is_checkpoint_due(&self) -> bool {
        let executed = self.last_executed();
        executed > 0
            && (executed.is_multiple_of(self.settings.checkpoint_interval)
                || executed == self.execution.epoch_start)
    }

    /// Takes a checkpoint and broadcasts CHECKPOINT, if one is due.
    pub(super) fn make_checkpoint_if_due(&mut self, membership: &Membership, out: &mut Vec<Outgoing>) {
        let sequence = self.last_executed();
        if !self.is_checkpoint_due() {
            return;
        }

        let snapshot = self.execution.snapshot();
        let digest = state_digest(membership.suite(), &snapshot);
        self.checkpoints.snapshots.insert(sequence, (digest, snapshot));

        let mut vote = Checkpoint {
            sequence,
            member: self.own_index,
            digest,
            signature: Signature::new(),
        };
        if self.is_voter() && self.checkpoints.is_new_vote(&vote) {
            let statement = statement::checkpoint(membership, sequence, self.own_index, digest);
            vote.signature = self.signer.sign(&statement);
            self.broadcast(membership, Body::Checkpoint(vote.clone()), out);
            let proof = self
                .checkpoints
                .record_vote(vote, membership.epoch(), membership.quorum());
            if let Some(proof) = proof {
                self.adopt_checkpoint(proof);
            }
        }

        // The others may have proven this checkpoint before this member reached it.
        if let Some(kept_proof) = self.checkpoints.unreached_proof.clone()
            && kept_proof.sequence == sequence
        {
            self.adopt_checkpoint(kept_proof);
        }
    }

    /// Handles a CHECKPOINT from another member.
    pub(super) fn on_checkpoint(&mut self, membership: &Membership, vote: Checkpoint) -> Result<(), Refusal> {
        if vote.member == self.own_index {
            return Err(Refusal::Misdirected);
        }
        if !self.checkpoints.is_new_vote(&vote) {
            return Ok(());
        }
        let statement = statement::checkpoint(membership, vote.sequence, vote.member, vote.digest);
        self.signer
            .verify_replica(membership, vote.member, &statement, &vote.signature)?;
        let proof = self
            .checkpoints
            .record_vote(vote, membership.epoch(), membership.quorum());
        if let Some(proof) = proof {
            self.adopt_checkpoint(proof);
        }
        Ok(())
    }

    /// Uses a proof that was verified. If this member has executed that far, the log before the checkpoint is dropped; otherwise the
    /// proof is kept until it has, or until it gets the state.
    pub(super) fn adopt_checkpoint(&mut self, proof: CheckpointProof) {
        if !self.checkpoints.is_newer_than_stable(&proof) {
            return;
        }
        if self.last_executed() < proof.sequence {
            let is_older_than_proof = |kept_proof: &CheckpointProof| {
                (kept_proof.sequence, kept_proof.epoch) < (proof.sequence, proof.epoch)
            };
            if self
                .checkpoints
                .unreached_proof
                .as_ref()
                .is_none_or(is_older_than_proof)
            {
                self.checkpoints.unreached_proof = Some(proof);
            }
            return;
        }
        // If this member's state differs from the proven one, it must not make the checkpoint stable: it would then hand
        // out its snapshot with a proof that does not match.
        let own_snapshot = self.checkpoints.snapshots.get(&proof.sequence);
        if own_snapshot.is_some_and(|(digest, _)| *digest != proof.digest) {
            return;
        }
        self.log.raise_low_watermark(proof.sequence);
        self.checkpoints.stabilise(proof);
        self.prune_batches();
    }

    /// Drops the batches that the log no longer names, except the last executed one.
    pub(super) fn prune_batches(&mut self) {
        let mut needed = self.log.digests();
        needed.extend(self.recently_executed.back().map(|executed| executed.digest));
        self.batches.retain(needed);
    }

    /// Handles a STATE: the proof of a checkpoint, with its state if this member lacks that.
    pub(super) fn on_state(
        &mut self,
        membership: &Membership,
        state: State,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let State { proof, snapshot } = state;
        let is_learner = self.replica_status() == ReplicaStatus::Learner && proof.epoch == membership.epoch();
        // A learner may vote only after it has installed a state of this epoch, however far it has executed.
        let needs_state = self.last_executed() < proof.sequence || is_learner;
        if !needs_state && !self.checkpoints.is_newer_than_stable(&proof) {
            return Err(Refusal::Stale);
        }
        proof.check(&mut self.signer, membership)?;
        if snapshot.is_empty() || !needs_state {
            self.adopt_checkpoint(proof);
            return Ok(());
        }

        if state_digest(membership.suite(), &snapshot) != proof.digest {
            return Err(Refusal::Certificate);
        }
        let restored = Execution::restore(&snapshot).ok_or(Refusal::Certificate)?;
        // The state must be at the proven sequence number, and its epoch cannot have begun after that.
        let is_consistent =
            restored.last_executed == proof.sequence && restored.epoch_start <= restored.last_executed;
        // An older state would undo batches or a change of members.
        let goes_back = restored.last_executed < self.last_executed() || restored.epoch < membership.epoch();
        if !is_consistent || goes_back {
            return Err(Refusal::Certificate);
        }

        self.execution = restored;
        self.recently_executed.clear();
        self.view_change_timer.reset_backoff();
        self.reply_to_executed(membership, out);

        self.log.raise_low_watermark(proof.sequence);
        let digest = proof.digest;
        self.checkpoints
            .snapshots
            .insert(proof.sequence, (digest, snapshot));
        self.checkpoints.stabilise(proof);
        if is_learner {
            self.epochs.promote_to_voter(self.execution.epoch_start);
            self.view.skip_to(self.execution.first_view);
        }

        self.prune_batches();
        self.execute_committed(membership, out);
        Ok(())
    }

    /// Answers the pending requests that a restored state has already executed.
    fn reply_to_executed(&mut self, membership: &Membership, out: &mut Vec<Outgoing>) {
        let waiting: Vec<(ClientId, u64)> = self
            .pending
            .iter()
            .map(|request| (request.client(), request.timestamp))
            .collect();
        for (client, timestamp) in waiting {
            if let Some(last) = self.execution.client_table.last_reply(client)
                && last.timestamp >= timestamp
            {
                self.pending.remove_executed(client, last.timestamp);
                self.send_last_reply(membership, client, out);
            }
        }
    }
}
