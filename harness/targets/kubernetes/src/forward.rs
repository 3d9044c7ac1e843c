//! A local port that forwards connections through the API server to a workload's ready pods, round-robin.
//!
//! Each connection gets a tunnel of its own.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::Portforwarder;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

pub use self::pod_port::PodPort;

mod pod_port;
#[cfg(test)]
mod tests;

/// Maximum concurrent connections; each one loads the API server.
const MAX_CONNECTIONS: usize = 256;
/// How many tunnels are being opened at a time. An open-loop load connects anew whenever no connection is idle. If all those
/// handshakes ran at once, each would slow the others, and none would finish soon enough to take the next requests.
const MAX_HANDSHAKES: usize = 4;
/// Delay after a failed accept, as when this process has too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

pub(crate) struct PortForward {
    pub(crate) pods: Api<Pod>,
    pub(crate) port: u16,
    /// Returns the names of the pods that are ready now.
    pub(crate) ready_pods: Box<dyn Fn() -> Vec<String> + Send + Sync>,
    /// How long a connection may wait for its tunnel.
    pub(crate) tunnel_timeout: Duration,
    /// Receives the first failure of the forward itself, which a client cannot tell from a failure of the service.
    pub(crate) failure: Arc<OnceLock<String>>,
}

impl PortForward {
    /// Starts forwarding, for as long as the runtime lives. Returns the local address.
    pub(crate) async fn open(self) -> std::io::Result<SocketAddr> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        tokio::spawn(Arc::new(self).serve(listener, MAX_CONNECTIONS));
        Ok(address)
    }

    async fn serve(self: Arc<Self>, listener: TcpListener, max_connections: usize) {
        let connections = Arc::new(Semaphore::new(max_connections));
        let handshakes = Arc::new(Semaphore::new(MAX_HANDSHAKES));
        for turn in (0..usize::MAX).cycle() {
            let mut client = match listener.accept().await {
                Ok((client, _)) => client,
                Err(error) => {
                    self.fail(&format!("could not accept a connection: {error}"));
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            // Waiting would not help: clients keep idle connections open.
            let Ok(permit) = Arc::clone(&connections).try_acquire_owned() else {
                self.fail(&format!("needs more than {max_connections} connections"));
                continue;
            };

            let (forward, handshakes) = (Arc::clone(&self), Arc::clone(&handshakes));
            tokio::spawn(async move {
                // `client` stays open until the failure is recorded.
                if let Err(problem) = forward.forward_connection(&mut client, turn, &handshakes).await {
                    forward.fail(&problem);
                }
                drop(permit);
            });
        }
    }

    fn fail(&self, problem: &str) {
        self.failure.get_or_init(|| {
            tracing::warn!("the port-forward {problem}");
            format!("the port-forward {problem}. A NodePort or --in-cluster needs no port-forward")
        });
    }

    /// An error is a failure of the forward. It is none if no pod is ready, or if the pod refuses or closes the connection.
    async fn forward_connection(
        &self,
        client: &mut TcpStream,
        turn: usize,
        handshakes: &Semaphore,
    ) -> Result<(), String> {
        let opening = async {
            let _permit = handshakes.acquire().await;
            self.open_tunnel(turn).await
        };
        let opened = tokio::time::timeout(self.tunnel_timeout, opening)
            .await
            .map_err(|_| format!("took more than {:?} to connect", self.tunnel_timeout))??;
        let Some((pod, mut tunnel)) = opened else {
            return Ok(());
        };

        let relayed = relay(client, &mut tunnel, self.port).await;
        tunnel.abort();
        match relayed {
            Err(problem) if self.is_ready(&pod) => Err(format!("to pod {pod} {problem}")),
            _ => Ok(()),
        }
    }

    /// Returns a ready pod and a tunnel to it, or `None` if no pod is ready.
    async fn open_tunnel(&self, turn: usize) -> Result<Option<(String, Portforwarder)>, String> {
        loop {
            let mut ready = (self.ready_pods)();
            if ready.is_empty() {
                return Ok(None);
            }
            let pod = ready.swap_remove(turn % ready.len());
            match self.pods.portforward(&pod, &[self.port]).await {
                Ok(tunnel) => return Ok(Some((pod, tunnel))),
                Err(error) if self.is_ready(&pod) => return Err(format!("to pod {pod} failed: {error}")),
                // The pod went away meanwhile, as in a scale-down.
                Err(_) => {}
            }
        }
    }

    fn is_ready(&self, pod: &str) -> bool {
        (self.ready_pods)().iter().any(|ready| ready == pod)
    }
}

/// Copies bytes until either side closes; a tunnel cannot be half closed. Fails if the tunnel broke instead.
async fn relay(client: &mut TcpStream, tunnel: &mut Portforwarder, port: u16) -> Result<(), &'static str> {
    let (Some(stream), Some(kubelet_error)) = (tunnel.take_stream(port), tunnel.take_error(port)) else {
        return Err("has no stream");
    };
    let _only_for_speed = client.set_nodelay(true);
    let (mut from_client, mut to_client) = client.split();
    let (mut from_pod, mut to_pod) = tokio::io::split(stream);
    tokio::select! {
        _ = tokio::io::copy(&mut from_client, &mut to_pod) => {}
        _ = tokio::io::copy(&mut from_pod, &mut to_client) => {}
    }

    // This future has a message if the kubelet saw the pod refuse or reset, and is still pending after an orderly close. It
    // ends without a message only if the WebSocket failed.
    if kubelet_error.now_or_never() == Some(None) {
        return Err("lost its connection to the API server");
    }
    // The stream ends once the tunnel has sent on the client's last bytes.
    let _closes_anyway = to_pod.shutdown().await;
    let _closes_anyway = tokio::io::copy(&mut from_pod, &mut to_client).await;
    Ok(())
}
