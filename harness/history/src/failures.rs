//! The failed requests of a window, by cause.

use serde::{Deserialize, Serialize};

use crate::op::Cause;

/// How many requests failed for one cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureCount {
    pub cause: Cause,
    /// The HTTP status, the gRPC code or the name of the check; empty for other causes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// How many requests.
    pub count: u64,
    /// The status and the start of one such response, on one line and without secrets; empty if they had none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub response: String,
}

impl FailureCount {
    /// `status 503`, `timeout`, ``failed check `created` ``.
    pub fn label(&self) -> String {
        match (self.cause, self.detail.as_str()) {
            (cause, "") => cause.label().to_owned(),
            (Cause::Check, name) => format!("{} `{name}`", Cause::Check.label()),
            (cause, detail) => format!("{} {detail}", cause.label()),
        }
    }
}
