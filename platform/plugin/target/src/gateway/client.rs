//! A client for gateway requests that are not measured: reads, status, single submissions.

use std::io;
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tally_model::function::Variables;
use thiserror::Error;

use super::submission::{Submission, serialise_get, serialise_submission};

const INITIAL_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_millis(500);

/// A complete response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// HTTP status.
    pub status: u16,
    /// Seconds of `Retry-After`, if given.
    pub retry_after: Option<u32>,
    /// As received.
    pub body: Vec<u8>,
}

/// Why there is no reply.
#[derive(Debug, Error)]
pub enum ClientError {
    /// The connection failed or timed out.
    #[error("{target}: {source}; is the platform up (`tally status`)?")]
    Io {
        /// The gateway's address.
        target: SocketAddr,
        /// The underlying error.
        source: io::Error,
    },
    /// The response is not HTTP that this client can parse.
    #[error("{target}: {reason}; is this the address of a Tally gateway?")]
    Malformed {
        /// The gateway's address.
        target: SocketAddr,
        /// What is wrong.
        reason: String,
    },
}

/// One connection to the gateway, opened when needed.
#[derive(Debug)]
pub struct Client {
    connection: tally_clients::Client,
}

impl Client {
    /// Connecting, writing and each pause between bytes of a reply may take `timeout` (at least 1 ms).
    pub fn new(target: SocketAddr, timeout: Duration) -> Self {
        Self {
            connection: tally_clients::Client::new(target, timeout),
        }
    }

    /// `GET path`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub fn get(&mut self, path: &str) -> Result<Reply, ClientError> {
        let mut request = Vec::new();
        serialise_get(self.connection.target(), path, &mut request);
        self.exchange(&request)
    }

    /// `GET path`, repeated for up to `timeout` while connections break or time out. A cluster's address does that for a moment
    /// when its gateway is replaced. A refused connection is final, because then nothing listens.
    ///
    /// # Errors
    /// The last [`ClientError`].
    pub fn get_retrying(&mut self, path: &str, timeout: Duration) -> Result<Reply, ClientError> {
        let mut request = Vec::new();
        serialise_get(self.connection.target(), path, &mut request);
        self.exchange_retrying(&request, timeout, |error| {
            error.kind() != io::ErrorKind::ConnectionRefused
        })
    }

    /// `GET path` with `headers`, which are whole lines.
    pub(crate) fn get_with_headers(&mut self, path: &str, headers: &[u8]) -> Result<Reply, ClientError> {
        let mut request = Vec::new();
        serialise_get(self.connection.target(), path, &mut request);
        // They go before the empty line that ends the head.
        let end = request.len() - "\r\n".len();
        request.splice(end..end, headers.iter().copied());
        self.exchange(&request)
    }

    /// `POST path`, without a token.
    pub(crate) fn post(&mut self, path: &str, body: &[u8]) -> Result<Reply, ClientError> {
        self.change_function("POST", path, None, body)
    }

    /// A request that changes a function, with the token if there is one.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub fn change_function(
        &mut self,
        method: &str,
        path: &str,
        token: Option<&str>,
        body: &[u8],
    ) -> Result<Reply, ClientError> {
        self.change_function_with_variables(method, path, token, &Variables::default(), body)
    }

    /// As [`Self::change_function`], and sends the function's `variables` as headers.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub fn change_function_with_variables(
        &mut self,
        method: &str,
        path: &str,
        token: Option<&str>,
        variables: &Variables,
        body: &[u8],
    ) -> Result<Reply, ClientError> {
        let target = self.connection.target();
        let mut request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {target}\r\nContent-Length: {}",
            body.len()
        )
        .into_bytes();
        if let Some(token) = token {
            request.extend_from_slice(b"\r\nAuthorization: Bearer ");
            // A line break in the token would start another header.
            request.extend(token.bytes().filter(|byte| !byte.is_ascii_control()));
        }
        for (name, value) in variables.iter() {
            let value = utf8_percent_encode(value, NON_ALPHANUMERIC);
            request.extend_from_slice(format!("\r\nTally-Variable: {name}={value}").as_bytes());
        }
        request.extend_from_slice(b"\r\n\r\n");
        request.extend_from_slice(body);
        self.exchange(&request)
    }

    /// `GET /v1/status`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub fn status(&mut self) -> Result<Reply, ClientError> {
        self.get("/v1/status")
    }

    /// Submits until a reply comes or `timeout` has passed, under one idempotency key, so that it is one request.
    /// 429 and 503 are retried after `Retry-After` while time is left.
    ///
    /// # Errors
    /// The last [`ClientError`]: whether the request was accepted is then unknown.
    pub fn submit(&mut self, submission: &Submission<'_>, timeout: Duration) -> Result<Reply, ClientError> {
        let mut request = Vec::new();
        serialise_submission(submission, &mut request);
        self.exchange_retrying(&request, timeout, |_| true)
    }

    fn exchange_retrying(
        &mut self,
        request: &[u8],
        timeout: Duration,
        is_transient: fn(&io::Error) -> bool,
    ) -> Result<Reply, ClientError> {
        let deadline = Instant::now() + timeout;
        let mut backoff = INITIAL_BACKOFF;
        loop {
            let reply = self.exchange(request);
            let wait = match &reply {
                Ok(reply) if matches!(reply.status, 429 | 503) => {
                    backoff.max(Duration::from_secs(reply.retry_after.unwrap_or(0).into()))
                }
                Err(ClientError::Io { source, .. }) if is_transient(source) => backoff,
                _ => return reply,
            };
            if Instant::now() + wait >= deadline {
                return reply;
            }
            thread::sleep(wait);
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    fn exchange(&mut self, request: &[u8]) -> Result<Reply, ClientError> {
        let target = self.connection.target();
        let malformed = |reason| ClientError::Malformed { target, reason };
        let response = self
            .connection
            .exchange(request)
            .map_err(|source| match source.kind() {
                io::ErrorKind::InvalidData => malformed(source.to_string()),
                _ => ClientError::Io { target, source },
            })?;
        Ok(Reply {
            status: response.status(),
            retry_after: response
                .header("retry-after")
                .and_then(|value| value.parse().ok()),
            body: response
                .body()
                .map_err(|error| malformed(error.to_string()))?
                .to_vec(),
        })
    }
}
