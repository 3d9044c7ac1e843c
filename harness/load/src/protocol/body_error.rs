//! Errors that a service reports in the body of a response whose status is a success.
//!
//! The user describes such errors with the condition `error` in `[target]`. A response for which that condition passes
//! is an error.

use std::time::Duration;

use serde_json::Value;
use tally_clients::Response;
use tally_request::{CheckOutcome, Meaning, Status, Values};

use super::PreparedRequest;

/// The status of such a response. Its outcome is unknown, because a part of a GraphQL mutation may have taken effect.
pub(crate) const BODY_ERROR: Status = Status::named("BODY_ERROR", Meaning::Unknown);

impl PreparedRequest {
    /// The status of a response, or [`BODY_ERROR`]. Fails if the target's `error` cannot be evaluated.
    pub(crate) fn try_status(&self, response: &Response) -> Result<Status, String> {
        let status = self.protocol.status(response);
        if !status.is_success() {
            return Ok(status);
        }
        let Some(condition) = self.error_condition.as_ref() else {
            return Ok(status);
        };

        match self.decode(response, Duration::ZERO, |view| {
            condition.judge(view, &Values::NONE)
        })? {
            CheckOutcome::Passed => Ok(BODY_ERROR),
            CheckOutcome::Undecided(why) => Err(format!("`error`: {why}")),
            // An error page is no proof that there was no error.
            CheckOutcome::NotJson(why)
                if self.decode(response, Duration::ZERO, |view| !view.text().is_empty())? =>
            {
                Err(format!("`error`: {why}"))
            }
            CheckOutcome::Gone(_) | CheckOutcome::Failed(_) | CheckOutcome::NotJson(_) => Ok(status),
        }
    }

    /// Like [`Self::try_status`], with the protocol's status where that fails.
    pub(crate) fn status(&self, response: &Response) -> Status {
        self.try_status(response)
            .unwrap_or_else(|_| self.protocol.status(response))
    }

    /// Fails if a successful response has the form of an error, and the target has no `error` that says what it means. It could
    /// be a failure or "not found", so no checker may take it as data.
    pub(crate) fn require_data(&self, response: &Response) -> Result<(), String> {
        if self.error_condition.is_some() || !matches!(self.protocol.status(response), Status::Http(200..300))
        {
            return Ok(());
        }

        let field = self.decode(response, Duration::ZERO, |view| {
            // The search matches `"error"` and `"errors"`, and saves parsing most bodies.
            if view.text().contains("\"error") {
                error_field(view.json()?)
            } else {
                None
            }
        });
        match field {
            Ok(Some(field)) => Err(format!(
                "the body reports an error; say which ones are failures with `error = \"json('$.{field}')\"` in `[target]`"
            )),
            _ => Ok(()),
        }
    }
}

/// The field that holds an error of GraphQL (specification, section 7.1) or JSON-RPC 2.0 (section 5.1).
fn error_field(body: &Value) -> Option<&'static str> {
    let is_graphql = body
        .as_object()?
        .keys()
        .all(|key| matches!(key.as_str(), "data" | "errors" | "extensions"));

    if is_graphql && body["errors"][0]["message"].is_string() {
        Some("errors")
    } else if body["jsonrpc"].is_string() && body["error"].is_object() {
        Some("error")
    } else {
        None
    }
}
