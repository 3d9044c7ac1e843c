//! Converts messages of PBFT (Practical Byzantine Fault Tolerance) to and from protobuf.
//!
//! The platform's other consensus protocol uses the names `PrePrepare`, `Commit` and `Reply` in the schema, so PBFT's messages
//! of these names travel as `Preorder`, `PreparedVote` and `Executed`.

use tally_consensus::pbft::{
    Batch, Body, Checkpoint, CheckpointProof, Commit, MAX_MISSING_BATCHES, MAX_WINDOW, NewView, Order,
    PrePrepare, Prepare, PreparedProof, Reconfig, Reply, Request, State, Status, ViewChange,
};
use tally_consensus::{Digest, MAX_BATCH};
use tally_model::Epoch;

use super::{
    MAX_MEMBERS, decode_list, items, outcome_strings, to_items, to_outcomes, to_signature, to_votes, vote,
};
use crate::error::Error;
use crate::proto;
use crate::proto::set_message::Body as WireBody;
use crate::types::narrow_to_u8;

pub(super) fn body(body: &Body) -> WireBody {
    match body {
        Body::Request(it) => WireBody::Request(request(it)),
        Body::PrePrepare(it) => WireBody::Preorder(proto::Preorder {
            sequence: it.sequence,
            batch: Some(batch(&it.batch)),
            signature: it.signature.to_vec(),
        }),
        Body::Prepare(it) => WireBody::Prepare(proto::Prepare {
            sequence: it.sequence,
            member: u32::from(it.member),
            digest: it.digest.0.to_vec(),
            signature: it.signature.to_vec(),
        }),
        Body::Commit(it) => WireBody::PreparedVote(proto::PreparedVote {
            sequence: it.sequence,
            member: u32::from(it.member),
            digest: it.digest.0.to_vec(),
            tag: it.tag.to_vec(),
        }),
        Body::Reply(it) => WireBody::Executed(proto::Executed {
            slot: u32::from(it.slot),
            timestamp: it.timestamp,
            sequence: it.sequence,
            member: u32::from(it.member),
            outcomes: outcome_strings(&it.outcomes),
            signature: it.signature.to_vec(),
        }),
        Body::Checkpoint(it) => WireBody::Checkpoint(proto::Checkpoint {
            sequence: it.sequence,
            member: u32::from(it.member),
            digest: it.digest.0.to_vec(),
            signature: it.signature.to_vec(),
        }),
        Body::ViewChange(it) => WireBody::ViewChange(view_change(it)),
        Body::NewView(it) => WireBody::NewView(proto::NewView {
            changes: it.changes.iter().map(view_change).collect(),
            orders: it.orders.iter().map(order).collect(),
            signature: it.signature.to_vec(),
        }),
        Body::Status(it) => WireBody::Status(proto::Status {
            member: u32::from(it.member),
            executed: it.executed,
            stable: it.stable,
            changing: it.changing,
            asks: it.asks,
            missing: it.missing.iter().map(|digest| digest.0.to_vec()).collect(),
            tag: it.tag.to_vec(),
        }),
        Body::Batches(it) => WireBody::Batches(proto::Batches {
            batches: it.iter().map(batch).collect(),
        }),
        Body::State(it) => WireBody::State(proto::State {
            proof: Some(checkpoint_proof(&it.proof)),
            snapshot: it.snapshot.clone(),
        }),
    }
}

fn request(request: &Request) -> proto::Request {
    proto::Request {
        incarnation: request.incarnation,
        slot: u32::from(request.slot),
        timestamp: request.timestamp,
        items: items(&request.items),
        signature: request.signature.to_vec(),
    }
}

fn batch(batch: &Batch) -> proto::Batch {
    proto::Batch {
        requests: batch.requests.iter().map(request).collect(),
        reconfig: batch.reconfig.map(|it| proto::Reconfig {
            epoch: it.epoch.0,
            membership: it.membership.0.to_vec(),
            view: it.view,
        }),
    }
}

fn order(order: &Order) -> proto::Order {
    proto::Order {
        sequence: order.sequence,
        digest: order.digest.0.to_vec(),
        signature: order.signature.to_vec(),
    }
}

fn checkpoint_proof(proof: &CheckpointProof) -> proto::CheckpointProof {
    proto::CheckpointProof {
        epoch: proof.epoch.0,
        sequence: proof.sequence,
        digest: proof.digest.0.to_vec(),
        votes: proof.votes.iter().map(vote).collect(),
    }
}

fn view_change(change: &ViewChange) -> proto::ViewChange {
    let prepared = change.prepared.iter().map(|proof| proto::PreparedProof {
        epoch: proof.epoch.0,
        view: proof.view,
        sequence: proof.sequence,
        digest: proof.digest.0.to_vec(),
        signature: proof.signature.to_vec(),
        prepares: proof.prepares.iter().map(vote).collect(),
    });
    proto::ViewChange {
        view: change.view,
        member: u32::from(change.member),
        stable: change.stable.as_ref().map(checkpoint_proof),
        prepared: prepared.collect(),
        signature: change.signature.to_vec(),
    }
}

pub(super) fn to_body(body: WireBody) -> Result<Body, Error> {
    Ok(match body {
        WireBody::Request(it) => Body::Request(to_request(it)?),
        WireBody::Preorder(it) => Body::PrePrepare(PrePrepare {
            sequence: it.sequence,
            batch: to_batch(it.batch.ok_or(Error::Missing("batch"))?)?,
            signature: to_signature(it.signature)?,
        }),
        WireBody::Prepare(it) => Body::Prepare(Prepare {
            sequence: it.sequence,
            member: narrow_to_u8(it.member, "prepare.member")?,
            digest: to_digest(it.digest)?,
            signature: to_signature(it.signature)?,
        }),
        WireBody::PreparedVote(it) => Body::Commit(Commit {
            sequence: it.sequence,
            member: narrow_to_u8(it.member, "prepared_vote.member")?,
            digest: to_digest(it.digest)?,
            tag: to_signature(it.tag)?,
        }),
        WireBody::Executed(it) => Body::Reply(Reply {
            slot: narrow_to_u8(it.slot, "executed.slot")?,
            timestamp: it.timestamp,
            sequence: it.sequence,
            member: narrow_to_u8(it.member, "executed.member")?,
            outcomes: to_outcomes(it.outcomes)?.into(),
            signature: to_signature(it.signature)?,
        }),
        WireBody::Checkpoint(it) => Body::Checkpoint(Checkpoint {
            sequence: it.sequence,
            member: narrow_to_u8(it.member, "checkpoint.member")?,
            digest: to_digest(it.digest)?,
            signature: to_signature(it.signature)?,
        }),
        WireBody::ViewChange(it) => Body::ViewChange(to_view_change(it)?),
        WireBody::NewView(it) => Body::NewView(NewView {
            changes: decode_list(it.changes, MAX_MEMBERS, "new_view.changes", to_view_change)?,
            orders: decode_list(it.orders, MAX_WINDOW, "new_view.orders", to_order)?,
            signature: to_signature(it.signature)?,
        }),
        WireBody::Status(it) => Body::Status(to_status(it)?),
        WireBody::Batches(it) => {
            Body::Batches(decode_list(it.batches, MAX_MISSING_BATCHES, "batches", to_batch)?)
        }
        WireBody::State(it) => Body::State(State {
            proof: to_checkpoint_proof(it.proof.ok_or(Error::Missing("proof"))?)?,
            snapshot: it.snapshot,
        }),
        // These belong to the other protocol, and the parent module decodes them.
        WireBody::Propose(_)
        | WireBody::PrePrepare(_)
        | WireBody::Commit(_)
        | WireBody::Reply(_)
        | WireBody::NoQuorum(_)
        | WireBody::Health(_) => return Err(Error::OutOfRange("body")),
    })
}

fn to_request(request: proto::Request) -> Result<Request, Error> {
    Ok(Request {
        incarnation: request.incarnation,
        slot: narrow_to_u8(request.slot, "request.slot")?,
        timestamp: request.timestamp,
        items: to_items(request.items, "request.items")?.into(),
        signature: to_signature(request.signature)?,
    })
}

fn to_batch(batch: proto::Batch) -> Result<Batch, Error> {
    Ok(Batch {
        requests: decode_list(batch.requests, MAX_BATCH, "batch.requests", to_request)?,
        reconfig: batch.reconfig.map(to_reconfig).transpose()?,
    })
}

fn to_reconfig(reconfig: proto::Reconfig) -> Result<Reconfig, Error> {
    Ok(Reconfig {
        epoch: Epoch(reconfig.epoch),
        membership: to_digest(reconfig.membership)?,
        view: reconfig.view,
    })
}

fn to_order(order: proto::Order) -> Result<Order, Error> {
    Ok(Order {
        sequence: order.sequence,
        digest: to_digest(order.digest)?,
        signature: to_signature(order.signature)?,
    })
}

fn to_checkpoint_proof(proof: proto::CheckpointProof) -> Result<CheckpointProof, Error> {
    Ok(CheckpointProof {
        epoch: Epoch(proof.epoch),
        sequence: proof.sequence,
        digest: to_digest(proof.digest)?,
        votes: to_votes(proof.votes, "checkpoint_proof.votes")?,
    })
}

fn to_prepared_proof(proof: proto::PreparedProof) -> Result<PreparedProof, Error> {
    Ok(PreparedProof {
        epoch: Epoch(proof.epoch),
        view: proof.view,
        sequence: proof.sequence,
        digest: to_digest(proof.digest)?,
        signature: to_signature(proof.signature)?,
        prepares: to_votes(proof.prepares, "prepared_proof.prepares")?,
    })
}

fn to_view_change(change: proto::ViewChange) -> Result<ViewChange, Error> {
    Ok(ViewChange {
        view: change.view,
        member: narrow_to_u8(change.member, "view_change.member")?,
        stable: change.stable.map(to_checkpoint_proof).transpose()?,
        prepared: decode_list(
            change.prepared,
            MAX_WINDOW,
            "view_change.prepared",
            to_prepared_proof,
        )?
        .into(),
        signature: to_signature(change.signature)?,
    })
}

fn to_status(status: proto::Status) -> Result<Status, Error> {
    Ok(Status {
        member: narrow_to_u8(status.member, "status.member")?,
        executed: status.executed,
        stable: status.stable,
        changing: status.changing,
        asks: status.asks,
        missing: decode_list(status.missing, MAX_MISSING_BATCHES, "status.missing", to_digest)?,
        tag: to_signature(status.tag)?,
    })
}

fn to_digest(bytes: Vec<u8>) -> Result<Digest, Error> {
    Ok(Digest(bytes.try_into().map_err(|_| Error::OutOfRange("digest"))?))
}
