//! A port-forward to one pod, for a caller without a runtime.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kube::Api;
use tally_kubernetes::{Access, connect_for_tunnels};
use tokio::runtime::{Builder, Runtime};

use super::PortForward;

const TUNNEL_TIMEOUT: Duration = Duration::from_secs(5);

/// A local port that is forwarded to a pod until this value is dropped.
#[derive(Debug)]
pub struct PodPort {
    /// The local end.
    pub address: SocketAddr,
    _runtime: Runtime,
}

impl PodPort {
    /// Forwards to the `port` of a pod, with the credentials of a kubeconfig's `context`.
    ///
    /// # Errors
    /// If there are no such credentials, or no local port. A pod that cannot be reached closes each connection instead.
    pub fn open(context: &str, namespace: &str, pod: &str, port: u16) -> std::io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let client = runtime.block_on(connect_for_tunnels(&Access::Context(context.to_owned())));
        let pods = vec![pod.to_owned()];
        let forward = PortForward {
            pods: Api::namespaced(client.map_err(std::io::Error::other)?, namespace),
            port,
            ready_pods: Box::new(move || pods.clone()),
            tunnel_timeout: TUNNEL_TIMEOUT,
            failure: Arc::default(),
        };
        Ok(Self {
            address: runtime.block_on(forward.open())?,
            _runtime: runtime,
        })
    }
}
