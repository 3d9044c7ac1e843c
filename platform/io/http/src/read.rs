//! Reading the status and answer of a request.

use std::time::Duration;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response as HttpResponse};
use serde_json::{Value, json};
use tally_expression::Call;
use tally_model::http::{access_digest, credentials};
use tally_model::{AnswerMessage, RequestId};
use tally_roles::gateway::{Overload, Response};

use crate::access::bears_token;
use crate::handle::{App, GatewayHandle};
use crate::input;
use crate::problem::{ApiError, sanitize_lines};

/// `GET /v1/expressions/{id}?wait=5s&certificate=true`.
///
/// When the wait ends without an answer, the response is 200 with `"status":"pending"`. Clients need only look at `status`,
/// and no proxy takes a slow expression for a failure.
pub(crate) async fn read(
    State(app): State<App>,
    path: Result<Path<String>, PathRejection>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<HttpResponse, ApiError> {
    let id = id_from_path(path)?;
    let mut wait = None;
    let mut access = None;
    let mut with_certificate = false;
    for (name, value) in query_parameters(&uri)? {
        match (name.as_str(), value.as_str()) {
            ("wait", text) => wait = Some(input::parse_duration(text)?),
            ("access", text) => access = blake3::Hash::from_hex(text).ok(),
            ("certificate", "true") => with_certificate = true,
            ("certificate", "false") => with_certificate = false,
            _ => return Err(unknown_parameter_error(&name, "`wait=5s` and `certificate=true`")),
        }
    }

    let response = match wait {
        None => app.handle.lookup(id).await,
        Some(wait) => app.handle.wait(id, wait).await,
    };
    let response = response.map_err(|_| gateway_unavailable(&app.handle))?;
    if with_certificate && let Response::Answered { answer } = &response {
        check_may_see_request(answer, &headers, access, app.handle.deploy_token())?;
    }
    to_http_response(response, with_certificate)
}

/// The certificate of an HTTP request contains that request, so only its client and the platform's owner get it. The client
/// shows `access`, from the response's `Tally-Certificate`, and its `Authorization` and `Cookie`.
fn check_may_see_request(
    answer: &AnswerMessage,
    headers: &HeaderMap,
    access: Option<blake3::Hash>,
    deploy_token: Option<&str>,
) -> Result<(), ApiError> {
    if answer.is_discarded() {
        return Err(discarded_error());
    }
    let Some(request) = answer.http_job().and_then(Call::of).and_then(|call| call.request) else {
        return Ok(());
    };
    if let (Some(authorization), Some(token)) = (headers.get(header::AUTHORIZATION), deploy_token)
        && bears_token(authorization, token)
    {
        return Ok(());
    }

    // Hashes are compared in constant time, so the timing reveals nothing about the credentials.
    let is_presented = |(name, value): &(String, String)| {
        let mut values = headers.get_all(name.as_str()).iter();
        values.any(|presented| {
            blake3::hash(input::queue_safe_text(presented.as_bytes()).as_bytes())
                == blake3::hash(value.as_bytes())
        })
    };
    let has_access = access == Some(access_digest(&request));
    let message = match (credentials(&request.headers).all(is_presented), has_access) {
        (true, true) => return Ok(()),
        (false, _) => {
            "this certificate contains its request's `Authorization` or `Cookie`; send the same ones to get it"
        }
        (true, false) => {
            "this certificate contains its request; use the URL in `Tally-Certificate`, or send the deploy token"
        }
    };
    Err(ApiError::new(StatusCode::FORBIDDEN, "forbidden", message))
}

/// The error for an HTTP response that the store no longer has.
pub(crate) fn discarded_error() -> ApiError {
    let message =
        "this request was answered, but it and its response were discarded to make room for newer large ones";
    ApiError::new(StatusCode::GONE, "discarded", message)
}

pub(crate) fn id_from_path(path: Result<Path<String>, PathRejection>) -> Result<RequestId, ApiError> {
    let Path(text) = path.map_err(|error| ApiError::bad_request(error.body_text()))?;
    input::request_id(&text)
}

/// The parameters of a query string, in order.
pub(crate) fn query_parameters(uri: &Uri) -> Result<Vec<(String, String)>, ApiError> {
    let query = Query::<Vec<(String, String)>>::try_from_uri(uri);
    query
        .map(|Query(pairs)| pairs)
        .map_err(|error| ApiError::bad_request(error.body_text()))
}

pub(crate) fn unknown_parameter_error(name: &str, known_parameters: &str) -> ApiError {
    // The name may be of any length, so only its start is quoted.
    let name: String = name.chars().take(40).collect();
    ApiError::bad_request(format!(
        "`{name}` is not a parameter with such a value here; there are {known_parameters}"
    ))
}

/// The error for a gateway that is overloaded or has stopped.
pub(crate) fn gateway_unavailable(handle: &GatewayHandle) -> ApiError {
    let reason = handle.closed_reason();
    let reason = reason.as_deref().unwrap_or("the gateway is busy");
    ApiError::unavailable(format!("{reason}; try again with the same Idempotency-Key"))
}

/// The response to a call for which there is no room.
pub(crate) fn busy_error(overload: Overload, retry_after: Duration) -> ApiError {
    let message = match overload {
        Overload::PendingRequests => {
            "too many requests have no outcome yet; this one was not accepted and will not be executed"
                .to_owned()
        }
        Overload::WaitingClients => "too many clients ask for answers; ask again".to_owned(),
        Overload::StoredAnswers {
            budget_bytes,
            retention,
        } => format!(
            "stored answers fill their {:.1} MiB; this request was not accepted. Wait until some expire, shorten \
             `retention` (now {} s), or raise etcd's --quota-backend-bytes",
            budget_bytes as f64 / f64::from(1 << 20),
            retention.as_secs()
        ),
    };
    ApiError::new(StatusCode::TOO_MANY_REQUESTS, "refused_busy", message).with_retry_after(retry_after)
}

/// Turns the gateway's response to a lookup into an HTTP response.
pub(crate) fn to_http_response(response: Response, with_certificate: bool) -> Result<HttpResponse, ApiError> {
    match response {
        Response::Answered { answer } => Ok(Json(answer_json(&answer, with_certificate)).into_response()),
        Response::Pending { id } | Response::Accepted { id } => {
            Ok(Json(json!({"id": id, "status": "pending"})).into_response())
        }
        Response::Unknown { id } => {
            let message = format!("no request has the id {id}; its retention may be over");
            Err(ApiError::new(StatusCode::NOT_FOUND, "not_found", message))
        }
        Response::Conflict => {
            let message = "this Idempotency-Key belongs to a request with another expression";
            Err(ApiError::new(StatusCode::CONFLICT, "conflict", message))
        }
        Response::OtherHeaders => {
            let message = "this Idempotency-Key belongs to a request with the same expression and another Tally-Tag or Tally-Work-Key";
            Err(ApiError::new(StatusCode::CONFLICT, "conflict", message))
        }
        Response::Busy {
            overload,
            retry_after,
        } => Err(busy_error(overload, retry_after)),
        Response::Unavailable { retry_after, message } => {
            Err(ApiError::unavailable(message).with_retry_after(retry_after))
        }
        Response::Refused { failure, .. } => Err(ApiError::new(
            StatusCode::BAD_REQUEST,
            failure.name(),
            "this is not an expression",
        )),
    }
}

/// An answer as clients see it. Its certificate is the signed results of its tasks.
pub(crate) fn answer_json(answer: &AnswerMessage, with_certificate: bool) -> Value {
    let mut value = json!({
        "id": answer.id,
        "status": "done",
        "outcome": answer.outcome,
        "accepted": answer.accepted,
        "folded": answer.folded,
    });
    match answer.outcome.value() {
        Ok(text) => value["value"] = json!(text),
        Err(failure) => {
            value["error"] =
                json!({"code": failure, "message": answer.detail.as_deref().map(sanitize_lines)});
        }
    }
    if with_certificate {
        value["tasks"] = json!(answer.tasks);
        if let Some(response) = answer.response() {
            value["response"] = json!(response);
        }
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A 429 for a lookup does not say that the request was refused: it may have been accepted.
    #[test]
    fn a_throttled_lookup_does_not_report_the_request_as_refused() {
        let retry_after = Duration::from_secs(1);
        let overload = Overload::WaitingClients;
        let problem = to_http_response(
            Response::Busy {
                overload,
                retry_after,
            },
            false,
        )
        .unwrap_err();
        let text = format!("{problem:?}");
        assert!(text.contains("429") && text.contains("ask again"), "{text}");
        assert!(!text.contains("executed"), "{text}");
    }

    #[test]
    fn a_full_store_names_both_settings() {
        let overload = Overload::StoredAnswers {
            budget_bytes: 3 << 19,
            retention: Duration::from_hours(1),
        };
        let text = format!("{:?}", busy_error(overload, Duration::from_secs(1)));
        for part in [
            "429",
            "1.5 MiB",
            "`retention` (now 3600 s)",
            "--quota-backend-bytes",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}
