//! Timeouts of a connection, which depend on whether the client or the server has to act.
//!
//! hyper's header timeout cannot tell a connection that never sent anything from one that is idle between requests. This
//! socket can: the first byte and the rest of a head are due within the head timeout, an idle connection may last for the
//! idle timeout, and a client that does not read its response is closed too.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use hyper::Request;
use hyper::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use tally_model::Limits;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

/// Shared by the socket and the service of one connection.
#[derive(Debug)]
pub(crate) struct ConnectionState {
    limits: Limits,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// A request is being served: the server's turn.
    is_serving: bool,
    /// No request was served yet.
    is_first_request: bool,
    /// When the client's turn, or the head, began.
    timeout_start: Instant,
    /// The raw bytes read since the client's turn began: the head of the next request.
    head: Vec<u8>,
}

impl ConnectionState {
    /// A connection that was just accepted.
    pub(crate) fn new(limits: Limits) -> Arc<Self> {
        let state = State {
            is_serving: false,
            is_first_request: true,
            timeout_start: Instant::now(),
            head: Vec::new(),
        };
        Arc::new(Self {
            limits,
            state: Mutex::new(state),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the server's turn, after a request head was read.
    ///
    /// Returns false if its length is ambiguous: two proxies in a row would disagree where it ends, which
    /// allows request smuggling (RFC 9112, 6.3). hyper drops one of the two headers, so the head is checked as it was sent.
    /// A chunked request whose head came together with the previous request (pipelining) is refused for the same reason.
    pub(crate) fn begin_request<B>(&self, request: &Request<B>) -> bool {
        let mut state = self.state();
        state.is_serving = true;
        let head = std::mem::take(&mut state.head);
        let chunked = request.headers().contains_key(TRANSFER_ENCODING);
        let has_content_length = request.headers().contains_key(CONTENT_LENGTH);
        !chunked || (!has_content_length && is_whole_head_without_length(&head, request.method().as_str()))
    }

    /// The response was handed over: the client's turn.
    pub(crate) fn end_request(&self) {
        let mut state = self.state();
        state.is_serving = false;
        state.is_first_request = false;
        state.timeout_start = Instant::now();
        state.head.clear();
    }

    /// Keeps received bytes as part of the next request head. The first byte restarts the timeout.
    fn record_read(&self, bytes: &[u8]) {
        let mut state = self.state();
        if state.is_serving || bytes.is_empty() {
            return;
        }
        if state.head.is_empty() {
            state.timeout_start = Instant::now();
        }
        // This only bounds memory: hyper enforces the limit on heads, and a read may include part of the body.
        let room = (2 * self.limits.headers).saturating_sub(state.head.len());
        state.head.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    /// The deadline for the client's next bytes.
    fn deadline(&self) -> Option<Instant> {
        let state = self.state();
        if state.is_serving {
            return None;
        }
        let is_idle = state.head.is_empty() && !state.is_first_request;
        let timeout = if is_idle {
            self.limits.idle_timeout
        } else {
            self.limits.head_timeout
        };
        Some(state.timeout_start + timeout)
    }
}

/// Whether the head is complete, is of that method, and has no length besides its chunked coding.
fn is_whole_head_without_length(head: &[u8], method: &str) -> bool {
    // Empty lines may precede a request (RFC 9112, 2.2).
    let start = head
        .iter()
        .position(|b| !b"\r\n".contains(b))
        .unwrap_or(head.len());
    let head = &head[start..];
    // Without the request line, part of the head came with the previous request and cannot be checked.
    if !head.starts_with(method.as_bytes()) || head.get(method.len()) != Some(&b' ') {
        return false;
    }
    for line in head.split_inclusive(|byte| *byte == b'\n') {
        let Some(line) = line.strip_suffix(b"\n") else {
            return false;
        };
        let line = line.trim_ascii();
        if line.is_empty() {
            return true;
        }
        let name = line.split(|byte| *byte == b':').next().unwrap_or_default();
        if name.trim_ascii().eq_ignore_ascii_case(b"content-length") {
            return false;
        }
    }
    false
}

/// A socket with these timeouts.
#[derive(Debug)]
pub(crate) struct TimeoutSocket<S> {
    socket: S,
    conn_state: Arc<ConnectionState>,
    read_timer: Pin<Box<Sleep>>,
    write_timer: Pin<Box<Sleep>>,
    is_write_stalled: bool,
}

impl<S> TimeoutSocket<S> {
    /// Takes over a socket.
    pub(crate) fn new(socket: S, conn_state: Arc<ConnectionState>) -> Self {
        let now = Instant::now();
        Self {
            socket,
            conn_state,
            read_timer: Box::pin(sleep_until(now)),
            write_timer: Box::pin(sleep_until(now)),
            is_write_stalled: false,
        }
    }

    /// Fails a write that has made no progress for the idle timeout.
    fn check_write_timeout<T>(
        &mut self,
        cx: &mut Context<'_>,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if result.is_ready() {
            self.is_write_stalled = false;
            return result;
        }
        if !self.is_write_stalled {
            self.is_write_stalled = true;
            self.write_timer
                .as_mut()
                .reset(Instant::now() + self.conn_state.limits.idle_timeout);
        }
        match self.write_timer.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(Err(timed_out("the client does not take the response"))),
            Poll::Pending => Poll::Pending,
        }
    }
}

fn timed_out(message: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, message)
}

impl<S: AsyncRead + Unpin> AsyncRead for TimeoutSocket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let already_filled = buffer.filled().len();
        let result = Pin::new(&mut this.socket).poll_read(cx, buffer);
        // Further bytes do not extend the time for a head, so that a client that sends it byte by byte is closed.
        this.conn_state.record_read(&buffer.filled()[already_filled..]);
        let Some(deadline) = this.conn_state.deadline() else {
            return result;
        };
        if this.read_timer.deadline() != deadline {
            this.read_timer.as_mut().reset(deadline);
        }
        match this.read_timer.as_mut().poll(cx) {
            Poll::Ready(()) if result.is_pending() => {
                Poll::Ready(Err(timed_out("the client does not speak")))
            }
            Poll::Ready(()) | Poll::Pending => result,
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TimeoutSocket<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.socket).poll_write(cx, bytes);
        this.check_write_timeout(cx, result)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.socket).poll_write_vectored(cx, slices);
        this.check_write_timeout(cx, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::is_whole_head_without_length;

    /// Only a complete head of that method without a length passes.
    #[test]
    fn ambiguous_lengths_are_detected() {
        let table: [(&[u8], bool); 8] = [
            (
                b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
                true,
            ),
            (b"\r\nPOST / HTTP/1.1\r\n\r\nContent-Length: 1\r\n", true),
            (b"POST / HTTP/1.1\r\ncontent-LENGTH: 4\r\n\r\n", false),
            (b"POST / HTTP/1.1\nContent-Length: 4\n\n", false),
            (b"POST / HTTP/1.1\r\nContent-Length : 4\r\n\r\n", false),
            (b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n", false),
            (b"GET / HTTP/1.1\r\n\r\n", false),
            (b"", false),
        ];
        for (head, expected) in table {
            assert_eq!(
                is_whole_head_without_length(head, "POST"),
                expected,
                "{}",
                head.escape_ascii()
            );
        }
    }
}
