//! Errors that a service reports in the body of a response whose status is a success.
//!
//! The user describes such errors with the condition `error` in `[target]`. A response for which that condition passes
//! is an error. Without the condition, the standard errors of GraphQL and JSON-RPC count. `denied` in a load
//! describes a denial in the same way, and comes first.

use std::time::Duration;

use serde_json::Value;
use tally_clients::{Response, SWITCHED};
use tally_request::{BoundCheck, CheckOutcome, Meaning, Request, ResponseView, Status, Values};

use super::PreparedRequest;

/// The status of such a response. Its outcome is unknown, because a part of a GraphQL mutation may have taken effect.
pub(crate) const BODY_ERROR: Status = Status::named("BODY_ERROR", Meaning::Unknown);

/// Whether a request may be a call of GraphQL or JSON-RPC. Other responses need not be decoded to look for their errors.
/// With `GET`, a call is in the parameter `query`, `method` or, if it is persisted, `extensions`.
pub(super) fn may_be_call(request: &Request) -> bool {
    let line = request.line();
    let parameters = ["query=", "method=", "extensions="];
    request.syntax.is_none()
        && (line.starts_with("POST ")
            || request.needs_websocket()
            || parameters.iter().any(|name| line.contains(name)))
}

impl PreparedRequest {
    /// Like [`Self::try_status`] for a request of the load, where a standard error is a [`BODY_ERROR`] too. One of the
    /// load's `checks` that is about errors decides instead, since it may expect them.
    pub(crate) fn try_status_under_load(
        &self,
        response: &Response,
        checks: &[(String, BoundCheck)],
    ) -> Result<Status, String> {
        let is_error = self.may_be_call
            && self.standard_error_field(response).is_some()
            && !checks.iter().any(|(_, check)| check.text().contains("$.error"));
        if is_error && !self.is_declared_denial(response) {
            Ok(BODY_ERROR)
        } else {
            self.try_status(response)
        }
    }

    /// Whether a response meets the load's `denied`. A server error is never a denial, because its request may have taken effect.
    pub(crate) fn is_declared_denial(&self, response: &Response) -> bool {
        self.denial_condition.as_ref().is_some_and(|condition| {
            let judge = |view: &ResponseView<'_>| condition.judge(view, &Values::NONE);
            self.protocol.status(response).meaning() != Meaning::Unknown
                && matches!(
                    self.decode(response, Duration::ZERO, judge),
                    Ok(CheckOutcome::Passed)
                )
        })
    }

    /// The status of a response, [`Status::LOGGED_OUT`] or [`BODY_ERROR`]. Fails if the target's `error` cannot be evaluated.
    pub(crate) fn try_status(&self, response: &Response) -> Result<Status, String> {
        if self.is_declared_denial(response) {
            return Ok(Status::LOGGED_OUT);
        }
        let status = self.protocol.status(response);
        if !status.is_success() && status != Status::Http(SWITCHED) {
            return Ok(status);
        }
        let Some(condition) = self.error_condition.as_ref() else {
            return Ok(status);
        };

        match self
            .decode(response, Duration::ZERO, |view| {
                condition.judge(view, &Values::NONE)
            })
            .map_err(|error| error.to_string())?
        {
            CheckOutcome::Passed => Ok(BODY_ERROR),
            CheckOutcome::Undecided(why) => Err(format!("`error`: {why}")),
            // An error page is no proof that there was no error.
            CheckOutcome::NotJson(why)
                if self
                    .decode(response, Duration::ZERO, |view| !view.text().is_empty())
                    .map_err(|error| error.to_string())? =>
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
        match self.standard_error_field(response) {
            Some(field) => Err(format!(
                "the body reports an error; say which ones are failures with `error = \"json('$.{field}')\"` in `[target]`"
            )),
            None => Ok(()),
        }
    }

    /// The field in which a successful response has a standard error; none if the target has an `error` of its own.
    fn standard_error_field(&self, response: &Response) -> Option<&'static str> {
        if self.error_condition.is_some()
            || !matches!(self.protocol.status(response), Status::Http(SWITCHED | 200..300))
        {
            return None;
        }
        let field = self.decode(response, Duration::ZERO, |view| {
            // The search matches `"error"` and `"errors"`, and saves parsing most bodies. JSON may also escape their letters.
            let text = view.text();
            let has_escaped_letter =
                || text.contains('\\') && (text.contains("\\u006") || text.contains("\\u007"));
            if text.contains("\"error") || has_escaped_letter() {
                error_field(view.json()?)
            } else {
                None
            }
        });
        field.ok().flatten()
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
