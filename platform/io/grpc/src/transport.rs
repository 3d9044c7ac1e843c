//! Starts tonic's servers and channels.
//!
//! Generic code and the body of an `async fn` are compiled in each crate that uses them, and here that is a whole HTTP/2 stack.
//! These functions take and return boxed values, so that it is compiled once.

use std::io;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Router;
use tonic::transport::{Channel, Endpoint, Error};

/// The connections that a server accepts.
pub type Connections = BoxStream<'static, io::Result<TcpStream>>;

/// Serves `router` until `shutdown` is cancelled and the open calls have ended.
pub fn serve(
    router: Router,
    connections: Connections,
    shutdown: &CancellationToken,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(router.serve_with_incoming_shutdown(connections, shutdown.clone().cancelled_owned()))
}

/// Connects to `endpoint` now.
pub(crate) fn connect(endpoint: &Endpoint) -> BoxFuture<'_, Result<Channel, Error>> {
    Box::pin(endpoint.connect())
}
