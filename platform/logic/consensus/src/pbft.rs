//! Full PBFT (Castro and Liskov, OSDI'99): views, prepare among all, checkpoints, state transfer, view changes.
//!
//! Section numbers without a name are of that paper. Messages that a third replica or the scheduler may have to verify are signed;
//! COMMIT and STATUS, which are never forwarded, carry a MAC per receiver in suite `modern`.
//!
//! | message | from, to | authenticated by |
//! |---|---|---|
//! | `Request` | worker, primary; after a timeout all | worker's signature |
//! | `PrePrepare` | primary, backups | primary's signature over (view, sequence number, digest) |
//! | `Prepare` | backup, all | signature |
//! | `Commit` | member, all | MAC |
//! | `Reply` | member, worker | signature over the Merkle root of (job, outcome) |
//! | `Checkpoint` | member, all | signature |
//! | `ViewChange`, `NewView` | member, all; new primary, all | signature |
//! | `Status` | member, all, while something is missing | MAC |
//! | `State`, `Batches` | whoever has them, who lacks them | 2f+1 signatures; digest |
//!
//! # What a request costs
//!
//! A request is up to 64 jobs of one slot of the worker; a batch is one request or more. Every signature covers all
//! jobs of its request. A member needs 2f PREPAREs, its own included, and 2f COMMITs from others, and verifies none
//! beyond those. Without faults, one request in a batch of its own costs:
//!
//! | who | signs | verifies | makes MACs | checks MACs | sends |
//! |---|---|---|---|---|---|
//! | worker | 1 | f+1 | 0 | 0 | 1 |
//! | primary | 2 | 1 + 2f | n-1 | 2f | 2(n-1) + 1 |
//! | each of n-1 backups | 2 | 2 + (2f-1) | n-1 | 2f | 2(n-1) + 1 |
//! | all | 2n+1 | n(2f+1)+f+1 | n(n-1) | 2fn | 2n(n-1)+n+1 |
//!
//! Each further request in the batch adds n+1 signatures, n+f+1 verifications and n+1 messages. A checkpoint, after
//! every 32 batches, costs n signatures, 2fn verifications and n(n-1) messages. A change of members costs one empty
//! batch and two checkpoints, under the old keys and the new. With n = 4, the MACs save 4 signatures and 8
//! verifications.
//!
//! # Epochs
//!
//! Members order their own replacement: a set record with a higher epoch is a proposal, and the batch that executes it is the
//! last one of its epoch. The change takes effect when the checkpoint there is stable; messages of the last epoch are refused
//! from then on. `reconfiguration.rs` has the steps. At most f members are replaced at once. A set that lost more cannot order
//! anything; the fleet replaces the lost members, and all begin the next epoch with an empty state.
//!
//! # Bounds
//!
//! Log: one window of entries (L in the paper). Requests waiting: one per slot. Votes for future views: 32 per sender. Checkpoint votes: 8 per member.
//! VIEW-CHANGEs: one per member. A NEW-VIEW with a full window is about 0.13 MB for n = 7 in `modern`, 0.4 MB in `report`.

mod batch;
mod broken_connections;
mod by_member;
mod catch_up;
mod checkpoint;
mod client;
mod client_table;
mod epochs;
mod execution;
mod flight;
mod future_votes;
mod log;
mod normal;
mod pacing;
mod patience;
mod quorum;
mod reconfiguration;
mod replica;
mod replies;
mod reply_monitor;
mod requests;
mod settings;
mod stability;
mod statement;
mod status_limiter;
mod status_timer;
mod timer;
mod view;
mod view_change;
mod view_transition;

use crate::message::BATCH_BYTES;
pub use crate::message::pbft::{
    Batch, Body, Checkpoint, CheckpointProof, Commit, NewView, Order, PrePrepare, Prepare, PreparedProof,
    Reconfig, Reply, Request, State, Status, ViewChange,
};
pub use crate::signer::Macs;
pub use client::Client;
pub use client_table::ClientId;
pub use epochs::ReplicaStatus;
pub use execution::Executed;
pub use replica::Replica;
pub use settings::Settings;
pub(crate) use statement::{RequestDigests, request as request_statement};

/// The maximum number of requests a worker has in flight. For the replicas each slot is a client.
pub const SLOTS: u8 = 16;
/// This many requests may be in flight however small they are. While they are in flight, further jobs wait until they fill a request,
/// which costs less than one request for each. Slots from this number on take at most 8 KiB of operands.
pub const EAGER_SLOTS: usize = 2;
/// The maximum number of bytes of operands in a request of slot [`EAGER_SLOTS`] or above. The state holds the last
/// answers of all slots, each up to 1.5 times as long as its operands, and has to fit in one packet of 1 MiB.
const MAX_SMALL_REQUEST_BYTES: usize = 8 * 1024;
/// The maximum number of batches that one STATUS asks for.
pub const MAX_MISSING_BATCHES: usize = 16;
/// The maximum number of sequence numbers that the log accepts above the last stable checkpoint. It also limits the
/// certificates in a VIEW-CHANGE.
pub const MAX_WINDOW: usize = 256;
/// The maximum number of batches whose votes are retransmitted at a time to a lagging member.
const MAX_RESENT_BATCHES: usize = 8;

#[cfg(test)]
mod tests;
