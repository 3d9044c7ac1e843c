//! The members of a replica's epoch, those announced for later epochs, and what the replica may do among them.

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_model::Epoch;

use super::quorum::primary;
use crate::membership::Membership;
use crate::message::pbft::{Reconfig, State};

/// Announced memberships that are remembered; only the newest are of use.
const ANNOUNCED: usize = 8;

/// What a member may do in an epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReplicaStatus {
    /// Nothing: it was replaced.
    #[default]
    Outsider,
    /// Listen, until it has a state that was certified in this epoch.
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
    base: u64,
}

impl Epochs {
    pub(super) const fn ended(&self) -> Option<&EpochEnd> {
        self.ended.as_ref()
    }

    /// The members of the current epoch; none until the control plane announced one.
    pub(super) fn current(&self) -> Option<Arc<Membership>> {
        self.current.clone()
    }

    pub(super) fn number(&self) -> Option<Epoch> {
        self.current.as_ref().map(|members| members.epoch())
    }

    pub(super) const fn replica_status(&self) -> ReplicaStatus {
        self.replica_status
    }

    /// The sequence number at which the epoch began; nothing at or below it is voted on.
    pub(super) const fn base(&self) -> u64 {
        self.base
    }

    pub(super) fn announced(&self, epoch: Epoch) -> Option<Arc<Membership>> {
        self.announced.get(&epoch).cloned()
    }

    pub(super) fn newest_announced(&self) -> Option<Arc<Membership>> {
        self.announced.values().next_back().cloned()
    }

    pub(super) fn announce(&mut self, fresh: Membership) {
        self.announced
            .entry(fresh.epoch())
            .or_insert_with(|| Arc::new(fresh));
        while self.announced.len() > ANNOUNCED {
            self.announced.pop_first();
        }
    }

    /// Keeps the state with which the current epoch ends.
    pub(super) fn end(&mut self, state: State) {
        if let Some(membership) = self.current() {
            self.ended = Some(EpochEnd { membership, state });
        }
    }

    /// Begins the epoch of `fresh` above the sequence number `base`. Returns the members of the epoch before.
    pub(super) fn begin(
        &mut self,
        fresh: Arc<Membership>,
        replica_status: ReplicaStatus,
        base: u64,
    ) -> Option<Arc<Membership>> {
        self.announced.retain(|epoch, _| *epoch > fresh.epoch());
        (self.replica_status, self.base) = (replica_status, base);
        self.current.replace(fresh)
    }

    /// A learner has copied a certified state of an epoch that began at `base`, and votes from now on.
    pub(super) const fn promote(&mut self, base: u64) {
        self.replica_status = ReplicaStatus::Voter;
        self.base = base;
    }

    /// The change of members that the primary of `view` should order, if any: to the newest membership that replaces at most f replicas.
    pub(super) fn proposal(&self, membership: &Membership, view: u32) -> Option<Reconfig> {
        let mut newest_first = self.announced.values().rev();
        let fresh = newest_first.find(|fresh| may_follow(membership, fresh))?;
        let stays = |index: &u8| membership.keeps(fresh, *index);
        let first = std::iter::once(primary(membership, view))
            .chain(0..membership.size())
            .find(stays)?;
        Some(Reconfig {
            epoch: fresh.epoch(),
            membership: fresh.digest(),
            view: u32::from(first),
        })
    }

    /// Whether the same change of members was announced here, and it replaces at most f of them.
    pub(super) fn agrees(&self, membership: &Membership, reconfig: &Reconfig) -> bool {
        self.announced.get(&reconfig.epoch).is_some_and(|fresh| {
            fresh.digest() == reconfig.membership
                && may_follow(membership, fresh)
                && reconfig.view < u32::from(membership.size())
                && membership.keeps(fresh, primary(membership, reconfig.view))
        })
    }
}

/// Whether `fresh` replaces at most f of the replicas of `membership`.
fn may_follow(membership: &Membership, fresh: &Membership) -> bool {
    membership.replaced_in(fresh) <= usize::from(membership.faulty())
}
