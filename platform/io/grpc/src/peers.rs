//! The streams over which each peer can be reached.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use tally_model::NodeId;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Packets that may wait for one peer; more are dropped, since delivery is best-effort.
const MAX_QUEUED_PACKETS: usize = 8_192;

/// Where packets for one stream are put.
pub(crate) type Outgoing = mpsc::Sender<Vec<u8>>;

#[derive(Debug, Default)]
struct Peer {
    /// The stream we opened.
    dialed: Option<Outgoing>,
    /// The newest stream that the peer opened, with its serial number.
    accepted: Option<(u64, Outgoing)>,
    /// The peer's address, and the token that stops dialing it.
    route: Option<(String, CancellationToken)>,
}

#[derive(Debug, Default)]
pub(crate) struct Peers {
    table: Mutex<BTreeMap<NodeId, Peer>>,
}

pub(crate) fn packet_channel() -> (Outgoing, mpsc::Receiver<Vec<u8>>) {
    mpsc::channel(MAX_QUEUED_PACKETS)
}

impl Peers {
    fn with_peer<T>(&self, node: NodeId, f: impl FnOnce(&mut Peer) -> T) -> T {
        f(self
            .table
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .entry(node)
            .or_default())
    }

    /// Records a new address. Returns a cancellation token if a new dialer is needed.
    pub(crate) fn set_address(&self, node: NodeId, address: Option<&str>) -> Option<CancellationToken> {
        self.with_peer(node, |peer| {
            if let Some((old_address, token)) = &peer.route {
                if Some(old_address.as_str()) == address {
                    return None;
                }
                token.cancel();
                peer.dialed = None;
            }
            peer.route = address.map(|address| (address.to_owned(), CancellationToken::new()));
            peer.route.as_ref().map(|(_, token)| token.clone())
        })
    }

    /// Records the stream that this node opened to `node`; `None` once it has ended.
    pub(crate) fn set_dialed_stream(&self, node: NodeId, outgoing: Option<Outgoing>) {
        self.with_peer(node, |peer| peer.dialed = outgoing);
    }

    /// Records a stream that `node` opened, in place of any earlier one.
    pub(crate) fn set_accepted_stream(&self, node: NodeId, stream_id: u64, outgoing: Outgoing) {
        self.with_peer(node, |peer| peer.accepted = Some((stream_id, outgoing)));
    }

    /// Forgets an accepted stream unless a newer one took its place; true if it was the current one.
    pub(crate) fn remove_accepted_stream(&self, node: NodeId, stream_id: u64) -> bool {
        self.with_peer(node, |peer| {
            let is_current = peer
                .accepted
                .as_ref()
                .is_some_and(|(newest_id, _)| *newest_id == stream_id);
            if is_current {
                peer.accepted = None;
            }
            is_current
        })
    }

    /// Puts a packet on the stream to a node; false if it was dropped.
    pub(crate) fn send(&self, node: NodeId, payload: Vec<u8>) -> bool {
        let outgoing = {
            let table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
            table.get(&node).and_then(|peer| {
                peer.dialed
                    .clone()
                    .or_else(|| peer.accepted.as_ref().map(|(_, outgoing)| outgoing.clone()))
            })
        };
        outgoing.is_some_and(|outgoing| outgoing.try_send(payload).is_ok())
    }
}
