//! PBFT's normal case, in which the primary works (Castro and Liskov, OSDI'99, section 4.2).
//!
//! The primary orders a batch in a PRE-PREPARE, and the backups confirm that with a PREPARE. With 2f matching PREPAREs
//! a replica is prepared and sends COMMIT. With 2f+1 COMMITs it executes the batch, after all earlier ones.

use super::client_table::Freshness;
use super::quorum::{commits_needed, prepares_needed, primary};
use super::replica::Replica;
use super::statement::{self, scope};
use crate::membership::Membership;
use crate::message::pbft::{Batch, Body, Commit, Order, PrePrepare, Prepare, Request};
use crate::replica::{Outgoing, Refusal};

impl Replica {
    /// The primary assigns sequence numbers to pending requests, while the pipeline and the window allow it.
    pub(super) fn send_pre_prepares(&mut self, membership: &Membership, out: &mut Vec<Outgoing>) {
        if self.is_changing_view() || !self.is_voter() || !self.is_primary(membership) {
            return;
        }

        while !self.is_epoch_ending(membership) {
            let sequence = self.log.last_ordered() + 1;
            let in_flight = sequence.saturating_sub(1).saturating_sub(self.last_executed());
            if !self.log.accepts(sequence) || in_flight >= self.settings.max_batches_in_flight {
                return;
            }

            let (batch, request_digests) = match self.epochs.reconfig_to_propose(membership, self.view()) {
                Some(reconfig) => {
                    let change = Batch {
                        requests: Vec::new(),
                        reconfig: Some(reconfig),
                    };
                    (change, Vec::new())
                }
                None if self.pending.is_empty() => return,
                None => self.pending.next_batch(|request| self.is_in_flight(request)),
            };
            // Every pending request is already in flight.
            if batch == Batch::default() {
                return;
            }

            let scope = scope(membership, self.view());
            let digest = batch.digest(scope.suite, &request_digests);
            let statement = statement::pre_prepare(&scope, sequence, self.own_index, digest);
            let signature = self.signer.sign(&statement);
            self.log.entry(sequence).pre_prepare = Some(Order {
                sequence,
                digest,
                signature: signature.clone(),
            });
            self.batches.insert(digest, batch.clone(), request_digests);

            let pre_prepare = PrePrepare {
                sequence,
                batch,
                signature,
            };
            self.broadcast(membership, Body::PrePrepare(pre_prepare), out);
            self.advance_phase(membership, sequence, out);
        }
    }

    /// Whether a request is ordered in this view and not executed.
    fn is_in_flight(&self, request: &Request) -> bool {
        self.log
            .ordered_after(self.last_executed())
            .filter_map(|(_, entry)| self.batches.get(entry.digest()?))
            .flat_map(|batch| &batch.requests)
            .any(|known| (known.client(), known.timestamp) == (request.client(), request.timestamp))
    }

    /// Handles a PRE-PREPARE from the primary, possibly forwarded by another member.
    pub(super) fn on_pre_prepare(
        &mut self,
        membership: &Membership,
        pre_prepare: PrePrepare,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let PrePrepare {
            sequence,
            batch,
            signature,
        } = pre_prepare;
        if !self.log.accepts(sequence) {
            return Err(Refusal::OutOfBounds);
        }
        if self.is_primary(membership) {
            return Err(Refusal::Misdirected);
        }

        let scope = scope(membership, self.view());
        let request_digests = self.pending.request_digests(&batch, scope.suite);
        let digest = batch.digest(scope.suite, &request_digests);
        if let Some(known) = self.log.get(sequence).and_then(|entry| entry.digest()) {
            if known != digest {
                return Err(Refusal::Conflict);
            }
            // A NEW-VIEW names batches by digest only, so this one may have been missing. The digest matches; no signature is needed.
            self.batches.insert(digest, batch, request_digests);
            self.send_prepare(membership, sequence, out);
            self.advance_phase(membership, sequence, out);
            return Ok(());
        }

        batch.check_bounds(&scope)?;
        let primary = primary(membership, self.view());
        let statement = statement::pre_prepare(&scope, sequence, primary, digest);
        self.signer
            .verify_replica(membership, primary, &statement, &signature)?;
        for (request, digests) in batch.requests.iter().zip(&request_digests) {
            // A pending request was verified when it arrived.
            if self.pending.get(request.client()) != Some(request) {
                self.verify_request(membership, request, digests)?;
            }
        }

        // The requests become pending here too, so that they outlive this view if its primary fails.
        for (request, digests) in batch.requests.iter().zip(&request_digests) {
            let table = &self.execution.client_table;
            let is_new = table.freshness(request.client(), request.timestamp) == Freshness::New;
            if is_new && self.pending.is_new(request) {
                self.pending.put(request.clone(), digests.clone());
            }
        }
        self.batches.insert(digest, batch, request_digests);
        self.log.entry(sequence).pre_prepare = Some(Order {
            sequence,
            digest,
            signature,
        });

        self.send_prepare(membership, sequence, out);
        self.advance_phase(membership, sequence, out);
        Ok(())
    }

    /// Sends PREPARE for an accepted PRE-PREPARE, once, if its batch is here.
    pub(super) fn send_prepare(&mut self, membership: &Membership, sequence: u64, out: &mut Vec<Outgoing>) {
        // During a view change the log still has the PRE-PREPAREs of the last view.
        if self.is_changing_view()
            || !self.is_voter()
            || self.is_primary(membership)
            || !self.log.accepts(sequence)
        {
            return;
        }

        let Some(digest) = self.log.get(sequence).and_then(|entry| entry.digest()) else {
            return;
        };
        let has_voted = self
            .log
            .get(sequence)
            .is_some_and(|entry| entry.prepares.get(self.own_index).is_some());
        let Some(batch) = self.batches.get(digest) else {
            return;
        };
        // A change of members gets a vote only if the control plane announced it to this member too.
        let agrees = batch
            .reconfig
            .is_none_or(|change| self.epochs.accepts_reconfig(membership, &change));
        if has_voted || !agrees {
            return;
        }

        let scope = scope(membership, self.view());
        let statement = statement::prepare(&scope, sequence, self.own_index, digest);
        let signature = self.signer.sign(&statement);
        let me = self.own_index;
        self.log
            .entry(sequence)
            .prepares
            .insert(me, (digest, signature.clone()));

        let vote = Prepare {
            sequence,
            member: me,
            digest,
            signature,
        };
        self.broadcast(membership, Body::Prepare(vote), out);
    }

    /// Handles a PREPARE from a backup.
    pub(super) fn on_prepare(
        &mut self,
        membership: &Membership,
        vote: Prepare,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let Prepare {
            sequence,
            member,
            digest,
            signature,
        } = vote;
        if !self.log.accepts(sequence) {
            return Err(Refusal::OutOfBounds);
        }
        if member == self.own_index || member == primary(membership, self.view()) {
            return Err(Refusal::Misdirected);
        }
        if let Some(entry) = self.log.get(sequence) {
            match entry.prepares.get(member) {
                Some((known, _)) if *known != digest => return Err(Refusal::DoubleVote),
                Some(_) => return Ok(()),
                // There are enough votes already, so this signature is not worth verifying.
                None if entry.is_prepared => return Ok(()),
                None => {}
            }
        }

        let scope = scope(membership, self.view());
        let statement = statement::prepare(&scope, sequence, member, digest);
        self.signer
            .verify_replica(membership, member, &statement, &signature)?;

        self.log
            .entry(sequence)
            .prepares
            .insert(member, (digest, signature));
        self.advance_phase(membership, sequence, out);
        Ok(())
    }

    /// Handles a COMMIT from a member.
    pub(super) fn on_commit(
        &mut self,
        membership: &Membership,
        vote: Commit,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let Commit {
            sequence,
            member,
            digest,
            tag,
        } = vote;
        if !self.log.accepts(sequence) {
            return Err(Refusal::OutOfBounds);
        }
        if member == self.own_index {
            return Err(Refusal::Misdirected);
        }
        if let Some(entry) = self.log.get(sequence) {
            match entry.commits.get(member) {
                Some(known) if *known != digest => return Err(Refusal::DoubleVote),
                Some(_) => return Ok(()),
                // There are enough votes already, so this one is not worth verifying.
                None if entry.committed_digest.is_some() => return Ok(()),
                None => {}
            }
        }

        let scope = scope(membership, self.view());
        let statement = statement::commit(&scope, sequence, member, digest);
        self.signer.check_tag(membership, member, &statement, &tag)?;

        self.log.entry(sequence).commits.insert(member, digest);
        self.advance_phase(membership, sequence, out);
        Ok(())
    }

    /// Marks a sequence number as prepared and as committed once it has the votes, and executes what is committed.
    pub(super) fn advance_phase(&mut self, membership: &Membership, sequence: u64, out: &mut Vec<Outgoing>) {
        let epoch = membership.epoch();
        let view = self.view();
        let me = self.own_index;
        let primary = primary(membership, view);
        let is_voter = self.is_voter();
        let Some(entry) = self.log.get_mut(sequence) else {
            return;
        };
        let Some(digest) = entry.digest() else {
            return;
        };

        if !entry.is_prepared
            && self.batches.get(digest).is_some()
            && let Some(proof) = entry.certificate(epoch, view, primary, prepares_needed(membership))
        {
            entry.is_prepared = true;
            entry.prepared_proof = Some(proof);
            if is_voter {
                entry.commits.insert(me, digest);
                self.send_commit(membership, sequence, out);
            }
        }

        let entry = self.log.entry(sequence);
        if entry.is_prepared && entry.matching_commits() >= commits_needed(membership) {
            entry.committed_digest = Some(digest);
            self.execute_committed(membership, out);
        }
    }

    /// Sends this member's COMMIT to every other member, each with a MAC for it.
    pub(super) fn send_commit(&mut self, membership: &Membership, sequence: u64, out: &mut Vec<Outgoing>) {
        for (member, to) in membership.other_replicas(self.own_index) {
            if let Some(vote) = self.own_commit(membership, sequence, member) {
                out.push(self.message_to(membership, to, vote));
            }
        }
    }

    /// This member's COMMIT for `to`, if it committed in this view.
    pub(super) fn own_commit(&mut self, membership: &Membership, sequence: u64, to: u8) -> Option<Body> {
        let digest = *self.log.get(sequence)?.commits.get(self.own_index)?;
        let scope = scope(membership, self.view());
        let statement = statement::commit(&scope, sequence, self.own_index, digest);
        Some(Body::Commit(Commit {
            sequence,
            member: self.own_index,
            digest,
            tag: self.signer.authenticate_for(to, &statement),
        }))
    }

    /// Executes what is committed, in order and without gaps.
    pub(super) fn execute_committed(&mut self, membership: &Membership, out: &mut Vec<Outgoing>) {
        loop {
            let next = self.last_executed() + 1;
            let Some(digest) = self.log.get(next).and_then(|entry| entry.committed_digest) else {
                return;
            };
            let Some(stored) = self.batches.stored(digest) else {
                return;
            };
            if self.execution.epoch > membership.epoch() {
                return; // The epoch's last batch has already been executed.
            }

            let executed_batch = self.execution.apply(membership.suite(), digest, &stored);
            self.view_change_timer.reset_backoff();
            for (client, timestamp) in &executed_batch.requests {
                self.pending.remove_executed(*client, *timestamp);
                self.send_last_reply(membership, *client, out);
            }
            // This also drops the requests that were skipped as repeated or stale.
            self.pending.remove_batch(&stored.batch);

            self.recently_executed.push_back(executed_batch);
            while self.recently_executed.len() as u64 > self.settings.window {
                self.recently_executed.pop_front();
            }
            self.make_checkpoint_if_due(membership, out);
        }
    }
}
