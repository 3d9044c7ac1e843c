//! `/fn/{name}/...`, and every path on the host `{name}.fn.localhost`: passes any request to a function that is deployed for HTTP, and its certified response back.
//!
//! The platform's replicas run the function and certify its result. The time and the random seed are chosen here, once,
//! so that every replica computes the same response.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response as HttpResponse};
use tally_listen::ClientAddress;
use tally_model::function::{Versions, is_function_name};
use tally_model::http::{
    HOP_BY_HOP_HEADERS, Headers, HttpRequest, MAX_BODY_BYTES, MAX_HEAD_BYTES, PATH_PREFIX, access_digest,
    function_of_host,
};
use tally_model::{AnswerMessage, Failure, RequestId};
use tally_roles::gateway::Response;
use tokio::sync::OwnedSemaphorePermit;

use crate::handle::{App, GatewayHandle};
use crate::problem::ApiError;
use crate::{access, functions, input, read, submit};

/// Gives the path from which to fetch the request and its response, with their certificate.
const CERTIFICATE_HEADER: HeaderName = HeaderName::from_static("tally-certificate");
/// Every connection may hold a body of this size. Larger ones need a permit, so that all fit the gateway's memory.
const SMALL_BODY_BYTES: usize = 16 << 10;

/// Takes the requests to a function's own host, whatever route their path has on the gateway's.
pub(crate) async fn serve_own_host(app: State<App>, request: Request, next: Next) -> HttpResponse {
    match name_in_host(request.headers()) {
        Some(_) => serve(app, request).await.into_response(),
        None => next.run(request).await,
    }
}

fn name_in_host(headers: &HeaderMap) -> Option<String> {
    function_of_host(headers.get(header::HOST)?.to_str().ok()?)
}

pub(crate) async fn serve(State(app): State<App>, request: Request) -> Result<HttpResponse, ApiError> {
    let handle = &app.handle;
    let (head, body) = request.into_parts();
    let (response, access) = submit_request(handle, head, body).await?;
    let respond = |answer: &AnswerMessage| {
        with_gateway_headers(
            answer.id,
            access,
            function_response(handle, answer).into_response(),
        )
    };
    let id = match response {
        Response::Accepted { id } => id,
        Response::Answered { answer } => return Ok(respond(&answer)),
        Response::Conflict | Response::OtherHeaders => {
            let message = "this Idempotency-Key was used with another method, path, query or body, \
                or with other headers that may identify a client, such as an API key";
            return Err(ApiError::new(StatusCode::CONFLICT, "conflict", message));
        }
        Response::Busy {
            overload,
            retry_after,
        } => return Err(read::busy_error(overload, retry_after)),
        other => return read::to_http_response(other, false),
    };

    // `wait` caps the timeout at the platform's limit.
    if let Ok(Response::Answered { answer }) = handle.wait(id, Duration::MAX).await {
        return Ok(respond(&answer));
    }
    let message =
        "no response yet; the request stays accepted, and a retry with its Idempotency-Key gets the response";
    let pending = ApiError::new(StatusCode::GATEWAY_TIMEOUT, "pending", message);
    Ok(with_gateway_headers(id, access, pending.into_response()))
}

/// Reads the request, fixes its time and its seed, and submits it. Also returns its [`access_digest`].
async fn submit_request(
    handle: &GatewayHandle,
    head: Parts,
    mut body: Body,
) -> Result<(Response, blake3::Hash), ApiError> {
    let name = &function_name(&head)?;
    let idempotency_key = input::visible_ascii_header(
        &head.headers,
        &submit::IDEMPOTENCY_KEY_HEADER,
        submit::MAX_KEY_LEN,
    )?;

    let is_small = input::body_fits(&handle.inner.limits, SMALL_BODY_BYTES, &head.headers, &mut body).await?;
    let _permit = if is_small {
        None
    } else {
        Some(input::await_turn(&handle.inner.limits, &handle.inner.large_request_permits).await?)
    };
    let body = input::read_body(&handle.inner.limits, MAX_BODY_BYTES, &head.headers, body).await?;

    let target = head.uri.path_and_query().map_or("", |target| target.as_str());
    let client = head.extensions.get::<ClientAddress>();
    let request = HttpRequest {
        method: head.method.to_string(),
        target: input::queue_safe_text(target.as_bytes()),
        headers: forwarded_headers(&head, handle.deploy_token()),
        client: client.map_or_default(|client| client.0.to_string()),
        time: (handle.inner.now)(),
        seed: blake3::Hash::from_bytes(rand::random()).to_hex().to_string(),
        body: body.into(),
    };
    if request.head_bytes() > MAX_HEAD_BYTES {
        let message = format!("path, query and headers have more than {MAX_HEAD_BYTES} bytes");
        return Err(ApiError::new(
            StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            "too_large",
            message,
        ));
    }

    // Without a version the gateway refuses it, unless it accepted the same request before the function was removed.
    let function = handle.registry()?.get(name).await?;
    let versions: Versions = match &function {
        Some(function) if function.http => [(name.to_owned(), function.version)].into(),
        Some(_) | None => Versions::new(),
    };
    let access = access_digest(&request);
    let response = handle.submit(
        format!("{name}()"),
        versions,
        idempotency_key,
        None,
        None,
        Some(Box::new(request)),
    );
    match response.await.map_err(|_| read::gateway_unavailable(handle))? {
        Response::Refused { .. } if function.is_some() => {
            let message = format!("`{name}` is not deployed for HTTP; deploy it with --http");
            Err(ApiError::new(StatusCode::NOT_FOUND, "not_found", message))
        }
        Response::Refused { .. } => Err(functions::not_found(name)),
        response => Ok((response, access)),
    }
}

fn function_name(head: &Parts) -> Result<String, ApiError> {
    let below_prefix = head.uri.path().strip_prefix(PATH_PREFIX).unwrap_or_default();
    let in_host = name_in_host(&head.headers);
    let name = in_host
        .as_deref()
        .or(below_prefix.split('/').next())
        .unwrap_or_default();
    if !is_function_name(name) {
        // An invalid name may be of any length, so only its start is quoted.
        return Err(functions::not_found(&format!("{name:.64}")));
    }

    // A service worker controls the folder of its script, which for `/fn/name` is that of all functions.
    let is_outside_own_folder = in_host.is_none() && name == below_prefix;
    if is_outside_own_folder && head.headers.contains_key("service-worker") {
        let message = format!("a service worker must be below {PATH_PREFIX}{name}/");
        return Err(ApiError::new(StatusCode::FORBIDDEN, "forbidden", message));
    }
    Ok(name.to_owned())
}

/// The headers that a function gets.
fn forwarded_headers(head: &Parts, deploy_token: Option<&str>) -> Headers {
    // The headers that `Connection` names apply to this hop only.
    let connection = head.headers.get_all(header::CONNECTION).iter();
    let named_in_connection: Vec<&str> = connection
        .flat_map(|value| value.to_str().unwrap_or_default().split(','))
        .map(str::trim)
        .collect();
    let forwarded = head.headers.iter().filter(|(name, value)| {
        let name = name.as_str();
        // Functions get headers as environment variables, where
        // `X_User` could pass for `X-User`, and `Proxy` for the setting `HTTP_PROXY`.
        let can_spoof = name == "proxy"
            || !name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let is_framing = HOP_BY_HOP_HEADERS.contains(&name)
            || named_in_connection
                .iter()
                .any(|option| option.eq_ignore_ascii_case(name))
            || matches!(name, "content-length" | "expect");
        let has_deploy_token =
            name == "authorization" && deploy_token.is_some_and(|token| access::bears_token(value, token));
        !(can_spoof || is_framing || has_deploy_token)
    });
    forwarded
        .map(|(name, value)| (name.to_string(), input::queue_safe_text(value.as_bytes())))
        .collect()
}

fn function_response(handle: &GatewayHandle, answer: &AnswerMessage) -> Result<HttpResponse, ApiError> {
    if let Err(failure) = answer.outcome.value() {
        let status = match failure {
            Failure::Deadline => StatusCode::GATEWAY_TIMEOUT,
            _ if failure.is_deterministic() => StatusCode::BAD_GATEWAY,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let message = answer.detail.as_deref().unwrap_or(failure.name());
        return Err(ApiError::new(status, failure.name(), message));
    }
    if answer.is_discarded() {
        return Err(read::discarded_error());
    }

    // Only a faulty worker without replicas can get a missing or malformed response this far.
    let invalid = || {
        ApiError::new(
            StatusCode::BAD_GATEWAY,
            "bad_output",
            "the worker sent no valid response",
        )
    };
    let certified = answer.response().ok_or_else(invalid)?;
    let mut response = HttpResponse::builder().status(certified.status);
    for (name, value) in &certified.headers {
        response = response.header(name.as_str(), value.as_bytes());
    }

    let bytes = certified.body.clone();
    let body = if bytes.len() <= SMALL_BODY_BYTES {
        Bytes::from(bytes)
    } else {
        let permit = Arc::clone(&handle.inner.large_response_permits).try_acquire_owned();
        let message = "too many large responses are being sent; try again with the same Idempotency-Key";
        let permit = permit.map_err(|_| ApiError::unavailable(message))?;
        Bytes::from_owner(LargeBody {
            bytes,
            _permit: permit,
        })
    };
    response.body(Body::from(body)).map_err(|_| invalid())
}

/// Holds its permit until the client has read it.
struct LargeBody {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for LargeBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Names the certificate, and keeps browsers from taking other content for a page or a script.
fn with_gateway_headers(id: RequestId, access: blake3::Hash, mut response: HttpResponse) -> HttpResponse {
    let headers = response.headers_mut();
    if let Ok(path) = HeaderValue::try_from(format!("/v1/expressions/{id}?access={access}&certificate=true"))
    {
        headers.insert(CERTIFICATE_HEADER, path);
    }
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    response
}
