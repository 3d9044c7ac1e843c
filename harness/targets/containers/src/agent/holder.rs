//! The first process of an agent's pod. It only waits for the agent, which Tally starts with `kubectl exec`: Kubernetes logs what a
//! first process prints, and that would be every response of the service.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::protocol::Failure;

/// The environment variable with the id of the agent's pod.
pub const POD_VARIABLE: &str = "TALLY_AGENT_POD";
/// How long Tally may take to start the agent.
const START_TIMEOUT: Duration = Duration::from_mins(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The abstract socket by which each of the two notices the other's end; none outside a pod.
fn socket() -> Option<String> {
    Some(format!("\0tally-{}", std::env::var(POD_VARIABLE).ok()?))
}

/// Returns when the agent has exited. Exiting earlier would get it killed before it has ended its faults.
pub(super) async fn hold() -> Result<(), Failure> {
    let listener =
        UnixListener::bind(socket().ok_or("`tally serve node-agent` is started by Tally itself")?)?;
    let (mut agent, _) = timeout(START_TIMEOUT, listener.accept()).await??;
    let mut terminate = signal(SignalKind::terminate())?;
    loop {
        tokio::select! {
            _ = agent.read_u8() => return Ok(()),
            _ = terminate.recv() => agent.shutdown().await?,
        }
    }
}

/// Returns when the pod is being deleted. The socket stays open until this process exits.
pub(super) async fn released() {
    let Some(name) = socket() else {
        return std::future::pending().await;
    };
    loop {
        if let Ok(holder) = UnixStream::connect(&name).await {
            let _closed = Box::leak(Box::new(holder)).read_u8().await;
            return;
        }
        sleep(RETRY_INTERVAL).await;
    }
}
