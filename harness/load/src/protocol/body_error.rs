//! Errors that a service reports in the body of a response whose status is a success.
//!
//! The user describes such errors with the condition `error` in `[target]`. A response for which that condition passes
//! is an error. Without the condition, the standard errors of GraphQL, JSON-RPC and MCP count. `denied` in a load
//! describes a denial in the same way, and comes first.

use std::time::Duration;

use tally_clients::{Response, SWITCHED};
use tally_request::{BoundCheck, CheckOutcome, Meaning, Request, ResponseView, Status, Template, Values};

use super::PreparedRequest;

/// The status of such a response. Its outcome is unknown, because a part of a GraphQL mutation may have taken effect.
pub(crate) const BODY_ERROR: Status = Status::named("BODY_ERROR", Meaning::Unknown);

/// Whether a request is a call of GraphQL or JSON-RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    /// So its response need not be decoded to look for their errors.
    No,
    /// A standard error counts if its response shows one.
    Perhaps,
    /// A response that cannot be read is undecided too.
    Yes,
}

impl Call {
    pub(super) fn of(request: &Request) -> Self {
        let line = request.line().to_ascii_lowercase();
        // With `GET`, a call is in the parameter `query`, `method` or, if it is persisted, `extensions`.
        let has_parameter = ["query=", "method=", "extensions="]
            .iter()
            .any(|name| line.contains(name));
        if request.syntax.is_some()
            || !(line.starts_with("post ") || request.needs_websocket() || has_parameter)
        {
            return Self::No;
        }
        let body = request.body.as_ref().map_or("", Template::text);
        // Search engines have a `query` too, but theirs is an object or has no selection in braces.
        let query = body
            .split_once("\"query\"")
            .map(|(_, rest)| rest.trim_start_matches([':', ' ']));
        let has_selection = query.is_some_and(|query| {
            let text = query.strip_prefix('"').and_then(|text| text.split('"').next());
            text.is_some_and(|text| text.replace("{{", "").contains('{'))
        });
        let is_named = |text: &str| text.contains("graphql") || text.contains("jsonrpc");
        if is_named(&line) || body.contains("\"jsonrpc\"") || has_selection {
            Self::Yes
        } else {
            Self::Perhaps
        }
    }
}

impl PreparedRequest {
    /// Like [`Self::try_status`] for a request of the load, where a standard error is a [`BODY_ERROR`] too. One of the
    /// load's `checks` that reads the error decides instead, since it may expect it.
    pub(crate) fn try_status_under_load(
        &self,
        response: &Response,
        checks: &[(String, BoundCheck)],
    ) -> Result<Status, String> {
        if self.call == Call::No {
            return self.try_status(response);
        }
        match self.standard_error_path(response).transpose() {
            Some(error) if !self.is_declared_denial(response) => {
                let path = error?;
                if checks
                    .iter()
                    .any(|(_, check)| self.is_error_read(response, &path, check))
                {
                    self.try_status(response)
                } else {
                    Ok(BODY_ERROR)
                }
            }
            _ => self.try_status(response),
        }
    }

    /// Whether `condition` reads the standard error that `response` has at `path`.
    fn is_error_read(&self, response: &Response, path: &str, condition: &BoundCheck) -> bool {
        self.decode(response, Duration::ZERO, |view| condition.reads_error(view, path))
            .unwrap_or(false)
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
        match self.standard_error_path(response)? {
            Some(path) => Err(format!(
                "the body reports an error; say which ones are failures with `error = \"json('{path}')\"` in `[target]`"
            )),
            None => Ok(()),
        }
    }

    /// Where a successful response has a standard error, unless the target's own `error` decides about that.
    fn standard_error_path(&self, response: &Response) -> Result<Option<String>, String> {
        let own = self.error_condition.as_deref();
        if own.is_some_and(BoundCheck::asks_text)
            || !matches!(self.protocol.status(response), Status::Http(SWITCHED | 200..300))
        {
            return Ok(None);
        }
        let found = self.decode(response, Duration::ZERO, |view| view.standard_error());
        match found.flatten() {
            Err(why) if self.call == Call::Yes && own.is_none() => {
                Err(format!("the call may have failed: {why}"))
            }
            // A condition that names only members, as `$.error` does, sees nothing in a batch or a stream.
            found => Ok(found.ok().flatten().filter(|path| {
                own.is_none_or(|own| path.starts_with("$[") && !self.is_error_read(response, path, own))
            })),
        }
    }
}
