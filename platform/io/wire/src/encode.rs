//! Converts packets to protobuf messages.

use tally_roles::packet::{Packet, TaskDone};

use crate::proto::packet::Kind;
use crate::{call_output, proto, set_message, types};

pub(crate) fn packet(packet: &Packet) -> proto::Packet {
    let kind = match packet {
        Packet::Configure(record) => Kind::Configure(types::record(record)),
        Packet::Assign(task) => Kind::Assign(types::task(task)),
        Packet::Busy(task) => Kind::Busy(types::task_id(*task)),
        Packet::Done(done) => Kind::Done(task_done(done)),
        Packet::Suspect(fault) => Kind::Suspect(types::fault(fault)),
        Packet::Led(led) => Kind::Led(proto::Led {
            epoch: led.epoch.0,
            leader: u32::from(led.leader),
        }),
        Packet::Module(chunk) => Kind::Module(proto::ModuleChunk {
            version: chunk.version.0.to_vec(),
            index: chunk.index,
            bytes: chunk.bytes.clone(),
            engine: chunk.engine.clone(),
        }),
        Packet::Preload(version) => Kind::Preload(version.0.to_vec()),
        Packet::Query(query) => Kind::Query(proto::Query {
            asked_at: query.asked_at.as_nanos(),
            tasks: query.tasks.iter().copied().map(types::task_id).collect(),
        }),
        Packet::Status(status) => Kind::Status(proto::MemberStatus {
            asked_at: status.asked_at.as_nanos(),
            announced: status.announced.0,
            missing_tasks: status.missing_tasks.iter().copied().map(types::task_id).collect(),
            abstention: status.abstention.as_ref().map(|abstention| proto::Abstention {
                is_learner: abstention.is_learner,
                signature: abstention.signature.to_vec(),
            }),
        }),
        Packet::Set(message) => Kind::Set(set_message::message(message)),
    };
    proto::Packet { kind: Some(kind) }
}

fn task_done(done: &TaskDone) -> proto::TaskDone {
    let output = done.output.as_deref();
    proto::TaskDone {
        job: Some(types::job(&done.job)),
        outcome: done.outcome.to_string(),
        certificate: done.certificate.clone(),
        votes: u32::from(done.votes),
        members: u32::from(done.members),
        worked: tally_model::nanos(done.worked),
        waited: tally_model::nanos(done.waited),
        response: output
            .and_then(|output| output.response.as_ref())
            .map(call_output::encode_response),
        log: output.map_or_default(|output| output.log.clone()),
    }
}
