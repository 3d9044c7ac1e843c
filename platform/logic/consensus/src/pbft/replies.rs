//! Signed replies, kept so that a repeated request costs no new signature.

use std::collections::BTreeMap;

use super::client_table::ClientId;
use crate::message::pbft::Reply;

/// The last signed reply to every client. Not part of the replicated state: each member has its own signatures.
#[derive(Debug, Default)]
pub(super) struct Replies(BTreeMap<ClientId, Reply>);

impl Replies {
    pub(super) fn get(&self, client: ClientId, timestamp: u64) -> Option<&Reply> {
        self.0.get(&client).filter(|reply| reply.timestamp == timestamp)
    }

    /// Keeps one, and drops those to workers that were replaced.
    pub(super) fn put(&mut self, client: ClientId, reply: Reply) {
        self.0.retain(|known, _| known.incarnation >= client.incarnation);
        self.0.insert(client, reply);
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
