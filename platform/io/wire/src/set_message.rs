//! Converts messages between the members of a set to and from protobuf.

use tally_consensus::{
    Body, Commit, Digest, Health, Item, MAX_BATCH, MAX_SIGNATURE, Message, NoQuorum, PrePrepare, Propose,
    Reply, Signature, Vote,
};
use tally_model::{Epoch, Outcome};

use crate::error::Error;
use crate::proto;
use crate::proto::set_message::Body as WireBody;
use crate::types::{job, narrow_to_u8, set_id, to_job, to_outcome, to_set_id};

mod pbft;

/// The maximum number of members that one message may name.
const MAX_MEMBERS: usize = 64;

pub(crate) fn message(message: &Message) -> proto::SetMessage {
    proto::SetMessage {
        set: Some(set_id(message.set)),
        epoch: message.epoch.0,
        view: message.view,
        body: Some(body(&message.body)),
    }
}

fn body(body: &Body) -> WireBody {
    match body {
        Body::Propose(it) => WireBody::Propose(propose(it)),
        Body::PrePrepare(it) => WireBody::PrePrepare(proto::PrePrepare {
            sequence: it.sequence,
            propose: Some(propose(&it.propose)),
            outcomes: outcome_strings(&it.outcomes),
            signature: it.signature.to_vec(),
        }),
        Body::Commit(it) => WireBody::Commit(proto::Commit {
            sequence: it.sequence,
            member: u32::from(it.member),
            root: it.root.0.to_vec(),
            outcomes: outcome_strings(&it.outcomes),
            signature: it.signature.to_vec(),
        }),
        Body::Reply(it) => WireBody::Reply(proto::Reply {
            slot: u32::from(it.slot),
            timestamp: it.timestamp,
            sequence: it.sequence,
            outcomes: outcome_strings(&it.outcomes),
            votes: it.votes.iter().map(vote).collect(),
            signature: it.signature.to_vec(),
        }),
        Body::NoQuorum(it) => WireBody::NoQuorum(proto::NoQuorum {
            slot: u32::from(it.slot),
            timestamp: it.timestamp,
            sequence: it.sequence,
            missing: it.missing.clone(),
            signature: it.signature.to_vec(),
        }),
        Body::Health(it) => WireBody::Health(proto::Health {
            number: it.number,
            silent: it.silent.clone(),
            signature: it.signature.to_vec(),
        }),
        Body::Pbft(it) => pbft::body(it),
    }
}

fn propose(propose: &Propose) -> proto::Propose {
    proto::Propose {
        slot: u32::from(propose.slot),
        timestamp: propose.timestamp,
        items: items(&propose.items),
        signature: propose.signature.to_vec(),
    }
}

fn items(items: &[Item]) -> Vec<proto::Item> {
    let items = items.iter().map(|item| proto::Item {
        job: Some(job(&item.job)),
        work_key: item.work_key,
    });
    items.collect()
}

fn vote(vote: &Vote) -> proto::Vote {
    proto::Vote {
        member: u32::from(vote.member),
        signature: vote.signature.to_vec(),
    }
}

fn outcome_strings(outcomes: &[Outcome]) -> Vec<String> {
    outcomes.iter().map(Outcome::to_string).collect()
}

pub(crate) fn to_message(message: proto::SetMessage) -> Result<Message, Error> {
    Ok(Message {
        set: to_set_id(message.set)?,
        epoch: Epoch(message.epoch),
        view: message.view,
        body: to_body(message.body.ok_or(Error::Missing("body"))?)?,
    })
}

fn to_body(body: WireBody) -> Result<Body, Error> {
    Ok(match body {
        WireBody::Propose(it) => Body::Propose(to_propose(Some(it))?),
        WireBody::PrePrepare(it) => Body::PrePrepare(PrePrepare {
            sequence: it.sequence,
            propose: to_propose(it.propose)?,
            outcomes: to_outcomes(it.outcomes)?,
            signature: to_signature(it.signature)?,
        }),
        WireBody::Commit(it) => Body::Commit(Commit {
            sequence: it.sequence,
            member: narrow_to_u8(it.member, "commit.member")?,
            root: Digest(it.root.try_into().map_err(|_| Error::OutOfRange("commit.root"))?),
            outcomes: to_outcomes(it.outcomes)?,
            signature: to_signature(it.signature)?,
        }),
        WireBody::Reply(it) => Body::Reply(Reply {
            slot: narrow_to_u8(it.slot, "reply.slot")?,
            timestamp: it.timestamp,
            sequence: it.sequence,
            outcomes: to_outcomes(it.outcomes)?,
            votes: to_votes(it.votes, "reply.votes")?,
            signature: to_signature(it.signature)?,
        }),
        WireBody::NoQuorum(it) => Body::NoQuorum(NoQuorum {
            slot: narrow_to_u8(it.slot, "no_quorum.slot")?,
            timestamp: it.timestamp,
            sequence: it.sequence,
            missing: check_len(it.missing, MAX_MEMBERS, "no_quorum.missing")?,
            signature: to_signature(it.signature)?,
        }),
        WireBody::Health(it) => Body::Health(Health {
            number: it.number,
            silent: check_len(it.silent, MAX_MEMBERS, "health.silent")?,
            signature: to_signature(it.signature)?,
        }),
        other => Body::Pbft(Box::new(pbft::to_body(other)?)),
    })
}

fn to_propose(propose: Option<proto::Propose>) -> Result<Propose, Error> {
    let propose = propose.ok_or(Error::Missing("propose"))?;
    Ok(Propose {
        slot: narrow_to_u8(propose.slot, "propose.slot")?,
        timestamp: propose.timestamp,
        items: to_items(propose.items, "propose.items")?,
        signature: to_signature(propose.signature)?,
    })
}

fn to_items(items: Vec<proto::Item>, field: &'static str) -> Result<Vec<Item>, Error> {
    decode_list(items, MAX_BATCH, field, to_item)
}

fn to_item(item: proto::Item) -> Result<Item, Error> {
    Ok(Item {
        job: to_job(item.job)?,
        work_key: item.work_key,
        // A result is never sent: each member must run the function itself.
        result: None,
    })
}

fn to_votes(votes: Vec<proto::Vote>, field: &'static str) -> Result<Vec<Vote>, Error> {
    decode_list(votes, MAX_MEMBERS, field, |vote| {
        Ok(Vote {
            member: narrow_to_u8(vote.member, "vote.member")?,
            signature: to_signature(vote.signature)?,
        })
    })
}

fn to_outcomes(outcomes: Vec<String>) -> Result<Vec<Outcome>, Error> {
    decode_list(outcomes, MAX_BATCH, "outcomes", to_outcome)
}

pub(crate) fn to_signature(signature: Vec<u8>) -> Result<Signature, Error> {
    check_len(signature, MAX_SIGNATURE, "signature").map(Signature::from)
}

fn check_len<T>(values: Vec<T>, max_len: usize, field: &'static str) -> Result<Vec<T>, Error> {
    if values.len() > max_len {
        return Err(Error::OutOfRange(field));
    }
    Ok(values)
}

fn decode_list<A, B>(
    values: Vec<A>,
    max_len: usize,
    field: &'static str,
    decode: impl FnMut(A) -> Result<B, Error>,
) -> Result<Vec<B>, Error> {
    check_len(values, max_len, field)?
        .into_iter()
        .map(decode)
        .collect()
}
