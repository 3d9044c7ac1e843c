//! The messages of a `pbft` set (OSDI'99, sections 4.2 to 4.4). The table in [`crate::pbft`] shows who sends which to whom.
//!
//! [`crate::Message::view`] is the view a message belongs to, and 0 if it belongs to none.

use std::sync::Arc;

use tally_model::{Epoch, Outcome};

use super::Item;
use crate::Signature;
use crate::certificate::Vote;
use crate::digest::Digest;

/// A message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// See [`Request`].
    Request(Request),
    /// See [`PrePrepare`].
    PrePrepare(PrePrepare),
    /// See [`Prepare`].
    Prepare(Prepare),
    /// See [`Commit`].
    Commit(Commit),
    /// See [`Reply`]. The view is the sender's, as a hint where the primary is.
    Reply(Reply),
    /// See [`Checkpoint`].
    Checkpoint(Checkpoint),
    /// See [`ViewChange`].
    ViewChange(ViewChange),
    /// See [`NewView`].
    NewView(NewView),
    /// See [`Status`]. The view is the sender's.
    Status(Status),
    /// Batches that the receiver lacks. It knows their digests, so they need no signature.
    Batches(Vec<Batch>),
    /// See [`State`].
    State(State),
}

/// REQUEST: a client submits up to 64 jobs. A worker acts as several clients, one per slot, so that it can have several requests
/// in flight: the paper allows each client one at a time, with growing timestamps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// Distinguishes the worker from those that it replaced, because a new worker's timestamps begin at 1 again.
    pub incarnation: u32,
    /// Which client of the worker, below [`crate::pbft::SLOTS`].
    pub slot: u8,
    /// Grows with every request of the slot.
    pub timestamp: u64,
    /// 1 to [`crate::MAX_BATCH`] jobs; shared, because every member is sent the same.
    pub items: Arc<[Item]>,
    /// The worker's signature.
    pub signature: Signature,
}

/// What one sequence number stands for: requests of different slots with at most [`crate::MAX_BATCH`] jobs in all, a change of
/// members, or, if empty, the null request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The requests, in the order in which they are executed.
    pub requests: Vec<Request>,
    /// See [`Reconfig`]; never together with requests.
    pub reconfig: Option<Reconfig>,
}

/// RECONFIG: the epoch ends at this sequence number, and the next one begins. A member agrees if the control plane announced the
/// same membership to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reconfig {
    /// The epoch that begins.
    pub epoch: Epoch,
    /// Digest of the new members and their keys.
    pub membership: Digest,
    /// The epoch's first view. It is below the number of replicas, and its primary is a member of both epochs.
    pub view: u32,
}

/// PRE-PREPARE: the primary orders a batch. What it signs names the batch by digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrePrepare {
    /// The sequence number assigned to the batch.
    pub sequence: u64,
    pub batch: Batch,
    /// The primary's signature.
    pub signature: Signature,
}

/// PREPARE: a backup accepted the PRE-PREPARE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepare {
    /// The sequence number.
    pub sequence: u64,
    /// Index of the sender.
    pub member: u8,
    /// Digest of the batch.
    pub digest: Digest,
    /// The backup's signature.
    pub signature: Signature,
}

/// COMMIT: a member is prepared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The sequence number.
    pub sequence: u64,
    /// Index of the sender.
    pub member: u8,
    /// Digest of the batch.
    pub digest: Digest,
    /// Authenticates the sender to one receiver: a MAC under their shared key in the suite `modern`, and a signature
    /// in the suite `report`.
    pub tag: Signature,
}

/// REPLY: a member executed a request. f+1 that match are a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// From the request.
    pub slot: u8,
    /// From the request.
    pub timestamp: u64,
    /// The sequence number at which it was executed.
    pub sequence: u64,
    /// Index of the sender.
    pub member: u8,
    /// One per job.
    pub outcomes: Arc<[Outcome]>,
    /// Signs the sequence number, the number of jobs, and the Merkle root of the jobs with their outcomes.
    pub signature: Signature,
}

/// CHECKPOINT: a member has this state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The last sequence number that the state reflects.
    pub sequence: u64,
    /// Index of the sender.
    pub member: u8,
    /// Digest of the state, client table included.
    pub digest: Digest,
    /// The member's signature.
    pub signature: Signature,
}

/// 2f+1 CHECKPOINTs that match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointProof {
    /// The epoch whose keys signed it.
    pub epoch: Epoch,
    /// The last sequence number that the state reflects.
    pub sequence: u64,
    /// Digest of the state.
    pub digest: Digest,
    /// The signatures.
    pub votes: Vec<Vote>,
}

/// A PRE-PREPARE and 2f PREPAREs of distinct backups that match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreparedProof {
    /// The epoch whose keys signed it.
    pub epoch: Epoch,
    /// The view in which it was prepared.
    pub view: u32,
    /// The sequence number.
    pub sequence: u64,
    /// Digest of the batch.
    pub digest: Digest,
    /// The primary's signature of the PRE-PREPARE.
    pub signature: Signature,
    /// The signatures of the PREPAREs.
    pub prepares: Vec<Vote>,
}

/// VIEW-CHANGE: a member leaves its view, and lists what was committed there or may have been.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewChange {
    /// The view to change to.
    pub view: u32,
    /// Index of the sender.
    pub member: u8,
    /// The proof of its last stable checkpoint (C in the paper); none before the first one.
    pub stable: Option<CheckpointProof>,
    /// For each sequence number above the checkpoint, in ascending order, the prepared certificate of the highest
    /// view (P in the paper). Shared, because it is broadcast and then repeated in the NEW-VIEW.
    pub prepared: Arc<[PreparedProof]>,
    /// The member's signature.
    pub signature: Signature,
}

/// One PRE-PREPARE of a new view, without its batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The sequence number.
    pub sequence: u64,
    /// Digest of the batch.
    pub digest: Digest,
    /// The new primary's signature.
    pub signature: Signature,
}

/// NEW-VIEW: the primary of a view begins it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewView {
    /// 2f+1 VIEW-CHANGEs for this view (V in the paper).
    pub changes: Vec<ViewChange>,
    /// The PRE-PREPAREs that follow from `changes`, ascending without gaps (O in the paper).
    pub orders: Vec<Order>,
    /// The new primary's signature.
    pub signature: Signature,
}

/// STATUS: a member's progress. Members that are ahead retransmit what it is missing, and send their own status on
/// request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Index of the sender.
    pub member: u8,
    /// Last executed sequence number.
    pub executed: u64,
    /// Last stable checkpoint.
    pub stable: u64,
    /// Whether it is in a view change.
    pub changing: bool,
    /// Whether the receiver should answer with its own status.
    pub asks: bool,
    /// Batches of which it has only the digest, at most [`crate::pbft::MAX_MISSING_BATCHES`].
    pub missing: Vec<Digest>,
    /// As in [`Commit`].
    pub tag: Signature,
}

/// A certified state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// Proves the digest of the snapshot.
    pub proof: CheckpointProof,
    /// The state; empty if only the proof is missing.
    pub snapshot: Vec<u8>,
}
