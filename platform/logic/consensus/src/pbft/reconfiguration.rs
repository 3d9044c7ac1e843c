//! Changes of members (docs/internals/decisions.md).
//!
//! 1. The control plane announces a membership.
//! 2. The members order it like a request. Each votes for it only if it was announced to it too and replaces at most f members.
//! 3. The epoch ends with the batch that executes the change. Once the state there is a stable checkpoint, the next one begins: low
//!    watermark, client table and history stay; the log and all votes are dropped. The state names the epoch and its first view.
//! 4. A new member is a learner. It votes once it has a state that 2f+1 members of the new epoch certified, and only above it.
//!
//! A member that missed the end of an epoch gets the state there from the others ([`Replica::on_past_epoch`]). One that missed more
//! joins like a new member ([`Replica::on_future_epoch`]).

use std::sync::Arc;

use tally_model::{Instant, NodeId};

use super::epochs::{EpochEnd, ReplicaStatus};
use super::future_votes::FutureVotes;
use super::replica::Replica;
use super::statement::{self, scope};
use super::status_limiter::StatusLimiter;
use super::view::View;
use crate::membership::Membership;
use crate::message::Message;
use crate::message::pbft::{Body, State, Status};
use crate::mutant::{self, Mutant};
use crate::replica::{Outgoing, Refusal};

impl Replica {
    /// The control plane announces a membership.
    pub(super) fn on_announcement(&mut self, now: Instant, next: Membership, out: &mut Vec<Outgoing>) {
        let current = match self.epochs.current_membership() {
            Some(current) if self.is_voter() => current,
            _ => {
                self.join(Arc::new(next));
                return;
            }
        };

        // A primary that hangs will not order its own replacement, and its connections stay open. So members that are
        // being replaced count as dead at once, unless there are too many for the change to be accepted.
        if current.count_replaced_in(&next) <= usize::from(current.max_faulty()) {
            for (member, _) in current.other_replicas(self.own_index) {
                if !current.keeps_replica(&next, member) {
                    self.broken_connections.on_replacement(now, member);
                }
            }
        }
        self.epochs.announce(next);

        // The PRE-PREPARE for this reconfiguration may have arrived before this announcement.
        let sequences: Vec<u64> = self
            .log
            .ordered_after(self.log.low_watermark())
            .map(|(sequence, _)| sequence)
            .collect();
        for sequence in sequences {
            self.send_prepare(&current, sequence, out);
        }
        self.execute_committed(&current, out);
    }

    /// Joins an epoch without having been in the last one: as a voter if the set is founded in it, else as a learner.
    fn join(&mut self, next: Arc<Membership>) {
        let is_new_set = next.founding_epoch() == Some(next.epoch());
        let replica_status = if !self.is_member_of(&next) {
            ReplicaStatus::Outsider
        } else if is_new_set || mutant::is(Mutant::ForgottenVotes) {
            ReplicaStatus::Voter
        } else {
            ReplicaStatus::Learner
        };
        // The empty state belongs to the founding epoch, whenever this member joins.
        if self.last_executed() == 0
            && let Some(founded) = next.founding_epoch()
        {
            self.execution.epoch = founded;
        }
        self.begin(next, replica_status);
    }

    fn is_member_of(&self, next: &Membership) -> bool {
        next.replica(self.own_index).is_some_and(|peer| {
            peer.incarnation == self.signer.identity.incarnation
                && &peer.key == self.signer.identity.keys.public_key()
        })
    }

    /// Begins an epoch: drops the votes and timers of the last one.
    fn begin(&mut self, next: Arc<Membership>, replica_status: ReplicaStatus) {
        let epoch_start = self.execution.epoch_start;
        self.signer.derive_session_keys(&next, self.own_index);
        if let Some(previous) = self.epochs.begin(next.clone(), replica_status, epoch_start) {
            self.broken_connections
                .retain(|member| previous.keeps_replica(&next, member));
        }
        self.pending.clear();
        self.replies.clear();
        self.checkpoints.enter_epoch();
        self.view_changes.clear();
        self.future_votes = FutureVotes::default();
        self.status_limiter = StatusLimiter::default();
        self.view_change_timer.enter_epoch();
        self.view = View::entered(self.execution.first_view);
        self.log.restart(epoch_start);
        self.prune_batches();
    }

    /// Whether the last batch of the epoch is ordered; nothing may be ordered after it.
    pub(super) fn is_epoch_ending(&self, membership: &Membership) -> bool {
        let reconfigures = |digest| {
            self.batches
                .get(digest)
                .is_some_and(|batch| batch.reconfig.is_some())
        };
        self.execution.epoch > membership.epoch()
            || self
                .log
                .ordered_after(self.last_executed())
                .any(|(_, entry)| entry.digest().is_some_and(reconfigures))
    }

    /// Enters the next epoch if the state at its beginning is stable. Returns whether it did.
    pub(super) fn enter_next_epoch(&mut self, membership: &Membership, out: &mut Vec<Outgoing>) -> bool {
        let epoch_start = self.execution.epoch_start;
        let has_executed_reconfig = self.execution.epoch > membership.epoch();
        if !has_executed_reconfig || self.last_executed() != epoch_start {
            return false;
        }
        let proof = self
            .checkpoints
            .stable_proof
            .clone()
            .filter(|proof| proof.sequence == epoch_start);
        let (Some(proof), Some(next)) = (proof, self.epochs.announced(self.execution.epoch)) else {
            return false;
        };

        if let Some((_, snapshot)) = self.checkpoints.snapshots.get(&epoch_start) {
            let snapshot = snapshot.clone();
            self.epochs.end(State { proof, snapshot });
        }

        let replica_status = if self.is_member_of(&next) {
            self.replica_status()
        } else {
            ReplicaStatus::Outsider
        };
        self.begin(next.clone(), replica_status);
        // Signed with the new keys, so that new members can verify it.
        self.make_checkpoint_if_due(&next, out);
        true
    }

    /// A message of an earlier epoch. If it is a STATUS, its sender missed the end of that epoch and is sent the state there.
    pub(super) fn on_past_epoch(
        &mut self,
        message: &Message,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let Some(EpochEnd { membership, state }) = self.epochs.previous_epoch_end() else {
            return Err(Refusal::OtherEpoch);
        };
        if message.epoch != membership.epoch() {
            return Err(Refusal::OtherEpoch);
        }
        let Some(status) = status_in(message) else {
            return Err(Refusal::OtherEpoch);
        };
        if status.executed > state.proof.sequence || status.member == self.own_index {
            return Err(Refusal::Stale);
        }
        let statement = statement::status(&scope(membership, message.view), status);
        self.signer
            .check_tag(membership, status.member, &statement, &status.tag)?;
        let to = NodeId::Replica(membership.set(), status.member);
        out.push(self.message_to(membership, to, Body::State(state.clone())));
        Ok(())
    }

    /// A message of a later epoch. If it is a certified state, the epoch has begun elsewhere, and this member joins it; others are
    /// kept.
    pub(super) fn on_future_epoch(
        &mut self,
        now: Instant,
        from: NodeId,
        message: Message,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        if status_in(&message).is_some() {
            return Err(Refusal::OtherEpoch); // It will be sent again.
        }
        let state = state_in(&message);
        let (Some(state), Some(next)) = (state, self.epochs.announced(message.epoch)) else {
            return self.early_messages.push(from, message);
        };

        state.proof.check(&mut self.signer, &next)?;
        self.join(next);
        self.dispatch(now, from, message, out)
    }
}

fn status_in(message: &Message) -> Option<&Status> {
    match &message.body {
        crate::Body::Pbft(body) => match &**body {
            Body::Status(status) => Some(status),
            _ => None,
        },
        _ => None,
    }
}

fn state_in(message: &Message) -> Option<&State> {
    match &message.body {
        crate::Body::Pbft(body) => match &**body {
            Body::State(state) => Some(state),
            _ => None,
        },
        _ => None,
    }
}
