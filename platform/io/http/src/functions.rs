//! Deploying, listing, removing and calling users' functions.

mod access;

use axum::Json;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response as HttpResponse};
use tally_model::function::{Function, MAX_INPUT_BYTES, MAX_MODULE_BYTES, NAME_RULE, is_name};
use tally_model::{AnswerMessage, RequestId};
use tally_roles::gateway::Response;

use crate::handle::App;
use crate::problem::ApiError;
use crate::{input, read, submit};

type Name = Result<Path<String>, PathRejection>;

/// `GET /v1/functions`.
pub(crate) async fn list(State(app): State<App>) -> Result<Json<Vec<Function>>, ApiError> {
    Ok(Json(app.handle.registry()?.list().await?))
}

/// `GET /v1/functions/{name}`.
pub(crate) async fn get(State(app): State<App>, name: Name) -> Result<Json<Function>, ApiError> {
    let name = valid(name)?;
    let function = app.handle.registry()?.get(&name).await?;
    function.map(Json).ok_or_else(|| not_found(&name))
}

/// `PUT /v1/functions/{name}`.
pub(crate) async fn deploy(
    State(app): State<App>,
    name: Name,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Function>, ApiError> {
    let registry = app.handle.registry()?;
    access::authorize(&headers, app.handle.deploy_token(), app.is_loopback)?;
    let name = valid(name)?;

    let _upload = app.handle.inner.uploads.acquire().await;
    let module = input::bytes(&app.handle.inner.limits, MAX_MODULE_BYTES, &headers, body).await?;
    Ok(Json(registry.deploy(&name, module.into()).await?))
}

/// `DELETE /v1/functions/{name}`.
pub(crate) async fn remove(
    State(app): State<App>,
    name: Name,
    headers: HeaderMap,
) -> Result<Json<Function>, ApiError> {
    let registry = app.handle.registry()?;
    access::authorize(&headers, app.handle.deploy_token(), app.is_loopback)?;
    let name = valid(name)?;

    registry
        .remove(&name)
        .await?
        .map(Json)
        .ok_or_else(|| not_found(&name))
}

/// `POST /v1/functions/{name}`: submits the expression `name("BODY")` and waits for its answer.
pub(crate) async fn call(
    State(app): State<App>,
    name: Name,
    headers: HeaderMap,
    body: Body,
) -> Result<HttpResponse, ApiError> {
    let handle = &app.handle;
    let name = valid(name)?;
    let key = input::token(&headers, &submit::KEY, submit::MAX_KEY_LEN)?;
    let body = input::bytes(&handle.inner.limits, MAX_INPUT_BYTES, &headers, body).await?;
    let argument = str::from_utf8(&body).map_err(|_| ApiError::bad_request("the body is not UTF-8"))?;

    let expression = format!("{name}({})", tally_expression::quote(argument));
    let functions = submit::resolve(handle, &expression).await?;
    let is_deployed = !functions.is_empty();
    let response = handle.submit(expression, functions, key, None, None).await;
    let id = match response.map_err(|_| read::gateway_unavailable(handle))? {
        Response::Accepted { id } => id,
        Response::Answered { answer } => return Ok(result(&answer)),
        Response::Refused { .. } if !is_deployed => return Err(not_found(&name)),
        Response::Busy { retry_after } => return Err(read::busy(submit::BUSY, retry_after)),
        other => return read::render(other, false),
    };

    let until = (handle.inner.now)() + handle.inner.limits.wait;
    if let Ok(Response::Answered { answer }) = handle.wait(id, until).await {
        return Ok(result(&answer));
    }
    let message = format!("no result yet; the call stays accepted as {id}");
    Ok(located(
        id,
        ApiError::new(StatusCode::GATEWAY_TIMEOUT, "pending", message),
    ))
}

fn result(answer: &AnswerMessage) -> HttpResponse {
    let failure = match answer.outcome.value() {
        Ok(text) => return located(answer.id, text.to_owned()),
        Err(failure) => failure,
    };

    // Calling a failed function again gives the same failure, so it gets no status that clients retry.
    let status = if failure.is_deterministic() {
        StatusCode::UNPROCESSABLE_ENTITY
    } else {
        StatusCode::INTERNAL_SERVER_ERROR
    };
    let message = answer.detail.as_deref().unwrap_or(failure.name());
    located(answer.id, ApiError::new(status, failure.name(), message))
}

/// Adds the location of the answer and its certificate, and stops browsers from rendering a guest's text as a page.
fn located(id: RequestId, response: impl IntoResponse) -> HttpResponse {
    let headers = [
        (header::LOCATION, format!("/v1/expressions/{id}")),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
    ];
    (headers, response).into_response()
}

fn valid(name: Name) -> Result<String, ApiError> {
    match name {
        Ok(Path(name)) if is_name(&name) => Ok(name),
        _ => Err(ApiError::bad_request(NAME_RULE)),
    }
}

fn not_found(name: &str) -> ApiError {
    ApiError::new(
        StatusCode::NOT_FOUND,
        "not_found",
        format!("no function `{name}` is deployed"),
    )
}
