//! Handles replies: f+1 that match are an answer; a replica that answers otherwise, or not at all, is reported.

use tally_model::{FaultType, Instant, NodeId};

use super::Client;
use crate::client::ClientEvent;
use crate::membership::Membership;
use crate::message::pbft::Reply;
use crate::pbft::flight::ReplyQuorum;
use crate::pbft::quorum::primary;
use crate::replica::Refusal;

impl Client {
    pub(super) fn reply(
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
            .flights
            .get_mut(&reply.slot)
            .filter(|flight| flight.request.timestamp == reply.timestamp)
        else {
            // A late reply shows that the replica is alive. Its signature is not checked: by forging one, a replica would only delay
            // being reported as silent.
            if self.reply_monitor.received(member) {
                self.report_full(membership, out);
            }
            return Err(Refusal::Stale);
        };
        let slot = reply.slot;
        let effort = &mut self.effort;
        let received = flight.on_message(membership, reply, |statement, signature| {
            effort.verified += 1;
            peer.key.verify(statement, signature)
        })?;
        self.views.insert(member, view);
        self.broken_connections
            .received(now, NodeId::Replica(membership.set(), member));
        if received == ReplyQuorum::Waiting {
            return Ok(());
        }
        let Some(flight) = self.flights.remove(&slot) else {
            return Ok(());
        };
        let Some(landed) = flight.land(membership) else {
            return Ok(());
        };
        let members = membership.size();
        for (item, (outcome, certificate)) in flight.request.items.iter().zip(landed.results) {
            out.push(ClientEvent::Certified {
                job: item.job.clone(),
                outcome,
                certificate,
                votes: landed.members.len() as u8,
                members,
            });
        }
        for liar in landed.dissenters {
            self.suspect(membership, liar, "answered otherwise than f+1 others", out);
        }
        self.reply_monitor.answered(now, members, &landed.members);
        self.report_leader(membership, out);
        self.pump(now, out);
        Ok(())
    }

    fn report_leader(&mut self, membership: &Membership, out: &mut Vec<ClientEvent>) {
        if !self.ordered {
            return;
        }
        let (epoch, leader) = (membership.epoch(), primary(membership, self.view(membership)));
        if self.led.replace((epoch, leader)) != Some((epoch, leader)) {
            out.push(ClientEvent::Led { epoch, leader });
        }
    }

    fn report_full(&mut self, membership: &Membership, out: &mut Vec<ClientEvent>) {
        if self.reply_monitor.set_full(true) {
            out.push(ClientEvent::Full {
                members: membership.size(),
            });
        }
    }

    pub(super) fn suspect(
        &self,
        membership: &Membership,
        member: u8,
        reason: &str,
        out: &mut Vec<ClientEvent>,
    ) {
        let Some(peer) = membership.replica(member) else {
            return;
        };
        out.push(ClientEvent::Suspect {
            kind: if self.ordered && member == primary(membership, self.view(membership)) {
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
