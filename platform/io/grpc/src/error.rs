//! gRPC errors.

use tally_ports::Failure;

/// A failed call.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No connection.
    #[error("no connection to {address}: {source}")]
    Connect {
        /// The peer's address.
        address: String,
        /// The cause.
        source: tonic::transport::Error,
    },
    /// The peer answered with an error, or the connection broke.
    #[error("{call} failed: {status}")]
    Call {
        /// The name of the call.
        call: &'static str,
        /// The gRPC status.
        status: Box<tonic::Status>,
    },
    /// The peer's response is invalid.
    #[error("{call} answered {what}")]
    Answer {
        /// The name of the call.
        call: &'static str,
        /// What is wrong with the response.
        what: String,
    },
    /// The call took too long.
    #[error("{call} took too long")]
    Late {
        /// The name of the call.
        call: &'static str,
    },
}

impl Error {
    /// For `map_err`: wraps a status with the name of the call that failed.
    pub(crate) fn call(call: &'static str) -> impl FnOnce(tonic::Status) -> Self {
        move |status| Self::Call {
            call,
            status: Box::new(status),
        }
    }
}

impl Failure for Error {
    fn is_transient(&self) -> bool {
        match self {
            Self::Connect { .. } | Self::Late { .. } => true,
            Self::Call { status, .. } => matches!(
                status.code(),
                tonic::Code::Unavailable
                    | tonic::Code::DeadlineExceeded
                    | tonic::Code::ResourceExhausted
                    | tonic::Code::Aborted
                    | tonic::Code::Unknown
                    | tonic::Code::Cancelled
            ),
            Self::Answer { .. } => false,
        }
    }
}
