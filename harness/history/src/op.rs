//! An operation on a service and its completion: the unit of the history that checkers and metrics read.

mod messages;
mod plain;
mod stored;

pub(crate) use plain::PlainReader;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::messages::Messages;
use crate::status::{Meaning, Status};
use crate::time::TrialTime;

/// The [samples](Completion::samples) of a stream of server-sent events, each with whether it is a duration. The name of a custom
/// metric cannot have a dot, so these names cannot clash with one.
pub const STREAM_SAMPLES: [(&str, bool); 3] = [
    ("stream.events", false),
    ("stream.first_event", true),
    ("stream.event_gap", true),
];

/// The name of the [samples](Completion::samples) that are the durations of a group of steps.
pub fn group_sample(group: &str) -> String {
    format!("group.{group}")
}

/// The [code](Completion::code) of a request with a redirect that no check accepts.
pub const REDIRECTED: &str = "REDIRECTED";
/// What older histories have for some of those.
const SIGN_IN: &str = "SIGN_IN";

/// The [code](Completion::code) of a request that a limit of Tally's own machine kept from being sent. Its reason is that limit,
/// then a semicolon and the remedy.
pub const OWN_LIMIT: &str = "OWN_LIMIT";

/// What the client knows about the effect of an operation (Jepsen's ok, fail and info).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It succeeded, and the service said so.
    Ok,
    /// It certainly did not take effect.
    Fail,
    /// It may take effect, now or later.
    #[serde(rename = "info")]
    Unknown,
}

/// Why an operation did not succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The response has an error status that the experiment does not expect.
    Status,
    /// The status is fine, but the response failed a check.
    Check,
    /// No complete response arrived in time.
    Timeout,
    /// The connection was reset or closed before the response was complete.
    Reset,
    /// The connection could not be opened.
    Refused,
    /// The TLS handshake failed.
    Tls,
    /// No connection became free in time, so the request was never sent.
    NoConnection,
    /// Tally could not decode or evaluate the response. This is not the service's failure.
    Undecided,
    /// Tally stopped the load before the request was sent or completed.
    Stopped,
}

impl Cause {
    /// Its name in reports.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::Check => "failed check",
            Self::Timeout => "timeout",
            Self::Reset => "connection reset",
            Self::Refused => "connection not accepted",
            Self::Tls => "TLS error",
            Self::NoConnection => "no free connection",
            Self::Undecided => "could not be evaluated",
            Self::Stopped => "cut off when the load stopped",
        }
    }
}

/// An operation as it was planned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Op {
    /// Its number in the trial, from 0.
    pub id: u64,
    /// The index of its `[[load]]`.
    pub load: u16,
    /// The index of its step in [`LoadContract::steps`](crate::LoadContract::steps); none if its load has no steps.
    pub step: Option<u16>,
    /// The index of the node that it was sent to, in [`Contract::nodes`](crate::Contract::nodes); none without a cluster.
    pub node: Option<u16>,
    /// Method and path as in the experiment, with placeholders.
    pub function: String,
    /// When it was due.
    pub intended: TrialTime,
    /// What it does to a key, in a trial of an earlier release whose load had `reads` or `writes`.
    pub register: Option<RegisterOp>,
    /// The operation in the terms of its load's model. Only that model's checker interprets it.
    pub input: Option<Box<Value>>,
}

impl Op {
    /// An operation that is not a read or write of a key.
    pub fn new(id: u64, load: u16, function: impl Into<String>, intended: TrialTime) -> Self {
        Self {
            id,
            load,
            step: None,
            node: None,
            function: function.into(),
            intended,
            register: None,
            input: None,
        }
    }
}

/// A read or a write of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterOp {
    /// A read; [`Completion::observed`] has its result.
    Read {
        /// The key.
        key: String,
    },
    /// A write.
    Write {
        /// The key.
        key: String,
        /// The value.
        value: String,
    },
}

/// What a read of a key returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observed {
    /// The key does not exist.
    Absent,
    /// The key has this value.
    Value(String),
}

/// The times of an operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timing {
    /// When the first attempt began; none if there was none.
    pub sent: Option<TrialTime>,
    /// When the first byte of the response arrived.
    pub first_byte: Option<TrialTime>,
    /// When its last byte arrived.
    pub done: Option<TrialTime>,
    /// When the client stopped waiting, if there is no response.
    pub gave_up: Option<TrialTime>,
}

/// Excerpts of a request as it was sent and of its response, for a reader to check.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Transcript {
    /// Method, target, the experiment's own headers and the start of the body.
    pub request: String,
    /// Status and the start of the body, or why there is no response.
    pub response: String,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completion {
    /// See [`Outcome`].
    pub outcome: Outcome,
    /// None if the outcome is `Ok`, and in histories older than this field.
    pub cause: Option<Cause>,
    /// The cause in words: `the status is 200, not 201`.
    pub reason: Option<String>,
    /// See [`Timing`].
    pub timing: Timing,
    /// The status in the terms of its protocol; none without a response.
    pub status: Option<Status>,
    /// The name under which reports count an error, unless that is an HTTP status.
    pub code: Option<String>,
    /// How often the request was sent.
    pub attempts: u32,
    /// The size of the request on the wire, without TLS; 0 if it is not known.
    pub bytes_sent: u32,
    /// The size of the response, likewise.
    pub bytes_received: u32,
    /// How many of the `attempts` repeated one that had raced with the close of an idle connection.
    pub resent: u32,
    /// How many redirects led to the response.
    pub redirects: u8,
    /// An earlier attempt may have taken effect too, so the operation may happen more than once.
    pub may_repeat: bool,
    /// The outcome is `Ok`, but the status does not say that the request took effect: a redirect, or an error status that a
    /// check expects.
    pub unconfirmed: bool,
    /// The request is acknowledged and has to be read back.
    pub needs_read_back: bool,
    /// The name of the check that the response failed. With [`Cause::Status`], that is a violation only outside the faults.
    pub failed_check: Option<String>,
    /// That check failed only because of the response's duration.
    pub too_slow: bool,
    /// Whether the response passed each of its checks, in the order of the contract; none for one that was not evaluated. Empty if
    /// it passed them all, or if there is no response.
    pub checks: Vec<Option<bool>>,
    /// The response [denies access](Self::is_denial) to a login that a fault or its stated lifetime may have ended.
    pub session_expired: bool,
    /// The result of a read of a key; none if the response does not show one.
    pub observed: Option<Observed>,
    /// The result in the terms of the load's model; see [`Op::input`].
    pub output: Option<Box<Value>>,
    /// Kept for failures, and for reads and writes of keys.
    pub transcript: Option<Transcript>,
    /// The iteration that ended with this request.
    pub iteration: Option<crate::iteration::Iteration>,
    /// The samples of custom metrics, each with the metric's name. Durations are in nanoseconds.
    pub samples: Vec<(String, serde_json::Number)>,
    /// It went to another origin than the target, so it shows nothing about the target's availability.
    pub elsewhere: bool,
    /// The response is no success, and the request alone decides it. So no fault excuses it, and it is no sign of an outage.
    pub is_deterministic: bool,
    /// What it sent to listeners, or heard as one.
    pub messages: Option<Box<Messages>>,
}

impl Completion {
    /// A completion after one attempt, without a cause.
    pub const fn new(outcome: Outcome, status: Option<Status>, timing: Timing) -> Self {
        Self {
            outcome,
            cause: None,
            reason: None,
            timing,
            status,
            code: None,
            attempts: 1,
            bytes_sent: 0,
            bytes_received: 0,
            resent: 0,
            redirects: 0,
            may_repeat: false,
            unconfirmed: false,
            needs_read_back: false,
            failed_check: None,
            too_slow: false,
            checks: Vec::new(),
            session_expired: false,
            observed: None,
            output: None,
            transcript: None,
            iteration: None,
            samples: Vec::new(),
            elsewhere: false,
            is_deterministic: false,
            messages: None,
        }
    }

    /// The cause, if it is a sign of an outage: no response, a server error, or an error of a protocol that names its errors. A
    /// service that rejects a login, a path or a rate is working.
    pub fn outage_cause(&self) -> Option<Cause> {
        // With an output, the error is a regular result of the model's operation, such as a compare-and-set that did not apply.
        if self.output.is_some() || self.is_deterministic {
            return None;
        }
        self.cause.filter(|cause| match cause {
            Cause::Timeout | Cause::Reset | Cause::Refused => true,
            Cause::Status => self.status.is_some_and(Status::suggests_outage),
            _ => false,
        })
    }

    /// The time from due to its first server-sent event, if it had one.
    pub(crate) fn time_to_first_event(&self) -> Option<Duration> {
        let [(event_count, _), (first_event, _), _] = STREAM_SAMPLES;
        let sample = |wanted: &str| {
            let (_, value) = self.samples.iter().find(|(name, _)| name == wanted)?;
            value.as_u64()
        };
        if sample(event_count)? == 0 {
            return None;
        }
        sample(first_event).map(Duration::from_nanos)
    }

    /// Whether the request certainly had no effect, although a check may expect its status.
    pub fn is_refused(&self) -> bool {
        self.outcome == Outcome::Fail
            || (self.status.map(Status::meaning) == Some(Meaning::Refused) && !self.may_repeat)
    }

    /// Whether it failed in one of the ways in which services turn away a user whose login has expired: with a 401, a 403, or a
    /// redirect that no check accepts.
    pub fn is_denial(&self) -> bool {
        let denies = |status: Status| status.is_unauthenticated() || status.is_forbidden();
        self.cause.is_some()
            && (self.status.is_some_and(denies) || matches!(self.code.as_deref(), Some(REDIRECTED | SIGN_IN)))
    }

    /// Whether the service confirmed that the request took effect.
    pub fn is_acknowledged(&self) -> bool {
        self.outcome == Outcome::Ok && !self.unconfirmed
    }
}

/// One line of the history: an operation with its completion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestRecord {
    /// The operation.
    pub op: Op,
    /// How it ended.
    pub done: Completion,
}

impl RequestRecord {
    /// Whether a database rolled back this operation of a model because it conflicted with another (SQLSTATE class 40).
    /// Isolation works that way, so the service has not failed.
    pub(crate) fn is_abort(&self) -> bool {
        self.op.input.is_some() && matches!(self.done.code.as_deref(), Some("40001" | "40P01"))
    }
}
