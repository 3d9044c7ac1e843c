//! Errors and timeouts of API calls.

use std::time::Duration;

const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// A failed call.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No client for an API server could be configured.
    #[error("no Kubernetes cluster can be reached: {0}")]
    Access(String),
    /// The API server refused, or the connection broke.
    #[error("{call}: {reason}")]
    Call {
        /// What was tried, with the object's name.
        call: String,
        reason: String,
        /// The HTTP status; none without a response.
        code: Option<u16>,
    },
    /// An object of that name is there already.
    #[error("{call}: one of that name exists")]
    Exists {
        /// What was tried, with the object's name.
        call: String,
    },
    /// The call took too long.
    #[error("{call}: no response within {after:?}")]
    Late {
        /// What was tried.
        call: String,
        /// The timeout.
        after: Duration,
    },
}

impl Error {
    fn call(call: impl Into<String>, error: &kube::Error) -> Self {
        // Only this kind of 409 means that the object exists; others are lost races, such as for the counters of a quota.
        if matches!(error, kube::Error::Api(status) if status.is_already_exists()) {
            return Self::Exists { call: call.into() };
        }
        let (reason, code) = match error {
            kube::Error::Api(status) => (message(status), Some(status.code)),
            // The top-level message of other errors says only which layer failed, so include the causes.
            other => (with_causes(other), None),
        };
        Self::Call {
            call: call.into(),
            reason,
            code,
        }
    }

    /// Whether a retry may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Late { .. } | Self::Exists { .. } => true,
            Self::Access(_) => false,
            // Transient: throttling, server errors, lost races, and 403, which a full quota gives until pods are deleted.
            Self::Call { code, .. } => code.is_none_or(|code| matches!(code, 403 | 408 | 409 | 429 | 500..)),
        }
    }

    /// The HTTP status that the API server responded with, if it did.
    pub const fn code(&self) -> Option<u16> {
        match self {
            Self::Call { code, .. } => *code,
            Self::Exists { .. } => Some(409),
            Self::Access(_) | Self::Late { .. } => None,
        }
    }
}

/// The server's message. A refused eviction names its PodDisruptionBudget only among the causes.
fn message(status: &kube::core::Status) -> String {
    let causes = status.details.iter().flat_map(|details| &details.causes);
    let budgets = causes.filter(|cause| cause.reason == "DisruptionBudget");
    budgets.fold(status.message.clone(), |text, cause| {
        format!("{text} {}", cause.message)
    })
}

fn with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let cause_text = cause.to_string();
        // Some errors already quote their cause.
        if !text.contains(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        next = cause.source();
    }
    text
}

/// Runs an API call with a timeout, and names the call in errors.
///
/// # Errors
/// If the call fails or times out.
pub async fn call_with_timeout<T>(
    call: String,
    work: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, Error> {
    call_within(CALL_TIMEOUT, call, work).await
}

/// Runs a call that deletes a collection. The API server deletes its objects one by one, and responds after the last.
///
/// # Errors
/// If the call fails or times out.
pub async fn delete_collection_with_timeout<T>(
    call: String,
    work: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, Error> {
    /// The default of the API server's own `--request-timeout`.
    const TIMEOUT: Duration = Duration::from_mins(1);
    call_within(TIMEOUT, call, work).await
}

async fn call_within<T>(
    timeout: Duration,
    call: String,
    work: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, Error> {
    match tokio::time::timeout(timeout, work).await {
        Ok(response) => response.map_err(|error| Error::call(call, &error)),
        Err(_) => Err(Error::Late { call, after: timeout }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn deleting_a_collection_may_take_longer_than_other_calls() {
        let slow = || async {
            tokio::time::sleep(CALL_TIMEOUT * 3).await;
            Ok(())
        };
        assert!(call_with_timeout("get".into(), slow()).await.is_err());
        assert!(
            delete_collection_with_timeout("delete".into(), slow())
                .await
                .is_ok()
        );
    }

    /// An object exists only if the server says so: a conflict about a quota has the same status.
    #[test]
    fn conflict_is_distinct_from_already_exists() {
        let refused = |reason: &str| {
            let status = kube::core::Status::failure("no", reason).with_code(409);
            Error::call("create pod a", &kube::Error::Api(status.boxed()))
        };
        assert!(matches!(refused("AlreadyExists"), Error::Exists { .. }));
        let conflict = refused("Conflict");
        assert!(
            matches!(conflict, Error::Call { code: Some(409), .. }),
            "{conflict}"
        );
        assert!(conflict.is_transient());
    }

    #[test]
    fn a_refused_eviction_names_its_budget() {
        let cause = serde_json::json!({ "reason": "DisruptionBudget", "message": "The disruption budget two needs 2" });
        let status =
            serde_json::json!({ "code": 429, "message": "Cannot evict.", "details": { "causes": [cause] } });
        let error = Error::call(
            "evict pod a",
            &kube::Error::Api(serde_json::from_value(status).unwrap()),
        );
        assert_eq!(
            error.to_string(),
            "evict pod a: Cannot evict. The disruption budget two needs 2"
        );
    }

    /// An error is transient exactly if the response can change by itself.
    #[test]
    fn permanent_errors_are_not_transient() {
        let with_status = |code| Error::Call {
            call: "create pod a".into(),
            reason: "no".into(),
            code,
        };
        for code in [None, Some(403), Some(409), Some(429), Some(500), Some(503)] {
            assert!(with_status(code).is_transient(), "{code:?}");
        }
        for code in [400, 401, 404, 405, 422] {
            assert!(!with_status(Some(code)).is_transient(), "{code}");
        }
    }
}
