//! A PBFT replica's past, current and announced epochs.
//!
//! An announced membership takes effect only once the current members have ordered it like a request (see
//! `reconfiguration.rs`).

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_model::Epoch;

use super::quorum::primary;
use crate::membership::Membership;
use crate::message::pbft::{Reconfig, State};

/// Announced memberships that are remembered; only the newest are of use.
const MAX_ANNOUNCED: usize = 8;

/// What a member may do in an epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReplicaStatus {
    /// Nothing: it was replaced.
    #[default]
    Outsider,
    /// Receive without voting, until it has a state that was certified in this epoch.
    Learner,
    /// Vote.
    Voter,
}

/// The members and the certified state at the end of the last epoch, for members that missed it.
#[derive(Debug)]
pub(super) struct EpochEnd {
    pub(super) membership: Arc<Membership>,
    pub(super) state: State,
}

/// The last, the current and the announced epochs.
#[derive(Debug, Default)]
pub(super) struct Epochs {
    ended: Option<EpochEnd>,
    current: Option<Arc<Membership>>,
    /// Memberships that the control plane announced and that have not been ordered yet.
    announced: BTreeMap<Epoch, Arc<Membership>>,
    replica_status: ReplicaStatus,
    start_sequence: u64,
}

impl Epochs {
    pub(super) const fn previous_epoch_end(&self) -> Option<&EpochEnd> {
        self.ended.as_ref()
    }

    /// The members of the current epoch; none until the control plane announced one.
    pub(super) fn current_membership(&self) -> Option<Arc<Membership>> {
        self.current.clone()
    }

    pub(super) fn current_epoch(&self) -> Option<Epoch> {
        self.current.as_ref().map(|members| members.epoch())
    }

    pub(super) const fn replica_status(&self) -> ReplicaStatus {
        self.replica_status
    }

    /// The sequence number at which the epoch began; nothing at or below it is voted on.
    pub(super) const fn start_sequence(&self) -> u64 {
        self.start_sequence
    }

    pub(super) fn announced(&self, epoch: Epoch) -> Option<Arc<Membership>> {
        self.announced.get(&epoch).cloned()
    }

    pub(super) fn newest_announced(&self) -> Option<Arc<Membership>> {
        self.announced.values().next_back().cloned()
    }

    pub(super) fn announce(&mut self, next: Membership) {
        self.announced
            .entry(next.epoch())
            .or_insert_with(|| Arc::new(next));
        while self.announced.len() > MAX_ANNOUNCED {
            self.announced.pop_first();
        }
    }

    /// Keeps the state with which the current epoch ends.
    pub(super) fn end(&mut self, state: State) {
        if let Some(membership) = self.current_membership() {
            self.ended = Some(EpochEnd { membership, state });
        }
    }

    /// Begins the epoch of `next` above the sequence number `start_sequence`. Returns the members of the epoch before.
    pub(super) fn begin(
        &mut self,
        next: Arc<Membership>,
        replica_status: ReplicaStatus,
        start_sequence: u64,
    ) -> Option<Arc<Membership>> {
        self.announced.retain(|epoch, _| *epoch > next.epoch());
        self.replica_status = replica_status;
        self.start_sequence = start_sequence;
        self.current.replace(next)
    }

    /// A learner has copied a certified state of an epoch that began at `start_sequence`, and votes from now on.
    pub(super) const fn promote_to_voter(&mut self, start_sequence: u64) {
        self.replica_status = ReplicaStatus::Voter;
        self.start_sequence = start_sequence;
    }

    /// The change of members that the primary of `view` should order, if any: to the newest membership that replaces at most f replicas.
    pub(super) fn reconfig_to_propose(&self, membership: &Membership, view: u32) -> Option<Reconfig> {
        let mut newest_first = self.announced.values().rev();
        let next = newest_first.find(|next| replaces_at_most_f(membership, next))?;
        // The primary keeps its role if it stays a member. Otherwise the lowest index that stays takes over.
        let stays = |index: &u8| membership.keeps_replica(next, *index);
        let first_primary = std::iter::once(primary(membership, view))
            .chain(0..membership.size())
            .find(stays)?;
        Some(Reconfig {
            epoch: next.epoch(),
            membership: next.digest(),
            // The primary of view v is replica v mod n.
            view: u32::from(first_primary),
        })
    }

    /// Whether the same change of members was announced here, it replaces at most f of them, and its first primary
    /// stays a member.
    pub(super) fn accepts_reconfig(&self, membership: &Membership, reconfig: &Reconfig) -> bool {
        self.announced.get(&reconfig.epoch).is_some_and(|next| {
            next.digest() == reconfig.membership
                && replaces_at_most_f(membership, next)
                && reconfig.view < u32::from(membership.size())
                && membership.keeps_replica(next, primary(membership, reconfig.view))
        })
    }
}

/// Whether `next` replaces at most f of the replicas of `membership`.
fn replaces_at_most_f(membership: &Membership, next: &Membership) -> bool {
    membership.count_replaced_in(next) <= usize::from(membership.max_faulty())
}
