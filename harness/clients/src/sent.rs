//! What became of one request.

use serde::{Deserialize, Serialize};

use crate::codec::events::Events;
use crate::response::Response;

/// Why a request has no response: it never reached the server, or its outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SendError {
    /// It was never handed to the kernel: the run ended or its deadline passed while it waited for a connection.
    NeverSent,
    /// No attempt reached the server, so it was certainly not accepted.
    Refused,
    /// At least one attempt was written and got no response, so only a later read can tell whether it was accepted. A 408
    /// or 429 in response to a later attempt does not settle that.
    Unknown,
}

/// Why the last attempt of a request got no response. [`SendError`] says whether the server may have seen the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failure {
    /// The connection was open, and no complete response came in time.
    Timeout,
    /// The connection or the HTTP/2 stream was reset or closed before a complete response.
    Reset,
    /// Connecting failed or timed out.
    Refused,
    /// The TLS handshake failed, or a TLS record could not be decrypted.
    Tls,
    /// The response cannot be decoded.
    Malformed,
    /// Its head, one of its events, or a reply to commands is larger than [`crate::Options::response_limit`].
    TooLarge,
    /// It was not sent, because no connection became free before its deadline.
    NoConnection,
    /// It was not sent, because Tally may open no more files.
    NoFiles,
    /// It was not sent, because this machine has no local port left.
    NoPorts,
    /// It was not sent, because the kernel has no memory for another socket.
    NoMemory,
    /// The run was stopped before the request was sent or its response came.
    Stopped,
}

impl Failure {
    /// Whether it is a limit of the machine that sends, and says nothing about the server.
    pub const fn is_own_limit(self) -> bool {
        matches!(self, Self::NoFiles | Self::NoPorts | Self::NoMemory)
    }
}

/// One resolved request and its response, for whoever checks responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// What became of the request.
    pub sent: Sent,
    /// The response, unless none came.
    pub response: Option<Response>,
}

/// One request: when it was due, what was done, what came back. All times are nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    /// See [`crate::ScheduledRequest::n`].
    pub n: u64,
    /// When the schedule wanted it sent. Latency counts from here.
    pub intended_ns: u64,
    /// The moment before the first attempt's first system call; `None` if it was never attempted.
    pub sent_ns: Option<u64>,
    /// First byte of the response to its last attempt; 0 if none began.
    pub first_byte_ns: u64,
    /// Last byte of the response that resolved it, or when it was given up.
    pub last_byte_ns: u64,
    /// How long that response waited to be read.
    #[serde(skip)]
    pub read_delay_ns: u64,
    /// The HTTP status; zero without a response, and in other protocols.
    pub status: u16,
    /// The ticket that its response gave; see [`crate::Options::extract_ticket`].
    pub id: Option<u128>,
    /// The number of attempts, including those that were `resent`.
    pub attempts: u16,
    /// The index of the node that the last attempt was [routed](crate::Routing) to.
    #[serde(default)]
    pub node: Option<u16>,
    /// Seconds of `Retry-After`, if the last response had one.
    pub retry_after: Option<u32>,
    /// Whether the server may have seen a request that got no conclusive response.
    pub error: Option<SendError>,
    /// Why there is no response; set exactly when there is none.
    #[serde(default)]
    pub failure: Option<Failure>,
    /// Whether an earlier attempt or redirect hop may have taken effect, whatever the last one got.
    #[serde(default)]
    pub indeterminate: bool,
    /// How often it was resent because it raced with the close of an idle connection. These are part of `attempts`, and do not
    /// count against the retry policy.
    #[serde(default)]
    pub resent: u16,
    /// How many redirects were followed.
    #[serde(default)]
    pub redirects: u8,
    /// The index in [`crate::Origins`] of the server that the last attempt or redirect went to; none for the endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<u8>,
    /// On how many connections to the endpoint it was the first request.
    #[serde(skip)]
    pub new_connections: u8,
    /// The size of the request, summed over attempts and redirects. HTTP/2 headers count as in HTTP/1.1, and TLS is left out.
    #[serde(default)]
    pub bytes_sent: u32,
    /// The same for its complete responses.
    #[serde(default)]
    pub bytes_received: u32,
    /// The server-sent events of its last attempt, even if that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<Events>,
}

impl Sent {
    /// From the intended time to the last byte, in nanoseconds: what a client that sends on schedule experiences.
    pub fn response_ns(&self) -> u64 {
        self.last_byte_ns.saturating_sub(self.intended_ns)
    }

    /// From the first attempt to the last byte, in nanoseconds. It leaves out the time spent waiting for the generator.
    pub fn service_ns(&self) -> u64 {
        self.last_byte_ns
            .saturating_sub(self.sent_ns.unwrap_or(self.last_byte_ns))
    }

    /// When the generator learned how it ended.
    pub const fn resolved_ns(&self) -> u64 {
        self.last_byte_ns + self.read_delay_ns
    }

    /// How late the generator was, in nanoseconds; `None` if never attempted.
    pub fn lag_ns(&self) -> Option<u64> {
        self.sent_ns.map(|sent| sent.saturating_sub(self.intended_ns))
    }

    /// A request that is due at `intended_ns` and has not been sent.
    pub fn scheduled(n: u64, intended_ns: u64) -> Self {
        Self {
            n,
            intended_ns,
            sent_ns: None,
            first_byte_ns: 0,
            last_byte_ns: 0,
            read_delay_ns: 0,
            status: 0,
            id: None,
            attempts: 0,
            node: None,
            retry_after: None,
            error: None,
            failure: None,
            indeterminate: false,
            resent: 0,
            redirects: 0,
            origin: None,
            new_connections: 0,
            bytes_sent: 0,
            bytes_received: 0,
            events: None,
        }
    }
}
