//! A blocking client with a persistent connection, for requests that are not timed.

use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::Response;
use crate::endpoint::connect;
use crate::fetch::receive;

/// One connection to a server, opened when needed.
#[derive(Debug)]
pub struct Client {
    target: SocketAddr,
    timeout: Duration,
    stream: Option<TcpStream>,
    buffer: Vec<u8>,
}

impl Client {
    /// Connecting, writing and each pause between bytes of an answer may take `timeout` (at least 1 ms).
    pub fn new(target: SocketAddr, timeout: Duration) -> Self {
        Self {
            target,
            timeout: timeout.max(Duration::from_millis(1)),
            stream: None,
            buffer: Vec::new(),
        }
    }

    /// The server.
    pub const fn target(&self) -> SocketAddr {
        self.target
    }

    /// Sends `request`, which is complete, and waits for its answer, which may begin `patience` later than usual. If the server closed the
    /// kept connection meanwhile, it is sent once more on another.
    ///
    /// # Errors
    /// The connection failed or stayed silent, or what came back is not HTTP (`InvalidData`).
    pub fn exchange(&mut self, request: &[u8], patience: Duration) -> io::Result<Response> {
        let was_kept = self.stream.is_some();
        match self.attempt(request, patience) {
            Err(error) if was_kept && may_be_stale(&error) => self.attempt(request, patience),
            outcome => outcome,
        }
    }

    /// The connection is kept only after a whole answer.
    fn attempt(&mut self, request: &[u8], patience: Duration) -> io::Result<Response> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => connect(self.target, self.timeout)?,
        };
        stream.set_write_timeout(Some(self.timeout))?;
        stream.set_read_timeout(Some(self.timeout.saturating_add(patience)))?;
        stream.write_all(request)?;
        self.buffer.clear();
        let message = receive(&mut stream, false, &mut self.buffer)?;
        self.stream = Some(stream).filter(|_| message.keep_alive);
        Ok(Response::new(&self.buffer, &message))
    }
}

fn may_be_stale(error: &io::Error) -> bool {
    !matches!(
        error.kind(),
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut | io::ErrorKind::InvalidData
    )
}
