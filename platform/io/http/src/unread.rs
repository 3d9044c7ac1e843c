//! Closes the connection if a request's body was not read, and tells the client so: the rest of the body would be taken for the
//! next request.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::{HeaderValue, header};
use axum::middleware::Next;
use axum::response::Response;
use futures::StreamExt;

/// Responds with `connection: close` if its body was not read to the end.
pub(crate) async fn close(request: Request, next: Next) -> Response {
    if request.body().is_end_stream() {
        return next.run(request).await;
    }
    let is_fully_read = Arc::new(AtomicBool::new(false));
    // An empty stream after the body, which is polled only once the handler has read the whole body.
    let end_marker = {
        let is_fully_read = Arc::clone(&is_fully_read);
        futures::stream::poll_fn(move |_| {
            is_fully_read.store(true, Ordering::Release);
            Poll::Ready(None)
        })
    };
    let request = request.map(|body| Body::from_stream(body.into_data_stream().chain(end_marker)));
    let mut response = next.run(request).await;
    if !is_fully_read.load(Ordering::Acquire) {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    response
}
