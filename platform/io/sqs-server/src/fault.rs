//! Errors as SQS reports them: a name for the JSON protocol, a code for the older protocol, and whether the sender is at
//! fault.

use hyper::StatusCode;
use tally_embedded::Error as StoreError;

/// A refused request, or a refused entry of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SqsError {
    kind: ErrorKind,
    pub(crate) message: String,
}

/// How a kind of error appears in a response.
struct WireForm {
    json_type: &'static str,
    query_code: &'static str,
    status: u16,
}

/// Declares `ErrorKind` from rows of the form `Variant = JSON type, query protocol code, HTTP status;`.
macro_rules! kinds {
    ($($(#[$meta:meta])* $kind:ident = $json_type:literal, $query_code:literal, $status:literal;)+) => {
        /// What is wrong.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum ErrorKind { $($(#[$meta])* $kind),+ }
        impl ErrorKind {
            fn wire_form(self) -> WireForm {
                match self { $(Self::$kind => WireForm { json_type: $json_type, query_code: $query_code, status: $status }),+ }
            }
        }
    };
}

kinds! {
    QueueDoesNotExist = "com.amazonaws.sqs#QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", 400;
    NameExists = "com.amazonaws.sqs#QueueNameExists", "QueueAlreadyExists", 400;
    InvalidReceipt = "com.amazonaws.sqs#ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 400;
    NotInflight = "com.amazonaws.sqs#MessageNotInflight", "AWS.SimpleQueueService.MessageNotInflight", 400;
    InvalidContents = "com.amazonaws.sqs#InvalidMessageContents", "InvalidMessageContents", 400;
    InvalidAttributeName = "com.amazonaws.sqs#InvalidAttributeName", "InvalidAttributeName", 400;
    InvalidAttributeValue = "com.amazonaws.sqs#InvalidAttributeValue", "InvalidAttributeValue", 400;
    EmptyBatch = "com.amazonaws.sqs#EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest", 400;
    TooManyEntries = "com.amazonaws.sqs#TooManyEntriesInBatchRequest",
        "AWS.SimpleQueueService.TooManyEntriesInBatchRequest", 400;
    DuplicateEntryIds = "com.amazonaws.sqs#BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct", 400;
    InvalidEntryId = "com.amazonaws.sqs#InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId", 400;
    BatchTooLong = "com.amazonaws.sqs#BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong", 400;
    OverLimit = "com.amazonaws.sqs#OverLimit", "OverLimit", 403;
    Throttled = "com.amazonaws.sqs#RequestThrottled", "RequestThrottled", 400;
    Unsupported = "com.amazonaws.sqs#UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation", 400;
    InvalidParameter = "com.amazon.coral.service#InvalidParameterValueException", "InvalidParameterValue", 400;
    MissingParameter = "com.amazon.coral.service#MissingRequiredParameterException", "MissingParameter", 400;
    UnknownAction = "com.amazon.coral.service#UnknownOperationException", "InvalidAction", 400;
    Malformed = "com.amazon.coral.service#SerializationException", "MalformedInput", 400;
    Internal = "com.amazonaws.sqs#InternalFailure", "InternalFailure", 500;
}

impl SqsError {
    pub(crate) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
        }
    }

    /// The queue that was asked for does not exist.
    pub(crate) fn no_queue() -> Self {
        Self::new(
            ErrorKind::QueueDoesNotExist,
            "The specified queue does not exist.",
        )
    }

    pub(crate) fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.kind.wire_form().status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }

    /// The code by which command lines, batch entries and older SDKs know it.
    pub(crate) fn code(&self) -> &'static str {
        self.kind.wire_form().query_code
    }

    /// Whether the sender must change something.
    pub(crate) fn is_sender_fault(&self) -> bool {
        !matches!(self.kind, ErrorKind::Internal | ErrorKind::Throttled)
    }

    /// The header `x-amzn-query-error`.
    pub(crate) fn query_error_header(&self) -> String {
        let party = if self.is_sender_fault() {
            "Sender"
        } else {
            "Receiver"
        };
        format!("{};{party}", self.code())
    }

    pub(crate) fn body(&self) -> String {
        serde_json::json!({ "__type": self.kind.wire_form().json_type, "message": self.message }).to_string()
    }
}

impl From<StoreError> for SqsError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::TooLarge { .. } => Self::new(ErrorKind::InvalidParameter, error.to_string()),
            other => {
                tracing::error!(error = %other, "the store failed");
                Self::new(ErrorKind::Internal, "the store failed; see the server's log")
            }
        }
    }
}
