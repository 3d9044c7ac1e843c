//! The public server: the server's routes behind the accept loop.

use std::sync::Arc;

use axum::body::Body;
use axum::http::Response;
use axum::response::IntoResponse;
use tally_listen::Listen;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::handle::{App, GatewayHandle};
use crate::problem::ApiError;
use crate::routes::router;

/// The response to a connection above the cap.
const AT_CAP_RESPONSE: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\ncontent-type: application/json\r\nretry-after: 1\r\n\
connection: close\r\ncontent-length: 122\r\n\r\n\
{\"error\":{\"code\":\"too_many_connections\",\"message\":\"the connection cap is reached\",\"diagnostics\":[],\"retry_after_ms\":1000}}";

/// Serves until `shutdown` resolves, then drains in-flight requests for at most five seconds. Must run inside
/// a tokio runtime with time and IO.
pub async fn serve(listener: TcpListener, handle: GatewayHandle, shutdown: impl Future<Output = ()>) {
    let stop = CancellationToken::new();
    let listen = Listen {
        service: router(App {
            handle: handle.clone(),
            stop: stop.clone(),
            is_loopback: listener
                .local_addr()
                .is_ok_and(|address| address.ip().is_loopback()),
        }),
        limits: handle.inner.limits,
        connections: Arc::clone(&handle.inner.connections),
        at_cap_response: AT_CAP_RESPONSE,
        ambiguous_length_response,
        stop,
    };
    tally_listen::serve(listener, listen, shutdown).await;
}

/// The response to a request whose body length is ambiguous.
fn ambiguous_length_response() -> Response<Body> {
    let message = "Content-Length together with Transfer-Encoding, or a pipelined chunked request";
    ApiError::bad_request(message)
        .closing_connection()
        .into_response()
}
