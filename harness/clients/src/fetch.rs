//! One request and its answer on a dedicated connection, for probes and other untimed requests.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use thiserror::Error;

use crate::endpoint::connect;
use crate::http2::request::translate;
use crate::http2::{ReadProgress, Session};
use crate::message::{Message, Parsed, Reading};
use crate::response::BODY_LIMIT;
use crate::tls::explain;
use crate::{Endpoint, Protocol, Response};

/// Why there is no answer.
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
    /// The request was sent, at least in part, and no complete answer came: what the server made of it is unknown.
    #[error("{address}: no answer: {reason}")]
    Lost {
        /// The server's address.
        address: SocketAddr,
        /// What happened.
        reason: String,
    },
}

/// Sends `request`, which is complete and HTTP/1.1, and waits for the answer, `timeout` for everything together.
///
/// # Errors
/// See [`FetchError`].
pub fn fetch(endpoint: &Endpoint, request: &[u8], timeout: Duration) -> Result<Response, FetchError> {
    let address = endpoint.address;
    let refused = |reason| FetchError::Refused { address, reason };
    let stream = connect(address, timeout).map_err(|error| refused(error.to_string()))?;
    let end = Instant::now() + timeout;
    let mut stream = DeadlineStream { stream, end };
    let answer = match &endpoint.security {
        None => exchange(&mut stream, endpoint, request),
        Some(security) => {
            let security = security.offering(endpoint.protocol.name());
            let mut connection = security.connection().map_err(|error| refused(explain(&error)))?;
            while connection.is_handshaking() {
                connection
                    .complete_io(&mut stream)
                    .map_err(|error| refused(cause(&error)))?;
            }
            if let Some(reason) = security.disagrees(&connection) {
                return Err(refused(reason.to_owned()));
            }
            exchange(
                &mut rustls::Stream::new(&mut connection, &mut stream),
                endpoint,
                request,
            )
        }
    };
    answer.map_err(|error| FetchError::Lost {
        address,
        reason: cause(&error),
    })
}

/// Describes the error; for a TLS error, its underlying cause.
pub(crate) fn cause(error: &io::Error) -> String {
    let secure = error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match secure {
        Some(error) => explain(error),
        None if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
            "nothing came in time".to_owned()
        }
        None => error.to_string(),
    }
}

fn exchange(stream: &mut (impl Read + Write), endpoint: &Endpoint, request: &[u8]) -> io::Result<Response> {
    if endpoint.protocol == Protocol::Http2 {
        return exchange_frames(stream, endpoint.security.is_some(), request);
    }
    let wrote = stream.write_all(request).and_then(|()| stream.flush());
    let mut received = Vec::new();
    // A server may send an answer or an error before reading the whole request, so read even if the write failed.
    match (
        wrote,
        receive(stream, request.starts_with(b"HEAD "), &mut received),
    ) {
        (_, Ok(message)) => Ok(Response::new(&received, &message)),
        (Err(error), Err(said)) if said.kind() != ErrorKind::InvalidData => Err(error),
        (_, Err(error)) => Err(error),
    }
}

/// Exchanges one request and its answer over HTTP/2.
fn exchange_frames(stream: &mut (impl Read + Write), secure: bool, request: &[u8]) -> io::Result<Response> {
    let broken = |reason| io::Error::new(ErrorKind::InvalidData, reason);
    let (mut frames, mut answer, mut written) = (Vec::new(), Vec::new(), 0);
    translate(request, secure, &mut frames);
    if frames.is_empty() {
        return Err(broken("the request is not HTTP/1.1 with a body of known length"));
    }
    let mut session = Session::new();
    let mut piece = vec![0; 64 * 1024];
    let mut is_silent = true;
    loop {
        if written < frames.len() {
            written = session.submit(&frames, written);
        }
        stream.write_all(&session.out)?;
        stream.flush()?;
        session.out.clear();
        let count = match stream.read(&mut piece) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            read => read?,
        };
        if count == 0 {
            let why = if is_silent { SILENT } else { CUT };
            return Err(io::Error::new(ErrorKind::UnexpectedEof, why));
        }
        is_silent = false;
        match session.read(&piece[..count], &mut answer, BODY_LIMIT) {
            ReadProgress::Nothing => {}
            ReadProgress::Answer(message) => return Ok(Response::new(&answer, &message)),
            ReadProgress::Unread => return Err(broken("the server took no request on this connection")),
            ReadProgress::Reset => return Err(broken("the server gave the request up")),
            ReadProgress::Broken(reason) => return Err(broken(reason)),
        }
    }
}

const CUT: &str = "the connection closed before a whole answer";
/// An HTTP/2 server always begins by sending a frame.
const SILENT: &str = "the server hung up without a word; does it want TLS, or speak only HTTP/1.1?";

/// Reads one response into `received`, which is empty.
pub(crate) fn receive(stream: &mut impl Read, headless: bool, received: &mut Vec<u8>) -> io::Result<Message> {
    let mut reading = Reading::default();
    let mut piece = vec![0; 64 * 1024];
    loop {
        let count = match stream.read(&mut piece) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            read => read?,
        };
        received.extend_from_slice(&piece[..count]);
        if count == 0 {
            let cut = || io::Error::new(ErrorKind::UnexpectedEof, CUT);
            return reading.ended(received).ok_or_else(cut);
        }
        match reading.read(received, headless, BODY_LIMIT) {
            Parsed::Partial => {}
            Parsed::Complete(message) => return Ok(message),
            Parsed::Refused(reason) => return Err(io::Error::new(ErrorKind::InvalidData, reason)),
        }
    }
}

/// A socket whose reads and writes share one deadline.
struct DeadlineStream {
    stream: TcpStream,
    end: Instant,
}

impl DeadlineStream {
    fn left(&self) -> io::Result<Option<Duration>> {
        let left = self.end.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(ErrorKind::TimedOut.into());
        }
        Ok(Some(left))
    }
}

impl Read for DeadlineStream {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(self.left()?)?;
        self.stream.read(bytes)
    }
}

impl Write for DeadlineStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(self.left()?)?;
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}
