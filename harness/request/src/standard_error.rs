//! The errors that GraphQL (specification, section 7.1), JSON-RPC 2.0 (section 5.1) and MCP's tools report in a body.
//!
//! A body may hold several responses, as a batch or as server-sent events. Over a WebSocket or a shared stream, GraphQL also puts each
//! in the `payload` of a message.

use crate::BoundCheck;
use crate::error::Undecodable;
use crate::json::{Json, Kind};
use crate::path::Path;
use crate::response::{ResponseView, Unreadable};

impl ResponseView<'_> {
    /// The JSONPath at which the body has a standard error.
    ///
    /// # Errors
    /// If the body may have one, but cannot be read.
    pub fn standard_error(&self) -> Result<Option<String>, Undecodable> {
        let undecodable = |why| match why {
            Unreadable::NotJson => Undecodable("the body names an error, but is not JSON".to_owned()),
            Unreadable::Undecided(why) => Undecodable(why),
        };
        // The search matches `error`, `errors` and `isError`, and saves parsing most bodies. JSON may also escape their letters.
        let text = self.text_to_search("").map_err(undecodable)?;
        let has_escaped_letter =
            || text.contains('\\') && (text.contains("\\u006") || text.contains("\\u007"));
        if !text.contains("\"error") && !text.contains("\"isError") && !has_escaped_letter() {
            return Ok(None);
        }
        let body = self.raw_json().map_err(undecodable)?;
        if body.kind() != Kind::Array {
            return Ok(error_field(body).map(|field| format!("$.{field}")));
        }
        let in_event = |event: Json<'_>| Some(format!("$[*].data.{}", error_field(event.member("data")?)?));
        let in_batch = |response: Json<'_>| Some(format!("$[*].{}", error_field(response)?));
        let mut elements = body.elements().into_iter();
        Ok(if self.is_event_stream() {
            elements.find_map(in_event)
        } else {
            elements.find_map(in_batch)
        })
    }
}

impl BoundCheck {
    /// Whether it reads the error that [`ResponseView::standard_error`] found at `path`, or a part of it.
    pub fn reads_error(&self, view: &ResponseView<'_>, path: &str) -> bool {
        let errors = Path::parse(path).ok().and_then(|path| path.find(view).ok());
        errors.is_some_and(|errors| self.fields().iter().any(|field| field.leads_into(&errors, view)))
    }
}

/// Where a message has a standard error.
fn error_field(message: Json<'_>) -> Option<&'static str> {
    let members = message.members();
    let kind_of = |name: &str| members.get(name).map(|value| value.kind());
    if matches!(kind_of("jsonrpc"), Some(Kind::String(_))) {
        let is_error_of_tool = || members.get("result")?.member("isError").map(Json::kind);
        return if kind_of("error") == Some(Kind::Object) {
            Some("error")
        } else {
            (is_error_of_tool() == Some(Kind::Bool(true))).then_some("result.isError")
        };
    }

    let is_envelope = (members.keys()).all(|key| matches!(&**key, "id" | "type" | "payload"));
    match members.get("payload").filter(|_| is_envelope) {
        Some(payload) if kind_of("type") == Some(Kind::String("error".into())) => {
            is_error_list(*payload).then_some("payload[0].message")
        }
        Some(payload) => has_graphql_errors(*payload).then_some("payload.errors"),
        None => has_graphql_errors(message).then_some("errors"),
    }
}

fn has_graphql_errors(response: Json<'_>) -> bool {
    let members = response.members();
    (members.keys()).all(|key| matches!(&**key, "data" | "errors" | "extensions"))
        && members.get("errors").copied().is_some_and(is_error_list)
}

fn is_error_list(errors: Json<'_>) -> bool {
    let first_message = errors.first_element().and_then(|error| error.member("message"));
    matches!(first_message.map(Json::kind), Some(Kind::String(_)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Check, CheckOutcome, Scope, Values};

    fn standard_error(body: &[u8]) -> Result<Option<String>, Undecodable> {
        ResponseView::new(200, &|_| None, body, Duration::ZERO).standard_error()
    }

    #[test]
    fn an_error_is_found_beside_any_json_and_in_a_batch() {
        let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
        for value in ["null", r#""\ud83d""#, "1e999", &deep] {
            for (body, field) in [
                (
                    r#"{"data": X, "errors": [{"message": "\ud83d"}]}"#,
                    Some("$.errors"),
                ),
                (r#"{"jsonrpc": "2.0", "error": {"data": X}}"#, Some("$.error")),
                (
                    r#"[{"jsonrpc": "2.0", "result": X}, {"jsonrpc": "2.0", "error": {}}]"#,
                    Some("$[*].error"),
                ),
                (r#"{"data": {"errors": X}}"#, None),
                (r#"{"jsonrpc": "2.0", "result": X, "error": null}"#, None),
            ] {
                assert_eq!(
                    standard_error(body.replace('X', value).as_bytes()),
                    Ok(field.map(str::to_owned)),
                    "{body} {value}"
                );
            }
        }
    }

    #[test]
    fn a_condition_reads_an_error_by_where_its_paths_lead() {
        let call = r#"{"jsonrpc": "2.0", "error_count": 0, "error": {"code": 3}}"#;
        let batch = format!(r#"[{{"jsonrpc": "2.0", "result": 1}}, {call}]"#);
        for (body, condition, reads) in [
            (call, "json('$.error.code') == 3", true),
            (call, r#"json('$["error"].data') != 3"#, true),
            (call, "json('$..code')", true),
            (call, "json('$.error_count') == 0", false),
            (call, "json('$.result') != '$.error'", false),
            (&batch, "json('$[*].error.code')", true),
            (&batch, "json('$[0].error')", false),
            (&batch, "json('$.error')", false),
        ] {
            let view = ResponseView::new(200, &|_| None, body.as_bytes(), Duration::ZERO);
            let check = Check::parse(condition).unwrap().bind(&Scope::default()).unwrap();
            let path = view.standard_error().unwrap().unwrap();
            assert_eq!(check.reads_error(&view, &path), reads, "{condition}");
        }
    }

    /// A message has the same error alone, in a batch and as an event, and a check finds it at the path that is named.
    #[test]
    fn an_error_counts_however_it_is_delivered() {
        let errors = r#"[{"message": "away"}]"#;
        for (message, is_error) in [
            (r#"{"jsonrpc": "2.0", "id": 1, "error": {"code": -32603}}"#, true),
            (
                r#"{"jsonrpc": "2.0", "id": 1, "result": {"isError": true}}"#,
                true,
            ),
            (
                r#"{"jsonrpc": "2.0", "id": 1, "result": {"isError": false}}"#,
                false,
            ),
            (
                r#"{"jsonrpc": "2.0", "method": "log", "params": {"level": "error"}}"#,
                false,
            ),
            (r#"{"errors": X}"#, true),
            (
                r#"{"id": "1", "type": "next", "payload": {"data": null, "errors": X}}"#,
                true,
            ),
            (r#"{"id": "1", "type": "error", "payload": X}"#, true),
            (
                r#"{"id": "1", "type": "next", "payload": {"data": {"errors": X}}}"#,
                false,
            ),
            (r#"{"id": "1", "queue": "mail", "payload": {"errors": X}}"#, false),
            (r#"{"data": {"errors": X}}"#, false),
        ] {
            let message = message.replace('X', errors);
            for (kind, body) in [
                ("application/json", message.clone()),
                ("application/json", format!("[{{}}, {message}]")),
                (
                    "text/event-stream",
                    format!("data: ping\n\ndata: {message}\n\ndata: {{}}\n\n"),
                ),
            ] {
                let headers = |name: &str| (name == "content-type").then_some(kind);
                let view = ResponseView::new(200, &headers, body.as_bytes(), Duration::ZERO);
                let path = view.standard_error().unwrap();
                assert_eq!(path.is_some(), is_error, "{body}");
                if let Some(path) = path {
                    let check = Check::parse(&format!("json('{path}')")).unwrap();
                    let check = check.bind(&Scope::default()).unwrap();
                    assert_eq!(check.judge(&view, &Values::NONE), CheckOutcome::Passed, "{path}");
                }
            }
        }
    }

    #[test]
    fn a_body_that_names_an_error_must_be_readable() {
        for body in [
            &b"{\"errors\": [{\"message\": \"\xe9chec\"}]}"[..],
            b"{\"errors\": [{\"message\": \"a\"}], \"da",
        ] {
            assert!(standard_error(body).is_err());
        }
        assert_eq!(standard_error(b"<p>\xe9</p>"), Ok(None));
    }
}
