//! The last reply to every client, so that a repeated request is answered again and not executed twice.
//!
//! It is part of the state that checkpoints certify. Otherwise a replica that caught up by state transfer would execute again what
//! the others answer from this table, and their states would differ.

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_model::Outcome;

use crate::codec::{Reader, Writer};
use crate::digest::Digest;
use crate::membership::{Membership, Peer};
use crate::message::pbft::Request;
use crate::mutant::{self, Mutant};
use crate::replica::Refusal;

/// One client of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientId {
    /// Distinguishes the worker from those that it replaced.
    pub incarnation: u32,
    /// Which of the worker's slots.
    pub slot: u8,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LastReply {
    /// The client's counter in the request that was answered.
    pub(super) timestamp: u64,
    pub(super) sequence: u64,
    pub(super) outcomes: Arc<[Outcome]>,
    /// The Merkle root of the jobs and their outcomes, which the reply signs.
    pub(super) root: Digest,
}

/// How a request compares with the client's last one that was executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Freshness {
    /// It is newer.
    New,
    /// It is the same.
    Repeated,
    /// It is older, or of a worker that was replaced.
    Stale,
}

/// The table; at most one entry per slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ClientTable(BTreeMap<ClientId, LastReply>);

impl Request {
    pub(crate) const fn client(&self) -> ClientId {
        ClientId {
            incarnation: self.incarnation,
            slot: self.slot,
        }
    }

    /// The worker that sent the request.
    ///
    /// # Errors
    ///
    /// [`Refusal::NotAMember`] if that is not the present one.
    pub(crate) fn sender<'a>(&self, membership: &'a Membership) -> Result<&'a Peer, Refusal> {
        let worker = membership.worker();
        worker
            .filter(|worker| worker.incarnation == self.incarnation)
            .ok_or(Refusal::NotAMember)
    }
}

impl ClientTable {
    pub(super) fn freshness(&self, client: ClientId, timestamp: u64) -> Freshness {
        if mutant::is(Mutant::NoDedupe) {
            return Freshness::New;
        }
        // The keys are sorted by incarnation first, so the last one belongs to the newest worker.
        let is_worker_replaced = self
            .0
            .last_key_value()
            .is_some_and(|(newest, _)| newest.incarnation > client.incarnation);
        if is_worker_replaced {
            return Freshness::Stale;
        }
        match self.0.get(&client) {
            Some(last) if last.timestamp == timestamp => Freshness::Repeated,
            Some(last) if last.timestamp > timestamp => Freshness::Stale,
            Some(_) | None => Freshness::New,
        }
    }

    pub(super) fn last_reply(&self, client: ClientId) -> Option<&LastReply> {
        self.0.get(&client)
    }

    /// Records a reply, and drops those of workers that were replaced.
    pub(super) fn record(&mut self, client: ClientId, reply: LastReply) {
        self.0.retain(|known, _| known.incarnation >= client.incarnation);
        self.0.insert(client, reply);
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.u32(self.0.len() as u32);
        for (client, reply) in &self.0 {
            writer.u32(client.incarnation);
            writer.u8(client.slot);
            writer.u64(reply.timestamp);
            writer.u64(reply.sequence);
            writer.digest(reply.root);
            writer.u32(reply.outcomes.len() as u32);
            for outcome in reply.outcomes.iter() {
                writer.length_prefixed(outcome.text().as_bytes());
            }
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let client_count = reader.u32()?;
        let mut table = BTreeMap::new();
        for _ in 0..client_count {
            let client = ClientId {
                incarnation: reader.u32()?,
                slot: reader.u8()?,
            };
            let timestamp = reader.u64()?;
            let sequence = reader.u64()?;
            let root = reader.digest()?;
            let outcome_count = reader.u32()?;
            let mut outcomes = Vec::new();
            for _ in 0..outcome_count {
                let text = String::from_utf8(reader.length_prefixed()?.to_vec()).ok()?;
                outcomes.push(Outcome::try_from(text).ok()?);
            }
            let reply = LastReply {
                timestamp,
                sequence,
                outcomes: outcomes.into(),
                root,
            };
            table.insert(client, reply);
        }
        Some(Self(table))
    }
}
