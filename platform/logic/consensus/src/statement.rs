//! The bytes that are signed. Every statement names its kind, the protocol version, cluster, set, epoch, view, sequence and
//! sender.
//!
//! So a signature is invalid for any other request, set, epoch, cluster or kind of message.

use tally_model::{Epoch, NodeId, SetId, Suite};

use crate::digest::Digest;

/// Raised whenever the meaning of a statement changes.
pub const PROTOCOL_VERSION: u16 = 1;

/// A cluster: 16 bytes drawn when it is created.
pub type ClusterId = [u8; 16];

/// The cluster, set, epoch and view to which a statement belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scope {
    /// Which cluster.
    pub cluster: ClusterId,
    /// The suite of its digests and signatures.
    pub suite: Suite,
    /// Which set.
    pub set: SetId,
    /// Which membership of the set.
    pub epoch: Epoch,
    /// Which view of the epoch; always 0 in `collect`, which has no views.
    pub view: u32,
}

/// The kind of a statement, so that none can be taken for another.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    /// The worker submits a batch.
    Propose,
    /// A member's result of a batch: PREPARE of the leader, COMMIT of a follower.
    Vote,
    /// The leader answers the worker.
    Reply,
    /// The leader reports missing votes.
    NoQuorum,
    /// The leader reports which members vote.
    Health,
    /// `pbft`: the worker submits a request.
    Request,
    /// `pbft`: the primary assigns a sequence number.
    PrePrepare,
    /// `pbft`: a backup has accepted the PRE-PREPARE.
    Prepare,
    /// `pbft`: a member is prepared.
    Commit,
    /// `pbft`: a member's result of a request.
    Executed,
    /// `pbft`: a member's state.
    Checkpoint,
    /// `pbft`: a member leaves a view.
    ViewChange,
    /// `pbft`: a primary begins a view.
    NewView,
    /// `pbft`: a member's progress.
    Status,
    /// `pbft`: a member cannot vote.
    Abstention,
}

impl Kind {
    const fn tag(self) -> u8 {
        match self {
            Self::Propose => 1,
            Self::Vote => 2,
            Self::Reply => 3,
            Self::NoQuorum => 4,
            Self::Health => 5,
            Self::Request => 6,
            Self::PrePrepare => 7,
            Self::Prepare => 8,
            Self::Commit => 9,
            Self::Executed => 10,
            Self::Checkpoint => 11,
            Self::ViewChange => 12,
            Self::NewView => 13,
            Self::Status => 14,
            Self::Abstention => 15,
        }
    }
}

/// The bytes to sign. Most are short; those are stored inline and allocate no memory.
#[derive(Debug)]
pub(crate) struct Statement {
    inline: [u8; INLINE_BYTES],
    /// The length of the statement, whether it is in `inline` or in `heap`.
    len: usize,
    /// All bytes, if they are too many for `inline`.
    heap: Vec<u8>,
}

/// Bytes stored inline: enough for a statement about a digest.
const INLINE_BYTES: usize = 128;

impl Statement {
    fn of(header: &[u8; HEADER_BYTES], body: &[u8]) -> Self {
        let len = HEADER_BYTES + body.len();
        let mut statement = Self {
            inline: [0; INLINE_BYTES],
            len,
            heap: Vec::new(),
        };
        match statement.inline.get_mut(..len) {
            Some(buffer) => {
                buffer[..HEADER_BYTES].copy_from_slice(header);
                buffer[HEADER_BYTES..].copy_from_slice(body);
            }
            None => statement.heap = [&header[..], body].concat(),
        }
        statement
    }
}

/// Bytes before the body: the domain, kind, protocol version, cluster, layer, set number, epoch, view, sequence number
/// and sender.
const HEADER_BYTES: usize = DOMAIN.len() + 1 + 2 + size_of::<ClusterId>() + 1 + 4 + 4 + 4 + 8 + 2;
/// Starts every statement, so that its signature is not valid for anything but consensus.
const DOMAIN: &[u8; 25] = b"tally consensus statement";

/// Writes a part of fixed width and returns the rest of the buffer.
fn put<'a, const N: usize>(rest: &'a mut [u8], part: &[u8; N]) -> &'a mut [u8] {
    let (buffer, rest) = rest.split_at_mut(N);
    buffer.copy_from_slice(part);
    rest
}

impl std::ops::Deref for Statement {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        if self.heap.is_empty() {
            &self.inline[..self.len]
        } else {
            &self.heap
        }
    }
}

impl Scope {
    /// The bytes to sign. All fields but the last have a fixed width, so no two statements share bytes.
    pub(crate) fn statement(&self, kind: Kind, sequence: u64, sender: NodeId, body: &[u8]) -> Statement {
        let mut header = [0; HEADER_BYTES];
        let rest = put(&mut header, DOMAIN);
        let rest = put(rest, &[kind.tag()]);
        let rest = put(rest, &PROTOCOL_VERSION.to_be_bytes());
        let rest = put(rest, &self.cluster);
        let rest = put(rest, &[self.set.layer.index() as u8]);
        let rest = put(rest, &self.set.number.to_be_bytes());
        let rest = put(rest, &self.epoch.0.to_be_bytes());
        let rest = put(rest, &self.view.to_be_bytes());
        let rest = put(rest, &sequence.to_be_bytes());
        let role_and_index = match sender {
            NodeId::Control => [0, 0],
            NodeId::Worker(_) => [1, 0],
            NodeId::Replica(_, index) => [2, index],
        };
        put(rest, &role_and_index);
        Statement::of(&header, body)
    }

    /// What a member signs about a batch: its size and the Merkle root over its (job digest, outcome) pairs.
    pub(crate) fn vote_statement(
        &self,
        sequence: u64,
        member: u8,
        leaf_count: u16,
        root: Digest,
    ) -> Statement {
        self.result_statement(Kind::Vote, sequence, member, leaf_count, root)
    }

    /// As [`Scope::vote_statement`], of another kind.
    pub(crate) fn result_statement(
        &self,
        kind: Kind,
        sequence: u64,
        member: u8,
        leaf_count: u16,
        root: Digest,
    ) -> Statement {
        // Two bytes for the count, and 32 for the root.
        let mut body = [0; 34];
        body[..2].copy_from_slice(&leaf_count.to_be_bytes());
        body[2..].copy_from_slice(&root.0);
        self.statement(kind, sequence, NodeId::Replica(self.set, member), &body)
    }
}

#[cfg(test)]
mod tests {
    use tally_model::Layer;

    use super::*;

    /// Inline and heap-allocated statements have the same bytes, at every length around the limit between them.
    #[test]
    fn inline_and_heap_statements_encode_identically() {
        let set = SetId {
            layer: Layer::Add,
            number: 3,
        };
        let scope = Scope {
            cluster: [7; 16],
            suite: Suite::Modern,
            set,
            epoch: Epoch(2),
            view: 1,
        };
        let header = scope
            .statement(Kind::Status, 9, NodeId::Replica(set, 1), &[])
            .to_vec();
        for length in 0..2 * INLINE_BYTES {
            let body: Vec<u8> = (0..length).map(|byte| byte as u8).collect();
            let statement = scope.statement(Kind::Status, 9, NodeId::Replica(set, 1), &body);
            assert_eq!(*statement, [&header[..], &body].concat());
        }
    }
}
