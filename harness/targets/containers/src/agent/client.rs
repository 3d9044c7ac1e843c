//! The client of a node agent. It sends calls and heartbeats over the agent's standard streams, and notices when that
//! connection breaks or stalls.

use std::net::{IpAddr, SocketAddr};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::client::SendRequest;
use serde::de::DeserializeOwned;
use tally_base::Cause;
use tokio::process::Child;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::protocol::{CONNECTION_WINDOW, Call, HEADER, SILENCE_TIMEOUT, STREAM_WINDOW, Tunnel, decode};
use crate::command::{last_lines, read_from_start};
use crate::lock;

const START_TIMEOUT: Duration = Duration::from_mins(1);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);

/// How long the heartbeats took.
#[derive(Debug, Default)]
pub(crate) struct RoundTrips {
    pub(crate) longest: Duration,
    total: Duration,
    count: u32,
}

impl RoundTrips {
    pub(crate) fn mean(&self) -> Duration {
        self.total / self.count.max(1)
    }
}

/// The connection to one running node agent.
#[derive(Debug)]
pub(crate) struct Agent {
    /// Where pods reach the API server.
    pub(crate) api_server: Option<IpAddr>,
    /// Why the agent cannot be reached any more; unset while the connection works.
    pub(crate) lost_reason: OnceLock<String>,
    pub(crate) round_trips: Mutex<RoundTrips>,
    sender: SendRequest<Bytes>,
    runtime: Handle,
    /// The task that drives the HTTP/2 connection. Aborting it closes the agent's input.
    connection: AbortHandle,
    child: tokio::sync::Mutex<Child>,
}

/// Why a call has no result.
enum CallError {
    /// Only this call's stream was reset; the agent can still be reached.
    Reset,
    /// The agent replied with this error, or is lost for this reason.
    Failed(String),
}

/// Sends one call. The outer error is a failure of the connection; the inner one is the agent's reply.
async fn exchange<T: DeserializeOwned>(
    sender: &SendRequest<Bytes>,
    call: &Call,
) -> Result<(Result<T, String>, Tunnel), Cause> {
    let request = http::Request::post("http://agent/")
        .header(HEADER, serde_json::to_vec(call)?)
        .body(())?;
    // Only a `Dial` has a body: the bytes of its TCP connection.
    let ends_stream = !matches!(call, Call::Dial { .. });
    let (response, body) = sender.clone().ready().await?.send_request(request, ends_stream)?;
    let response = response.await?;
    Ok((decode(response.headers())?, Tunnel(body, response.into_body())))
}

impl Agent {
    /// Runs `command`, and returns when the agent behind it has replied.
    pub(crate) fn start(command: Command, runtime: &Handle) -> Result<Arc<Self>, String> {
        let stderr_file = tempfile::tempfile().map_err(|error| error.to_string())?;
        let started = runtime.block_on(async {
            let mut command = tokio::process::Command::from(command);
            command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(stderr_file.try_clone()?);
            let mut child = command.kill_on_drop(true).spawn()?;
            let (output, input) = child
                .stdout
                .take()
                .zip(child.stdin.take())
                .ok_or("it has no pipes")?;
            let (sender, connection) = h2::client::Builder::new()
                .initial_window_size(STREAM_WINDOW)
                .initial_connection_window_size(CONNECTION_WINDOW)
                // Faults reset many tunnels, which `h2` must not take for an attack.
                .max_local_error_reset_streams(None)
                .handshake(tokio::io::join(output, input))
                .await?;
            let connection = tokio::spawn(connection).abort_handle();
            let (reply, _) = timeout(START_TIMEOUT, exchange(&sender, &Call::Ping)).await??;
            let api_server_host: Option<String> = reply?;
            Ok::<_, Cause>(Arc::new(Self {
                api_server: api_server_host.and_then(|api_server_host| api_server_host.parse().ok()),
                lost_reason: OnceLock::new(),
                round_trips: Mutex::default(),
                sender,
                runtime: runtime.clone(),
                connection,
                child: child.into(),
            }))
        });
        let agent = started.map_err(|error| {
            format!(
                "{error}; {}",
                last_lines(&read_from_start(&stderr_file).unwrap_or_default())
            )
        })?;
        runtime.spawn(Arc::clone(&agent).send_heartbeats());
        Ok(agent)
    }

    async fn send_heartbeats(self: Arc<Self>) {
        while self.lost_reason.get().is_none() {
            let begun = Instant::now();
            if self.send::<Option<String>>(&Call::Ping).await.is_ok() {
                let mut round_trips = lock(&self.round_trips);
                let elapsed = begun.elapsed();
                round_trips.longest = round_trips.longest.max(elapsed);
                round_trips.total += elapsed;
                round_trips.count += 1;
            }
            sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    /// Sends a call with a timeout. A failure of the connection marks the agent as lost.
    async fn send<T: DeserializeOwned>(&self, call: &Call) -> Result<(T, Tunnel), CallError> {
        let why = match timeout(SILENCE_TIMEOUT, exchange(&self.sender, call)).await {
            Ok(Ok((reply, tunnel))) => return Ok((reply.map_err(CallError::Failed)?, tunnel)),
            Ok(Err(error)) if error.downcast_ref().is_some_and(h2::Error::is_reset) => {
                return Err(CallError::Reset);
            }
            Ok(Err(error)) => error.to_string(),
            Err(_elapsed) => format!("no reply within {SILENCE_TIMEOUT:?}"),
        };
        self.connection.abort();
        let why = self
            .lost_reason
            .get_or_init(|| format!("the connection to the node agent broke: {why}"));
        Err(CallError::Failed(why.clone()))
    }

    pub(crate) fn call<T: DeserializeOwned>(&self, call: &Call) -> Result<T, String> {
        match self.runtime.block_on(self.send(call)) {
            Ok((reply, _)) => Ok(reply),
            Err(CallError::Reset) => Err("the node agent ended the call without a reply".to_owned()),
            Err(CallError::Failed(why)) => Err(why),
        }
    }

    /// Opens a TCP connection to `to` through the agent. Returns `None` if the server does not accept it.
    pub(crate) async fn dial(
        &self,
        sandbox: Option<String>,
        to: SocketAddr,
    ) -> Result<Option<Tunnel>, String> {
        match self.send::<bool>(&Call::Dial { sandbox, to }).await {
            Ok((is_accepted, tunnel)) => Ok(is_accepted.then_some(tunnel)),
            // The server reset the connection as soon as it had accepted it.
            Err(CallError::Reset) => Ok(None),
            Err(CallError::Failed(why)) => Err(why),
        }
    }

    /// Closes the agent's input, and waits until the agent has ended its faults and exited.
    pub(crate) fn stop(&self) {
        self.connection.abort();
        let _ends_by_itself = self
            .runtime
            .block_on(async { timeout(SILENCE_TIMEOUT, self.child.lock().await.wait()).await });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The client of an agent in memory that resets every call.
    async fn resetting_agent() -> Agent {
        let (client, server) = tokio::io::duplex(4_096);
        tokio::spawn(async move {
            let mut server = h2::server::handshake(server).await.unwrap();
            while let Some(Ok((_request, mut response))) = server.accept().await {
                response.send_reset(h2::Reason::CANCEL);
            }
        });
        let (sender, connection) = h2::client::handshake(client).await.unwrap();
        Agent {
            api_server: None,
            lost_reason: OnceLock::new(),
            round_trips: Mutex::default(),
            sender,
            runtime: Handle::current(),
            connection: tokio::spawn(connection).abort_handle(),
            child: tokio::process::Command::new("true").spawn().unwrap().into(),
        }
    }

    #[test]
    fn a_reset_refuses_a_dial_and_fails_other_calls_with_a_message() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let agent = runtime.block_on(resetting_agent());
        let dialed = runtime.block_on(agent.dial(None, SocketAddr::from(([127, 0, 0, 1], 1))));
        assert!(matches!(dialed, Ok(None)));
        let error = agent.call::<Option<String>>(&Call::Ping).unwrap_err();
        assert_eq!(error, "the node agent ended the call without a reply");
        assert_eq!(agent.lost_reason.get(), None);
    }
}
