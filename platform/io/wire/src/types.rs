//! Converts the types inside packets to and from protobuf.

use tally_consensus::{MAX_OUTCOME, max_outcome_bytes};
use tally_expression::MAX_TEXT_BYTES;
use tally_model::function::MAX_INPUT_BYTES;
use tally_model::http::MAX_REQUEST_JSON_BYTES;
use tally_model::{
    Epoch, FaultEvent, FaultType, Instant, Job, Layer, Member, NodeId, Operation, Outcome, RequestId, SetId,
    SetRecord, SetState, TaskId, TaskMessage,
};

use crate::error::Error;
use crate::proto;

/// Most bytes of an operand; the same as for an outcome, because outcomes become operands.
const MAX_OPERAND_BYTES: usize = MAX_OUTCOME;
/// Most bytes of a call's arguments as JSON, where escaping can turn one byte into six.
const MAX_ARGUMENTS_BYTES: usize = 7 * MAX_INPUT_BYTES;
/// Most bytes of a member's address or public key.
const MAX_MEMBER_FIELD_BYTES: usize = 2048;
const MAX_FAULT_SOURCE_BYTES: usize = 8192;
/// Most replicas in a record.
const MAX_MEMBERS: usize = 64;

// The kinds of node on the wire.
const CONTROL_KIND: u32 = 0;
const WORKER_KIND: u32 = 1;
const REPLICA_KIND: u32 = 2;

// On the wire, a state or a fault type is its index in these arrays, so their order must not change.
const STATES: [SetState; 4] = [
    SetState::Starting,
    SetState::Ready,
    SetState::Fenced,
    SetState::Draining,
];
const FAULTS: [FaultType; 4] = [
    FaultType::Worker,
    FaultType::Leader,
    FaultType::Follower,
    FaultType::ControlPlane,
];

pub(crate) fn narrow_to_u8(value: u32, field: &'static str) -> Result<u8, Error> {
    u8::try_from(value).map_err(|_| Error::OutOfRange(field))
}

fn from_index<T: Copy>(values: &[T], index: u32, field: &'static str) -> Result<T, Error> {
    values
        .get(index as usize)
        .copied()
        .ok_or(Error::OutOfRange(field))
}

fn index_of<T: PartialEq>(values: &[T], value: &T) -> u32 {
    values
        .iter()
        .position(|candidate| candidate == value)
        .unwrap_or_default() as u32
}

fn check_len(text: String, max_len: usize, field: &'static str) -> Result<String, Error> {
    if text.len() > max_len {
        return Err(Error::OutOfRange(field));
    }
    Ok(text)
}

pub(crate) fn set_id(id: SetId) -> proto::SetId {
    proto::SetId {
        // The schema calls a set's layer its `operation`.
        operation: id.layer.index() as u32,
        number: id.number,
    }
}

pub(crate) fn to_set_id(id: Option<proto::SetId>) -> Result<SetId, Error> {
    let id = id.ok_or(Error::Missing("set"))?;
    Ok(SetId {
        layer: Layer::from_index(id.operation as usize).ok_or(Error::OutOfRange("set.operation"))?,
        number: id.number,
    })
}

fn node_id(node: NodeId) -> proto::NodeId {
    let (kind, index) = match node {
        NodeId::Control => (CONTROL_KIND, 0),
        NodeId::Worker(_) => (WORKER_KIND, 0),
        NodeId::Replica(_, index) => (REPLICA_KIND, u32::from(index)),
    };
    proto::NodeId {
        kind,
        set: node.set().map(set_id),
        index,
    }
}

fn to_node_id(node: Option<proto::NodeId>) -> Result<NodeId, Error> {
    let node = node.ok_or(Error::Missing("node"))?;
    match node.kind {
        CONTROL_KIND => Ok(NodeId::Control),
        WORKER_KIND => Ok(NodeId::Worker(to_set_id(node.set)?)),
        REPLICA_KIND => Ok(NodeId::Replica(
            to_set_id(node.set)?,
            narrow_to_u8(node.index, "node.index")?,
        )),
        _ => Err(Error::OutOfRange("node.kind")),
    }
}

fn member(member: &Member) -> proto::Member {
    proto::Member {
        node: Some(node_id(member.node)),
        incarnation: member.incarnation,
        address: member.address.clone(),
        public_key: member.public_key.clone(),
    }
}

fn to_member(member: proto::Member) -> Result<Member, Error> {
    Ok(Member {
        node: to_node_id(member.node)?,
        incarnation: member.incarnation,
        address: check_len(member.address, MAX_MEMBER_FIELD_BYTES, "member.address")?,
        public_key: check_len(member.public_key, MAX_MEMBER_FIELD_BYTES, "member.public_key")?,
    })
}

pub(crate) fn record(record: &SetRecord) -> proto::SetRecord {
    proto::SetRecord {
        id: Some(set_id(record.id)),
        epoch: record.epoch.0,
        state: index_of(&STATES, &record.state),
        leader: u32::from(record.leader),
        worker: record.worker.as_ref().map(member),
        replicas: record.replicas.iter().map(member).collect(),
        created: record.created.as_nanos(),
        ready: record.ready.map(Instant::as_nanos),
        founded: record.founded.map(|epoch| epoch.0),
    }
}

pub(crate) fn to_record(record: proto::SetRecord) -> Result<SetRecord, Error> {
    if record.replicas.len() > MAX_MEMBERS {
        return Err(Error::OutOfRange("record.replicas"));
    }
    Ok(SetRecord {
        id: to_set_id(record.id)?,
        epoch: Epoch(record.epoch),
        state: from_index(&STATES, record.state, "record.state")?,
        leader: narrow_to_u8(record.leader, "record.leader")?,
        worker: record.worker.map(to_member).transpose()?,
        replicas: record
            .replicas
            .into_iter()
            .map(to_member)
            .collect::<Result<_, _>>()?,
        created: Instant::from_nanos(record.created),
        ready: record.ready.map(Instant::from_nanos),
        founded: record.founded.map(Epoch),
    })
}

pub(crate) fn task_id(task: TaskId) -> proto::TaskId {
    proto::TaskId {
        request: task.request.0.to_be_bytes().to_vec(),
        index: u32::from(task.index),
    }
}

pub(crate) fn to_task_id(task: Option<proto::TaskId>) -> Result<TaskId, Error> {
    let task = task.ok_or(Error::Missing("task"))?;
    let request = <[u8; 16]>::try_from(&task.request[..]).map_err(|_| Error::OutOfRange("task.request"))?;
    Ok(TaskId {
        request: RequestId(u128::from_be_bytes(request)),
        index: u16::try_from(task.index).map_err(|_| Error::OutOfRange("task.index"))?,
    })
}

pub(crate) fn job(job: &Job) -> proto::Job {
    proto::Job {
        task: Some(task_id(job.task)),
        operation: job.operation.index() as u32,
        left: job.left.clone(),
        right: job.right.clone(),
        expression: job.expression.clone(),
    }
}

pub(crate) fn to_job(job: Option<proto::Job>) -> Result<Job, Error> {
    let job = job.ok_or(Error::Missing("job"))?;
    let operation = from_index(&Operation::TASKS, job.operation, "job.operation")?;
    let max_right_bytes = match operation {
        // A call's right operand is an HTTP request if it is a JSON object, and otherwise the call's arguments.
        Operation::Call if job.right.starts_with('{') => MAX_REQUEST_JSON_BYTES,
        Operation::Call => MAX_ARGUMENTS_BYTES,
        _ => MAX_OPERAND_BYTES,
    };
    Ok(Job {
        task: to_task_id(job.task)?,
        operation,
        left: check_len(job.left, MAX_OPERAND_BYTES, "job.left")?,
        right: check_len(job.right, max_right_bytes, "job.right")?,
        expression: job
            .expression
            .map(|text| check_len(text, MAX_TEXT_BYTES, "job.expression"))
            .transpose()?,
    })
}

pub(crate) fn task(task: &TaskMessage) -> proto::TaskMessage {
    proto::TaskMessage {
        job: Some(job(&task.job)),
        work_key: task.work_key,
        ready: task.ready.as_nanos(),
    }
}

pub(crate) fn to_task(task: proto::TaskMessage) -> Result<TaskMessage, Error> {
    Ok(TaskMessage {
        job: to_job(task.job)?,
        work_key: task.work_key,
        ready: Instant::from_nanos(task.ready),
    })
}

pub(crate) fn to_outcome(text: String) -> Result<Outcome, Error> {
    let length = text.len();
    let outcome = Outcome::try_from(text).ok();
    outcome
        .filter(|outcome| length <= max_outcome_bytes(outcome))
        .ok_or(Error::OutOfRange("outcome"))
}

pub(crate) fn fault(fault: &FaultEvent) -> proto::FaultEvent {
    proto::FaultEvent {
        kind: index_of(&FAULTS, &fault.kind),
        node: Some(node_id(fault.node)),
        incarnation: fault.incarnation,
        source: fault.source.clone(),
        noticed: fault.noticed.as_nanos(),
    }
}

pub(crate) fn to_fault(fault: proto::FaultEvent) -> Result<FaultEvent, Error> {
    Ok(FaultEvent {
        kind: from_index(&FAULTS, fault.kind, "fault.kind")?,
        node: to_node_id(fault.node)?,
        incarnation: fault.incarnation,
        source: check_len(fault.source, MAX_FAULT_SOURCE_BYTES, "fault.source")?,
        noticed: Instant::from_nanos(fault.noticed),
    })
}
