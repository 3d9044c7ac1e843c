//! What every pod serves besides its role: gRPC health, and the endpoints for the kubelet's probes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tally_model::Limits;
use tally_process::Error;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Router;

/// Maximum concurrent connections to the probe endpoints; a kubelet needs one.
const MAX_PROBE_CONNECTIONS: usize = 64;

/// Listens on `address`; an error names the address.
pub(crate) async fn bind(address: SocketAddr) -> Result<TcpListener, Error> {
    let listener = TcpListener::bind(address).await;
    listener.map_err(Error::system(format!("cannot listen on {address}")))
}

/// A server with the gRPC health service.
pub(crate) fn router_with_health() -> Router {
    let (_, health) = tonic_health::server::health_reporter();
    tonic::transport::Server::builder().add_service(health)
}

/// Serves `router` until the shutdown.
pub(crate) async fn serve_grpc(
    router: Router,
    address: SocketAddr,
    shutdown: &CancellationToken,
) -> Result<(), Error> {
    let listener = bind(address).await?;
    let server = tally_grpc::serve(router, tally_grpc::incoming(listener), shutdown);
    tokio::spawn(async move {
        if let Err(error) = server.await {
            tracing::error!(%error, "the gRPC server ended");
        }
    });
    Ok(())
}

/// The role's readiness flag, shared between clones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ready(Arc<AtomicBool>);

impl Ready {
    pub(crate) fn mark_ready(&self) {
        self.0.store(true, Ordering::Release);
    }

    /// Serves the probe endpoints until shutdown, within `limits` but with few connections.
    pub(crate) async fn serve_probes(
        &self,
        address: SocketAddr,
        limits: Limits,
        shutdown: &CancellationToken,
    ) -> Result<(), Error> {
        let listener = bind(address).await?;
        let ready = Arc::clone(&self.0);
        let is_ready = Arc::new(move || ready.load(Ordering::Acquire));
        tokio::spawn(tally_http::serve_health(
            listener,
            Limits {
                connections: MAX_PROBE_CONNECTIONS,
                ..limits
            },
            is_ready,
            shutdown.clone().cancelled_owned(),
        ));
        Ok(())
    }
}
