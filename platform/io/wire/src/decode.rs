//! Converts protobuf messages to packets, checking every limit.

use std::time::Duration;

use tally_consensus::Abstention;
use tally_model::function::Version;
use tally_model::{Epoch, Instant, TaskId};
use tally_roles::fleet::Led;
use tally_roles::packet::{MAX_QUERIED_TASKS, MemberStatus, ModuleChunk, Packet, Query, TaskDone};

use crate::error::Error;
use crate::proto::packet::Kind;
use crate::{call_output, proto, set_message, types};

/// Large enough for the RSA votes of seven members and the longest outcome.
const MAX_CERTIFICATE_BYTES: usize = 32 * 1024;

fn to_version(bytes: Vec<u8>) -> Result<Version, Error> {
    bytes
        .try_into()
        .map(Version)
        .map_err(|_| Error::OutOfRange("version"))
}

pub(crate) fn packet(packet: proto::Packet) -> Result<Packet, Error> {
    Ok(match packet.kind.ok_or(Error::Missing("kind"))? {
        Kind::Configure(record) => Packet::Configure(types::to_record(record)?),
        Kind::Assign(task) => Packet::Assign(types::to_task(task)?),
        Kind::Busy(task) => Packet::Busy(types::to_task_id(Some(task))?),
        Kind::Done(done) => Packet::Done(Box::new(decode_task_done(done)?)),
        Kind::Suspect(fault) => Packet::Suspect(types::to_fault(fault)?),
        Kind::Led(led) => Packet::Led(Led {
            epoch: Epoch(led.epoch),
            leader: types::narrow_to_u8(led.leader, "leader")?,
        }),
        Kind::Module(chunk) => Packet::Module(ModuleChunk {
            version: to_version(chunk.version)?,
            index: chunk.index,
            bytes: chunk.bytes,
            engine: chunk.engine,
        }),
        Kind::Preload(version) => Packet::Preload(to_version(version)?),
        Kind::Query(query) => Packet::Query(Query {
            asked_at: Instant::from_nanos(query.asked_at),
            tasks: decode_queried_tasks(query.tasks)?,
        }),
        Kind::Status(status) => Packet::Status(Box::new(MemberStatus {
            asked_at: Instant::from_nanos(status.asked_at),
            announced: Epoch(status.announced),
            missing_tasks: decode_queried_tasks(status.missing_tasks)?,
            abstention: status.abstention.map(decode_abstention).transpose()?,
        })),
        Kind::Set(message) => Packet::Set(set_message::to_message(message)?),
    })
}

fn decode_queried_tasks(tasks: Vec<proto::TaskId>) -> Result<Vec<TaskId>, Error> {
    if tasks.len() > MAX_QUERIED_TASKS {
        return Err(Error::OutOfRange("tasks"));
    }
    tasks
        .into_iter()
        .map(|task| types::to_task_id(Some(task)))
        .collect()
}

fn decode_abstention(abstention: proto::Abstention) -> Result<Abstention, Error> {
    Ok(Abstention {
        is_learner: abstention.is_learner,
        signature: set_message::to_signature(abstention.signature)?,
    })
}

fn decode_task_done(done: proto::TaskDone) -> Result<TaskDone, Error> {
    if done
        .certificate
        .as_ref()
        .is_some_and(|bytes| bytes.len() > MAX_CERTIFICATE_BYTES)
    {
        return Err(Error::OutOfRange("certificate"));
    }
    Ok(TaskDone {
        job: types::to_job(done.job)?,
        outcome: types::to_outcome(done.outcome)?,
        certificate: done.certificate,
        votes: types::narrow_to_u8(done.votes, "votes")?,
        members: types::narrow_to_u8(done.members, "members")?,
        worked: Duration::from_nanos(done.worked),
        waited: Duration::from_nanos(done.waited),
        output: call_output::decode_output(done.response, done.log)?,
    })
}
