//! A local port that forwards connections through the API server to a workload's ready pods, round-robin.

use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use crate::view::View;

/// Maximum concurrent connections; each one loads the API server. Further ones wait.
const MAX_CONNECTIONS: usize = 256;
/// Delay after a failed accept, as when this process has too many open files.
const ACCEPT_RETRY_DELAY: std::time::Duration = std::time::Duration::from_millis(100);

/// Starts forwarding to `port` of the pods, for as long as the runtime lives. Returns the local address.
pub(crate) async fn open(pods: Api<Pod>, port: u16, view: Arc<View>) -> std::io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    tokio::spawn(async move {
        let mut connection_count = 0;
        while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
            let client = match listener.accept().await {
                Ok((client, _)) => client,
                Err(error) => {
                    tracing::warn!(%error, "a port-forward could not accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            connection_count += 1;
            let next_pod = view.with(|state| {
                let turn = connection_count % state.ready().count().max(1);
                state.ready().nth(turn).map(|pod| pod.name.clone())
            });
            let Some(pod) = next_pod else {
                // No pod is ready. Dropping `client` closes its connection.
                continue;
            };
            let pods = pods.clone();
            tokio::spawn(async move {
                if let Err(error) = forward_connection(&pods, &pod, port, client).await {
                    tracing::warn!(pod, %error, "a port-forward failed");
                }
                drop(permit);
            });
        }
    });
    Ok(address)
}

async fn forward_connection(
    pods: &Api<Pod>,
    pod: &str,
    port: u16,
    mut client: TcpStream,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    client.set_nodelay(true)?;
    let mut forwarder = pods.portforward(pod, &[port]).await?;
    let mut stream = forwarder.take_stream(port).ok_or("it has no stream")?;
    // The client notices a broken connection itself.
    let _ended = tokio::io::copy_bidirectional(&mut client, &mut stream).await;
    forwarder.abort();
    Ok(())
}
