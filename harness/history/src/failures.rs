//! Counts the failed requests of a window by cause.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::op::{Cause, RequestRecord};
use crate::window::Window;

/// How many requests failed for one cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureCount {
    /// The cause.
    pub cause: Cause,
    /// The HTTP status, the gRPC code or the name of the check; empty for other causes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// How many requests.
    pub count: u64,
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

/// The due times of failed requests, by cause and detail.
#[derive(Debug, Default)]
pub(crate) struct Failures(BTreeMap<(Cause, String), Vec<u64>>);

impl Failures {
    /// Notes the request if it failed.
    pub(crate) fn observe(&mut self, RequestRecord { op, done }: &RequestRecord) {
        let Some(cause) = done.cause else { return };
        let detail = match cause {
            Cause::Status => done.code.clone().unwrap_or_else(|| done.status.to_string()),
            Cause::Check => done.failed_check.clone().unwrap_or_default(),
            _ => String::new(),
        };
        self.0.entry((cause, detail)).or_default().push(op.intended);
    }

    pub(crate) fn forget(&mut self, cause: Cause) {
        self.0.retain(|(own, _), _| *own != cause);
    }

    /// The failures that were due in `spans`, the most frequent first.
    pub(crate) fn within(&self, spans: &[Window]) -> Vec<FailureCount> {
        let is_inside = |at: &&u64| Window::any_contains(spans, **at);
        let counts = self.0.iter().map(|((cause, detail), times)| FailureCount {
            cause: *cause,
            detail: detail.clone(),
            count: times.iter().filter(is_inside).count() as u64,
        });
        let mut counts: Vec<_> = counts.filter(|one| one.count > 0).collect();
        counts.sort_by_key(|one| std::cmp::Reverse(one.count));
        counts
    }
}
