//! Messages between nodes.

use tally_model::NodeId;

/// One message between two nodes. The payload is encoded by `tally-wire`; the parts that must be trusted are signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The claimed sender.
    pub from: NodeId,
    /// Encoded message.
    pub payload: Vec<u8>,
}

/// Best-effort delivery: it may drop, delay, duplicate and reorder envelopes.
pub trait Transport: Send + Sync + 'static {
    /// Sends without waiting; drops when the peer's bounded buffer is full or the peer is unknown.
    fn send(&self, to: NodeId, payload: Vec<u8>);
    /// Sets the address of a node (host and port), or removes it.
    fn route(&self, to: NodeId, address: Option<String>);
}
