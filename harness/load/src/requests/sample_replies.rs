//! Evaluates a read-back check on made-up replies, to learn whether it expects the written item to be present or
//! absent.

use std::time::Duration;

use tally_request::{CheckOutcome, Code, Headers, ResponseView, Status, Values};

use super::ReadBackCheck;

/// Whether the check passes for a missing item, and fails for a present one.
pub(crate) fn holds_only_if_absent(check: &ReadBackCheck, values: &Values<'_>) -> bool {
    let any_passes =
        |contents: &[Option<&str>]| contents.iter().any(|content| passes(check, values, *content));
    let n = values.n.to_string();
    let id = format!("\"{}\"", values.id);
    // A missing item gives an empty reply or a count of 0. A present one gives a count of 1, its number or its id.
    let passes_if_absent = any_passes(&[None, Some("0")]);
    passes_if_absent && !any_passes(&[Some("1"), Some(&n), Some(&id)])
}

/// Whether the check passes for a reply of its protocol that has the JSON value `content`, or for the empty reply.
pub(crate) fn passes(check: &ReadBackCheck, values: &Values<'_>, content: Option<&str>) -> bool {
    let request = &check.request;
    let no_headers: &Headers<'_> = &|_| None;
    let syntax = request.protocol.scheme().map(|scheme| scheme.syntax);
    let body = match (syntax, content) {
        (Some(tally_request::Syntax::Sql), None) => r#"{"rows":[],"value":null,"count":0}"#.to_owned(),
        (Some(tally_request::Syntax::Sql), Some(value)) => {
            format!(r#"{{"rows":[{{"value":{value}}}],"value":{value},"count":1}}"#)
        }
        (Some(_), None) => "null".to_owned(),
        (_, content) => content.unwrap_or_default().to_owned(),
    };
    let is_command_protocol = syntax.is_some();
    let is_grpc = request.bound.call().is_some();
    let status = if is_command_protocol {
        Status::OK
    } else if is_grpc {
        Status::Grpc(if content.is_some() {
            Code::OK
        } else {
            Code::NOT_FOUND
        })
    } else {
        Status::Http(if content.is_some() { 200 } else { 404 })
    };
    let view = ResponseView::of_commands(status, no_headers, body.as_bytes(), Duration::ZERO);
    let is_status_accepted = !status.is_gone() || check.that.expects_for(status, values);
    is_status_accepted && check.that.judge(&view, values) == CheckOutcome::Passed
}
