//! Converts protobuf messages to packets, checking every limit.

use std::time::Duration;

use tally_model::Epoch;
use tally_model::function::Version;
use tally_roles::fleet::Led;
use tally_roles::packet::{ModuleChunk, Packet, TaskDone};

use crate::error::Error;
use crate::proto::packet::Kind;
use crate::{call_output, proto, set_message, types};

/// Large enough for the RSA votes of seven members and the longest outcome.
const MAX_CERTIFICATE_BYTES: usize = 32 * 1024;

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
            version: Version(
                chunk
                    .version
                    .try_into()
                    .map_err(|_| Error::OutOfRange("version"))?,
            ),
            index: chunk.index,
            bytes: chunk.bytes,
        }),
        Kind::Set(message) => Packet::Set(set_message::to_message(message)?),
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
