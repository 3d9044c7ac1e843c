//! The errors that GraphQL (specification, section 7.1) and JSON-RPC 2.0 (section 5.1) report in a body.

use crate::error::Undecodable;
use crate::json::{Json, Kind};
use crate::response::{ResponseView, Unreadable};

impl ResponseView<'_> {
    /// The field in which the body, or one response of a batch, has a standard error.
    ///
    /// # Errors
    /// If the body may have one, but cannot be read.
    pub fn standard_error(&self) -> Result<Option<&'static str>, Undecodable> {
        let undecodable = |why| match why {
            Unreadable::NotJson => Undecodable("the body names an error, but is not JSON".to_owned()),
            Unreadable::Undecided(why) => Undecodable(why),
        };
        // The search matches `"error"` and `"errors"`, and saves parsing most bodies. JSON may also escape their letters.
        let text = self.text_to_search("").map_err(undecodable)?;
        let has_escaped_letter =
            || text.contains('\\') && (text.contains("\\u006") || text.contains("\\u007"));
        if !text.contains("\"error") && !has_escaped_letter() {
            return Ok(None);
        }
        let body = self.raw_json().map_err(undecodable)?;
        Ok(match body.kind() {
            Kind::Array => body.elements().into_iter().find_map(error_field),
            _ => error_field(body),
        })
    }
}

fn error_field(response: Json<'_>) -> Option<&'static str> {
    let members = response.members();
    let is_text = |value: Option<Json<'_>>| matches!(value.map(Json::kind), Some(Kind::String(_)));
    let is_graphql = (members.keys()).all(|key| matches!(&**key, "data" | "errors" | "extensions"));
    let first_message = || members.get("errors")?.first_element()?.member("message");

    if is_graphql && is_text(first_message()) {
        Some("errors")
    } else {
        let has_error = members
            .get("error")
            .is_some_and(|error| error.kind() == Kind::Object);
        (has_error && is_text(members.get("jsonrpc").copied())).then_some("error")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn standard_error(body: &[u8]) -> Result<Option<&'static str>, Undecodable> {
        ResponseView::new(200, &|_| None, body, Duration::ZERO).standard_error()
    }

    #[test]
    fn an_error_is_found_beside_any_json_and_in_a_batch() {
        let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
        for value in ["null", r#""\ud83d""#, "1e999", &deep] {
            for (body, field) in [
                (
                    r#"{"data": X, "errors": [{"message": "\ud83d"}]}"#,
                    Some("errors"),
                ),
                (r#"{"jsonrpc": "2.0", "error": {"data": X}}"#, Some("error")),
                (
                    r#"[{"jsonrpc": "2.0", "result": X}, {"jsonrpc": "2.0", "error": {}}]"#,
                    Some("error"),
                ),
                (r#"{"data": {"errors": X}}"#, None),
                (r#"{"jsonrpc": "2.0", "result": X, "error": null}"#, None),
            ] {
                assert_eq!(
                    standard_error(body.replace('X', value).as_bytes()),
                    Ok(field),
                    "{body} {value}"
                );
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
