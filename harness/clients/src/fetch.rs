//! Blocking requests that are not timed, such as probes.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use thiserror::Error;

use crate::codec::{Codec, Decoded, Event};
use crate::endpoint::{Endpoint, connect};
use crate::response::{BODY_LIMIT, Response};
use crate::tls::{explain, explain_io_error};

/// The longest that a cancellation keeps its socket open, and delays the end of a run.
pub(crate) const CANCEL_TIMEOUT: Duration = Duration::from_secs(1);

/// Why there is no response.
#[derive(Debug, Error)]
pub enum FetchError {
    /// Connecting or the TLS handshake failed: the server has certainly not seen the request.
    #[error("{address}: no connection: {reason}")]
    Refused {
        /// The server's address.
        address: SocketAddr,
        /// What happened.
        reason: String,
    },
    /// The request was sent, at least in part, and no complete response came: what the server made of it is unknown.
    #[error("{address}: no response: {reason}")]
    Lost {
        /// The server's address.
        address: SocketAddr,
        /// What happened.
        reason: String,
    },
}

/// Sends `request` on a connection of its own and waits for the response. Connecting may take `timeout`, and so may the rest.
///
/// # Errors
/// See [`FetchError`].
pub fn fetch(endpoint: &Endpoint, request: &[u8], timeout: Duration) -> Result<Response, FetchError> {
    let address = endpoint.address;
    let mut stream =
        open(endpoint, address, timeout).map_err(|reason| FetchError::Refused { address, reason })?;
    let mut session = Session::new(endpoint);
    let addressed = endpoint.with_host_header(request, address);
    session
        .exchange(&mut stream, addressed.as_deref().unwrap_or(request))
        .map_err(|error| {
            // While the connection is open, the server may still be working on the request.
            if let Some(cancellation) = session.codec.cancellation()
                && !may_mean_closed(&error)
            {
                send_cancellation(endpoint, address, &cancellation, timeout.min(CANCEL_TIMEOUT));
            }
            FetchError::Lost {
                address,
                reason: explain_io_error(&error),
            }
        })
}

/// Sends `request`, and waits until the server confirms it by closing the connection. A failure changes no outcome: that of the
/// abandoned request is unknown either way.
pub(crate) fn send_cancellation(endpoint: &Endpoint, server: SocketAddr, request: &[u8], timeout: Duration) {
    if let Ok(mut stream) = open(endpoint, server, timeout) {
        let sent = stream.write_all(request).and_then(|()| stream.flush());
        let _ = sent.and_then(|()| stream.read(&mut [0]));
    }
}

/// A blocking connection, with or without TLS.
pub(crate) trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

/// Connects to the endpoint's `server`; the connection works for `timeout`. The error is the reason, in words.
pub(crate) fn open(
    endpoint: &Endpoint,
    server: SocketAddr,
    timeout: Duration,
) -> Result<Box<dyn Stream>, String> {
    let stream = connect(endpoint.codec.destination(server), timeout).map_err(|error| error.to_string())?;
    let deadline = Instant::now() + timeout;
    let mut stream = DeadlineStream { stream, deadline };
    let Some(security) = endpoint.tls() else {
        return Ok(Box::new(stream));
    };
    let server_accepts_tls = security
        .request_start(&mut stream)
        .and_then(|()| security.confirm_start(&mut stream))
        .map_err(|error| error.to_string())?;
    if !server_accepts_tls {
        return Ok(Box::new(stream));
    }
    let mut connection = security
        .connection(Some(server))
        .map_err(|error| explain(&error))?;
    while connection.is_handshaking() {
        connection
            .complete_io(&mut stream)
            .map_err(|error| explain_io_error(&error))?;
    }
    match security.alpn_mismatch(&connection) {
        Some(reason) => Err(reason.to_owned()),
        None => Ok(Box::new(rustls::StreamOwned::new(connection, stream))),
    }
}

/// A persistent HTTP/1.1 connection to a server, opened when needed.
#[derive(Debug)]
pub struct Client {
    target: SocketAddr,
    timeout: Duration,
    connection: Option<(TcpStream, Session)>,
}

impl Client {
    /// Connecting, writing and each pause between bytes of a response may take `timeout` (at least 1 ms).
    pub fn new(target: SocketAddr, timeout: Duration) -> Self {
        Self {
            target,
            timeout: timeout.max(Duration::from_millis(1)),
            connection: None,
        }
    }

    /// The server.
    pub const fn target(&self) -> SocketAddr {
        self.target
    }

    /// Sends `request`, which is complete, and waits for its response. If the server closed the kept connection meanwhile, it is
    /// sent once more on another.
    ///
    /// # Errors
    /// The connection failed or stayed silent, or what came back is not HTTP (`InvalidData`).
    pub fn exchange(&mut self, request: &[u8]) -> io::Result<Response> {
        let is_reused = self.connection.is_some();
        match self.attempt(request) {
            Err(error) if is_reused && may_mean_closed(&error) => self.attempt(request),
            outcome => outcome,
        }
    }

    /// The connection is kept only after a whole response.
    fn attempt(&mut self, request: &[u8]) -> io::Result<Response> {
        let (mut stream, mut session) = match self.connection.take() {
            Some(connection) => connection,
            None => (
                connect(self.target, self.timeout)?,
                Session::new(&self.target.into()),
            ),
        };
        stream.set_write_timeout(Some(self.timeout))?;
        stream.set_read_timeout(Some(self.timeout))?;
        let response = session.exchange(&mut stream, request)?;
        self.connection = session.keep_alive.then_some((stream, session));
        Ok(response)
    }
}

/// Whether `error` may mean that the server closed the connection. A timeout or a malformed response does not.
fn may_mean_closed(error: &io::Error) -> bool {
    !matches!(
        error.kind(),
        ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::InvalidData
    )
}

/// Drives a codec over a blocking stream, one request at a time.
#[derive(Debug)]
struct Session {
    codec: Box<dyn Codec>,
    out: Vec<u8>,
    buffer: Vec<u8>,
    keep_alive: bool,
}

impl Session {
    fn new(endpoint: &Endpoint) -> Self {
        let mut out = Vec::new();
        Self {
            codec: endpoint.open_codec(endpoint.address, BODY_LIMIT, &mut out),
            out,
            buffer: vec![0; 64 * 1024],
            keep_alive: false,
        }
    }

    fn exchange(&mut self, stream: &mut (impl Read + Write), request: &[u8]) -> io::Result<Response> {
        let invalid = |reason| io::Error::new(ErrorKind::InvalidData, reason);
        self.codec.encode(0, request, &mut self.out).map_err(invalid)?;
        let mut decoded = Decoded::default();
        let mut write_result = Ok(());
        loop {
            // A server may respond before it has read the whole request, so reading goes on after a failed write.
            if write_result.is_ok() {
                write_result = stream.write_all(&self.out).and_then(|()| stream.flush());
            }
            self.out.clear();
            let result = match stream.read(&mut self.buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                // If a write failed earlier, that error is reported instead.
                Err(error) => return write_result.and(Err(error)),
                Ok(0) => {
                    let reason = self
                        .codec
                        .eof(&mut decoded)
                        .unwrap_or("the connection was closed before a complete response");
                    Err(io::Error::new(ErrorKind::UnexpectedEof, reason))
                }
                Ok(count) => self
                    .codec
                    .decode(&self.buffer[..count], &mut decoded, &mut self.out)
                    .map_err(|error| invalid(error.reason())),
            };
            // An outcome of the request takes precedence over an error of the connection.
            let last = decoded.events.pop().map(|(_, event, bytes)| (event, bytes));
            match (last, result) {
                (Some((Event::Response(message), bytes)), _) => {
                    self.keep_alive = message.keep_alive;
                    return Ok(Response::new(bytes, &message));
                }
                (Some((Event::Unprocessed, _)), _) => return Err(invalid("the server refused the request")),
                (Some((Event::Reset, _)), _) => return Err(invalid("the server reset the request")),
                (Some((Event::Invalid(error), _)), _) => return Err(invalid(error.reason())),
                (_, Err(error)) if error.kind() == ErrorKind::UnexpectedEof => {
                    return write_result.and(Err(error));
                }
                (Some((Event::Partial, _)) | None, result) => result?,
            }
        }
    }
}

/// A socket whose reads and writes share one deadline.
struct DeadlineStream {
    stream: TcpStream,
    deadline: Instant,
}

impl DeadlineStream {
    fn time_left(&self) -> io::Result<Duration> {
        let time_left = self.deadline.saturating_duration_since(Instant::now());
        if time_left.is_zero() {
            return Err(ErrorKind::TimedOut.into());
        }
        Ok(time_left)
    }
}

impl Read for DeadlineStream {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(Some(self.time_left()?))?;
        self.stream.read(bytes)
    }
}

impl Write for DeadlineStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(Some(self.time_left()?))?;
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}
