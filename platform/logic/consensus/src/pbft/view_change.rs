//! When a VIEW-CHANGE is valid, and which PRE-PREPAREs follow from 2f+1 of them (OSDI'99, section 4.4).
//!
//! A VIEW-CHANGE proves its sender's last stable checkpoint, and lists the batches that the sender prepared after it.

use std::collections::BTreeMap;

use super::statement::view_change;
use crate::digest::Digest;
use crate::membership::Membership;
use crate::message::pbft::{CheckpointProof, NewView, PreparedProof, ViewChange};
use crate::mutant::{self, Mutant};
use crate::replica::Refusal;
use crate::signer::Signer;

impl ViewChange {
    /// Checks the signature, the proof of the checkpoint, and that the prepared certificates are of earlier views and
    /// ascend within `window` above the checkpoint, or above `epoch_start` if there is none. Certificates for which
    /// `has_certificate` is true are not verified again.
    pub(super) fn check(
        &self,
        signer: &mut Signer,
        membership: &Membership,
        epoch_start: u64,
        window: u64,
        has_certificate: impl Fn(&PreparedProof) -> bool,
    ) -> Result<(), Refusal> {
        let low_watermark = self.stable.as_ref().map_or(epoch_start, |proof| proof.sequence);
        let mut previous_sequence = low_watermark;
        for proof in &*self.prepared {
            let is_ascending_in_window =
                previous_sequence < proof.sequence && proof.sequence <= low_watermark.saturating_add(window);
            if !is_ascending_in_window || proof.view >= self.view {
                return Err(Refusal::OutOfBounds);
            }
            previous_sequence = proof.sequence;
        }

        let statement = view_change(membership, self);
        signer.verify_replica(membership, self.member, &statement, &self.signature)?;
        if let Some(proof) = &self.stable {
            proof.check(signer, membership)?;
        }
        self.prepared
            .iter()
            .filter(|proof| !has_certificate(proof))
            .try_for_each(|proof| proof.check(signer, membership))
    }
}

/// What follows from the VIEW-CHANGEs of a new view.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NewViewPlan {
    /// The highest checkpoint among them, from which the view starts.
    pub(super) stable: Option<CheckpointProof>,
    /// The sequence number and batch digest of each PRE-PREPARE that the new primary must send.
    pub(super) orders: Vec<(u64, Digest)>,
}

impl NewViewPlan {
    /// Fills every sequence number from the highest checkpoint to the highest certificate: the batch that was
    /// prepared there in the highest view, or the null request if none was.
    pub(super) fn of(changes: &[ViewChange], null_request_digest: Digest, epoch_start: u64) -> Self {
        let stable = changes
            .iter()
            .filter_map(|change| change.stable.as_ref())
            .max_by_key(|proof| proof.sequence)
            .cloned();
        let low_watermark = stable.as_ref().map_or(epoch_start, |proof| proof.sequence);

        let mut proof_of_highest_view: BTreeMap<u64, &PreparedProof> = BTreeMap::new();
        for proof in changes.iter().flat_map(|change| &*change.prepared) {
            if proof.sequence <= low_watermark {
                continue;
            }
            let best = proof_of_highest_view.entry(proof.sequence).or_insert(proof);
            let is_better = if mutant::is(Mutant::LowestView) {
                proof.view <= best.view
            } else {
                proof.view > best.view
            };
            if is_better {
                *best = proof;
            }
        }

        let highest_prepared = proof_of_highest_view
            .last_key_value()
            .map_or(low_watermark, |(sequence, _)| *sequence);
        let orders = (low_watermark.saturating_add(1)..=highest_prepared)
            .map(|sequence| {
                (
                    sequence,
                    proof_of_highest_view
                        .get(&sequence)
                        .map_or(null_request_digest, |proof| proof.digest),
                )
            })
            .collect();
        Self { stable, orders }
    }
}

/// The last VIEW-CHANGE of every member, this one included.
#[derive(Debug, Default)]
pub(super) struct ViewChanges {
    received: BTreeMap<u8, ViewChange>,
    /// The NEW-VIEW of the current view, for members that missed it.
    pub(super) current_new_view: Option<NewView>,
}

impl ViewChanges {
    pub(super) fn get(&self, member: u8) -> Option<&ViewChange> {
        self.received.get(&member)
    }

    pub(super) fn put(&mut self, change: ViewChange) {
        self.received.insert(change.member, change);
    }

    pub(super) fn clear(&mut self) {
        self.received.clear();
        self.current_new_view = None;
    }

    /// How many members asked for `view` or a later one.
    pub(super) fn count_asking_for_at_least(&self, view: u32) -> usize {
        self.received
            .values()
            .filter(|change| change.view >= view)
            .count()
    }

    /// The VIEW-CHANGEs for exactly `view`.
    pub(super) fn for_view(&self, view: u32) -> Vec<ViewChange> {
        self.received
            .values()
            .filter(|change| change.view == view)
            .cloned()
            .collect()
    }

    /// The smallest requested view above `view`, if `needed` members sent VIEW-CHANGE for views above it.
    pub(super) fn view_to_join(&self, view: u32, needed: u8) -> Option<u32> {
        let later_views: Vec<u32> = self
            .received
            .values()
            .map(|change| change.view)
            .filter(|target| *target > view)
            .collect();
        if mutant::is(Mutant::NoJoin) {
            return None;
        }
        if later_views.len() < usize::from(needed) {
            return None;
        }
        later_views.into_iter().min()
    }
}
