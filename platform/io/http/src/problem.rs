//! Error responses, in one JSON shape: what is wrong, where, and when to try again.

use std::time::Duration;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use tally_model::Diagnostic;

use crate::registry::RegistryError;

/// A refused HTTP request.
#[derive(Clone, Debug)]
pub(crate) struct ApiError {
    status: StatusCode,
    code: &'static str,
    message: String,
    diagnostics: Vec<Value>,
    retry_after: Option<Duration>,
    closes_connection: bool,
}

impl ApiError {
    /// An error with a stable code and a readable message.
    pub(crate) fn new(status: StatusCode, code: &'static str, message: impl Into<String>) -> Self {
        Self {
            status,
            code,
            message: sanitize(&message.into()),
            diagnostics: Vec::new(),
            retry_after: None,
            closes_connection: false,
        }
    }

    /// The failure of a call, with its cause and its standard error.
    pub(crate) fn of_call(status: StatusCode, code: &'static str, detail: &str) -> Self {
        Self {
            message: sanitize_lines(detail),
            ..Self::new(status, code, "")
        }
    }

    /// 400 `bad_request`.
    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "bad_request", message)
    }

    /// 503 `unavailable`.
    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", message)
            .with_retry_after(Duration::from_secs(1))
    }

    /// Sets the time after which the client may retry.
    pub(crate) const fn with_retry_after(mut self, after: Duration) -> Self {
        self.retry_after = Some(after);
        self
    }

    /// Closes the connection, because the rest of the body was not read.
    pub(crate) const fn closing_connection(mut self) -> Self {
        self.closes_connection = true;
        self
    }

    /// Adds diagnostics with their positions in `text`; lines and columns count from 1, columns in characters.
    pub(crate) fn with_diagnostics(mut self, text: &str, diagnostics: &[Diagnostic]) -> Self {
        self.diagnostics = diagnostics.iter().map(|d| diagnostic_json(text, d)).collect();
        self
    }
}

impl From<RegistryError> for ApiError {
    fn from(error: RegistryError) -> Self {
        match error {
            RegistryError::BadModule(message) => Self::new(StatusCode::BAD_REQUEST, "bad_module", message),
            RegistryError::Full(message) => Self::new(StatusCode::INSUFFICIENT_STORAGE, "full", message),
            RegistryError::NoPrevious(message) => Self::new(StatusCode::CONFLICT, "no_previous", message),
            RegistryError::Unavailable(message) => Self::unavailable(message),
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut error = json!({"code": self.code, "message": self.message, "diagnostics": self.diagnostics});
        if let Some(after) = self.retry_after {
            error["retry_after_ms"] = json!(u64::try_from(after.as_millis()).unwrap_or(u64::MAX));
        }
        let mut response = (self.status, axum::Json(json!({ "error": error }))).into_response();
        let headers = response.headers_mut();
        if let Some(after) = self.retry_after {
            // Whole seconds, rounded up, so that a client never retries too early.
            let seconds = after.as_secs() + u64::from(after.subsec_nanos() > 0);
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds.max(1)));
        }
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if self.closes_connection {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

fn diagnostic_json(text: &str, diagnostic: &Diagnostic) -> Value {
    let mut value = json!({
        "code": diagnostic.code,
        "message": sanitize(&diagnostic.message),
        "label": diagnostic.label.as_deref().map(sanitize),
        "help": diagnostic.help.as_deref().map(sanitize),
    });
    if let Some(span) = diagnostic.span {
        let before_span = text.get(..span.start).unwrap_or(text);
        let line_start = before_span.rfind('\n').map_or(0, |at| at + 1);
        value["span"] = json!({"start": span.start, "end": span.end});
        value["line"] = json!(before_span.matches('\n').count() + 1);
        value["column"] = json!(before_span[line_start..].chars().count() + 1);
    }
    value
}

/// Escapes control characters and invisible ones that reorder or join text, so that quoted input cannot disguise itself.
fn sanitize(text: &str) -> String {
    tally_base::Sanitizer::STRICT.apply(text)
}

/// Like [`sanitize`], for text whose lines and tabs belong to it, such as a traceback.
pub(crate) fn sanitize_lines(text: &str) -> String {
    tally_base::Sanitizer::replacing(&[('\n', "\n"), ('\t', "\t")]).apply(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No hidden character survives in a message.
    #[test]
    fn hidden_characters_are_escaped() {
        assert_eq!(sanitize("a\u{202e}b\u{0}c\u{1b}"), "a\\u{202e}b\\u{0}c\\u{1b}");
        assert_eq!(sanitize("plain \u{2212}"), "plain \u{2212}");
    }

    /// Lines and columns count from 1, columns in characters.
    #[test]
    fn diagnostics_have_line_and_column() {
        let text = "1+\n\u{e4}+?";
        let diagnostic = Diagnostic::new("F0400", "m").at(tally_model::Span::new(6, 7));
        let value = diagnostic_json(text, &diagnostic);
        assert_eq!((&value["line"], &value["column"]), (&json!(2), &json!(3)));
    }
}
