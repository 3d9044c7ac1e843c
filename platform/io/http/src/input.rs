//! Strict parsing of client input: bodies, headers, query strings.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use futures::{StreamExt, stream};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use serde::Deserialize;
use tally_expression::parse_report_form;
use tally_model::function::FORBIDDEN_CHARACTERS;
use tally_model::{Diagnostic, Limits, RequestId, Span};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::problem::ApiError;

/// The JSON body of a submission.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SubmitBody {
    expression: String,
}

/// Reads an expression in either form: `{"expression": "1+2"}` as `application/json`, or the keyed form
/// `"string": (expression)`, or the bare expression, as `text/plain`.
pub(crate) async fn read_expression(
    limits: &Limits,
    headers: &HeaderMap,
    body: Body,
) -> Result<String, ApiError> {
    let form = body_form(headers)?;
    let bytes = read_body(limits, limits.body, headers, body).await?;
    let text = std::str::from_utf8(&bytes).map_err(|error| {
        let at = error.valid_up_to();
        syntax_error("", "the body is not UTF-8", Span::new(at, at + 1))
    })?;
    match form {
        Form::Json => serde_json::from_str::<SubmitBody>(text)
            .map(|parsed| parsed.expression)
            .map_err(|error| {
                let at = byte_offset(text, error.line(), error.column());
                syntax_error(text, &error.to_string(), Span::new(at, at + 1))
            }),
        Form::Text if text.trim_start().starts_with('"') => parse_report_form(text)
            .map(Into::into)
            .map_err(|diagnostic| diagnostic_error(text, diagnostic)),
        Form::Text => Ok(text.into()),
    }
}

/// Waits for one of the few `permits` to read a large body. Stalled clients time out only in turns, so the wait has a limit
/// of its own. It is a little longer than theirs, so that the client behind them gets the permit that one of them loses.
pub(crate) async fn await_turn<'a>(
    limits: &Limits,
    permits: &'a Semaphore,
) -> Result<SemaphorePermit<'a>, ApiError> {
    let permit = tokio::time::timeout(limits.body_timeout.mul_f64(1.25), permits.acquire()).await;
    permit
        .ok()
        .and_then(Result::ok)
        .ok_or_else(|| ApiError::unavailable("too many large bodies are being uploaded").closing_connection())
}

/// Reads a body of at most `max_bytes` bytes.
pub(crate) async fn read_body(
    limits: &Limits,
    max_bytes: usize,
    headers: &HeaderMap,
    body: Body,
) -> Result<Bytes, ApiError> {
    if content_length(headers).is_some_and(|length| length > max_bytes) {
        return Err(too_large(max_bytes));
    }

    let bytes = tokio::time::timeout(limits.body_timeout, Limited::new(body, max_bytes).collect())
        .await
        .map_err(|_| timed_out())?
        .map_err(|error| {
            if error.is::<LengthLimitError>() {
                too_large(max_bytes)
            } else {
                broken_body()
            }
        })?
        .to_bytes();
    Ok(bytes)
}

/// Whether a body has at most `max_bytes` bytes. Without `Content-Length`, the body is read until it ends or exceeds the limit,
/// and the bytes read are put back.
pub(crate) async fn body_fits(
    limits: &Limits,
    max_bytes: usize,
    headers: &HeaderMap,
    body: &mut Body,
) -> Result<bool, ApiError> {
    if let Some(length) = content_length(headers) {
        return Ok(length <= max_bytes);
    }

    // Fused, because the stream is polled again below even if it has ended.
    let mut rest = StreamExt::fuse(std::mem::take(body).into_data_stream());
    let mut read_ahead = Vec::new();
    let deadline = tokio::time::Instant::now() + limits.body_timeout;
    while read_ahead.len() <= max_bytes
        && let Some(chunk) = tokio::time::timeout_at(deadline, rest.next())
            .await
            .map_err(|_| timed_out())?
    {
        read_ahead.extend_from_slice(&chunk.map_err(|_| broken_body())?);
    }
    let is_within = read_ahead.len() <= max_bytes;
    *body = Body::from_stream(stream::iter([Ok(Bytes::from(read_ahead))]).chain(rest));
    Ok(is_within)
}

/// The declared length of the body. One that cannot be parsed exceeds every limit.
fn content_length(headers: &HeaderMap) -> Option<usize> {
    let text = headers.get(header::CONTENT_LENGTH)?.to_str().unwrap_or_default();
    Some(text.parse().unwrap_or(usize::MAX))
}

fn timed_out() -> ApiError {
    ApiError::new(
        StatusCode::REQUEST_TIMEOUT,
        "timeout",
        "the body did not arrive in time",
    )
}

fn broken_body() -> ApiError {
    ApiError::bad_request("the body ended early or its framing is broken")
}

enum Form {
    Json,
    Text,
}

fn body_form(headers: &HeaderMap) -> Result<Form, ApiError> {
    let unsupported = |message: &str| {
        Err(ApiError::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "unsupported_media_type",
            message,
        ))
    };

    if headers
        .get(header::CONTENT_ENCODING)
        .is_some_and(|value| value != "identity")
    {
        return unsupported("compressed bodies are not accepted; send the body as it is");
    }

    let content_type = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    let (media_type, parameters) = content_type.split_once(';').unwrap_or((content_type, ""));
    let parameters = parameters.trim().to_ascii_lowercase();
    if !matches!(
        parameters.as_str(),
        "" | "charset=utf-8" | "charset=\"utf-8\"" | "charset=us-ascii"
    ) {
        return unsupported("the only charset is utf-8");
    }

    match media_type.trim().to_ascii_lowercase().as_str() {
        "application/json" => Ok(Form::Json),
        "text/plain" => Ok(Form::Text),
        _ => unsupported("send `Content-Type: application/json` or `text/plain`"),
    }
}

fn too_large(max_bytes: usize) -> ApiError {
    let message = format!("the body is larger than {max_bytes} bytes");
    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", message)
}

fn syntax_error(text: &str, message: &str, span: Span) -> ApiError {
    let help = "send {\"expression\": \"(3+5)*2\"}, nothing else";
    diagnostic_error(text, Diagnostic::new("H0001", message).at(span).help(help))
}

fn diagnostic_error(text: &str, diagnostic: Diagnostic) -> ApiError {
    ApiError::new(StatusCode::BAD_REQUEST, "syntax", diagnostic.message.clone())
        .with_diagnostics(text, &[diagnostic])
}

/// Converts the 1-based line and byte column of `serde_json` to a byte offset.
fn byte_offset(text: &str, line: usize, column: usize) -> usize {
    let line_start: usize = text
        .split_inclusive('\n')
        .take(line.saturating_sub(1))
        .map(str::len)
        .sum();
    (line_start + column.saturating_sub(1)).min(text.len())
}

/// Bytes as text that the queues can carry, with U+FFFD for all else.
pub(crate) fn queue_safe_text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace(FORBIDDEN_CHARACTERS, "\u{fffd}")
}

/// A header of at most `max_len` visible ASCII characters.
pub(crate) fn visible_ascii_header(
    headers: &HeaderMap,
    name: &HeaderName,
    max_len: usize,
) -> Result<Option<String>, ApiError> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    let bytes = value.as_bytes();
    let is_valid = (1..=max_len).contains(&bytes.len()) && bytes.iter().all(u8::is_ascii_graphic);
    match value.to_str() {
        Ok(text) if is_valid && values.next().is_none() => Ok(Some(text.into())),
        _ => Err(ApiError::bad_request(format!(
            "`{name}` must be given once, with 1 to {max_len} visible ASCII characters and no spaces"
        ))),
    }
}

/// A header that is an unsigned number of 64 bits.
pub(crate) fn number_header(headers: &HeaderMap, name: &HeaderName) -> Result<Option<u64>, ApiError> {
    const MAX_U64_DIGITS: usize = 20;
    let Some(text) = visible_ascii_header(headers, name, MAX_U64_DIGITS)? else {
        return Ok(None);
    };
    let number = text
        .parse()
        .map_err(|_| ApiError::bad_request(format!("`{name}` must be a number from 0 to 2^64-1")));
    number.map(Some)
}

pub(crate) fn request_id(text: &str) -> Result<RequestId, ApiError> {
    text.parse()
        .map_err(|error| ApiError::bad_request(format!("{error}")))
}

/// A duration such as `500ms`, `5s` or `1m`.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, ApiError> {
    let digit_count = text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len();
    let (number, unit) = text.split_at(digit_count);
    let unit = match unit {
        "ms" => Some(Duration::from_millis(1)),
        "s" => Some(Duration::from_secs(1)),
        "m" => Some(Duration::from_mins(1)),
        _ => None,
    };
    match (number.parse::<u32>(), unit) {
        (Ok(number), Some(unit)) => Ok(unit.saturating_mul(number)),
        _ => Err(ApiError::bad_request(
            "a duration is a number and a unit, such as 500ms, 5s or 1m",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_upload_behind_stalled_ones_is_refused_in_time() {
        let limits = Limits {
            body_timeout: Duration::from_millis(20),
            ..Limits::default()
        };
        let permits = Semaphore::new(1);
        let stalled = await_turn(&limits, &permits).await.unwrap();
        let refusal = await_turn(&limits, &permits).await.unwrap_err();
        let status = axum::response::IntoResponse::into_response(refusal).status();
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);

        drop(stalled);
        assert!(await_turn(&limits, &permits).await.is_ok());
    }

    #[tokio::test]
    async fn a_body_without_a_length_is_measured_and_stays_whole() {
        let (limits, headers) = (Limits::default(), HeaderMap::new());
        for chunks in 0..6 {
            let parts = (0..chunks).map(|byte: u8| Ok::<_, std::io::Error>(vec![byte]));
            let mut body = Body::from_stream(stream::iter(parts));
            assert_eq!(
                body_fits(&limits, 2, &headers, &mut body).await.unwrap(),
                chunks <= 2
            );
            assert_eq!(
                read_body(&limits, 9, &headers, body).await.unwrap(),
                (0..chunks).collect::<Vec<_>>()
            );
        }
    }

    /// Durations need a unit; nothing else is guessed at.
    #[test]
    fn durations_have_a_unit() {
        for (text, millis) in [("0s", 0), ("500ms", 500), ("5s", 5000), ("1m", 60_000)] {
            assert_eq!(
                parse_duration(text).unwrap(),
                Duration::from_millis(millis),
                "{text}"
            );
        }
        for text in ["", "5", "s", "-1s", "1.5s", "5 s", "99999999999s", "\u{ff11}s"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
