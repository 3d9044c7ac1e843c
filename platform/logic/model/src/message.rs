//! The messages on the queues. Every body is JSON, because SQS carries text only.

use serde::{Deserialize, Serialize};

use crate::function::{Versions, synthetic_name};
use crate::http::{HttpRequest, HttpResponse};
use crate::{Instant, Operation, Outcome, RequestId, SetId, TaskId};

/// An accepted request on its way to the scheduler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestMessage {
    pub id: RequestId,
    /// The text as the client sent it.
    pub expression: String,
    /// When the gateway took it.
    pub accepted: Instant,
    /// Selects the simulated service times of its tasks; derived from the id unless the client chose one.
    pub work_key: u64,
    /// Chosen by the client; its answer is also published on the event stream of that tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// The functions that it calls, as they were when it was accepted.
    #[serde(default, skip_serializing_if = "Versions::is_empty")]
    pub functions: Versions,
    /// For a function that is deployed for HTTP. The expression is then `NAME()`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<Box<HttpRequest>>,
}

impl RequestMessage {
    /// Bytes of what the client sent.
    pub fn bytes(&self) -> usize {
        self.expression.len() + self.http.as_deref().map_or(0, HttpRequest::bytes)
    }
}

/// One computation: what a replica set agrees on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Job {
    /// The task it answers.
    pub task: TaskId,
    /// The operation to apply.
    pub operation: Operation,
    /// With [`crate::Dispatch::Whole`]: the text of the expression to compute instead, and `operation` is its root. The operands
    /// are then empty, which otherwise they never are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expression: Option<String>,
    /// Left operand, canonical (see [`Outcome::Value`]). Of a call: the function, as `NAME@VERSION`.
    pub left: String,
    /// Right operand, canonical. Of a call: the arguments, as a JSON array of strings, or an [`HttpRequest`] as a JSON
    /// object.
    pub right: String,
}

impl Job {
    /// Whether it calls a function that has a module. A member computes any other job itself, after its service time.
    pub fn runs_module(&self) -> bool {
        self.operation == Operation::Call && synthetic_name(&self.left).is_none()
    }

    /// Whether it passes an HTTP request to a function.
    pub fn is_http(&self) -> bool {
        // A request is a JSON object, whereas arguments are a JSON array.
        self.right.starts_with('{') && self.runs_module()
    }

    /// The name of the function whose module it runs, if any.
    pub fn function_name(&self) -> Option<&str> {
        let (name, _version) = self.left.split_once('@')?;
        self.runs_module().then_some(name)
    }

    /// The bytes that are hashed and signed: every field that is set, each text with its length, so that no two jobs have
    /// the same bytes.
    pub fn canonical_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(32 + self.left.len() + self.right.len());
        bytes.extend_from_slice(&self.task.request.0.to_be_bytes());
        bytes.extend_from_slice(&self.task.index.to_be_bytes());
        bytes.push(self.operation.index() as u8);
        for text in [&self.left, &self.right].into_iter().chain(&self.expression) {
            bytes.extend_from_slice(&(text.len() as u32).to_be_bytes());
            bytes.extend_from_slice(text.as_bytes());
        }
        bytes
    }
}

/// A ready task on its layer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskMessage {
    /// The computation.
    pub job: Job,
    /// See [`RequestMessage::work_key`].
    pub work_key: u64,
    /// When its operands were known.
    pub ready: Instant,
}

/// A finished task, with what a client needs to verify it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertifiedTask {
    /// What was computed.
    pub job: Job,
    /// The result.
    pub outcome: Outcome,
    /// The set that computed it.
    pub set: SetId,
    /// The certificate in the encoding of `tally-consensus`, as hexadecimal digits; none with `protocol = none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// Whether the replicas of `pbft` signed it without ordering it; see [`crate::PlatformConfig::falls_back`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fallback: bool,
    /// When its operands were known.
    pub ready: Instant,
    /// When it was handed to a worker.
    pub dispatched: Instant,
    /// When the certified answer reached the scheduler.
    pub done: Instant,
}

/// A finished request on its way to the collector.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnswerMessage {
    /// Which request.
    pub id: RequestId,
    /// How it ended.
    pub outcome: Outcome,
    /// Its tasks, in dependency order.
    pub tasks: Vec<CertifiedTask>,
    /// When the gateway took the request.
    pub accepted: Instant,
    /// When the scheduler had the answer.
    pub folded: Instant,
    /// See [`RequestMessage::tag`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// For a failure: what went wrong and where, human-readable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// What its calls produced besides their outcomes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<Box<AnswerOutput>>,
}

impl AnswerMessage {
    /// The response of a function that is deployed for HTTP.
    pub fn response(&self) -> Option<&HttpResponse> {
        self.output.as_ref()?.response.as_ref()
    }

    /// The job that holds its HTTP request.
    pub fn http_job(&self) -> Option<&Job> {
        self.tasks
            .first()
            .map(|task| &task.job)
            .filter(|job| job.is_http())
    }

    /// See [`AnswerOutput::is_discarded`].
    pub fn is_discarded(&self) -> bool {
        self.output.as_ref().is_some_and(|output| output.is_discarded)
    }
}

/// What the calls of a request produced besides their outcomes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AnswerOutput {
    /// The response whose digest is the outcome.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response: Option<HttpResponse>,
    /// For the functions' logs. It is not certified, and no client of the request sees it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub logs: Vec<CallLog>,
    /// The function whose call exceeded its time limit, and so has no task in the answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub out_of_time: Option<String>,
    /// Whether the request and the response were dropped from the store, to make room for newer ones.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_discarded: bool,
}

/// The standard error of one call, and the cause of its failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallLog {
    /// The function's name.
    pub function: String,
    /// The logged text, without the values of the function's variables.
    pub text: String,
}
