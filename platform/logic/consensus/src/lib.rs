//! How the replicas of a set certify a result: protocols, certificates and authenticators.
//!
//! A worker is the client of its replica set ([`client()`]); [`replica()`] makes a replica of the configured protocol. Both
//! are state machines: they take messages and the time, and return messages. The result is a [`Certificate`], which anybody
//! who knows the set's [`Membership`] can verify; [`Verifier`] does so for many sets and epochs.
//!
//! docs/report-map.md maps the report's mechanisms to the code. docs/platform/consensus.md counts the signatures and
//! messages of each protocol. There are four: `pbft`, `collect`, `vote` and `direct`.
//!
//! # Terms
//!
//! The terms of `tally-model` apply, except that a slot is something else here.
//!
//! - A set has *n* replicas, of which up to *f* may be faulty. So any f+1 include a correct one.
//! - A *batch* is the jobs that are agreed on together. A signature covers the *root* of a Merkle tree over their
//!   results.
//! - A *slot* of the worker carries one batch at a time. To PBFT, each slot is a client and its batch a *request*;
//!   what PBFT orders as a batch is one request or more.
//! - A *timestamp* is a counter that grows with each batch of a slot, and so tells a new one from a retransmission.
//! - The *leader* is the replica that *orders* batches: it gives each a sequence number. The others are *followers*.
//!   PBFT calls them the *primary* and the *backups*.
//! - A *round* of `collect` is one batch with its votes.
//! - A *suite* is a choice of signature and digest algorithms.
//!
//! ## In `pbft`
//!
//! - A *view* is the period in which one replica is the primary.
//! - A batch that the primary has ordered is *prepared* with 2f matching PREPAREs, and *committed* with 2f+1 COMMITs.
//! - The *null request* is an empty batch, which fills a gap in the sequence numbers.
//! - A *checkpoint* is a snapshot of the replicated state. It is *stable* once 2f+1 replicas have signed its digest,
//!   and those signatures are its *proof*.
//! - The low *watermark* is the last stable checkpoint, and the high one is a fixed window above it.
//! - A membership is *announced* once the control plane has sent it to a replica, which is before it takes effect.
//! - A *learner* is a new replica, which does not vote until it has installed a proven state.
//!
//! # Example
//!
//! Four replicas (f = 1) certify the job `3+5` with `pbft`:
//!
//! 1. Each member is made from its `MemberIdentity`, and `configure` gives it the set's record.
//! 2. The worker calls `Client::submit` with the job as an `Item`. A `ClientEvent::Send` has the signed request for the
//!    primary.
//! 3. Each replica gets its messages through `Replica::handle`, and returns its own as `Outgoing`. The primary orders
//!    the request, and the replicas prepare and commit it. Each then computes 8 and signs a reply.
//! 4. When `Client::handle` has two replies that match, it returns `ClientEvent::Certified` with the certificate.
//! 5. The scheduler, which passed the same record to `Verifier::learn`, checks the certificate with `Verifier::verify`.

mod abstention;
mod authenticator;
mod certificate;
mod client;
mod codec;
mod collect;
mod corrupt;
mod digest;
mod direct;
mod membership;
mod merkle;
mod message;
mod protocol;
mod proven;
mod replica;
mod signer;
mod simulation;
mod statement;
mod verifier;
mod vote;

/// Full PBFT: prepare among all, view changes, checkpoints, state transfer.
pub mod pbft;

pub mod invariants;

/// Planted bugs, to prove that the checks find them.
pub mod mutant;

/// Bytes as lower-case hexadecimal digits.
pub mod hexadecimal;

pub use abstention::Abstention;
pub use authenticator::{KeyError, Keys, PublicKey, Signature, verify};
pub use certificate::{
    Certificate, CertificateError, DecodeError, MAX_OUTCOME, MAX_SIGNATURE, NO_COLLECTOR, Verified, Vote,
    max_outcome_bytes,
};
pub use client::{Client, ClientEvent};
pub use digest::{Digest, job_digest};
pub use direct::{Poll, Voter};
pub use membership::{Membership, MembershipError, Peer};
pub use merkle::{MAX_PATH, Path};
pub use message::{Body, Commit, Health, Item, MAX_BATCH, Message, NoQuorum, PrePrepare, Propose, Reply};
pub use protocol::{Unsupported, client, replica};
pub use proven::SharedSignatureCache;
pub use replica::{MemberIdentity, Outgoing, Refusal, Refusals, Replica, SignatureCounts};
pub use statement::{ClusterId, PROTOCOL_VERSION, Scope};
pub use verifier::{SignedResult, Verifier};

#[cfg(test)]
mod tests;
