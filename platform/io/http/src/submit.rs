//! Submitting an expression, and previewing its tasks.

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response as HttpResponse};
use serde_json::{Value, json};
use tally_expression::Operand;
use tally_model::function::{Version, Versions};
use tally_model::http::PATH_PREFIX;
use tally_model::{Diagnostic, Failure, Operation};
use tally_roles::gateway::Response;

use crate::handle::{App, GatewayHandle};
use crate::input;
use crate::problem::ApiError;
use crate::read;

pub(crate) const IDEMPOTENCY_KEY_HEADER: HeaderName = HeaderName::from_static("idempotency-key");
const TAG_HEADER: HeaderName = HeaderName::from_static("tally-tag");
const WORK_KEY_HEADER: HeaderName = HeaderName::from_static("tally-work-key");
/// Longest idempotency key.
pub(crate) const MAX_KEY_LEN: usize = 200;
pub(crate) const MAX_TAG_LEN: usize = 100;

/// `POST /v1/expressions`.
pub(crate) async fn submit(
    State(app): State<App>,
    headers: HeaderMap,
    body: Body,
) -> Result<HttpResponse, ApiError> {
    let idempotency_key = input::visible_ascii_header(&headers, &IDEMPOTENCY_KEY_HEADER, MAX_KEY_LEN)?;
    let tag = input::visible_ascii_header(&headers, &TAG_HEADER, MAX_TAG_LEN)?;
    let work_key = input::number_header(&headers, &WORK_KEY_HEADER)?;
    let expression = input::read_expression(&app.handle.inner.limits, &headers, body).await?;

    // Kept to show error positions; the gateway gets the other copy.
    let text = expression.clone();
    let Resolved {
        versions,
        http_only_error: wrong_kind,
    } = resolve_functions(&app.handle, &expression).await?;
    let response = app
        .handle
        .submit(expression, versions, idempotency_key, tag, work_key, None)
        .await;

    match response.map_err(|_| read::gateway_unavailable(&app.handle))? {
        Response::Accepted { id } => {
            let location = format!("/v1/expressions/{id}");
            let links = json!({"self": location, "events": format!("{location}/events")});
            let body = json!({"id": id, "status": "accepted", "links": links});
            Ok((StatusCode::ACCEPTED, [(header::LOCATION, location)], Json(body)).into_response())
        }
        Response::Refused { failure, diagnostics } => {
            Err(wrong_kind.unwrap_or_else(|| invalid_expression_error(&text, failure, &diagnostics)))
        }
        other => read::to_http_response(other, false),
    }
}

/// The functions that an expression calls, up to the first that is missing or deployed for HTTP. Refusing is left to the gateway,
/// because it may have accepted the same request before the function was removed or replaced.
#[derive(Debug, Default)]
pub(crate) struct Resolved {
    /// The current version of each function.
    pub(crate) versions: Versions,
    /// The error to give if the gateway refuses; set if the expression calls a function that is deployed for HTTP.
    pub(crate) http_only_error: Option<ApiError>,
}

pub(crate) async fn resolve_functions(handle: &GatewayHandle, text: &str) -> Result<Resolved, ApiError> {
    let mut resolved = Resolved::default();
    // A function's name has a letter, so plain arithmetic need not be parsed here as well as in the gateway.
    if !text.bytes().any(|byte| byte.is_ascii_alphabetic()) {
        return Ok(resolved);
    }

    let parsed = tally_expression::parse_with_calls(text);
    let expression =
        parsed.map_err(|error| invalid_expression_error(text, error.failure, &error.diagnostics))?;
    for (name, _) in expression.calls() {
        if resolved.versions.contains_key(name) {
            continue;
        }
        let deployed = handle.registry()?.get(name).await?;
        if handle.is_synthetic(name) {
            // If a module is deployed under the same name, its version makes the gateway refuse the call as ambiguous.
            let version = deployed.map_or(Version::SYNTHETIC, |function| function.version);
            resolved.versions.insert(name.to_owned(), version);
            continue;
        }
        let Some(function) = deployed else {
            break;
        };
        if function.http {
            let message = format!("`{name}` is deployed for HTTP: send it a request at {PATH_PREFIX}{name}/");
            resolved.http_only_error = Some(ApiError::bad_request(message));
            break;
        }
        resolved.versions.insert(function.name, function.version);
    }
    Ok(resolved)
}

/// `POST /v1/parse`: the tasks of an expression, in dependency order; nothing is executed.
pub(crate) async fn parse(
    State(app): State<App>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Value>, ApiError> {
    let text = input::read_expression(&app.handle.inner.limits, &headers, body).await?;
    let parsed = tally_expression::parse_with_calls(&text);
    let expression =
        parsed.map_err(|error| invalid_expression_error(&text, error.failure, &error.diagnostics))?;

    let dag = expression.dag();
    Ok(Json(json!({
        "expression": expression.to_string(),
        "tasks": dag.tasks.iter().map(task_json).collect::<Vec<_>>(),
        "root": operand_json(&dag.root),
        "work": dag.task_count(),
        "critical_path": dag.critical_path(),
    })))
}

fn task_json(task: &tally_expression::Task) -> Value {
    let mut value = json!({
        "index": task.index,
        "operation": task.operation,
        "left": operand_json(&task.left),
        "right": operand_json(&task.right),
        "level": task.level,
        "span": task.span,
    });
    if task.operation == Operation::Call {
        value["arguments"] = task.arguments.iter().map(operand_json).collect();
    }
    value
}

fn operand_json(operand: &Operand) -> Value {
    match operand {
        Operand::Literal(value) => json!({"value": value}),
        Operand::Task { index, negated } => json!({"task": index, "negated": negated}),
    }
}

/// The error response for a text that is not a valid expression.
pub(crate) fn invalid_expression_error(text: &str, failure: Failure, diagnostics: &[Diagnostic]) -> ApiError {
    let status = match failure {
        Failure::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        _ => StatusCode::BAD_REQUEST,
    };
    let message = diagnostics
        .first()
        .map_or("this is not an expression", |d| d.message.as_str());
    ApiError::new(status, failure.name(), message).with_diagnostics(text, diagnostics)
}
