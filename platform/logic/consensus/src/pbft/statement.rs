//! The bytes that are signed or authenticated in `pbft`. Every statement binds protocol version, cluster, set, epoch, view, kind,
//! sequence number and sender ([`Scope::collect_statement`]).

use std::sync::Arc;

use tally_model::{NodeId, Suite};

use crate::certificate::Vote;
use crate::digest::{Digest, Domain, digest, digest_each, job_digest};
use crate::membership::Membership;
use crate::message::pbft::{CheckpointProof, NewView, Order, PreparedProof, Request, Status, ViewChange};
use crate::statement::{Kind, Scope, Statement};

/// Stands for the sequence number in messages that have none.
const NO_SEQUENCE: u64 = 0;

/// The scope of one view of an epoch.
pub(super) fn scope(membership: &Membership, view: u32) -> Scope {
    Scope {
        view,
        ..membership.scope
    }
}

fn replica_statement(scope: &Scope, kind: Kind, sequence: u64, member: u8, body: &[u8]) -> Statement {
    scope.statement(kind, sequence, NodeId::Replica(scope.set, member), body)
}

/// The digests of a request, computed once on arrival.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequestDigests {
    /// Digest of the request without its signature; this is what the worker signs.
    pub(crate) digest: Digest,
    /// Digest of each job; replicas vote on these.
    pub(crate) jobs: Arc<[Digest]>,
}

impl RequestDigests {
    /// Computes the digests of `request`.
    pub(crate) fn of(suite: Suite, request: &Request) -> Self {
        let jobs: Arc<[Digest]> = request
            .items
            .iter()
            .map(|item| job_digest(suite, &item.job))
            .collect();
        Self {
            digest: request_digest(suite, request, &jobs),
            jobs,
        }
    }
}

fn request_digest(suite: Suite, request: &Request, jobs: &[Digest]) -> Digest {
    // 4 bytes of incarnation, 1 of slot and 8 of timestamp.
    let mut header = [0; 13];
    header[..4].copy_from_slice(&request.incarnation.to_be_bytes());
    header[4] = request.slot;
    header[5..].copy_from_slice(&request.timestamp.to_be_bytes());
    digest_each(suite, Domain::Request, |add| {
        add(&header);
        for job in jobs {
            add(&job.0);
        }
        for item in request.items.iter() {
            add(&item.work_key.to_be_bytes());
        }
    })
}

/// The bytes that the worker signs for a request.
pub(crate) fn request(scope: &Scope, content: Digest) -> Statement {
    scope.statement(Kind::Request, NO_SEQUENCE, NodeId::Worker(scope.set), &content.0)
}

/// The bytes that the primary signs for a PRE-PREPARE.
pub(super) fn pre_prepare(scope: &Scope, sequence: u64, primary: u8, batch: Digest) -> Statement {
    replica_statement(scope, Kind::PrePrepare, sequence, primary, &batch.0)
}

/// The bytes that a backup signs for a PREPARE.
pub(super) fn prepare(scope: &Scope, sequence: u64, member: u8, batch: Digest) -> Statement {
    replica_statement(scope, Kind::Prepare, sequence, member, &batch.0)
}

/// The bytes that a member authenticates for a COMMIT.
pub(super) fn commit(scope: &Scope, sequence: u64, member: u8, batch: Digest) -> Statement {
    replica_statement(scope, Kind::Commit, sequence, member, &batch.0)
}

/// The bytes that a member signs for a CHECKPOINT, which belongs to no view.
pub(super) fn checkpoint(membership: &Membership, sequence: u64, member: u8, state: Digest) -> Statement {
    replica_statement(
        &scope(membership, 0),
        Kind::Checkpoint,
        sequence,
        member,
        &state.0,
    )
}

/// The bytes that a member signs for a VIEW-CHANGE: all of it.
pub(super) fn view_change(membership: &Membership, change: &ViewChange) -> Statement {
    let scope = scope(membership, change.view);
    replica_statement(
        &scope,
        Kind::ViewChange,
        NO_SEQUENCE,
        change.member,
        &view_change_digest(&scope, change).0,
    )
}

fn view_change_digest(scope: &Scope, change: &ViewChange) -> Digest {
    let mut bytes = Vec::new();
    // The first byte says whether a checkpoint proof follows.
    match &change.stable {
        None => bytes.push(0),
        Some(proof) => {
            bytes.push(1);
            put_checkpoint(&mut bytes, proof);
        }
    }
    for proof in &*change.prepared {
        put_prepared(&mut bytes, proof);
    }
    digest(scope.suite, Domain::Change, &[&bytes])
}

fn put_checkpoint(bytes: &mut Vec<u8>, proof: &CheckpointProof) {
    bytes.extend_from_slice(&proof.epoch.0.to_be_bytes());
    bytes.extend_from_slice(&proof.sequence.to_be_bytes());
    bytes.extend_from_slice(&proof.digest.0);
    put_votes(bytes, &proof.votes);
}

fn put_prepared(bytes: &mut Vec<u8>, proof: &PreparedProof) {
    bytes.extend_from_slice(&proof.epoch.0.to_be_bytes());
    bytes.extend_from_slice(&proof.view.to_be_bytes());
    bytes.extend_from_slice(&proof.sequence.to_be_bytes());
    bytes.extend_from_slice(&proof.digest.0);
    put_with_length(bytes, &proof.signature);
    put_votes(bytes, &proof.prepares);
}

fn put_votes(bytes: &mut Vec<u8>, votes: &[Vote]) {
    bytes.extend_from_slice(&(votes.len() as u32).to_be_bytes());
    for vote in votes {
        bytes.push(vote.member);
        put_with_length(bytes, &vote.signature);
    }
}

fn put_with_length(bytes: &mut Vec<u8>, part: &[u8]) {
    bytes.extend_from_slice(&(part.len() as u32).to_be_bytes());
    bytes.extend_from_slice(part);
}

/// The bytes that the new primary signs for a NEW-VIEW: its VIEW-CHANGEs and the PRE-PREPAREs that follow from them.
pub(super) fn new_view(membership: &Membership, view: u32, primary: u8, new: &NewView) -> Statement {
    let scope = scope(membership, view);
    let mut bytes = Vec::new();
    for change in &new.changes {
        bytes.push(change.member);
        bytes.extend_from_slice(&view_change_digest(&scope, change).0);
        put_with_length(&mut bytes, &change.signature);
    }

    let changes_end = bytes.len();
    for Order {
        sequence,
        digest,
        signature,
    } in &new.orders
    {
        bytes.extend_from_slice(&sequence.to_be_bytes());
        bytes.extend_from_slice(&digest.0);
        put_with_length(&mut bytes, signature);
    }

    let (changes, orders) = bytes.split_at(changes_end);
    let content = digest(scope.suite, Domain::Change, &[changes, orders]);
    replica_statement(&scope, Kind::NewView, NO_SEQUENCE, primary, &content.0)
}

/// The bytes that a member authenticates for a STATUS.
pub(super) fn status(scope: &Scope, status: &Status) -> Statement {
    // Two numbers of 8 bytes and two flags, then 32 bytes for each digest.
    let mut body = Vec::with_capacity(18 + status.missing.len() * 32);
    body.extend_from_slice(&status.executed.to_be_bytes());
    body.extend_from_slice(&status.stable.to_be_bytes());
    body.push(u8::from(status.changing));
    body.push(u8::from(status.asks));
    for digest in &status.missing {
        body.extend_from_slice(&digest.0);
    }
    replica_statement(scope, Kind::Status, NO_SEQUENCE, status.member, &body)
}
