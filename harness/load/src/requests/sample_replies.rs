//! Evaluates a read-back check (one that reads a write again later) on made-up replies, to learn whether it expects the
//! written item to be present or absent.

use std::time::Duration;

use tally_request::{CheckOutcome, Code, Headers, ResponseView, Status, Values};

use super::ReadBackCheck;

/// Whether the check passes for a missing item, and fails for a present one.
pub(crate) fn holds_only_if_absent(check: &ReadBackCheck, values: &Values<'_>) -> bool {
    let any_passes =
        |contents: &[Option<&str>]| contents.iter().any(|content| passes(check, values, *content));
    let n = values.n.to_string();
    let id = format!("\"{}\"", values.id);
    let passes_if_absent = any_passes(&[None, Some("0")]);
    passes_if_absent && !any_passes(&[Some("1"), Some(&n), Some(&id)])
}

/// Whether the check passes for a reply of its protocol that has the JSON value `content`, or for the empty reply.
pub(crate) fn passes(check: &ReadBackCheck, values: &Values<'_>, content: Option<&str>) -> bool {
    let (request, headers): (_, &Headers<'_>) = (&check.request, &|_| None);
    let syntax = request.protocol.scheme().map(|scheme| scheme.syntax);
    let body = match (syntax, content) {
        (Some(tally_request::Syntax::Sql), None) => r#"{"rows":[],"value":null,"count":0}"#.to_owned(),
        (Some(tally_request::Syntax::Sql), Some(value)) => {
            format!(r#"{{"rows":[{{"value":{value}}}],"value":{value},"count":1}}"#)
        }
        (Some(_), None) => "null".to_owned(),
        (_, content) => content.unwrap_or_default().to_owned(),
    };
    // Command protocols have a syntax, gRPC has a call, and HTTP has neither.
    let status = match (syntax, request.bound.call(), content) {
        (Some(_), ..) => Status::OK,
        (None, Some(_), None) => Status::Grpc(Code::NOT_FOUND),
        (None, Some(_), Some(_)) => Status::Grpc(Code::OK),
        (None, None, _) => Status::Http(if content.is_some() { 200 } else { 404 }),
    };
    let view = ResponseView::of_commands(status, headers, body.as_bytes(), Duration::ZERO);
    (!status.is_gone() || check.that.expects_for(status, values))
        && check.that.judge(&view, values) == CheckOutcome::Passed
}
