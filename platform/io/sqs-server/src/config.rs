//! Where the server listens, where it keeps its file, and its bounds.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tally_model::Limits;

/// The settings of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerConfig {
    /// Where it listens; port 0 for any.
    pub listen: SocketAddr,
    /// A second address for probes and metrics alone; optional, because they are answered on `listen` too.
    pub health: Option<SocketAddr>,
    /// The store's file, or the directory that holds it.
    pub data: PathBuf,
    /// The region in its ARNs.
    pub region: String,
    /// The size limit of one message, and of the messages of one call; 1 MiB at Amazon, here up to 15 MiB.
    pub message_bytes: usize,
    /// The size limit of all messages together, which are kept in memory; above it sends are throttled.
    pub stored_bytes: usize,
    /// The maximum number of queues.
    pub queues: usize,
    /// Messages of a queue that may be in flight at once.
    pub in_flight: u64,
    /// The memory budget of all requests in progress. A request that does not fit waits.
    pub request_bytes: usize,
    /// Connections, header bytes and time-outs; the other limits of the public API do not concern a queue.
    pub limits: Limits,
}

impl ServerConfig {
    /// The upper limit of [`ServerConfig::message_bytes`]: the store's limit, minus room for attributes.
    pub const MAX_MESSAGE_BYTES: usize = tally_embedded::BODY_LIMIT - (1 << 20);

    /// A configuration with Amazon's limits, for this address and file.
    pub fn new(listen: SocketAddr, data: impl Into<PathBuf>) -> Self {
        Self {
            listen,
            health: None,
            data: data.into(),
            region: "us-east-1".to_owned(),
            message_bytes: 1 << 20,
            stored_bytes: 512 << 20,
            queues: 1000,
            // Developer guide, "Standard queue quotas".
            in_flight: 120_000,
            request_bytes: 128 << 20,
            limits: Limits {
                // A long-polling client may be idle between polls for longer than a browser.
                idle_timeout: Duration::from_mins(2),
                ..Limits::default()
            },
        }
    }

    /// Most bytes of one request: JSON may write any character as an escape of six bytes, and other fields surround the
    /// message.
    pub(crate) fn max_request_bytes(&self) -> usize {
        6 * self.message_bytes + (64 << 10)
    }
}
