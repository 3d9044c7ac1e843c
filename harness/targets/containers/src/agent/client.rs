//! Tally's side: calls an agent, keeps it alive, and notices when the way to it breaks or stalls.

use std::net::{IpAddr, SocketAddr};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use h2::client::SendRequest;
use serde::de::DeserializeOwned;
use tokio::process::Child;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::protocol::{Call, Failure, HEADER, SILENCE, Tunnel, WINDOWS, decode};
use crate::command::{content, last_lines};
use crate::lock;

const START_TIMEOUT: Duration = Duration::from_mins(1);
const HEARTBEAT: Duration = Duration::from_millis(250);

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
    pub(crate) lost: OnceLock<String>,
    pub(crate) round_trips: Mutex<RoundTrips>,
    sender: SendRequest<Bytes>,
    runtime: Handle,
    connection: AbortHandle,
    child: tokio::sync::Mutex<Child>,
}

/// Sends one call. The outer error is a failure of the connection; the inner one is the agent's reply.
async fn exchange<T: DeserializeOwned>(
    sender: &SendRequest<Bytes>,
    call: &Call,
) -> Result<(Result<T, String>, Tunnel), Failure> {
    let request = http::Request::post("http://agent/")
        .header(HEADER, serde_json::to_vec(call)?)
        .body(())?;
    let (response, body) = sender
        .clone()
        .ready()
        .await?
        .send_request(request, !matches!(call, Call::Dial { .. }))?;
    let response = response.await?;
    Ok((decode(response.headers())?, Tunnel(body, response.into_body())))
}

impl Agent {
    /// Runs `command`, and returns when the agent behind it has replied.
    pub(crate) fn start(command: Command, runtime: &Handle) -> Result<Arc<Self>, String> {
        let errors = tempfile::tempfile().map_err(|error| error.to_string())?;
        let started = runtime.block_on(async {
            let mut command = tokio::process::Command::from(command);
            command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(errors.try_clone()?);
            let mut child = command.kill_on_drop(true).spawn()?;
            let (output, input) = child
                .stdout
                .take()
                .zip(child.stdin.take())
                .ok_or("it has no pipes")?;
            let (sender, connection) = h2::client::Builder::new()
                .initial_window_size(WINDOWS[0])
                .initial_connection_window_size(WINDOWS[1])
                .max_local_error_reset_streams(None)
                .handshake(tokio::io::join(output, input))
                .await?;
            let connection = tokio::spawn(connection).abort_handle();
            let host: Option<String> = timeout(START_TIMEOUT, exchange(&sender, &Call::Ping)).await??.0?;
            Ok::<_, Failure>(Arc::new(Self {
                api_server: host.and_then(|host| host.parse().ok()),
                lost: OnceLock::new(),
                round_trips: Mutex::default(),
                sender,
                runtime: runtime.clone(),
                connection,
                child: child.into(),
            }))
        });
        let agent = started
            .map_err(|error| format!("{error}; {}", last_lines(&content(&errors).unwrap_or_default())))?;
        runtime.spawn(Arc::clone(&agent).send_heartbeats());
        Ok(agent)
    }

    async fn send_heartbeats(self: Arc<Self>) {
        while self.lost.get().is_none() {
            let begun = Instant::now();
            if self.send::<Option<String>>(&Call::Ping).await.is_ok() {
                let (mut all, took) = (lock(&self.round_trips), begun.elapsed());
                all.longest = all.longest.max(took);
                all.total += took;
                all.count += 1;
            }
            sleep(HEARTBEAT).await;
        }
    }

    /// Sends a call with a timeout. An empty error means that only this stream was reset. Any other failure of the connection
    /// marks the agent as lost.
    async fn send<T: DeserializeOwned>(&self, call: &Call) -> Result<(T, Tunnel), String> {
        let why = match timeout(SILENCE, exchange(&self.sender, call)).await {
            Ok(Ok((reply, tunnel))) => return Ok((reply?, tunnel)),
            // The server reset the connection as soon as it had accepted it.
            Ok(Err(error)) if error.downcast_ref().is_some_and(h2::Error::is_reset) => {
                return Err(String::new());
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no reply within {SILENCE:?}"),
        };
        self.connection.abort();
        Err(self
            .lost
            .get_or_init(|| format!("the connection to the node agent broke: {why}"))
            .clone())
    }

    pub(crate) fn call<T: DeserializeOwned>(&self, call: &Call) -> Result<T, String> {
        Ok(self.runtime.block_on(self.send(call))?.0)
    }

    /// None if the server does not accept the connection.
    pub(crate) async fn dial(
        &self,
        sandbox: Option<String>,
        to: SocketAddr,
    ) -> Result<Option<Tunnel>, String> {
        match self.send::<bool>(&Call::Dial { sandbox, to }).await {
            Ok((is_accepted, tunnel)) => Ok(is_accepted.then_some(tunnel)),
            Err(why) if why.is_empty() => Ok(None),
            Err(why) => Err(why),
        }
    }

    /// Closes its input, and waits until it has ended its faults.
    pub(crate) fn stop(&self) {
        self.connection.abort();
        let _ends_by_itself = self
            .runtime
            .block_on(async { timeout(SILENCE, self.child.lock().await.wait()).await });
    }
}
