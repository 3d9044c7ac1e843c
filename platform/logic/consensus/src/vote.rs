//! `vote`: each of 2f+1 replicas computes the answer; f+1 answers that match are a certificate.
//!
//! Operations are pure, so a correct value needs f+1 equal answers, but no order among requests (Yin et al., "Separating agreement
//! from execution", SOSP'03, whose execution clusters have 2f+1 members). The worker asks all replicas; there is no leader, no
//! replicated state and no view. Unlike in `pbft`, replicas do not agree on an order of requests, and they take changes of members
//! from the control plane without a vote.
//!
//! For n = 2f+1 replicas and one request, no faults, all together: 1 + n signatures, n + f + 1 verifications (n of the request, f+1
//! of the replies), 2n messages.

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_model::{Deadline, Instant, NodeId, Outcome, SetRecord};

use crate::certificate::Ballot;
use crate::collect::{EarlyMessages, execute, is_newer_membership, leaves};
use crate::digest::Digest;
use crate::membership::{Membership, MembershipError};
use crate::merkle;
use crate::message::Message;
use crate::pbft::{self, ClientId, Reply, Request};
use crate::replica::{MemberIdentity, Outgoing, Refusal, Refusals, Replica, SignatureCounts};
use crate::signer::Signer;

#[derive(Debug)]
pub(crate) struct VoteReplica {
    signer: Signer,
    /// This replica's index in its set.
    me: u8,
    membership: Option<Membership>,
    /// The last reply to every client, so that a repeated request costs nothing.
    last_replies: BTreeMap<ClientId, Reply>,
    /// Messages of an epoch that this replica has not learned of yet.
    early_messages: EarlyMessages,
    refused: Refusals,
}

impl VoteReplica {
    pub(crate) fn new(identity: MemberIdentity) -> Self {
        let me = identity.replica_index();
        Self {
            signer: Signer::new(identity),
            me,
            membership: None,
            last_replies: BTreeMap::new(),
            early_messages: EarlyMessages::default(),
            refused: Refusals::new(),
        }
    }

    fn dispatch(&mut self, message: Message, out: &mut Vec<Outgoing>) -> Result<(), Refusal> {
        // Taken out and put back, so that the handler can borrow `self` mutably.
        let membership = self.membership.take().ok_or(Refusal::Unconfigured)?;
        let result = match message.body {
            crate::Body::Pbft(body) => match *body {
                pbft::Body::Request(request) => self.on_request(&membership, &request, out),
                _ => Err(Refusal::Misdirected),
            },
            _ => Err(Refusal::Misdirected),
        };
        self.membership = Some(membership);
        result
    }

    fn on_request(
        &mut self,
        membership: &Membership,
        request: &Request,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        // Another key at this index means that this replica has been replaced.
        let is_member = membership
            .replica(self.me)
            .is_some_and(|peer| &peer.key == self.signer.identity.keys.public_key());
        if !is_member {
            return Err(Refusal::NotAMember);
        }
        let worker = request.sender(membership)?;
        request.check_bounds(&membership.scope)?;

        let client = request.client();
        let last_timestamp = self.last_replies.get(&client).map(|reply| reply.timestamp);
        if last_timestamp.is_some_and(|last| last > request.timestamp) {
            return Err(Refusal::Stale);
        }

        let digests = pbft::RequestDigests::of(membership.suite(), request);
        let statement = pbft::request_statement(&membership.scope, digests.digest);
        self.signer.verify(&worker.key, &statement, &request.signature)?;

        let is_retransmission = last_timestamp == Some(request.timestamp);
        if !is_retransmission {
            let reply = self.compute_reply(membership, request, &digests.jobs);
            // Forget the replies to workers that have been replaced.
            self.last_replies
                .retain(|other, _| other.incarnation >= client.incarnation);
            self.last_replies.insert(client, reply);
        }
        if let Some(reply) = self.last_replies.get(&client) {
            out.push(Outgoing {
                to: NodeId::Worker(membership.set()),
                message: Message {
                    set: membership.set(),
                    epoch: membership.epoch(),
                    view: 0,
                    body: crate::Body::Pbft(Box::new(pbft::Body::Reply(reply.clone()))),
                },
            });
        }
        Ok(())
    }

    fn compute_reply(&mut self, membership: &Membership, request: &Request, jobs: &[Digest]) -> Reply {
        let suite = membership.suite();
        let outcomes: Arc<[Outcome]> = execute(&request.items).into();
        // Requests are not ordered, so the client's timestamp stands in for a sequence number.
        let ballot = Ballot {
            sequence: request.timestamp,
            leaves: jobs.len() as u16,
            root: merkle::root(suite, leaves(suite, jobs, &outcomes)),
        };
        Reply {
            slot: request.slot,
            timestamp: request.timestamp,
            sequence: request.timestamp,
            member: self.me,
            outcomes,
            signature: self
                .signer
                .sign(&ballot.reply_statement(&membership.scope, self.me)),
        }
    }
}

impl Replica for VoteReplica {
    fn configure(
        &mut self,
        now: Instant,
        record: &SetRecord,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), MembershipError> {
        if self.signer.identity.node.set() != Some(record.id) {
            return Ok(());
        }
        let next =
            Membership::from_record(record, self.signer.identity.cluster, &self.signer.identity.config)?;
        if !is_newer_membership(self.membership.as_ref(), record.epoch, &next) {
            return Ok(());
        }

        let epoch = next.epoch();
        if self.membership.as_ref().map(Membership::epoch) != Some(epoch) {
            self.last_replies.clear(); // They were signed for the epoch before.
        }
        self.membership = Some(next);

        for (from, message) in self.early_messages.release(epoch) {
            self.handle(now, from, message, out);
        }
        Ok(())
    }

    fn handle(&mut self, _now: Instant, from: NodeId, message: Message, out: &mut Vec<Outgoing>) {
        let own_epoch = self.membership.as_ref().map(Membership::epoch);
        let admitted = self
            .early_messages
            .admit(self.signer.identity.node.set(), own_epoch, from, message);
        let result = admitted.and_then(|due| due.map_or(Ok(()), |message| self.dispatch(message, out)));
        if let Err(refusal) = result {
            *self.refused.entry(refusal).or_default() += 1;
        }
    }

    fn wake(&mut self, _now: Instant, _out: &mut Vec<Outgoing>) {}

    fn deadline(&self) -> Option<Deadline> {
        None
    }

    fn effort(&self) -> SignatureCounts {
        self.signer.signature_counts
    }

    fn refused(&self) -> &Refusals {
        &self.refused
    }
}
