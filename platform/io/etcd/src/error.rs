//! Errors of etcd, and whether a retry can help.

use tally_ports::Failure;
use tonic::{Code, Status};

/// gRPC codes of transient failures (gRPC documentation, "Status codes and their use").
const TRANSIENT_CODES: &[Code] = &[
    Code::Cancelled, // the connection ended under the call
    Code::Unknown,   // also what a lost connection looks like
    Code::DeadlineExceeded,
    Code::ResourceExhausted, // too many requests; a full store has an error of its own
    Code::Aborted,
    Code::Internal,    // a stream that was reset
    Code::Unavailable, // and no leader
];

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The configuration cannot be used.
    #[error("the etcd configuration cannot be used: {0}")]
    Config(String),
    /// etcd has reached its quota and refuses every write until it has room again.
    #[error(
        "etcd refuses `{call}`: it has reached its quota. Room is made as answers expire; to need less, shorten `retention`, or raise --quota-backend-bytes"
    )]
    Full {
        /// The name of the call.
        call: &'static str,
    },
    /// A write of a [`crate::Leadership`] had no effect, because its term is over.
    #[error(
        "etcd refuses `{call}`: term {term} is over, and another process may have taken this one's place"
    )]
    Fenced {
        /// The name of the call.
        call: &'static str,
        /// The writer's term.
        term: u64,
    },
    /// A call took too long; whether it had an effect is unknown.
    #[error("etcd did not answer `{call}` in time: check that a majority of its members is up")]
    Timeout {
        /// The name of the call.
        call: &'static str,
    },
    /// A call was given up, because its member or etcd's leader was lost; whether it had an effect is unknown.
    #[error("etcd lost a member or its leader during `{call}`")]
    Abandoned {
        /// The name of the call.
        call: &'static str,
    },
    /// A call failed.
    #[error("etcd `{call}` failed: {detail}")]
    Call {
        /// The name of the call.
        call: &'static str,
        /// The message from etcd or the connection.
        detail: String,
        /// See [`Failure::is_transient`].
        transient: bool,
    },
}

impl Failure for Error {
    fn is_transient(&self) -> bool {
        match self {
            Self::Config(_) | Self::Fenced { .. } => false,
            Self::Timeout { .. } | Self::Abandoned { .. } | Self::Full { .. } => true,
            Self::Call { transient, .. } => *transient,
        }
    }
}

impl Error {
    pub(crate) fn call(call: &'static str, status: &Status) -> Self {
        // "etcdserver: mvcc: database space exceeded" has the code of too many requests.
        if status.code() == Code::ResourceExhausted && status.message().contains("space exceeded") {
            return Self::Full { call };
        }
        Self::Call {
            call,
            detail: format!("{}: {}", status.code(), status.message()),
            transient: TRANSIENT_CODES.contains(&status.code()),
        }
    }

    /// A response that violates etcd's API; not transient.
    pub(crate) fn invalid_response(call: &'static str, detail: &str) -> Self {
        Self::Call {
            call,
            detail: detail.to_owned(),
            transient: false,
        }
    }
}
