//! The protocol between Tally and a node agent. Each call is one HTTP/2 stream, with JSON in a header of its request and of its
//! response. After a `Dial`, the two bodies carry the bytes of the TCP connection.

use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use h2::{Reason, RecvStream, SendStream};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tally_base::Cause;
use tally_network::TapSpec;
use tally_proxy::HttpFault;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::interceptor::InterceptorSpec;

/// The header that carries the JSON. Its name changes with the format, so that a mismatch of versions is detected.
pub(super) const HEADER: &str = "tally-2";
/// After this long without a call or a reply, the other side counts as gone.
pub(super) const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);
/// The HTTP/2 flow-control window of one tunnelled connection, in bytes.
pub(super) const STREAM_WINDOW: u32 = 256 << 10;
/// The window of all streams together. It is large so that connections to a paused node do not starve the others.
pub(super) const CONNECTION_WINDOW: u32 = 1 << 30;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Call {
    /// Returns the address of the API server, if there is one.
    Ping,
    /// Connects from inside `sandbox`, if that lives and holds the address. Without one, it connects from the agent's own
    /// network, and the caller vouches for the address. Returns whether the connection was accepted.
    Dial { sandbox: Option<String>, to: SocketAddr },
    /// SIGKILL goes to all processes of the container, any other signal to its first.
    Signal { container: String, signal: String },
    /// Stops all processes of the container until `End` or `limit`, and returns their number.
    Pause {
        id: u64,
        container: String,
        limit: Duration,
    },
    /// Begins a network fault, until `End` or `limit`. Returns whether the sandbox was there.
    Tap {
        id: u64,
        sandbox: String,
        spec: TapSpec,
        limit: Duration,
    },
    /// Puts a proxy between a sandbox and its peers until `End`, or updates the peers of the one with this id. Returns whether
    /// the sandbox was there.
    Intercept {
        id: u64,
        sandbox: String,
        spec: InterceptorSpec,
    },
    /// Begins a fault on some routes of that proxy, until `HealHttp`, `End` or `limit`.
    InjectHttp {
        id: u64,
        interceptor: u64,
        routes: Vec<usize>,
        fault: HttpFault,
        seed: u64,
        limit: Duration,
    },
    /// Ends such a fault, and keeps its counts.
    HealHttp(u64),
    /// Returns the report of a tap, or the counts of a fault of requests.
    Report(u64),
    /// Ends a fault. Returns the report of a tap, or whether something else had ended a pause.
    End(u64),
    /// Like `End`, for a tap whose held packets must not go to `stale` addresses.
    Close { id: u64, stale: Vec<IpAddr> },
}

/// Parses the JSON of a call or reply from its [`HEADER`].
pub(super) fn decode<T: DeserializeOwned>(headers: &http::HeaderMap) -> Result<T, Cause> {
    Ok(serde_json::from_slice(
        headers
            .get(HEADER)
            .ok_or("the agent is another version of Tally")?
            .as_bytes(),
    )?)
}

/// One end of a dialled connection.
#[derive(Debug)]
pub(crate) struct Tunnel(pub(super) SendStream<Bytes>, pub(super) RecvStream);

impl Tunnel {
    /// Copies bytes between the tunnel and `socket` in both directions, and passes on a close or a reset.
    pub(crate) async fn relay(self, mut socket: TcpStream) {
        let Self(mut sender, mut receiver) = self;
        let (mut reader, mut writer) = socket.split();
        let socket_to_tunnel = async {
            let mut buffer = vec![0; 16 << 10];
            loop {
                let length = tokio::select! {
                    length = reader.read(&mut buffer) => length?,
                    // The other direction still delivers what came before the reset.
                    _ = poll_fn(|cx| sender.poll_reset(cx)) => return Ok(()),
                };
                let is_end = length == 0;
                sender.reserve_capacity(length);
                while !is_end && sender.capacity() == 0 {
                    poll_fn(|cx| sender.poll_capacity(cx)).await.ok_or("closed")??;
                }
                sender.send_data(Bytes::copy_from_slice(&buffer[..length]), is_end)?;
                if is_end {
                    return Ok::<_, Cause>(());
                }
            }
        };
        let tunnel_to_socket = async {
            while let Some(bytes) = receiver.data().await.transpose()? {
                writer.write_all(&bytes).await?;
                receiver.flow_control().release_capacity(bytes.len())?;
            }
            Ok(writer.shutdown().await?)
        };
        if tokio::try_join!(socket_to_tunnel, tunnel_to_socket).is_err() {
            // A reset discards the bytes that the connection has not sent yet, so let it send them first.
            tokio::task::yield_now().await;
            sender.send_reset(Reason::CONNECT_ERROR);
            // With zero linger, dropping the socket sends a TCP reset.
            let _closes_anyway = socket.set_zero_linger();
        }
    }
}
