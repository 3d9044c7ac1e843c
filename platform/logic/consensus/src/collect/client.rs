//! The worker's side of the `collect` protocol: proposes batches of jobs to the leader, verifies the votes in its
//! replies, and reports replicas that are silent or faulty.
//!
//! The control plane replaces a replica that is reported as a suspect. That begins a new epoch, in which unanswered
//! batches are proposed again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tally_model::{Deadline, FaultType, Instant, MissedMessage, NodeId, SetRecord};

use super::early::EarlyMessages;
use super::flight::InFlightBatch;
use super::quorum_timeout::QuorumTimeout;
use super::{SLOTS, Signer, is_newer_membership, message_in_epoch, resend_interval};
use crate::Signature;
use crate::client::{Client, ClientEvent};
use crate::membership::{Membership, MembershipError};
use crate::message::{Body, Health, Item, Message, NoQuorum, Propose, Reply, take_batch};
use crate::replica::{MemberIdentity, Outgoing, Refusal, Refusals, SignatureCounts};

/// The worker's client of a `collect` set.
#[derive(Debug)]
pub(crate) struct CollectClient {
    signer: Signer,
    membership: Option<Arc<Membership>>,
    /// Jobs that wait for a free slot.
    waiting: VecDeque<Item>,
    /// The proposed batches without a certificate, by slot.
    in_flight: BTreeMap<u8, InFlightBatch>,
    /// The number of the last proposal. PBFT calls this counter a timestamp.
    timestamp: u64,
    quorum_timer: QuorumTimeout,
    /// For each reported member: its incarnation, and when it was last reported.
    suspected: BTreeMap<NodeId, (u32, Instant)>,
    /// Members that the leader reported as silent, and since when.
    silent_since: BTreeMap<u8, Instant>,
    /// Number of the leader's last health report.
    last_health_number: u64,
    /// Whether all members voted according to that report.
    all_voted: Option<bool>,
    /// Messages of an epoch whose membership has not arrived yet.
    early: EarlyMessages,
    refused: Refusals,
}

impl CollectClient {
    pub(crate) fn new(identity: MemberIdentity) -> Self {
        Self {
            quorum_timer: QuorumTimeout::new(identity.config.timing.quorum_timeout),
            signer: Signer::new(identity),
            membership: None,
            waiting: VecDeque::new(),
            in_flight: BTreeMap::new(),
            timestamp: 0,
            suspected: BTreeMap::new(),
            silent_since: BTreeMap::new(),
            last_health_number: 0,
            all_voted: None,
            early: EarlyMessages::default(),
            refused: Refusals::new(),
        }
    }

    /// Proposes waiting jobs while a slot is free.
    fn send_waiting(&mut self, now: Instant, out: &mut Vec<ClientEvent>) {
        let Some(membership) = self.membership.clone() else {
            return;
        };
        for slot in 0..SLOTS {
            if self.waiting.is_empty() {
                return;
            }
            if self.in_flight.contains_key(&slot) {
                continue;
            }

            let items = take_batch(&mut self.waiting);
            self.timestamp += 1;
            let mut propose = Propose {
                slot,
                timestamp: self.timestamp,
                items,
                signature: Signature::new(),
            };
            let digests = propose.digests(membership.suite());
            let statement = propose.statement(&membership.scope, &digests);
            propose.signature = self.signer.sign(&statement);

            out.push(to_leader(&membership, &propose));
            let batch = InFlightBatch {
                propose,
                job_digests: digests,
                proposed_at: now,
                resend_at: now + resend_interval(self.quorum_timer.timeout()),
                suspect_at: Some(now + self.quorum_timer.timeout()),
            };
            self.in_flight.insert(slot, batch);
        }
    }

    /// Puts the jobs in flight back at the front of the queue, oldest first, so that they are proposed again.
    fn requeue_in_flight(&mut self) {
        let mut in_flight: Vec<InFlightBatch> = std::mem::take(&mut self.in_flight).into_values().collect();
        in_flight.sort_by_key(|batch| batch.propose.timestamp);
        for batch in in_flight.into_iter().rev() {
            for item in batch.propose.items.into_iter().rev() {
                self.waiting.push_front(item);
            }
        }
    }

    fn dispatch(
        &mut self,
        now: Instant,
        message: Message,
        out: &mut Vec<ClientEvent>,
    ) -> Result<(), Refusal> {
        let membership = self.membership.clone().ok_or(Refusal::Unconfigured)?;
        if message.view != membership.scope.view {
            return Err(Refusal::OtherView);
        }
        match message.body {
            Body::Reply(reply) => self.on_reply(&membership, now, reply, out),
            Body::NoQuorum(report) => self.on_no_quorum(&membership, now, &report, out),
            Body::Health(health) => self.on_health(&membership, now, &health, out),
            Body::Propose(_) | Body::PrePrepare(_) | Body::Commit(_) | Body::Pbft(_) => {
                Err(Refusal::Misdirected)
            }
        }
    }

    fn on_reply(
        &mut self,
        membership: &Membership,
        now: Instant,
        reply: Reply,
        out: &mut Vec<ClientEvent>,
    ) -> Result<(), Refusal> {
        let slot = reply.slot;
        let batch = self
            .in_flight
            .get(&slot)
            .filter(|batch| batch.propose.timestamp == reply.timestamp)
            .ok_or(Refusal::Stale)?;

        let effort = &mut self.signer.signature_counts;
        // The votes carry their own signatures. The leader's signature is needed only to prove that it sent an invalid
        // certificate.
        let certified = batch.certify(reply.clone(), membership, |statement, vote, key| {
            effort.verified += 1;
            key.verify(statement, &vote.signature)
        });
        let certified = match certified {
            Ok(certified) => certified,
            Err(error) => {
                let leader = membership.leader();
                let statement = reply.statement(&membership.scope, leader);
                self.signer
                    .verify_replica(membership, leader, &statement, &reply.signature)?;
                out.push(ClientEvent::Refused(error));
                self.suspect(membership, now, leader, &error.to_string(), out);
                return Err(Refusal::Certificate);
            }
        };

        let Some(batch) = self.in_flight.remove(&slot) else {
            return Ok(());
        };
        self.quorum_timer.on_certified(now.since(batch.proposed_at));
        let results = certified.outcomes.into_iter().zip(certified.certificates);
        for (item, (outcome, certificate)) in batch.propose.items.into_iter().zip(results) {
            out.push(ClientEvent::Certified {
                job: item.job,
                outcome,
                certificate,
                votes: certified.vote_count,
                members: membership.size(),
            });
        }

        self.send_waiting(now, out);
        Ok(())
    }

    /// The leader reports that a batch has no quorum.
    fn on_no_quorum(
        &mut self,
        membership: &Membership,
        now: Instant,
        report: &NoQuorum,
        out: &mut Vec<ClientEvent>,
    ) -> Result<(), Refusal> {
        let timeout = self.quorum_timer.timeout();
        let leader = membership.leader();
        let batch = self.in_flight.get_mut(&report.slot);
        let batch = batch
            .filter(|batch| batch.propose.timestamp == report.timestamp)
            .ok_or(Refusal::Stale)?;
        let statement = report.statement(&membership.scope, leader);
        self.signer
            .verify_replica(membership, leader, &statement, &report.signature)?;

        // A report that comes before the followers' time to vote has run out is no evidence against them.
        if !self.quorum_timer.has_waited_for_votes(batch.proposed_at, now) {
            return Ok(());
        }
        // The leader is alive, so it gets more time while the missing members are replaced.
        batch.resend_at = now + timeout;
        batch.suspect_at = Some(now + timeout * 2);
        self.quorum_timer.on_timeout();

        for member in &report.missing {
            self.suspect(membership, now, *member, MissedMessage::Vote.reason(), out);
        }
        // A faulty leader could blame its followers for ever, so repeated failures make it a suspect too.
        let leader_identity = membership.replica(leader).map(|peer| (leader, peer.incarnation));
        if leader_identity.is_some_and(|leader_identity| {
            self.quorum_timer
                .record_no_quorum(leader_identity, membership.epoch())
        }) {
            let reason = MissedMessage::Quorum.reason();
            self.suspect(membership, now, leader, reason, out);
        }
        Ok(())
    }

    /// The leader reports which members are silent.
    fn on_health(
        &mut self,
        membership: &Membership,
        now: Instant,
        health: &Health,
        out: &mut Vec<ClientEvent>,
    ) -> Result<(), Refusal> {
        if health.number <= self.last_health_number {
            return Err(Refusal::Stale);
        }
        let statement = health.statement(&membership.scope, membership.leader());
        self.signer
            .verify_replica(membership, membership.leader(), &statement, &health.signature)?;

        let all_voted = health.silent.is_empty();
        let members = membership.size();
        if self.all_voted != Some(all_voted) {
            out.push(if all_voted {
                ClientEvent::Full { members }
            } else {
                ClientEvent::Degraded {
                    voting: members.saturating_sub(health.silent.len() as u8),
                    members,
                }
            });
        }
        self.last_health_number = health.number;
        self.all_voted = Some(all_voted);

        self.silent_since
            .retain(|member, _| health.silent.contains(member));
        for member in &health.silent {
            let since = *self.silent_since.entry(*member).or_insert(now);
            // The leader has waited for the base timeout only, so the worker's backoff is added here.
            if now.since(since) >= self.quorum_timer.extra_time() {
                self.quorum_timer.on_timeout();
                let reason = MissedMessage::VoteWhileOthersVote.reason();
                self.suspect(membership, now, *member, reason, out);
            }
        }
        Ok(())
    }

    /// Reports a member once, and again after a long while, in case the first report was lost.
    fn suspect(
        &mut self,
        membership: &Membership,
        now: Instant,
        member: u8,
        reason: &str,
        out: &mut Vec<ClientEvent>,
    ) {
        let Some(peer) = membership.replica(member) else {
            return;
        };
        let node = NodeId::Replica(membership.set(), member);
        let repeat_after = self.quorum_timer.timeout() * SUSPECT_AGAIN_TIMEOUTS;
        let was_reported_recently = self
            .suspected
            .get(&node)
            .is_some_and(|(incarnation, reported_at)| {
                *incarnation == peer.incarnation && now.since(*reported_at) < repeat_after
            });
        if was_reported_recently {
            return;
        }

        self.suspected.insert(node, (peer.incarnation, now));
        out.push(ClientEvent::Suspect {
            kind: if member == membership.leader() {
                FaultType::Leader
            } else {
                FaultType::Follower
            },
            node,
            incarnation: peer.incarnation,
            reason: reason.to_owned(),
        });
    }
}

impl Client for CollectClient {
    fn configure(
        &mut self,
        now: Instant,
        record: &SetRecord,
        out: &mut Vec<ClientEvent>,
    ) -> Result<(), MembershipError> {
        if self.signer.identity.node.set() != Some(record.id) {
            return Ok(());
        }
        let next =
            Membership::from_record(record, self.signer.identity.cluster, &self.signer.identity.config)?;
        if !is_newer_membership(self.membership.as_deref(), record.epoch, &next) {
            return Ok(());
        }

        let epoch = next.epoch();
        self.membership = Some(Arc::new(next));
        self.last_health_number = 0;
        self.all_voted = None;
        self.silent_since.clear();
        self.quorum_timer.on_new_epoch(!self.in_flight.is_empty());

        self.requeue_in_flight();
        self.send_waiting(now, out);

        for (from, message) in self.early.release(epoch) {
            self.handle(now, from, message, out);
        }
        Ok(())
    }

    fn submit(&mut self, now: Instant, item: Item, out: &mut Vec<ClientEvent>) {
        self.waiting.push_back(item);
        self.send_waiting(now, out);
    }

    fn handle(&mut self, now: Instant, from: NodeId, message: Message, out: &mut Vec<ClientEvent>) {
        let own_epoch = self.membership.as_ref().map(|membership| membership.epoch());
        let admitted = self
            .early
            .admit(self.signer.identity.node.set(), own_epoch, from, message);
        let result = admitted.and_then(|due| due.map_or(Ok(()), |message| self.dispatch(now, message, out)));
        if let Err(refusal) = result {
            *self.refused.entry(refusal).or_default() += 1;
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<ClientEvent>) {
        let Some(membership) = self.membership.clone() else {
            return;
        };

        let timeout = self.quorum_timer.timeout();
        let mut leader_timed_out = false;
        for batch in self.in_flight.values_mut() {
            if batch.suspect_at.is_some_and(|at| at <= now) {
                leader_timed_out = true;
                batch.suspect_at = None;
                batch.resend_at = now;
            }
            if batch.resend_at <= now {
                out.push(to_leader(&membership, &batch.propose));
                // Once the leader is suspected (`suspect_at` is `None`), the batch is resent less often.
                let delay = match batch.suspect_at {
                    Some(_) => resend_interval(timeout),
                    None => timeout,
                };
                batch.resend_at = now + delay;
                // Still no answer: the last report may have been lost.
                leader_timed_out |= batch.suspect_at.is_none();
            }
        }

        if leader_timed_out {
            self.quorum_timer.on_timeout();
            let reason = MissedMessage::LeaderAnswer.reason();
            self.suspect(&membership, now, membership.leader(), reason, out);
        }
    }

    fn deadline(&self) -> Option<Deadline> {
        // Nothing is due before the first membership is known.
        self.membership.as_ref()?;
        self.in_flight
            .values()
            .map(|batch| {
                batch
                    .suspect_at
                    .map_or(batch.resend_at, |suspect_at| suspect_at.min(batch.resend_at))
            })
            .min()
            .map(|at| Deadline {
                at,
                reason: "the leader has not answered",
            })
    }

    fn effort(&self) -> SignatureCounts {
        self.signer.signature_counts
    }

    fn refused(&self) -> &Refusals {
        &self.refused
    }
}

fn to_leader(membership: &Membership, propose: &Propose) -> ClientEvent {
    ClientEvent::Send(Outgoing {
        to: NodeId::Replica(membership.set(), membership.leader()),
        message: message_in_epoch(membership, Body::Propose(propose.clone())),
    })
}

/// Timeouts until the same member is reported again, in case the first report was lost.
const SUSPECT_AGAIN_TIMEOUTS: u32 = 10;
