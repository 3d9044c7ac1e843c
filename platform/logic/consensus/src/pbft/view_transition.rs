//! PBFT's view change, which replaces the primary (Castro and Liskov, OSDI'99, section 4.4).
//!
//! A replica that gives up on the primary broadcasts VIEW-CHANGE, with proofs of the batches that it has prepared. The
//! next primary collects 2f+1 of these and broadcasts NEW-VIEW, which gives those batches the same sequence numbers
//! again. Gaps are filled with the null request.

use tally_model::NodeId;

use super::epochs::ReplicaStatus;
use super::quorum::primary;
use super::replica::Replica;
use super::statement::{self, scope};
use super::view::View;
use super::view_change::NewViewPlan;
use crate::Signature;
use crate::digest::Digest;
use crate::membership::Membership;
use crate::message::pbft::{Batch, Body, NewView, Order, PreparedProof, ViewChange};
use crate::replica::{Outgoing, Refusal};

impl Replica {
    fn null_digest(membership: &Membership) -> Digest {
        Batch::default().digest(membership.suite(), &[])
    }

    /// The next view whose primary has an unbroken connection.
    pub(super) fn next_view(&self, membership: &Membership) -> u32 {
        let next = self.view().saturating_add(1);
        (next..next.saturating_add(u32::from(membership.size())))
            .find(|view| !self.broken_connections.contains(primary(membership, *view)))
            .unwrap_or(next)
    }

    /// Stops taking part in the current view and sends VIEW-CHANGE for `target_view`.
    pub(super) fn start_view_change(
        &mut self,
        membership: &Membership,
        target_view: u32,
        out: &mut Vec<Outgoing>,
    ) {
        if !self.is_voter() || !self.view.may_change_to(target_view) {
            return;
        }

        self.view = View::awaited(target_view);
        self.view_changes.current_new_view = None;
        self.view_change_timer.stop();

        let mut change = ViewChange {
            view: target_view,
            member: self.own_index,
            stable: self.checkpoints.stable_proof.clone(),
            prepared: self.log.prepared_proofs(),
            signature: Signature::new(),
        };
        change.signature = self.signer.sign(&statement::view_change(membership, &change));
        self.view_changes.put(change.clone());

        self.broadcast(membership, Body::ViewChange(change), out);
        self.send_new_view(membership, out);
    }

    /// Handles a VIEW-CHANGE from another member.
    pub(super) fn on_view_change(
        &mut self,
        membership: &Membership,
        from: NodeId,
        change: ViewChange,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        if !self.is_voter() || change.member == self.own_index {
            return Err(Refusal::Misdirected);
        }
        if !self.view.has_yet_to_enter(change.view) {
            // The sender missed the NEW-VIEW of a view that has begun.
            if let Some(new_view) = &self.view_changes.current_new_view {
                out.push(self.message_to(membership, from, Body::NewView(new_view.clone())));
            }
            return Err(Refusal::OtherView);
        }
        if let Some(known) = self.view_changes.get(change.member)
            && known.view >= change.view
        {
            // Only the latest VIEW-CHANGE of a member counts. A retransmission of it is not an error.
            return if *known == change {
                Ok(())
            } else {
                Err(Refusal::Stale)
            };
        }

        let epoch_start = self.epochs.start_sequence();
        // A backup need not verify proofs for which its own log has a certificate. The new primary verifies them all,
        // because it puts this message into its NEW-VIEW, which others reject if a signature is invalid.
        let is_new_primary = primary(membership, change.view) == self.own_index;
        let has_certificate = |proof: &PreparedProof| !is_new_primary && self.log.has_certificate(proof);
        change.check(
            &mut self.signer,
            membership,
            epoch_start,
            self.settings.window,
            has_certificate,
        )?;
        self.view_changes.put(change);

        // If f+1 members have left the view, at least one is correct, so this member follows without waiting for its
        // timer.
        if let Some(target_view) = self
            .view_changes
            .view_to_join(self.view(), membership.weak_quorum())
        {
            self.start_view_change(membership, target_view, out);
        }
        self.send_new_view(membership, out);
        Ok(())
    }

    /// If this member is the primary of the next view, it begins the view once 2f+1 members sent VIEW-CHANGE for it.
    fn send_new_view(&mut self, membership: &Membership, out: &mut Vec<Outgoing>) {
        if !self.is_changing_view() || !self.is_primary(membership) {
            return;
        }
        let changes = self.view_changes.for_view(self.view());
        if changes.len() < usize::from(membership.quorum()) {
            return;
        }

        let plan = NewViewPlan::of(
            &changes,
            Self::null_digest(membership),
            self.epochs.start_sequence(),
        );
        let scope = scope(membership, self.view());
        let orders: Vec<Order> = plan
            .orders
            .iter()
            .map(|(sequence, digest)| Order {
                sequence: *sequence,
                digest: *digest,
                signature: self.signer.sign(&statement::pre_prepare(
                    &scope,
                    *sequence,
                    self.own_index,
                    *digest,
                )),
            })
            .collect();

        let mut new_view = NewView {
            changes,
            orders,
            signature: Signature::new(),
        };
        new_view.signature = self.signer.sign(&statement::new_view(
            membership,
            self.view(),
            self.own_index,
            &new_view,
        ));

        self.broadcast(membership, Body::NewView(new_view.clone()), out);
        self.enter_view(membership, self.view(), new_view, &plan, out);
    }

    /// Handles a NEW-VIEW from a primary. Accepted only if its PRE-PREPAREs follow from the VIEW-CHANGEs in it.
    pub(super) fn on_new_view(
        &mut self,
        membership: &Membership,
        view: u32,
        new_view: NewView,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        if !self.view.has_yet_to_enter(view) {
            return Err(Refusal::OtherView);
        }
        if self.replica_status() == ReplicaStatus::Learner || primary(membership, view) == self.own_index {
            return Err(Refusal::Misdirected);
        }

        let primary = primary(membership, view);
        let statement = statement::new_view(membership, view, primary, &new_view);
        self.signer
            .verify_replica(membership, primary, &statement, &new_view.signature)?;
        self.check_view_changes(membership, view, &new_view.changes)?;

        let plan = NewViewPlan::of(
            &new_view.changes,
            Self::null_digest(membership),
            self.epochs.start_sequence(),
        );
        let orders = new_view
            .orders
            .iter()
            .map(|pre_prepare| (pre_prepare.sequence, pre_prepare.digest));
        if !orders.eq(plan.orders.iter().copied()) {
            return Err(Refusal::Conflict);
        }
        let scope = scope(membership, view);
        for pre_prepare in &new_view.orders {
            let statement = statement::pre_prepare(&scope, pre_prepare.sequence, primary, pre_prepare.digest);
            self.signer
                .verify_replica(membership, primary, &statement, &pre_prepare.signature)?;
        }

        self.enter_view(membership, view, new_view, &plan, out);
        Ok(())
    }

    /// Checks that `changes` are valid VIEW-CHANGEs for `view`, from a quorum of distinct members.
    fn check_view_changes(
        &mut self,
        membership: &Membership,
        view: u32,
        changes: &[ViewChange],
    ) -> Result<(), Refusal> {
        let mut members: Vec<u8> = changes.iter().map(|change| change.member).collect();
        members.sort_unstable();
        members.dedup();
        let has_duplicates = members.len() != changes.len();
        if has_duplicates
            || members.len() < usize::from(membership.quorum())
            || changes.iter().any(|change| change.view != view)
        {
            return Err(Refusal::Certificate);
        }

        let epoch_start = self.epochs.start_sequence();
        for change in changes {
            // A stored VIEW-CHANGE is our own, or was checked when it arrived.
            if self.view_changes.get(change.member) != Some(change) {
                let has_certificate = |proof: &PreparedProof| self.log.has_certificate(proof);
                change.check(
                    &mut self.signer,
                    membership,
                    epoch_start,
                    self.settings.window,
                    has_certificate,
                )?;
            }
        }
        Ok(())
    }

    /// Enters a view: puts the PRE-PREPAREs of its NEW-VIEW (the set O in the paper) into the log and prepares all of them again.
    fn enter_view(
        &mut self,
        membership: &Membership,
        view: u32,
        new_view: NewView,
        plan: &NewViewPlan,
        out: &mut Vec<Outgoing>,
    ) {
        let missed_view_change = !self.is_changing_view();
        self.view = View::entered(view);
        self.view_change_timer.stop();
        if let Some(proof) = &plan.stable {
            self.adopt_checkpoint(proof.clone());
            // Everything up to this checkpoint is certified. If this member lacks part of it, it gets the state itself.
            self.log.raise_low_watermark(proof.sequence);
        }

        self.log.leave_view();
        self.batches
            .insert(Self::null_digest(membership), Batch::default(), Vec::new());
        for pre_prepare in &new_view.orders {
            if self.log.accepts(pre_prepare.sequence) {
                self.log.entry(pre_prepare.sequence).pre_prepare = Some(pre_prepare.clone());
            }
        }
        let mut needed_batches = self.log.digests();
        needed_batches.push(Self::null_digest(membership));
        self.batches.retain(needed_batches);

        let sequences = new_view
            .orders
            .iter()
            .map(|pre_prepare| pre_prepare.sequence)
            .collect::<Vec<_>>();
        self.view_changes.current_new_view = Some(new_view);
        for sequence in sequences {
            if self.log.accepts(sequence) {
                self.send_prepare(membership, sequence, out);
                self.advance_phase(membership, sequence, out);
            }
        }
        self.make_checkpoint_if_due(membership, out);

        // A member that missed the view change has probably missed more.
        if missed_view_change
            || !self.missing_batches().is_empty()
            || self.checkpoints.unreached_proof.is_some()
        {
            self.send_status(membership, out);
        }
        self.replay_future_votes(membership, out);
    }
}
