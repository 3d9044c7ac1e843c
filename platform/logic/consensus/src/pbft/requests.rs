//! What a replica exchanges with its client: REQUEST and REPLY (OSDI'99, section 4.1).

use tally_model::NodeId;

use super::client_table::{ClientId, Freshness};
use super::quorum::primary;
use super::replica::Replica;
use super::statement::{self, Content};
use crate::Signature;
use crate::certificate::Ballot;
use crate::membership::Membership;
use crate::message::pbft::{Body, Reply, Request};
use crate::replica::{Outgoing, Refusal};

impl Replica {
    /// REQUEST, of the client or relayed by a backup.
    pub(super) fn request(
        &mut self,
        membership: &Membership,
        from: NodeId,
        request: Request,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), Refusal> {
        let client = request.client();
        request.check_bounds(&membership.scope)?;
        // Replies do not name the worker's incarnation, so only the current one is served in this epoch.
        request.sender(membership)?;
        match self.execution.table.freshness(client, request.timestamp) {
            Freshness::Repeated => {
                self.reply(membership, client, out);
                return Ok(());
            }
            Freshness::Stale => return Err(Refusal::Stale),
            Freshness::New => {}
        }
        if let Some(known) = self.pending.get(client) {
            if *known == request {
                return Ok(());
            }
            if known.timestamp >= request.timestamp {
                return Err(Refusal::Stale);
            }
        }
        let content = Content::of(membership.suite(), &request);
        self.verify_request(membership, &request, &content)?;
        if from == NodeId::Worker(membership.set()) && self.is_voter() && !self.leads(membership) {
            let to = NodeId::Replica(membership.set(), primary(membership, self.view()));
            out.push(self.to(membership, to, Body::Request(request.clone())));
        }
        self.pending.put(request, content);
        Ok(())
    }

    pub(super) fn verify_request(
        &mut self,
        membership: &Membership,
        request: &Request,
        content: &Content,
    ) -> Result<(), Refusal> {
        let worker = request.sender(membership)?;
        let statement = statement::request(&membership.scope, content.digest);
        self.signer.verify(&worker.key, &statement, &request.signature)
    }

    /// Sends the last reply of a client, signed once.
    pub(super) fn reply(&mut self, membership: &Membership, client: ClientId, out: &mut Vec<Outgoing>) {
        let Some(last) = self.execution.table.last(client) else {
            return;
        };
        let reply = match self.replies.get(client, last.timestamp) {
            Some(reply) => reply.clone(),
            None => {
                let ballot = Ballot {
                    sequence: last.sequence,
                    leaves: last.outcomes.len() as u16,
                    root: last.root,
                };
                let mut reply = Reply {
                    slot: client.slot,
                    timestamp: last.timestamp,
                    sequence: last.sequence,
                    member: self.me,
                    outcomes: last.outcomes.clone(),
                    signature: Signature::new(),
                };
                reply.signature = self.signer.sign(&ballot.executed(&membership.scope, self.me));
                self.replies.put(client, reply.clone());
                reply
            }
        };
        let to = NodeId::Worker(membership.set());
        out.push(self.to(membership, to, Body::Reply(reply)));
    }
}
