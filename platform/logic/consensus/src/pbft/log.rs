//! A PBFT replica's message log, with one entry per sequence number.
//!
//! An entry holds the batch that the primary's PRE-PREPARE has assigned to its number, and the PREPAREs and COMMITs for
//! it. The log accepts only numbers between the watermarks, whose distance is L in the PBFT paper (OSDI'99).

use std::collections::VecDeque;
use std::sync::Arc;

use tally_model::Epoch;

use super::by_member::ByMember;
use crate::Signature;
use crate::certificate::Vote;
use crate::digest::Digest;
use crate::message::pbft::{Order, PreparedProof};

/// The state of one sequence number.
#[derive(Debug, Default)]
pub(super) struct Entry {
    /// The PRE-PREPARE accepted in this view.
    pub(super) pre_prepare: Option<Order>,
    /// PREPAREs of this view, the member's own included.
    pub(super) prepares: ByMember<(Digest, Signature)>,
    /// COMMITs of this view, the member's own included.
    pub(super) commits: ByMember<Digest>,
    /// Whether it is prepared in this view.
    pub(super) is_prepared: bool,
    /// What was committed here, in this view or an earlier one.
    pub(super) committed_digest: Option<Digest>,
    /// The prepared certificate of the highest view. It outlives its view: without it a later view could replace what was
    /// committed.
    pub(super) prepared_proof: Option<PreparedProof>,
}

impl Entry {
    /// The digest of the accepted PRE-PREPARE.
    pub(super) fn digest(&self) -> Option<Digest> {
        self.pre_prepare.as_ref().map(|pre_prepare| pre_prepare.digest)
    }

    /// The certificate of 2f PREPAREs of distinct backups, if there is one. A PREPARE of the primary never counts.
    pub(super) fn certificate(
        &self,
        epoch: Epoch,
        view: u32,
        primary: u8,
        prepares_needed: u8,
    ) -> Option<PreparedProof> {
        let pre_prepare = self.pre_prepare.as_ref()?;
        let matching = || {
            self.prepares
                .iter()
                .filter(|(member, (digest, _))| *member != primary && *digest == pre_prepare.digest)
        };
        if matching().count() < usize::from(prepares_needed) {
            return None;
        }

        let prepares = matching()
            .map(|(member, (_, signature))| Vote {
                member,
                signature: signature.clone(),
            })
            .take(usize::from(prepares_needed))
            .collect();
        Some(PreparedProof {
            epoch,
            view,
            sequence: pre_prepare.sequence,
            digest: pre_prepare.digest,
            signature: pre_prepare.signature.clone(),
            prepares,
        })
    }

    /// Ends a view: drops the PRE-PREPARE and the votes, and keeps the prepared certificate and the committed digest.
    fn leave_view(&mut self) {
        self.pre_prepare = None;
        self.prepares.clear();
        self.commits.clear();
        self.is_prepared = false;
    }

    fn clear(&mut self) {
        self.leave_view();
        self.committed_digest = None;
        self.prepared_proof = None;
    }

    /// How many members sent a COMMIT for the accepted PRE-PREPARE.
    pub(super) fn matching_commits(&self) -> usize {
        let digest = self.digest();
        self.commits
            .iter()
            .filter(|(_, vote)| Some(**vote) == digest)
            .count()
    }
}

/// The log: at most L entries above the low watermark, each at its distance from it.
#[derive(Debug)]
pub(super) struct Log {
    low: u64,
    window: u64,
    /// Begins with sequence number `low + 1`; none where no message has come yet.
    entries: VecDeque<Option<Entry>>,
    /// Dropped entries, kept to reuse their allocations.
    spare_entries: Vec<Entry>,
}

impl Log {
    pub(super) const fn new(window: u64) -> Self {
        Self {
            low: 0,
            window,
            entries: VecDeque::new(),
            spare_entries: Vec::new(),
        }
    }

    /// The low watermark (h in OSDI'99).
    pub(super) const fn low_watermark(&self) -> u64 {
        self.low
    }

    /// The high watermark (H in OSDI'99).
    pub(super) const fn high_watermark(&self) -> u64 {
        self.low.saturating_add(self.window)
    }

    /// Whether `sequence` is between the watermarks.
    pub(super) const fn accepts(&self, sequence: u64) -> bool {
        self.low < sequence && sequence <= self.high_watermark()
    }

    /// Index of a sequence number in `entries`; none at and below the low watermark.
    fn index(&self, sequence: u64) -> Option<usize> {
        let distance = sequence.checked_sub(self.low)?.checked_sub(1)?;
        usize::try_from(distance).ok()
    }

    pub(super) fn get(&self, sequence: u64) -> Option<&Entry> {
        self.entries.get(self.index(sequence)?)?.as_ref()
    }

    /// The entry of a sequence number, if there is one.
    pub(super) fn get_mut(&mut self, sequence: u64) -> Option<&mut Entry> {
        let index = self.index(sequence)?;
        self.entries.get_mut(index)?.as_mut()
    }

    /// The entry of a sequence number between the watermarks; the caller checked [`Log::accepts`].
    pub(super) fn entry(&mut self, sequence: u64) -> &mut Entry {
        assert!(self.accepts(sequence), "{sequence} is not between the watermarks");
        let index = (sequence - self.low - 1) as usize;
        if self.entries.len() <= index {
            self.entries.resize_with(index + 1, || None);
        }
        let spare_entries = &mut self.spare_entries;
        self.entries[index].get_or_insert_with(|| spare_entries.pop().unwrap_or_default())
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (u64, &Entry)> {
        self.after(self.low)
    }

    /// Sequence numbers above `after`, ascending.
    pub(super) fn after(&self, after: u64) -> impl DoubleEndedIterator<Item = (u64, &Entry)> {
        let first_index = self.index(after.saturating_add(1)).unwrap_or_default();
        let first_index = first_index.min(self.entries.len());
        let low = self.low;
        self.entries
            .range(first_index..)
            .enumerate()
            .filter_map(move |(offset, entry)| {
                let sequence = low + 1 + (first_index + offset) as u64;
                Some((sequence, entry.as_ref()?))
            })
    }

    /// Sequence numbers above `after` that were ordered in this view, ascending.
    pub(super) fn ordered_after(&self, after: u64) -> impl DoubleEndedIterator<Item = (u64, &Entry)> {
        self.after(after).filter(|(_, entry)| entry.pre_prepare.is_some())
    }

    /// The last sequence number ordered in this view, or the low watermark.
    pub(super) fn last_ordered(&self) -> u64 {
        self.ordered_after(self.low)
            .next_back()
            .map_or(self.low, |(sequence, _)| sequence)
    }

    /// Whether this member has its own certificate for the same sequence number, view and digest. Then the signatures in `proof`
    /// need no check.
    pub(super) fn has_certificate(&self, proof: &PreparedProof) -> bool {
        let own = self
            .get(proof.sequence)
            .and_then(|entry| entry.prepared_proof.as_ref());
        own.is_some_and(|own| (own.view, own.digest) == (proof.view, proof.digest))
    }

    /// Ends an epoch: the next one begins after `epoch_start`.
    pub(super) fn restart(&mut self, epoch_start: u64) {
        self.low = epoch_start;
        self.entries.clear();
    }

    /// Moves the low watermark up and drops everything at and below it.
    pub(super) fn raise_low_watermark(&mut self, stable: u64) {
        while self.low < stable && !self.entries.is_empty() {
            self.low += 1;
            if let Some(mut entry) = self.entries.pop_front().flatten() {
                entry.clear();
                self.spare_entries.push(entry);
            }
        }
        self.low = self.low.max(stable);
    }

    /// Ends a view: drops PRE-PREPAREs and votes, and keeps prepared certificates and committed digests.
    pub(super) fn leave_view(&mut self) {
        for slot in &mut self.entries {
            if let Some(entry) = slot {
                entry.leave_view();
                if entry.prepared_proof.is_none() && entry.committed_digest.is_none() {
                    *slot = None;
                }
            }
        }
    }

    /// The prepared certificates above the low watermark (P in OSDI'99).
    pub(super) fn prepared_proofs(&self) -> Arc<[PreparedProof]> {
        self.iter()
            .filter_map(|(_, entry)| entry.prepared_proof.clone())
            .collect()
    }

    /// All digests in the log, some of them more than once.
    pub(super) fn digests(&self) -> Vec<Digest> {
        self.iter()
            .flat_map(|(_, entry)| {
                [
                    entry.digest(),
                    entry.committed_digest,
                    entry.prepared_proof.as_ref().map(|proof| proof.digest),
                ]
            })
            .flatten()
            .collect()
    }
}
