//! Errors of a queue service, and whether a retry can help.

use aws_sdk_sqs::config::http::HttpResponse;
use aws_sdk_sqs::error::{DisplayErrorContext, ProvideErrorMetadata, SdkError};
use tally_ports::Failure;

/// Codes that are transient whatever the status: throttling, quotas of messages in flight, and the service's own failures.
const TRANSIENT_CODES: &[&str] = &[
    "InternalError",
    "InternalFailure",
    "KmsThrottled",
    "OverLimit",
    "QueueDeletedRecently",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestTimeout",
    "ServiceUnavailable",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
];

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The configuration cannot be used.
    #[error("the SQS configuration cannot be used: {0}")]
    Config(String),
    /// A call failed.
    #[error("SQS {call} on {queue} failed: {detail}")]
    Call {
        /// The operation, as in the API.
        call: &'static str,
        /// The queue's name at the service.
        queue: String,
        /// The service's code, if it answered with one.
        code: Option<String>,
        /// The whole chain of causes.
        detail: String,
        /// See [`Failure::is_transient`].
        transient: bool,
    },
    /// Entries of a batch failed, and went on failing.
    #[error("SQS {call} on {queue}: {count} entries failed, the first with {code} ({detail})")]
    Entries {
        /// The operation, as in the API.
        call: &'static str,
        /// The queue's name at the service.
        queue: String,
        /// The number of failed entries.
        count: usize,
        /// The code of the first failed entry.
        code: String,
        /// The service's message for the first failed entry.
        detail: String,
        /// See [`Failure::is_transient`].
        transient: bool,
    },
    /// A body is larger than the service takes.
    #[error(
        "a body of {bytes} bytes for {queue} is more than the {limit} that the service takes: send less, or raise message_bytes if the service takes more"
    )]
    TooLarge {
        /// The queue's name at the service.
        queue: String,
        /// Its size in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
}

impl Failure for Error {
    fn is_transient(&self) -> bool {
        match self {
            Self::Config(_) | Self::TooLarge { .. } => false,
            Self::Call { transient, .. } | Self::Entries { transient, .. } => *transient,
        }
    }
}

impl Error {
    /// The service's code, if it gave one.
    pub(crate) fn code(&self) -> Option<&str> {
        match self {
            Self::Call { code, .. } => code.as_deref(),
            Self::Entries { code, .. } => Some(code),
            Self::Config(_) | Self::TooLarge { .. } => None,
        }
    }

    /// Whether the service reports that the queue does not exist.
    pub(crate) fn is_missing_queue(&self) -> bool {
        let code = self.code().map(strip_namespace);
        code.is_some_and(|code| ["NonExistentQueue", "QueueDoesNotExist"].contains(&code))
    }

    /// Marks the error as transient.
    pub(crate) fn into_transient(mut self) -> Self {
        if let Self::Call { transient, .. } | Self::Entries { transient, .. } = &mut self {
            *transient = true;
        }
        self
    }

    /// A call that failed as a whole. Lost connections and time-outs are transient, and so is an error that the
    /// service reports as its own fault.
    pub(crate) fn from_sdk<E>(call: &'static str, queue: &str, error: &SdkError<E, HttpResponse>) -> Self
    where
        E: std::error::Error + ProvideErrorMetadata + Send + Sync + 'static,
    {
        let code = error.code().map(strip_namespace).map(str::to_owned);
        let transient = match error {
            SdkError::ConstructionFailure(_) => false,
            SdkError::TimeoutError(_) | SdkError::ResponseError(_) => true,
            // A retry cannot fix missing credentials, but it can fix a lost connection.
            SdkError::DispatchFailure(failure) => !failure.is_user(),
            SdkError::ServiceError(service) => {
                let status = service.raw().status().as_u16();
                status >= 500 || status == 429 || code.as_deref().is_some_and(is_transient_code)
            }
            _ => false,
        };
        Self::Call {
            call,
            queue: queue.to_owned(),
            code,
            detail: DisplayErrorContext(error).to_string(),
            transient,
        }
    }
}

pub(crate) fn is_transient_code(code: &str) -> bool {
    TRANSIENT_CODES.contains(&strip_namespace(code))
}

/// An error code without its namespace: `AWS.SimpleQueueService.NonExistentQueue` becomes `NonExistentQueue`.
pub(crate) fn strip_namespace(code: &str) -> &str {
    code.rsplit(['.', '#']).next().unwrap_or(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Throttling is transient under each of its names, and what the caller did wrong is not.
    #[test]
    fn throttling_is_transient_and_caller_errors_are_not() {
        for (code, retryable) in [
            ("RequestThrottled", true),
            ("AWS.SimpleQueueService.OverLimit", true),
            ("com.amazonaws.sqs#RequestThrottled", true),
            ("AccessDenied", false),
            ("AWS.SimpleQueueService.NonExistentQueue", false),
            ("", false),
        ] {
            assert_eq!(is_transient_code(code), retryable, "{code}");
        }
    }
}
