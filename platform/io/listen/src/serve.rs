//! Accepting, serving and refusing connections.

use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tally_model::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::Service;

use crate::timeouts::{ConnectionState, TimeoutSocket};

/// How long in-flight requests may take once shutdown has begun.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Refused connections that are sent a 503 at the same time; more are closed without a response.
const MAX_REFUSALS: usize = 64;
/// How many reads a refused connection gets to discard its request.
const MAX_REFUSAL_READS: usize = 16;
/// hyper does not accept a smaller buffer.
const MIN_BUFFER: usize = 8192;

/// An extension of every request: where its connection comes from.
#[derive(Clone, Copy, Debug)]
pub struct ClientAddress(pub IpAddr);

/// Connection counters.
#[derive(Debug, Default)]
pub struct Connections {
    /// Open now.
    pub open: AtomicUsize,
    /// Refused because of the cap, since the start.
    pub refused: AtomicU64,
}

/// A server's service and limits.
#[derive(Debug)]
pub struct Listen<S, B> {
    /// Answers requests; cloned for each connection.
    pub service: S,
    /// Limits on connections and header bytes, and timeouts for request heads and idle connections.
    pub limits: Limits,
    /// Where connections are counted.
    pub connections: Arc<Connections>,
    /// The whole response, head included, for a connection above the cap; it must close the connection.
    pub at_cap_response: &'static [u8],
    /// The response to a request whose length is ambiguous; it must close the connection.
    pub ambiguous_length_response: fn() -> Response<B>,
    /// Cancelled when the server begins to shut down, so that streams can end.
    pub stop: CancellationToken,
}

impl<S: Clone, B> Clone for Listen<S, B> {
    fn clone(&self) -> Self {
        Self {
            service: self.service.clone(),
            limits: self.limits,
            connections: Arc::clone(&self.connections),
            at_cap_response: self.at_cap_response,
            ambiguous_length_response: self.ambiguous_length_response,
            stop: self.stop.clone(),
        }
    }
}

/// Makes the accept queue as long as the kernel allows (`net.core.somaxconn`). The standard library asks for 128; clients
/// that find the queue full are dropped and try again a second later.
pub(crate) fn maximize_backlog(listener: &TcpListener) {
    // Listening again only changes the length; if that fails, the old length works too.
    let _best_effort = rustix::net::listen(listener, i32::MAX);
}

/// Serves until `shutdown` resolves, then drains in-flight requests for at most five seconds. Must run inside
/// a tokio runtime with time and IO.
pub async fn serve<S, B>(listener: TcpListener, listen: Listen<S, B>, shutdown: impl Future<Output = ()>)
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
    B: Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    maximize_backlog(&listener);
    let connection_permits = Arc::new(Semaphore::new(listen.limits.connections));
    let refusal_permits = Arc::new(Semaphore::new(MAX_REFUSALS));
    let abort_connections = CancellationToken::new();
    let tasks = TaskTracker::new();
    let mut shutdown = pin!(shutdown);

    loop {
        let socket = tokio::select! {
            biased;
            () = &mut shutdown => break,
            accepted = listener.accept() => match accepted {
                Ok((socket, _)) => socket,
                Err(error) => {
                    // Out of descriptors, or a connection that died in the backlog: both are temporary.
                    tracing::warn!(%error, "accept failed");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                    continue;
                }
            },
        };

        let Ok(connection_permit) = Arc::clone(&connection_permits).try_acquire_owned() else {
            listen.connections.refused.fetch_add(1, Ordering::Relaxed);
            if let Ok(permit) = Arc::clone(&refusal_permits).try_acquire_owned() {
                let refusal = listen.at_cap_response;
                tasks.spawn(async move {
                    refuse(socket, refusal).await;
                    drop(permit);
                });
            }
            continue;
        };

        let (listen, abort_connections) = (listen.clone(), abort_connections.clone());
        tasks.spawn(async move {
            let connections = Arc::clone(&listen.connections);
            connections.open.fetch_add(1, Ordering::Relaxed);
            tokio::select! {
                () = abort_connections.cancelled() => {}
                result = serve_connection(socket, listen) => if let Err(error) = result {
                    tracing::debug!(%error, "connection ended");
                }
            }
            connections.open.fetch_sub(1, Ordering::Relaxed);
            drop(connection_permit);
        });
    }

    drop(listener);
    listen.stop.cancel();
    tasks.close();
    if tokio::time::timeout(DRAIN_TIMEOUT, tasks.wait()).await.is_err() {
        abort_connections.cancel();
        tasks.wait().await;
    }
}

/// Sends 503 and waits a moment for the client to read it. Closing at once with unread bytes would reset the connection,
/// and the response could get lost.
async fn refuse(mut socket: TcpStream, refusal: &[u8]) {
    let send_and_drain = async {
        socket.write_all(refusal).await?;
        socket.shutdown().await?;
        let mut ignored = [0; 1024];
        for _ in 0..MAX_REFUSAL_READS {
            if socket.read(&mut ignored).await? == 0 {
                break;
            }
        }
        Ok::<(), io::Error>(())
    };
    // It does not matter whether the client got the response.
    let _best_effort = tokio::time::timeout(Duration::from_secs(1), send_and_drain).await;
}

async fn serve_connection<S, B>(socket: TcpStream, listen: Listen<S, B>) -> Result<(), hyper::Error>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
    B: Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let Listen {
        service,
        limits,
        ambiguous_length_response: ambiguous,
        stop,
        ..
    } = listen;
    // Small responses must not wait for more data. A socket that cannot do it still works.
    let _best_effort = socket.set_nodelay(true);
    let client = socket.peer_addr().ok().map(|peer| ClientAddress(peer.ip()));
    let conn_state = ConnectionState::new(limits);
    let io = TokioIo::new(TimeoutSocket::new(socket, Arc::clone(&conn_state)));
    let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
        if let Some(client) = client {
            request.extensions_mut().insert(client);
        }
        respond(request, service.clone(), ambiguous, Arc::clone(&conn_state))
    });
    let connection = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        // The socket's own deadlines are shorter; this is a safeguard.
        .header_read_timeout(limits.idle_timeout.max(limits.head_timeout) + Duration::from_secs(1))
        .max_buf_size(limits.headers.max(MIN_BUFFER))
        .max_header_size(limits.headers)
        .serve_connection(io, service);
    let mut connection = pin!(connection);
    tokio::select! {
        result = connection.as_mut() => return result,
        () = stop.cancelled() => connection.as_mut().graceful_shutdown(),
    }
    connection.await
}

async fn respond<S, B>(
    request: Request<Incoming>,
    mut service: S,
    ambiguous: fn() -> Response<B>,
    conn_state: Arc<ConnectionState>,
) -> Result<Response<TimedBody<B>>, Infallible>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>,
{
    let is_length_unambiguous = conn_state.begin_request(&request);
    let response = if is_length_unambiguous {
        let Ok(response) = service.call(request).await;
        response
    } else {
        ambiguous()
    };
    Ok(response.map(|body| TimedBody { body, conn_state }))
}

/// A response body that starts the client's timeouts when it was sent.
#[derive(Debug)]
struct TimedBody<B> {
    body: B,
    conn_state: Arc<ConnectionState>,
}

impl<B> Drop for TimedBody<B> {
    fn drop(&mut self) {
        self.conn_state.end_request();
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for TimedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
