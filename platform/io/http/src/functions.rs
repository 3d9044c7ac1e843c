//! Deploying, listing, removing and calling users' functions, and reading their logs.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderName, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response as HttpResponse};
use percent_encoding::percent_decode;
use tally_model::function::{
    Function, LogEntry, MAX_INPUT_BYTES, MAX_MODULE_BYTES, NAME_RULE, Variables, is_function_name,
};
use tally_model::{AnswerMessage, RequestId};
use tally_roles::gateway::Response;

use crate::handle::App;
use crate::problem::ApiError;
use crate::registry::{Deployment, Registry};
use crate::submit::Resolved;
use crate::{access, input, read, submit};

/// `NAME=VALUE`, percent-encoded. It is a header because proxies log queries.
const VARIABLE_HEADER: HeaderName = HeaderName::from_static("tally-variable");

type NameInPath = Result<Path<String>, PathRejection>;

/// `GET /v1/functions`.
pub(crate) async fn list(State(app): State<App>) -> Result<Json<Vec<Function>>, ApiError> {
    Ok(Json(app.handle.registry()?.list().await?))
}

/// `GET /v1/functions/{name}`.
pub(crate) async fn get(State(app): State<App>, name: NameInPath) -> Result<Json<Function>, ApiError> {
    let name = validated_name(name)?;
    let function = app.handle.registry()?.get(&name).await?;
    function.map(Json).ok_or_else(|| not_found(&name))
}

/// `PUT /v1/functions/{name}?http=true`.
pub(crate) async fn deploy(
    State(app): State<App>,
    name: NameInPath,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Function>, ApiError> {
    let mut serves_http = false;
    for (parameter, value) in read::query_parameters(&uri)? {
        serves_http = match (parameter.as_str(), value.as_str()) {
            ("http", "true") => true,
            ("http", "false") => false,
            _ => {
                return Err(read::unknown_parameter_error(
                    &parameter,
                    "`http=true` and `http=false`",
                ));
            }
        };
    }
    let (registry, name) = authorized_registry(&app, &headers, name)?;
    let variables = variables_from_headers(&headers)?;

    let _upload_permit =
        input::await_turn(&app.handle.inner.limits, &app.handle.inner.upload_permits).await?;
    let module = input::read_body(&app.handle.inner.limits, MAX_MODULE_BYTES, &headers, body).await?;
    // Checked only after the upload, because a client that is still sending would miss the reason.
    if app.handle.is_synthetic(&name) {
        let message = format!("`{name}` is a synthetic function of this platform: choose another name");
        return Err(ApiError::bad_request(message));
    }
    let deployment = Deployment {
        module: module.into(),
        http: serves_http,
        variables,
    };
    Ok(Json(registry.deploy(&name, deployment).await?))
}

fn variables_from_headers(headers: &HeaderMap) -> Result<Variables, ApiError> {
    let mut variables = Variables::default();
    for entry in headers.get_all(VARIABLE_HEADER) {
        let entry = percent_decode(entry.as_bytes()).decode_utf8().ok();
        let Some((name, value)) = entry.as_deref().and_then(|entry| entry.split_once('=')) else {
            return Err(ApiError::bad_request(
                "`Tally-Variable` is NAME=VALUE, as percent-encoded UTF-8",
            ));
        };
        variables
            .set(name, value)
            .map_err(|error| ApiError::bad_request(error.to_string()))?;
    }
    Ok(variables)
}

/// `POST /v1/functions/{name}/rollback`.
pub(crate) async fn roll_back(
    State(app): State<App>,
    name: NameInPath,
    headers: HeaderMap,
) -> Result<Json<Function>, ApiError> {
    let (registry, name) = authorized_registry(&app, &headers, name)?;
    let function = registry.roll_back(&name).await?;
    function.map(Json).ok_or_else(|| not_found(&name))
}

/// `POST /v1/functions/{name}/log`. It is not a GET, because a web page could then read the log; see [`access::authorize`].
pub(crate) async fn log(
    State(app): State<App>,
    name: NameInPath,
    headers: HeaderMap,
) -> Result<Json<Vec<LogEntry>>, ApiError> {
    let (registry, name) = authorized_registry(&app, &headers, name)?;
    registry.get(&name).await?.ok_or_else(|| not_found(&name))?;
    Ok(Json(app.handle.inner.function_logs.entries(&name)))
}

/// `DELETE /v1/functions/{name}`.
pub(crate) async fn remove(
    State(app): State<App>,
    name: NameInPath,
    headers: HeaderMap,
) -> Result<Json<Function>, ApiError> {
    let (registry, name) = authorized_registry(&app, &headers, name)?;
    let function = registry.remove(&name).await?.ok_or_else(|| not_found(&name))?;
    app.handle.inner.function_logs.remove(&name);
    app.handle.inner.function_metrics.remove(&name);
    Ok(Json(function))
}

/// `POST /v1/functions/{name}`: submits the expression `name("BODY")` and waits for its answer.
pub(crate) async fn call(
    State(app): State<App>,
    name: NameInPath,
    headers: HeaderMap,
    body: Body,
) -> Result<HttpResponse, ApiError> {
    let handle = &app.handle;
    let name = validated_name(name)?;
    let idempotency_key =
        input::visible_ascii_header(&headers, &submit::IDEMPOTENCY_KEY_HEADER, submit::MAX_KEY_LEN)?;
    let body = input::read_body(&handle.inner.limits, MAX_INPUT_BYTES, &headers, body).await?;
    let argument = str::from_utf8(&body).map_err(|_| ApiError::bad_request("the body is not UTF-8"))?;

    let expression = format!("{name}({})", tally_expression::quote(argument));
    let Resolved {
        versions,
        http_only_error: wrong_kind,
    } = submit::resolve_functions(handle, &expression).await?;
    let is_deployed = !versions.is_empty();
    let response = handle
        .submit(expression.clone(), versions, idempotency_key, None, None, None)
        .await;
    let id = match response.map_err(|_| read::gateway_unavailable(handle))? {
        Response::Accepted { id } => id,
        Response::Answered { answer } => return Ok(call_response(&answer)),
        Response::Refused { .. } if !is_deployed => {
            return Err(wrong_kind.unwrap_or_else(|| not_found(&name)));
        }
        // The function exists, so only the diagnostics can say why the call was refused.
        Response::Refused { failure, diagnostics } if handle.is_synthetic(&name) => {
            return Err(submit::invalid_expression_error(
                &expression,
                failure,
                &diagnostics,
            ));
        }
        Response::Busy {
            overload,
            retry_after,
        } => return Err(read::busy_error(overload, retry_after)),
        other => return read::to_http_response(other, false),
    };

    // `wait` caps the timeout at the platform's limit.
    if let Ok(Response::Answered { answer }) = handle.wait(id, Duration::MAX).await {
        return Ok(call_response(&answer));
    }
    let message = format!("no result yet; the call stays accepted as {id}");
    Ok(with_answer_headers(
        id,
        ApiError::new(StatusCode::GATEWAY_TIMEOUT, "pending", message),
    ))
}

fn call_response(answer: &AnswerMessage) -> HttpResponse {
    let failure = match answer.outcome.value() {
        Ok(text) => return with_answer_headers(answer.id, text.to_owned()),
        Err(failure) => failure,
    };

    // Calling a failed function again gives the same failure, so it gets no status that clients retry.
    let status = if failure.is_deterministic() {
        StatusCode::UNPROCESSABLE_ENTITY
    } else {
        StatusCode::INTERNAL_SERVER_ERROR
    };
    let message = answer.detail.as_deref().unwrap_or(failure.name());
    with_answer_headers(answer.id, ApiError::of_call(status, failure.name(), message))
}

/// Adds the location of the answer and its certificate, and stops browsers from rendering a function's output as a page.
fn with_answer_headers(id: RequestId, response: impl IntoResponse) -> HttpResponse {
    let headers = [
        (header::LOCATION, format!("/v1/expressions/{id}")),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
    ];
    (headers, response).into_response()
}

/// The registry and the function's name, for a client that may change functions and read their logs.
fn authorized_registry<'a>(
    app: &'a App,
    headers: &HeaderMap,
    name: NameInPath,
) -> Result<(&'a dyn Registry, String), ApiError> {
    // The registry comes first: until it is open, the token is not known.
    let registry = app.handle.registry()?;
    access::authorize(headers, app.handle.deploy_token(), app.is_loopback)?;
    Ok((registry, validated_name(name)?))
}

fn validated_name(name: NameInPath) -> Result<String, ApiError> {
    match name {
        Ok(Path(name)) if is_function_name(&name) => Ok(name),
        _ => Err(ApiError::bad_request(NAME_RULE)),
    }
}

pub(crate) fn not_found(name: &str) -> ApiError {
    ApiError::new(
        StatusCode::NOT_FOUND,
        "not_found",
        format!("no function `{name}` is deployed"),
    )
}
