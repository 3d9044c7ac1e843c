//! Sends the requests of a Redis Cluster to the nodes that serve their keys, and follows `MOVED` and `ASK`.

use super::Sender;
use super::redirects::Redirected;
use crate::codec::Message;
use crate::codec::commands::{ASK_MARKER, CommandError};
use crate::response::Response;
use crate::shards::Shards;

/// Two nodes may send a request back and forth until they agree. After this many redirects, the last one is its response.
const MAX_HOPS: u8 = 16;
/// From the third redirect on, each is followed this many nanoseconds later than the one before.
const BACKOFF_STEP_NS: u64 = 2_000_000;

/// A request that was redirected.
#[derive(Debug, Default)]
pub(super) struct Moved {
    /// The node that the last redirect named.
    node: usize,
    /// How many redirects it has followed.
    hops: u8,
}

impl<'a> Sender<'a> {
    pub(super) fn shards(&self) -> Option<&'a Shards> {
        Some(self.options.membership.as_ref()?.shards.get()?)
    }

    /// The node that the next attempt of `id` must go to, if its key decides that.
    pub(super) fn shard_owner(&self, id: u32) -> Option<usize> {
        let shards = self.shards()?;
        // A redirect holds only within its attempt; a retry looks the key up again.
        match self.cluster_redirects.get(&id) {
            Some(moved) if self.supply.slot(id).continues_attempt => Some(moved.node),
            _ => shards.owner(self.supply.bytes(id)),
        }
    }

    /// Prepares to resend request `id` if `message` is a `MOVED` or `ASK` and none of the request's commands has had an
    /// effect. Returns when to resend it.
    pub(super) fn follow_cluster_redirect(
        &mut self,
        id: u32,
        message: &Message,
        bytes: &[u8],
        now: u64,
    ) -> Option<u64> {
        let shards = self.shards()?;
        if message.error != Some(CommandError::Definite) {
            return None;
        }
        let response = Response::new(bytes.to_vec(), message);
        let redirect = shards.redirect(&response, self.supply.slot(id).sent.node)?;
        let hops = self.cluster_redirects.get(&id).map_or(0, |moved| moved.hops) + 1;
        let at = now + u64::from(hops.saturating_sub(2)) * BACKOFF_STEP_NS;
        if hops > MAX_HOPS || at >= self.deadline(id) {
            return None;
        }
        self.cluster_redirects.insert(
            id,
            Moved {
                node: redirect.node,
                hops,
            },
        );
        // An `ASK` holds for one hop, so the marked copy made for an earlier one is dropped.
        self.redirects.remove(&id);
        if redirect.is_ask {
            let asked = Redirected {
                request: [&ASK_MARKER, self.supply.bytes(id)].concat(),
                ..Redirected::default()
            };
            self.redirects.insert(id, asked);
        }
        self.supply.slot_mut(id).continues_attempt = true;
        Some(at)
    }

    /// Forgets the redirects of a request that is resolved.
    pub(super) fn forget_moves(&mut self, id: u32) {
        if self.cluster_redirects.remove(&id).is_some() {
            self.redirects.remove(&id);
        }
    }
}
