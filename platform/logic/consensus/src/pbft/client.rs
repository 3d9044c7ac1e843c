//! The worker's side: signs requests, sends them to the primary, and accepts a result once f+1 replicas sent the same.
//!
//! PBFT allows a client one request at a time, so the worker acts as several clients, one per slot.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tally_model::{Deadline, Epoch, FaultType, Instant, MissedMessage, NodeId, Protocol, SetRecord};

use super::broken_connections::{BrokenConnections, DISCONNECT_GRACE};
use super::flight::{InFlightRequest, ReplyQuorum};
use super::pacing::Pacing;
use super::patience::Patience;
use super::quorum::primary;
use super::reply_monitor::ReplyMonitor;
use super::settings::Settings;
use super::statement::{self, RequestDigests};
use super::{EAGER_SLOTS, MAX_SMALL_REQUEST_BYTES, SLOTS};
use crate::Signature;
use crate::client::ClientEvent;
use crate::collect::{EarlyMessages, is_newer_membership};
use crate::membership::{Membership, MembershipError};
use crate::message::pbft::{Body, Reply, Request};
use crate::message::{Item, MAX_BATCH, Message, take_batch};
use crate::replica::{MemberIdentity, Outgoing, Refusal, Refusals, SignatureCounts};

/// The worker's clients of a `pbft` set, one per slot.
#[derive(Debug)]
pub struct Client {
    identity: MemberIdentity,
    /// True for `pbft`. False for `vote`, which has no leader: requests go to all replicas.
    has_primary: bool,
    effort: SignatureCounts,
    membership: Option<Arc<Membership>>,
    waiting_jobs: VecDeque<Item>,
    pacing: Pacing,
    /// The unanswered requests, by slot.
    in_flight: BTreeMap<u8, InFlightRequest>,
    /// The last timestamp of any slot; each slot's timestamps grow.
    last_timestamp: u64,
    /// The last view that each replica reported.
    reported_views: BTreeMap<u8, u32>,
    /// Replicas whose connection broke and that sent nothing since.
    broken_connections: BrokenConnections,
    /// The epoch and leader that were reported last.
    reported_leader: Option<(Epoch, u8)>,
    /// The view assumed until f+1 replicas have reported theirs. A new epoch keeps the primary if it is still a member.
    assumed_view: u32,
    /// True from joining a set that was founded earlier until the first answer. Any replica may be the primary then, and one
    /// that lags an epoch behind relays nothing, so requests go to all.
    is_view_unknown: bool,
    reply_monitor: ReplyMonitor,
    /// Decides when an unanswered request is broadcast to all replicas.
    patience: Patience,
    /// Messages of a later epoch, kept until it begins here.
    early_messages: EarlyMessages,
    refused: Refusals,
}

impl Client {
    /// The client of the worker in `identity`.
    pub fn new(identity: MemberIdentity) -> Self {
        let timeout = identity.config.timing.quorum_timeout;
        Self {
            has_primary: identity.config.protocol != Protocol::Vote,
            patience: Patience::new(&Settings::of(&identity.config)),
            identity,
            effort: SignatureCounts::default(),
            membership: None,
            waiting_jobs: VecDeque::new(),
            pacing: Pacing::default(),
            in_flight: BTreeMap::new(),
            last_timestamp: 0,
            reported_views: BTreeMap::new(),
            broken_connections: BrokenConnections::default(),
            reported_leader: None,
            assumed_view: 0,
            is_view_unknown: false,
            reply_monitor: ReplyMonitor::new(timeout),
            early_messages: EarlyMessages::default(),
            refused: Refusals::new(),
        }
    }

    /// The view in which at least one correct replica is: the (f+1)-th highest reported.
    fn view(&self, membership: &Membership) -> u32 {
        let mut reported_views: Vec<u32> = self.reported_views.values().copied().collect();
        reported_views.sort_unstable_by(|a, b| b.cmp(a));
        reported_views
            .get(usize::from(membership.max_faulty()))
            .copied()
            .unwrap_or(self.assumed_view)
    }

    /// Starts requests in free slots while jobs wait. Once [`EAGER_SLOTS`] requests are in flight, only full requests are
    /// started.
    fn send_waiting(&mut self, now: Instant, out: &mut Vec<ClientEvent>) {
        let Some(membership) = self.membership.clone() else {
            return;
        };
        while let Some((slot, _)) = self.next_request().filter(|(_, at)| *at <= now) {
            self.pacing.on_sent(now);
            let items = take_batch(&mut self.waiting_jobs).into();
            self.last_timestamp += 1;
            let flight = self.sign_request(&membership, now, slot, self.last_timestamp, items);
            let leader = primary(&membership, self.view(&membership));
            if !self.has_primary || self.is_view_unknown || self.broken_connections.contains(leader) {
                broadcast(&membership, &flight.request, out);
            } else {
                out.push(send_event(&membership, leader, &flight.request));
            }
            self.in_flight.insert(slot, flight);
        }
    }

    /// The slot of the next request, and when it is due; none until a job comes or a slot is freed.
    fn next_request(&self) -> Option<(u8, Instant)> {
        let slot = (0..SLOTS).find(|slot| !self.in_flight.contains_key(slot))?;
        self.should_send(slot)
            .then(|| (slot, self.pacing.send_at(self.waiting_jobs.len())))
    }

    /// Whether enough jobs wait to start a request in this free slot.
    fn should_send(&self, slot: u8) -> bool {
        if self.in_flight.len() < EAGER_SLOTS {
            return !self.waiting_jobs.is_empty();
        }
        let request_bytes = || {
            self.waiting_jobs
                .iter()
                .take(MAX_BATCH)
                .map(Item::bytes)
                .sum::<usize>()
        };
        // Only a full request is sent now. Outside the eager slots it must also be small, or the replicas would refuse
        // it.
        self.waiting_jobs.len() >= MAX_BATCH
            && (usize::from(slot) < EAGER_SLOTS || request_bytes() <= MAX_SMALL_REQUEST_BYTES)
    }

    fn sign_request(
        &mut self,
        membership: &Membership,
        now: Instant,
        slot: u8,
        timestamp: u64,
        items: Arc<[Item]>,
    ) -> InFlightRequest {
        let mut request = Request {
            incarnation: self.identity.incarnation,
            slot,
            timestamp,
            items,
            signature: Signature::new(),
        };
        let digests = RequestDigests::of(membership.suite(), &request);
        self.effort.signed += 1;
        request.signature = self
            .identity
            .keys
            .sign(&statement::request(&membership.scope, digests.digest));

        let resend_at = now + self.patience.retransmit_after();
        InFlightRequest::new(request, digests.jobs, now, resend_at)
    }

    fn dispatch(
        &mut self,
        now: Instant,
        message: Message,
        out: &mut Vec<ClientEvent>,
    ) -> Result<(), Refusal> {
        let membership = self.membership.clone().ok_or(Refusal::Unconfigured)?;
        let view = message.view;
        let crate::Body::Pbft(body) = message.body else {
            return Err(Refusal::Misdirected);
        };
        let Body::Reply(reply) = *body else {
            return Err(Refusal::Misdirected);
        };
        self.on_reply(&membership, now, view, reply, out)
    }

    fn on_reply(
        &mut self,
        membership: &Membership,
        now: Instant,
        view: u32,
        reply: Reply,
        out: &mut Vec<ClientEvent>,
    ) -> Result<(), Refusal> {
        let member = reply.member;
        let peer = membership.replica(member).ok_or(Refusal::NotAMember)?;
        let Some(flight) = self
            .in_flight
            .get_mut(&reply.slot)
            .filter(|flight| flight.request.timestamp == reply.timestamp)
        else {
            // A late reply shows that the replica is alive. Its signature is not checked: by forging one, a replica would only delay
            // being reported as silent.
            if self.reply_monitor.record_reply(member) {
                self.report_all_replying(membership, out);
            }
            return Err(Refusal::Stale);
        };

        let slot = reply.slot;
        let effort = &mut self.effort;
        let quorum = flight.on_reply(membership, reply, |statement, signature| {
            effort.verified += 1;
            peer.key.verify(statement, signature)
        })?;
        self.reported_views.insert(member, view);
        self.broken_connections
            .on_message(now, NodeId::Replica(membership.set(), member));
        if quorum == ReplyQuorum::Waiting {
            return Ok(());
        }

        let Some(flight) = self.in_flight.remove(&slot) else {
            return Ok(());
        };
        let Some(completed) = flight.certify(membership) else {
            return Ok(());
        };
        self.is_view_unknown = false;
        self.patience.observe(now.since(flight.sent_at));
        self.pacing.on_answered(now.since(flight.sent_at));
        let members = membership.size();
        for (item, (outcome, certificate)) in flight.request.items.iter().zip(completed.results) {
            out.push(ClientEvent::Certified {
                job: item.job.clone(),
                outcome,
                certificate,
                votes: completed.signers.len() as u8,
                members,
            });
        }

        for dissenter in completed.dissenters {
            self.suspect(membership, dissenter, "answered otherwise than f+1 others", out);
        }
        self.reply_monitor
            .on_request_answered(now, members, &completed.signers);
        self.report_leader(membership, out);
        self.send_waiting(now, out);
        Ok(())
    }

    fn report_leader(&mut self, membership: &Membership, out: &mut Vec<ClientEvent>) {
        if !self.has_primary {
            return;
        }
        let epoch = membership.epoch();
        let leader = primary(membership, self.view(membership));
        if self.reported_leader != Some((epoch, leader)) {
            self.reported_leader = Some((epoch, leader));
            out.push(ClientEvent::PrimaryChanged { epoch, leader });
        }
    }

    fn report_all_replying(&mut self, membership: &Membership, out: &mut Vec<ClientEvent>) {
        if self.reply_monitor.set_all_reply(true) {
            out.push(ClientEvent::Full {
                members: membership.size(),
            });
        }
    }

    /// Reports a replica as faulty, so that the control plane replaces it.
    fn suspect(&self, membership: &Membership, member: u8, reason: &str, out: &mut Vec<ClientEvent>) {
        let Some(peer) = membership.replica(member) else {
            return;
        };
        out.push(ClientEvent::Suspect {
            kind: if self.has_primary && member == primary(membership, self.view(membership)) {
                FaultType::Leader
            } else {
                FaultType::Follower
            },
            node: NodeId::Replica(membership.set(), member),
            incarnation: peer.incarnation,
            reason: reason.to_owned(),
        });
    }
}

impl crate::Client for Client {
    fn configure(
        &mut self,
        now: Instant,
        record: &SetRecord,
        out: &mut Vec<ClientEvent>,
    ) -> Result<(), MembershipError> {
        if self.identity.node.set() != Some(record.id) {
            return Ok(());
        }
        let next = Membership::from_record(record, self.identity.cluster, &self.identity.config)?;
        let current = self.membership.as_deref();
        // A set that is not founded orders nothing.
        if next.founding_epoch().is_none() || !is_newer_membership(current, record.epoch, &next) {
            return Ok(());
        }

        // Each founding begins in view 0.
        let continued = current.filter(|current| current.founding_epoch() == next.founding_epoch());
        let leader = continued.map_or(0, |current| primary(current, self.view(current)));
        let is_leader_replaced = continued.is_some_and(|current| !current.keeps_replica(&next, leader));
        let epoch = next.epoch();
        if continued.is_none() {
            self.is_view_unknown = next.founding_epoch() != Some(epoch);
        }
        let next = Arc::new(next);
        let same_epoch = current.is_some_and(|current| current.epoch() == epoch);

        self.membership = Some(next.clone());
        if !same_epoch {
            // The primary of view v is replica v mod n, so this view has the same primary.
            self.assumed_view = leader.into();
            self.reported_views.clear();
            self.broken_connections = BrokenConnections::default();
            if is_leader_replaced {
                // Its successor cannot lead yet, so requests go to all members until replies name the new primary.
                self.broken_connections.on_disconnect(now, leader, Duration::ZERO);
            }
            self.reply_monitor = ReplyMonitor::new(self.identity.config.timing.quorum_timeout);

            // The timestamps stay the same, so a request that the old epoch executed is answered without running again.
            // The primary does not pass such a request on, and f+1 replicas must answer it, so it goes to all of them.
            for (slot, flight) in std::mem::take(&mut self.in_flight) {
                let Request { timestamp, items, .. } = flight.request;
                let flight = self.sign_request(&next, now, slot, timestamp, items);
                broadcast(&next, &flight.request, out);
                self.in_flight.insert(slot, flight);
            }
        }

        self.send_waiting(now, out);
        for (from, message) in self.early_messages.release(epoch) {
            self.handle(now, from, message, out);
        }
        Ok(())
    }

    fn submit(&mut self, now: Instant, item: Item, _out: &mut Vec<ClientEvent>) {
        let is_busy = !self.waiting_jobs.is_empty() || !self.in_flight.is_empty();
        self.pacing.on_job(now, item.job.task.request, is_busy);
        // It is sent by `wake`, which the driver calls once it has handed over all events that it holds.
        self.waiting_jobs.push_back(item);
    }

    fn handle(&mut self, now: Instant, from: NodeId, message: Message, out: &mut Vec<ClientEvent>) {
        let current = self.membership.as_ref().map(|current| current.epoch());
        let admitted = self
            .early_messages
            .admit(self.identity.node.set(), current, from, message);
        let result = admitted.and_then(|due| due.map_or(Ok(()), |message| self.dispatch(now, message, out)));
        if let Err(refusal) = result {
            *self.refused.entry(refusal).or_default() += 1;
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Vec<ClientEvent>) {
        let Some(membership) = self.membership.clone() else {
            return;
        };

        self.send_waiting(now, out);

        let resend_after = self.patience.retransmit_after();
        for flight in self.in_flight.values_mut() {
            if flight.resend_at <= now {
                // Replicas that executed it answer again; the others start their timers for the primary.
                broadcast(&membership, &flight.request, out);
                flight.resend_at = now + resend_after;
            }
        }

        let silent = self.reply_monitor.take_due_reports(now);
        if silent.is_empty() {
            return;
        }
        for member in &silent {
            let reason = MissedMessage::ReplyWhileOthersReply.reason();
            self.suspect(&membership, *member, reason, out);
        }
        if self.reply_monitor.set_all_reply(false) {
            let members = membership.size();
            out.push(ClientEvent::Degraded {
                voting: members.saturating_sub(self.reply_monitor.silent_count()),
                members,
            });
        }
    }

    fn peer_lost(&mut self, now: Instant, peer: NodeId, out: &mut Vec<ClientEvent>) {
        let (Some(membership), NodeId::Replica(_, index)) = (self.membership.clone(), peer) else {
            return;
        };
        let newly_broken = self
            .broken_connections
            .on_disconnect(now, index, DISCONNECT_GRACE);
        // The backups need the requests, so that the next primary can order them.
        if newly_broken && self.has_primary && index == primary(&membership, self.view(&membership)) {
            for flight in self.in_flight.values() {
                broadcast(&membership, &flight.request, out);
            }
        }
    }

    fn deadline(&self) -> Option<Deadline> {
        self.membership.as_ref()?;
        let in_flight = self
            .in_flight
            .values()
            .map(|flight| flight.resend_at)
            .min()
            .map(|at| Deadline {
                at,
                reason: "fewer than f+1 replicas have answered",
            });
        let overdue = self.reply_monitor.deadline().map(|at| Deadline {
            at,
            reason: "a replica owes a reply",
        });
        let next_request = self.next_request().map(|(_, at)| Deadline {
            at,
            reason: "jobs wait to be sent",
        });
        Deadline::earlier(next_request, Deadline::earlier(in_flight, overdue))
    }

    fn effort(&self) -> SignatureCounts {
        self.effort
    }

    fn refused(&self) -> &Refusals {
        &self.refused
    }
}

fn broadcast(membership: &Membership, request: &Request, out: &mut Vec<ClientEvent>) {
    for (index, _) in membership.replicas() {
        out.push(send_event(membership, index, request));
    }
}

fn send_event(membership: &Membership, index: u8, request: &Request) -> ClientEvent {
    ClientEvent::Send(Outgoing {
        to: NodeId::Replica(membership.set(), index),
        message: Message {
            set: membership.set(),
            epoch: membership.epoch(),
            view: 0,
            body: crate::Body::Pbft(Box::new(Body::Request(request.clone()))),
        },
    })
}
