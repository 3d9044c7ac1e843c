//! The messages between nodes. "Control" is the control plane, which runs the scheduler. The other nodes are the
//! members of sets.

use std::sync::Arc;
use std::time::Duration;

use tally_consensus::{Abstention, Message};
use tally_model::function::Version;
use tally_model::http::HttpResponse;
use tally_model::{Epoch, Failure, FaultEvent, Instant, Job, Outcome, SetRecord, TaskId, TaskMessage};

use crate::fleet::Led;

/// One message between two nodes. The transport promises nothing, so every packet may be lost, doubled or late.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Packet {
    /// Control to a member: the record of its set. Repeating it is harmless; a higher epoch replaces a lower one.
    Configure(SetRecord),
    /// Control to a worker: compute this. Repeating it is harmless. A worker passes a call on to its replicas.
    Assign(TaskMessage),
    /// Worker to control: it is full; the task has to go elsewhere or wait.
    Busy(TaskId),
    /// Worker to control: a task is finished.
    Done(Box<TaskDone>),
    /// Worker to control: a member is silent or faulty; belongs on the fault bus.
    Suspect(FaultEvent),
    /// Worker to control: f+1 of its replicas are in a view with this primary.
    Led(Led),
    /// Between the members of one set.
    Set(Message),
    /// A member asks control for a part of a module, or control answers. No state machine sees it.
    Module(ModuleChunk),
    /// Control to a member: compile this module now. The member sends it back once it has tried. No state machine sees it.
    Preload(Version),
    /// Control to a member: what do you have?
    Query(Query),
    /// A member to control: the answer to a [`Packet::Query`].
    Status(Box<MemberStatus>),
}

/// The most tasks that one [`Query`] asks about.
pub const MAX_QUERIED_TASKS: usize = 1024;

/// Asks a member for its [`MemberStatus`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// When it was sent, by the scheduler's clock. Identifies the query.
    pub asked_at: Instant,
    /// Tasks for which the scheduler awaits this member's result.
    pub tasks: Vec<TaskId>,
}

/// What a member has, and what it lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// See [`Query::asked_at`].
    pub asked_at: Instant,
    /// The newest epoch in which its complete set was announced to it; 0 if there was none.
    pub announced: Epoch,
    /// The tasks of the query that it is not working on: they never arrived, or it has sent their results.
    pub missing_tasks: Vec<TaskId>,
    /// None unless it is a replica that cannot vote in that epoch.
    pub abstention: Option<Abstention>,
}

/// A finished task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskDone {
    /// Which job.
    pub job: Job,
    /// The certified outcome, which counts even if the worker itself computed another one.
    pub outcome: Outcome,
    /// See `tally_consensus::Certificate`; none with `protocol = none`.
    pub certificate: Option<Vec<u8>>,
    /// Votes in the certificate; 0 without one.
    pub votes: u8,
    /// The number of replicas in the set; 0 with `protocol = none`.
    pub members: u8,
    /// The service time: from the start of the work to the worker's own result, without waiting and agreement.
    pub worked: Duration,
    /// The time between arriving at the worker and the start of the work.
    pub waited: Duration,
    /// What the sender's own run of a call produced besides its outcome, if anything.
    pub output: Option<Arc<CallOutput>>,
}

impl TaskDone {
    /// Whether it only reports that the sender stopped a call at its time limit. It has no certificate then.
    pub fn is_out_of_time(&self) -> bool {
        self.outcome == Outcome::Error(Failure::Deadline)
    }

    /// Whether the outcome is the digest of an HTTP response, but the attached response is missing or has another
    /// digest.
    pub fn lacks_its_response(&self) -> bool {
        /// Leaves out the rest of the request, so that its body is not decoded.
        #[derive(serde::Deserialize)]
        struct Request<'a> {
            seed: &'a str,
        }

        if !self.job.is_http() || !matches!(self.outcome, Outcome::Text(_)) {
            return false;
        }
        let response = self.output.as_ref().and_then(|output| output.response.as_ref());
        // The right operand of an HTTP job is the request as JSON.
        let request = serde_json::from_str::<Request<'_>>(&self.job.right).ok();
        response
            .zip(request)
            .is_none_or(|(response, request)| response.outcome(request.seed) != self.outcome)
    }

    /// The approximate size of its right operand and its output.
    pub fn bytes(&self) -> usize {
        self.job.right.len() + self.output.as_deref().map_or(0, CallOutput::bytes)
    }
}

/// What a call produced besides its outcome. It takes no part in the agreement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallOutput {
    /// The response whose digest is the outcome.
    pub response: Option<HttpResponse>,
    /// See [`tally_model::CallLog`].
    pub log: String,
}

impl CallOutput {
    /// About the bytes that it occupies.
    pub fn bytes(&self) -> usize {
        self.log.len() + self.response.as_ref().map_or(0, HttpResponse::bytes)
    }
}

/// A part of a function's module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModuleChunk {
    /// Which module.
    pub version: Version,
    /// Which part, from 0.
    pub index: u32,
    /// None in a request, and in the answer if there is no such part.
    pub bytes: Option<Vec<u8>>,
    /// What runs modules at the sender. Only members with the scheduler's engine get one, so that all of a set compute the same.
    pub engine: String,
}
