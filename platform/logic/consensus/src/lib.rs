//! One replica of a set as a state machine: protocols, certificates and authenticators.
//!
//! A worker is the client of its replica set ([`client()`]); [`replica()`] makes a replica of the configured protocol. Both
//! are state machines: they take messages and the time, and return messages. The result is a [`Certificate`], which anybody
//! who knows the set's [`Membership`] can verify; [`Verifier`] does so for many sets and epochs.
//!
//! docs/report-map.md maps the report's mechanisms to the code. docs/platform/consensus.md counts the signatures and
//! messages of each protocol.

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
