//! A valid sample of every kind of message that a replica handles, and the signatures in it.

use std::iter::once;
use std::sync::Arc;

use tally_model::{Instant, Job, NodeId, Operation, RequestId, Suite, TaskId};

use super::{WORKER, keys, proof};
use crate::Signature;
use crate::digest::Digest;
use crate::message::pbft::{
    Batch, Body, Checkpoint, CheckpointProof, Commit, NewView, Order, PrePrepare, Prepare, PreparedProof,
    Request, State, Status, ViewChange,
};
use crate::pbft::Replica;
use crate::pbft::statement::{self, RequestDigests, scope};
use crate::{Item, Message, Outgoing, Refusal, Vote};

/// The replica that receives the samples, and for which the MACs are made.
pub(super) const RECEIVER: u8 = 2;
/// The sequence number of the samples' checkpoint.
pub(super) const STABLE: u64 = 32;

pub(super) fn item(number: u128) -> Item {
    Item {
        job: Job {
            task: TaskId {
                request: RequestId(number),
                index: 0,
            },
            operation: Operation::Add,
            expression: None,
            left: "1".into(),
            right: "2".into(),
        },
        work_key: 0,
        result: None,
    }
}

/// A request that is not signed yet.
pub(super) fn request(slot: u8, timestamp: u64, jobs: u128) -> Request {
    Request {
        incarnation: 0,
        slot,
        timestamp,
        items: (1..=jobs).map(item).collect(),
        signature: Signature::new(),
    }
}

/// An unsigned PRE-PREPARE of signed requests, with sequence number 1.
pub(super) fn pre_prepare(replicas: &mut [Replica], requests: Vec<Request>) -> Body {
    let sign = |request| match signed(replicas, 0, Body::Request(request)) {
        Body::Request(request) => request,
        _ => unreachable!("signing keeps the kind"),
    };
    Body::PrePrepare(PrePrepare {
        sequence: 1,
        batch: Batch {
            requests: requests.into_iter().map(sign).collect(),
            reconfig: None,
        },
        signature: Signature::new(),
    })
}

/// A checkpoint proof signed by replicas 0, 1 and 3.
pub(super) fn stable(replicas: &[Replica], sequence: u64, digest: Digest) -> CheckpointProof {
    let membership = replicas[0].membership().unwrap();
    let vote = |member| Vote {
        member,
        signature: keys(member).sign(&statement::checkpoint(&membership, sequence, member, digest)),
    };
    CheckpointProof {
        epoch: membership.epoch(),
        sequence,
        digest,
        votes: [0, 1, 3].map(vote).to_vec(),
    }
}

fn change(member: u8, stable: Option<CheckpointProof>, prepared: Vec<PreparedProof>) -> ViewChange {
    ViewChange {
        view: 1,
        member,
        stable,
        prepared: prepared.into(),
        signature: Signature::new(),
    }
}

/// Votes that are not signed yet.
pub(super) fn prepare(sequence: u64, member: u8, digest: Digest) -> Body {
    Body::Prepare(Prepare {
        sequence,
        member,
        digest,
        signature: Signature::new(),
    })
}

pub(super) fn commit(sequence: u64, member: u8, digest: Digest) -> Body {
    Body::Commit(Commit {
        sequence,
        member,
        digest,
        tag: Signature::new(),
    })
}

pub(super) fn checkpoint(sequence: u64, member: u8, digest: Digest) -> Body {
    Body::Checkpoint(Checkpoint {
        sequence,
        member,
        digest,
        signature: Signature::new(),
    })
}

/// A NEW-VIEW for view 1, built from three signed VIEW-CHANGEs with the same certificates.
fn new_view(replicas: &mut [Replica], stable: Option<&CheckpointProof>, prepared: &[PreparedProof]) -> Body {
    let sign = |member| match signed(
        replicas,
        1,
        Body::ViewChange(change(member, stable.cloned(), prepared.to_vec())),
    ) {
        Body::ViewChange(change) => change,
        _ => unreachable!("signing keeps the kind"),
    };
    let changes = [1, 2, 3].map(sign).to_vec();
    let scope = scope(&replicas[0].membership().unwrap(), 1);
    let to_order = |proof: &PreparedProof| Order {
        sequence: proof.sequence,
        digest: proof.digest,
        signature: keys(1).sign(&statement::pre_prepare(&scope, proof.sequence, 1, proof.digest)),
    };
    Body::NewView(NewView {
        changes,
        orders: prepared.iter().map(to_order).collect(),
        signature: Signature::new(),
    })
}

/// One message of every kind with its view, signed by its sender; VIEW-CHANGE and NEW-VIEW both with and without
/// certificates.
pub(super) fn sample_messages(replicas: &mut [Replica]) -> Vec<(u32, Body)> {
    let (digest, member) = (Digest([7; 32]), 1);
    let stable = stable(replicas, STABLE, digest);
    let prepared = proof(replicas, 0, STABLE + 1, digest);
    let full = change(member, Some(stable.clone()), vec![prepared.clone()]);
    let status = Status {
        member,
        executed: 0,
        stable: 0,
        changing: false,
        asks: true,
        missing: vec![digest],
        tag: Signature::new(),
    };
    let bodies = [
        (0, Body::Request(request(0, 1, 1))),
        (0, pre_prepare(replicas, vec![request(0, 1, 1), request(1, 2, 1)])),
        (0, prepare(1, member, digest)),
        (0, commit(1, member, digest)),
        (0, checkpoint(STABLE, member, digest)),
        (1, Body::ViewChange(change(member, None, Vec::new()))),
        (1, Body::ViewChange(full)),
        (1, new_view(replicas, None, &[])),
        (1, new_view(replicas, Some(&stable), &[prepared])),
        (0, Body::Status(status)),
        (
            0,
            Body::State(State {
                proof: stable,
                snapshot: Vec::new(),
            }),
        ),
    ];
    bodies
        .into_iter()
        .map(|(view, body)| (view, signed(replicas, view, body)))
        .collect()
}

/// Adds the sender's outermost signature or MAC for this view.
pub(super) fn signed(replicas: &mut [Replica], view: u32, mut body: Body) -> Body {
    let membership = replicas[0].membership().unwrap();
    let scope = scope(&membership, view);
    let primary = (view % 4) as u8;
    let mut tag = |member: u8, statement: &[u8]| {
        replicas[usize::from(member)]
            .signer
            .authenticate_for(RECEIVER, statement)
    };
    match &mut body {
        Body::Request(it) => {
            let digest = RequestDigests::of(Suite::Modern, it).digest;
            it.signature = keys(WORKER).sign(&statement::request(&scope, digest));
        }
        Body::PrePrepare(it) => {
            let digest = it
                .batch
                .digest(Suite::Modern, &it.batch.request_digests(Suite::Modern));
            it.signature = keys(primary).sign(&statement::pre_prepare(&scope, it.sequence, primary, digest));
        }
        Body::Prepare(it) => {
            it.signature =
                keys(it.member).sign(&statement::prepare(&scope, it.sequence, it.member, it.digest));
        }
        Body::Commit(it) => {
            it.tag = tag(
                it.member,
                &statement::commit(&scope, it.sequence, it.member, it.digest),
            );
        }
        Body::Checkpoint(it) => {
            let statement = statement::checkpoint(&membership, it.sequence, it.member, it.digest);
            it.signature = keys(it.member).sign(&statement);
        }
        Body::ViewChange(it) => {
            it.signature = keys(it.member).sign(&statement::view_change(&membership, it));
        }
        Body::NewView(it) => {
            it.signature = keys(primary).sign(&statement::new_view(&membership, view, primary, it));
        }
        Body::Status(it) => it.tag = tag(it.member, &statement::status(&scope, it)),
        Body::State(_) | Body::Batches(_) | Body::Reply(_) => {}
    }
    body
}

fn signatures(votes: &mut [Vote]) -> impl Iterator<Item = &mut Signature> {
    votes.iter_mut().map(|vote| &mut vote.signature)
}

/// The signatures and MACs in a body, its own first if it has one. Omits those nested in the VIEW-CHANGEs of a NEW-VIEW.
fn authenticators(body: &mut Body) -> Vec<&mut Signature> {
    match body {
        Body::Request(it) => vec![&mut it.signature],
        Body::PrePrepare(it) => {
            let requests = it.batch.requests.iter_mut().map(|request| &mut request.signature);
            once(&mut it.signature).chain(requests).collect()
        }
        Body::Prepare(it) => vec![&mut it.signature],
        Body::Commit(it) => vec![&mut it.tag],
        Body::Checkpoint(it) => vec![&mut it.signature],
        Body::ViewChange(it) => {
            let stable = it
                .stable
                .iter_mut()
                .flat_map(|proof| signatures(&mut proof.votes));
            let prepared = Arc::make_mut(&mut it.prepared)
                .iter_mut()
                .flat_map(|proof| once(&mut proof.signature).chain(signatures(&mut proof.prepares)));
            once(&mut it.signature).chain(stable).chain(prepared).collect()
        }
        Body::NewView(it) => {
            let changes = it.changes.iter_mut().map(|change| &mut change.signature);
            let orders = it.orders.iter_mut().map(|order| &mut order.signature);
            once(&mut it.signature).chain(changes).chain(orders).collect()
        }
        Body::Status(it) => vec![&mut it.tag],
        Body::State(it) => signatures(&mut it.proof.votes).collect(),
        Body::Batches(_) | Body::Reply(_) => Vec::new(),
    }
}

/// Copies of a body, each with one signature or MAC corrupted and the enclosing parts signed again.
pub(super) fn with_bad_signatures(replicas: &mut [Replica], view: u32, body: &Body) -> Vec<Body> {
    let mut all = Vec::new();
    for index in 0..authenticators(&mut body.clone()).len() {
        let mut bad = body.clone();
        authenticators(&mut bad)[index][0] ^= 1;
        all.push(if index == 0 {
            bad
        } else {
            signed(replicas, view, bad)
        });
    }
    if let Body::NewView(new) = body {
        for (index, change) in new.changes.iter().enumerate() {
            let within = with_bad_signatures(replicas, view, &Body::ViewChange(change.clone()));
            for bad in within.into_iter().skip(1) {
                let Body::ViewChange(bad) = bad else { continue };
                let mut new = new.clone();
                new.changes[index] = bad;
                all.push(signed(replicas, view, Body::NewView(new)));
            }
        }
    }
    all
}

/// A body as a message of the set and epoch that `replica` is in.
pub(super) fn message(replica: &Replica, view: u32, body: Body) -> Message {
    let membership = replica.membership().unwrap();
    Message {
        set: membership.set(),
        epoch: membership.epoch(),
        view,
        body: crate::Body::Pbft(Box::new(body)),
    }
}

/// Delivers a message to a replica. Returns the result and the messages that it sends.
pub(super) fn deliver(replica: &mut Replica, view: u32, body: Body) -> (Result<(), Refusal>, Vec<Outgoing>) {
    let message = message(replica, view, body);
    let from = NodeId::Replica(message.set, 1);
    let mut out = Vec::new();
    let result = replica.dispatch(Instant::ZERO, from, message, &mut out);
    (result, out)
}

/// Whether no message has left a trace in the replica's state.
pub(super) fn is_untouched(replica: &Replica) -> bool {
    let nothing_buffered = replica.pending.is_empty()
        && replica.future_votes.is_empty()
        && replica.checkpoints.unreached_proof.is_none();
    let no_votes = (0..4).all(|member| {
        replica.view_changes.get(member).is_none()
            && replica.checkpoints.own_votes_after(member, 0).is_empty()
    });
    nothing_buffered
        && no_votes
        && replica.log_len() == 0
        && (replica.last_executed(), replica.low_watermark())
            == (replica.epochs.start_sequence(), replica.epochs.start_sequence())
        && !replica.is_changing_view()
}
