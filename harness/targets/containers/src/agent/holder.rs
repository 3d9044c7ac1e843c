//! The holder: the first process of a node agent's pod, which only keeps the pod alive while the agent runs.
//!
//! The agent itself is started with `kubectl exec`. It cannot be the first process, because Kubernetes logs that
//! process's output, and the agent's output carries every response of the service.

use std::time::Duration;

use tally_base::Cause;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

/// The environment variable with the id of the agent's pod.
pub const POD_VARIABLE: &str = "TALLY_AGENT_POD";
/// How long Tally may take to start the agent.
const START_TIMEOUT: Duration = Duration::from_mins(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The abstract Unix socket (hence the leading NUL) by which the holder and the agent notice each other's exit; `None` outside a pod.
fn socket_name() -> Option<String> {
    Some(format!("\0tally-{}", std::env::var(POD_VARIABLE).ok()?))
}

/// Runs in the holder, and returns when the agent has exited. On SIGTERM it only tells the agent to stop: if the holder
/// exited first, the agent would be killed before it has ended its faults.
pub(super) async fn hold() -> Result<(), Cause> {
    let listener =
        UnixListener::bind(socket_name().ok_or("`tally serve node-agent` is started by Tally itself")?)?;
    let (mut agent, _) = timeout(START_TIMEOUT, listener.accept()).await??;
    let mut terminate = signal(SignalKind::terminate())?;
    loop {
        tokio::select! {
            // The agent never writes, so the read returns only when it exits.
            _ = agent.read_u8() => return Ok(()),
            _ = terminate.recv() => agent.shutdown().await?,
        }
    }
}

/// Runs in the agent, and returns when the pod is being deleted. The socket is leaked so that it stays open until the
/// agent exits.
pub(super) async fn until_pod_deleted() {
    let Some(name) = socket_name() else {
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
