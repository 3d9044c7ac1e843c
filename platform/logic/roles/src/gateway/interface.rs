//! The events, commands and responses of the gateway.

use std::sync::Arc;
use std::time::Duration;

use tally_model::function::Versions;
use tally_model::http::HttpRequest;
use tally_model::{AnswerMessage, Diagnostic, Failure, Instant, Observation, RequestId, Space};

use super::id_secret::IdSecret;
use crate::port::{PortCommand, PortEvent};

/// Identifies a client's call until it is answered; chosen by the caller, never reused while it is open.
pub type CallId = u64;

/// An expression that a client submits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submission {
    /// The call that waits for the response.
    pub call: CallId,
    /// The text; at most 64 KiB of it are read.
    pub expression: String,
    /// The current versions of the functions that it calls, as far as they are deployed.
    pub functions: Versions,
    /// The client's idempotency key: the same key and the same body are the same request.
    pub key: Option<String>,
    /// See [`tally_model::RequestMessage::tag`].
    pub tag: Option<String>,
    /// The seed of its simulated service times ([`tally_model::RequestMessage::work_key`]); derived from the id if absent.
    pub work_key: Option<u64>,
    /// 128 unguessable bits, the id of a request without a key.
    pub entropy: u128,
    /// See [`tally_model::RequestMessage::http`].
    pub http: Option<Box<HttpRequest>>,
}

/// The events that the gateway handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GatewayEvent {
    /// A port responded.
    Port(PortEvent),
    /// The store was measured. Without these events it counts as unlimited.
    Space(Space),
    /// The platform's secret. It must come before the first submission.
    IdSecret(IdSecret),
    /// A client submits.
    Submit(Submission),
    /// A client asks for the current state of a request.
    Lookup {
        /// The call that waits for the response.
        call: CallId,
        /// The request to look up.
        id: RequestId,
    },
    /// A client asks for the answer and is willing to wait; an unknown id is answered at once.
    Wait {
        /// The call that waits for the response.
        call: CallId,
        /// The request to wait for.
        id: RequestId,
        /// When to stop waiting.
        until: Instant,
    },
    /// The client went away. What was accepted stays accepted.
    Cancel {
        /// The cancelled call.
        call: CallId,
    },
}

/// The commands that the gateway issues.
#[derive(Clone, Debug, PartialEq)]
pub enum GatewayCommand {
    /// Call a port.
    Port(PortCommand),
    /// Answer a client. Every call gets exactly one response unless it was cancelled.
    Respond {
        /// The call to answer.
        call: CallId,
        response: Response,
    },
    /// Publish a stored answer on the event streams. At least once per answer: after a restart it is published again if its
    /// outbound message was not deleted yet. Each of several gateways publishes the answers of all.
    Publish {
        /// The stored answer.
        answer: Arc<AnswerMessage>,
    },
    /// Record what happened.
    Observe(Observation),
    /// The newest values, at most ten times a second (readiness at once), and only when they changed.
    Gauge(Gauge),
}

/// A response to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The request is durable and will have exactly one outcome.
    Accepted { id: RequestId },
    /// The outcome.
    Answered {
        /// The stored answer.
        answer: Arc<AnswerMessage>,
    },
    /// Accepted, no outcome yet.
    Pending {
        /// Which request.
        id: RequestId,
    },
    /// This id was never given out, or its retention is over.
    Unknown {
        /// The id that was asked for.
        id: RequestId,
    },
    /// The idempotency key was used before with another body. That request's id would give its answer to whoever guessed
    /// the key.
    Conflict,
    /// The idempotency key was used before with the same expression, but with another tag or work key.
    OtherHeaders,
    /// Not an expression, or too large a one; never executed.
    Refused {
        /// Which kind of refusal.
        failure: Failure,
        /// Where and why.
        diagnostics: Vec<Diagnostic>,
    },
    /// A limit was reached. A refused submission is never executed, and neither is an earlier one with the same key; other
    /// calls can be repeated.
    Busy {
        /// Which limit.
        overload: Overload,
        /// When to try again.
        retry_after: Duration,
    },
    /// The store or a queue failed, or the answer to an earlier request with the key is being removed. Whether a submission
    /// was accepted is unknown: submit again with the same idempotency key.
    Unavailable {
        /// When to try again.
        retry_after: Duration,
        /// The cause, human-readable.
        message: String,
    },
}

/// The limit behind a [`Response::Busy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overload {
    /// Too many requests have no outcome.
    PendingRequests,
    /// Too many clients wait for answers.
    WaitingClients,
    /// The store has no room for another answer.
    StoredAnswers {
        /// See [`Space::budget_bytes`].
        budget_bytes: u64,
        /// How long answers are kept.
        retention: Duration,
    },
}

/// Gauges, and counters since the start of the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gauge {
    /// Whether the first query for the depth of the `inbound` queue has succeeded.
    pub ready: bool,
    /// Accepted requests without an outcome; for earlier processes an estimate.
    pub pending: u64,
    /// Clients that wait for an answer.
    pub waiting: u64,
    /// Requests accepted.
    pub accepted: u64,
    /// Answers stored.
    pub answered: u64,
    /// Outbound messages that repeated a stored answer.
    pub duplicates: u64,
    /// Outbound messages that contradicted a stored answer: safety violations.
    pub conflicts: u64,
    /// Outbound messages that could not be read as answers.
    pub unreadable: u64,
    /// Port calls that failed.
    pub port_errors: u64,
    /// Answers removed because their retention was over.
    pub expired: u64,
    /// The last measurement of a store that has a quota.
    pub space: Option<Space>,
}
