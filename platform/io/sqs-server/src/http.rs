//! The HTTP layer: dispatches actions, limits request sizes, and serves the two probes and the metrics.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::header::{self, HeaderValue};
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use tally_listen::Incoming;
use tokio::sync::Semaphore;
use tower::Service as Tower;

use crate::envelope::uuid;
use crate::fault::{ErrorKind, SqsError};
use crate::metrics;
use crate::service::{Call, Service};

/// What an action is prefixed with in the header `x-amz-target`.
const ACTION_PREFIX: &str = "AmazonSQS.";
/// The media type of requests and responses.
const JSON: &str = "application/x-amz-json-1.0";
/// Bytes of requests are counted in units of this many.
const BUDGET_UNIT_BYTES: usize = 1024;

pub(crate) type HttpResponse = Response<Full<Bytes>>;

/// The server as the accept loop sees it.
#[derive(Clone, Debug)]
pub(crate) struct App {
    pub(crate) service: Arc<Service>,
    /// The memory budget for request bodies: one permit per `BUDGET_UNIT_BYTES`.
    budget: Arc<Semaphore>,
    /// Whether it answers actions, or probes and metrics alone.
    serves_actions: bool,
}

impl App {
    pub(crate) fn new(service: Arc<Service>) -> Self {
        let configured_units = service.config.request_bytes / BUDGET_UNIT_BYTES;
        let largest_request_units = service.config.max_request_bytes() / BUDGET_UNIT_BYTES + 1;
        // A request that needs more than the whole budget would wait for ever.
        let units = configured_units.max(largest_request_units);
        Self {
            service,
            budget: Arc::new(Semaphore::new(units.min(Semaphore::MAX_PERMITS))),
            serves_actions: true,
        }
    }

    /// A copy that serves only probes and metrics.
    pub(crate) fn probes_only(&self) -> Self {
        Self {
            serves_actions: false,
            ..self.clone()
        }
    }

    async fn route(self, request: Request<Incoming>) -> HttpResponse {
        match (request.method(), request.uri().path()) {
            (&Method::GET | &Method::HEAD, "/livez" | "/readyz" | "/healthz") => self.health(),
            (&Method::GET | &Method::HEAD, "/metrics") => {
                let page = metrics::page(&self.service);
                let (content_type, page) = tally_listen::exposition(request.headers(), page);
                respond(StatusCode::OK, content_type, page)
            }
            (&Method::POST, _) if self.serves_actions => self.handle_action(request).await,
            _ => respond(
                StatusCode::NOT_FOUND,
                "text/plain",
                "POST an action of SQS, or GET /healthz or /metrics\n",
            ),
        }
    }

    fn health(&self) -> HttpResponse {
        if self.service.store.is_broken() {
            respond(
                StatusCode::SERVICE_UNAVAILABLE,
                "text/plain",
                "the store is broken\n",
            )
        } else {
            respond(StatusCode::OK, "text/plain", "ok\n")
        }
    }

    async fn handle_action(self, request: Request<Incoming>) -> HttpResponse {
        let (head, body) = request.into_parts();
        let Some(action) = requested_action(&head.headers) else {
            let message =
                "send `X-Amz-Target: AmazonSQS.<action>` and a JSON body; the query protocol is not spoken";
            return with_connection_close(error_response(&SqsError::new(ErrorKind::UnknownAction, message)));
        };
        let length = match self.content_length(&head.headers) {
            Ok(length) => length,
            Err(refusal) => return *refusal,
        };

        // The semaphore is never closed, and has room for the largest request.
        let units = (length / BUDGET_UNIT_BYTES + 1) as u32;
        let Ok(_permit) = self.budget.acquire_many(units).await else {
            return with_connection_close(error_response(&SqsError::new(
                ErrorKind::Internal,
                "the server is closing",
            )));
        };

        let read = Limited::new(body, length).collect();
        let read = tokio::time::timeout(self.service.config.limits.body_timeout, read).await;
        let Ok(Ok(body)) = read else {
            return with_connection_close(respond(
                StatusCode::REQUEST_TIMEOUT,
                "text/plain",
                "the body did not arrive\n",
            ));
        };

        let host = head.headers.get(header::HOST).and_then(|host| host.to_str().ok());
        let call = Call {
            service: &self.service,
            host: host.unwrap_or("localhost"),
        };
        let result = call.perform(action, &body.to_bytes()).await;
        self.service.metrics.count_action(action, result.as_ref().err());
        match result {
            Ok(json) => respond(StatusCode::OK, JSON, json),
            Err(fault) => error_response(&fault),
        }
    }

    /// The announced length of a body. It is required, so that memory can be reserved before the body is read.
    fn content_length(&self, headers: &HeaderMap) -> Result<usize, Box<HttpResponse>> {
        let max_bytes = self.service.config.max_request_bytes();
        let refusal = |status, text: String| {
            Err(Box::new(with_connection_close(respond(
                status,
                "text/plain",
                text,
            ))))
        };
        let Some(length) = headers.get(header::CONTENT_LENGTH) else {
            return refusal(StatusCode::LENGTH_REQUIRED, "send Content-Length\n".to_owned());
        };
        match length.to_str().ok().and_then(|text| text.parse().ok()) {
            Some(length) if length <= max_bytes => Ok(length),
            _ => refusal(
                StatusCode::PAYLOAD_TOO_LARGE,
                format!("a request has at most {max_bytes} bytes\n"),
            ),
        }
    }
}

impl Tower<Request<Incoming>> for App {
    type Response = HttpResponse;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Incoming>) -> Self::Future {
        let app = self.clone();
        Box::pin(async move { Ok(app.route(request).await) })
    }
}

fn requested_action(headers: &HeaderMap) -> Option<&str> {
    headers
        .get("x-amz-target")?
        .to_str()
        .ok()?
        .strip_prefix(ACTION_PREFIX)
}

fn respond(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> HttpResponse {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    if let Ok(id) = HeaderValue::from_str(&uuid(rand::random())) {
        headers.insert("x-amzn-requestid", id);
    }
    response
}

fn error_response(fault: &SqsError) -> HttpResponse {
    let mut response = respond(fault.status(), JSON, fault.body());
    if let Ok(code) = HeaderValue::from_str(&fault.query_error_header()) {
        response.headers_mut().insert("x-amzn-query-error", code);
    }
    response
}

/// Closes the connection after this response. It cannot be reused, because part of the request body is unread.
fn with_connection_close(mut response: HttpResponse) -> HttpResponse {
    let headers = response.headers_mut();
    headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

/// The response to a request whose length is ambiguous.
pub(crate) fn ambiguous() -> HttpResponse {
    let text = "Content-Length together with Transfer-Encoding, or a pipelined chunked request\n";
    with_connection_close(respond(StatusCode::BAD_REQUEST, "text/plain", text))
}
