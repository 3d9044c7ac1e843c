//! HTTP/2 (RFC 9113) from the `h2` crate, polled over an in-memory pipe: the engine keeps the sockets and the timing, and no
//! async runtime is involved.

mod head;

use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker, ready};

use bytes::Bytes;
use h2::client::{Builder, Connection, ResponseFuture, SendRequest};
use h2::{Reason, RecvStream, SendStream};
use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use self::head::Heads;
use super::body::Incoming;
use super::decompressor::Coding;
use super::events::{StreamEnd, StreamSyntax};
use super::{Codec, DecodeError, Decoded, Event, Link, Message};

/// The most streams on one connection, if the server allows more.
const MAX_STREAMS: usize = 1_024;
/// The largest flow-control window, so that the client never slows a response down.
const MAX_WINDOW_BYTES: u32 = 0x7fff_ffff;
const USUAL_HEAD_BYTES: usize = 512;
const FRAME_HEADER_BYTES: usize = 9;
const DATA_FRAME_TYPE: u8 = 0;

/// One connection, with any number of requests in flight.
#[derive(Debug)]
pub(super) struct Http2 {
    link: Link,
    pipe: Pipe,
    sender: SendRequest<Bytes>,
    /// None once it has ended.
    connection: Option<Connection<Pipe>>,
    /// The oldest first.
    streams: VecDeque<Stream>,
    capacity: usize,
    frame_filter: FrameFilter,
    heads: Heads,
}

impl Http2 {
    pub(super) fn new(link: Link) -> Self {
        let pipe = Pipe::default();
        let mut builder = Builder::new();
        builder
            .enable_push(false)
            .initial_window_size(MAX_WINDOW_BYTES)
            .initial_connection_window_size(MAX_WINDOW_BYTES)
            // Until the server's settings arrive, only one stream is sure to be accepted.
            .initial_max_send_streams(1)
            // No limit, because late responses to requests that timed out would count against it.
            .max_local_error_reset_streams(None);
        let Poll::Ready(Ok((sender, connection))) =
            pin!(builder.handshake(pipe.clone())).poll(&mut noop_context())
        else {
            unreachable!("the handshake only writes the preface, and the pipe accepts every write");
        };
        Self {
            link,
            pipe,
            sender,
            connection: Some(connection),
            streams: VecDeque::new(),
            capacity: 1,
            frame_filter: FrameFilter::default(),
            heads: Heads::new(link.is_secure),
        }
    }

    /// Lets `h2` consume its input and produce its output.
    fn drive(&mut self, out: &mut Vec<u8>) -> Result<(), &'static str> {
        let Some(connection) = &mut self.connection else {
            return Ok(());
        };
        let polled = Pin::new(connection).poll(&mut noop_context());
        out.append(&mut self.pipe.lock().output);
        self.capacity = match self.sender.poll_ready(&mut noop_context()) {
            Poll::Ready(Ok(())) => self.sender.current_max_send_streams().min(MAX_STREAMS),
            // After a GOAWAY, or when the stream ids are used up.
            Poll::Ready(Err(_)) | Poll::Pending => 0,
        };
        let Poll::Ready(result) = polled else {
            return Ok(());
        };
        self.connection = None;
        self.capacity = 0;
        match result {
            // A "library" error is one that `h2` raised itself, because of what the server sent.
            Err(error) if error.is_library() => Err(PROTOCOL_VIOLATION),
            _ => Ok(()),
        }
    }
}

const PROTOCOL_VIOLATION: &str = "the server violates the HTTP/2 protocol";

impl Codec for Http2 {
    fn open(&mut self, out: &mut Vec<u8>) {
        // Nothing can fail before the server has sent anything.
        let _ = self.drive(out);
    }

    fn capacity(&self) -> usize {
        self.capacity
    }

    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        self.encode_upload(id, request, &[], out).map(drop)
    }

    fn encode_upload<'a>(
        &mut self,
        id: u32,
        request: &[u8],
        shared: &'a [Bytes],
        out: &mut Vec<u8>,
    ) -> Result<&'a [Bytes], &'static str> {
        const UNSENDABLE: &str = "the request cannot be sent over HTTP/2";
        let (head, body) = self.heads.split(request).ok_or(UNSENDABLE)?;
        let pieces = std::iter::once(Bytes::copy_from_slice(body)).chain(shared.iter().cloned());
        let mut pieces = pieces.filter(|piece| !piece.is_empty()).peekable();
        let has_upload = pieces.peek().is_some();
        let (response, mut upload) = self
            .sender
            .send_request(head, !has_upload)
            .map_err(|_| UNSENDABLE)?;
        while let Some(piece) = pieces.next() {
            // `h2` holds the body back for as long as flow control requires. This fails only if the stream is already closed,
            // which its response reports.
            let _ = upload.send_data(piece, pieces.peek().is_none());
        }
        self.streams.push_back(Stream {
            id,
            upload,
            has_upload,
            state: State::Head(response),
            woken: Arc::new(Woken(AtomicBool::new(true))),
            incoming: Incoming::default(),
            end: StreamEnd::default(),
            is_response_complete: false,
        });
        // Protocol errors come from input only.
        let _ = self.drive(out);
        Ok(&[])
    }

    fn end_stream_at(&mut self, end: StreamEnd) {
        if let Some(stream) = self.streams.back_mut() {
            stream.end = end;
        }
    }

    fn take_partial(&mut self, id: u32, now: u64) -> Option<(Message, Vec<u8>)> {
        let stream = self
            .streams
            .iter_mut()
            .find(|stream| stream.id == id && !stream.incoming.bytes.is_empty())?;
        Some(std::mem::take(&mut stream.incoming).abandon(now))
    }

    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, out: &mut Vec<u8>) -> Result<(), DecodeError> {
        self.frame_filter.pass(input, &mut self.pipe.lock().input)?;
        let mut result = self.drive(out);
        let limit = self.link.response_limit;
        let mut has_cancelled = false;
        self.streams.retain_mut(|stream| {
            if !stream.woken.0.load(Ordering::Relaxed) {
                return true;
            }
            stream.woken.0.store(false, Ordering::Relaxed);
            let waker = Waker::from(Arc::clone(&stream.woken));
            match stream.poll(&mut Context::from_waker(&waker), limit, decoded.now) {
                Poll::Pending => {
                    if stream.has_begun() {
                        decoded.push_event(stream.id, Event::Partial);
                    }
                    return true;
                }
                Poll::Ready(Ok(())) => stream.incoming.report(stream.id, decoded),
                Poll::Ready(Err(event)) => decoded.push_event(stream.id, event),
            }
            // Ends a stream that is still open: an upload that the server did not wait for, or events that are not wanted.
            has_cancelled |= stream.cancel();
            false
        });
        if has_cancelled {
            // Writes the RST_STREAM frames.
            result = result.and(self.drive(out));
        }
        Ok(result?)
    }

    fn eof(&mut self, _: &mut Decoded) -> Option<&'static str> {
        // An HTTP/2 server begins with its settings, unasked.
        (!self.frame_filter.has_begun).then_some(
            "the server closed the connection and sent nothing; does it need TLS, or speak only HTTP/1.1?",
        )
    }

    fn cancel(&mut self, id: u32, out: &mut Vec<u8>) -> bool {
        let index = self.streams.iter().position(|stream| stream.id == id);
        if let Some(mut stream) = index.and_then(|index| self.streams.remove(index)) {
            stream.cancel();
        }
        self.drive(out).is_ok()
    }
}

/// A context whose waker does nothing. None is needed, because the connection is polled after every input and request.
fn noop_context() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

/// A request in flight.
#[derive(Debug)]
struct Stream {
    id: u32,
    upload: SendStream<Bytes>,
    has_upload: bool,
    state: State,
    woken: Arc<Woken>,
    /// The response so far, in HTTP/1.1 format.
    incoming: Incoming,
    end: StreamEnd,
    /// Whether the server has sent the whole response.
    is_response_complete: bool,
}

#[derive(Debug)]
enum State {
    Head(ResponseFuture),
    Body(RecvStream),
}

/// Set when something has arrived for a stream, so that the others need not be polled.
#[derive(Debug)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Stream {
    const fn has_begun(&self) -> bool {
        matches!(self.state, State::Body(_))
    }

    /// Resets the stream unless it is closed; returns whether there may be a frame to send.
    fn cancel(&mut self) -> bool {
        // The upload may still be running after the response is complete.
        let may_be_open = self.has_upload || !self.is_response_complete;
        if may_be_open {
            self.upload.send_reset(Reason::CANCEL);
        }
        may_be_open
    }

    /// Collects what has arrived of the response.
    fn poll(&mut self, cx: &mut Context<'_>, limit: usize, now: u64) -> Poll<Result<(), Event>> {
        let body = match &mut self.state {
            State::Body(body) => body,
            State::Head(response) => {
                let (head, body) = ready!(Pin::new(response).poll(cx))
                    .map_err(event_for_error_before_response)?
                    .into_parts();
                let announced = head.headers.get(CONTENT_LENGTH).filter(|_| !body.is_end_stream());
                let announced = announced.and_then(|length| length.to_str().ok()?.parse().ok());
                let body_bytes = announced.filter(|length| *length <= limit).unwrap_or(0);
                let (bytes, message) = translate_head(&head, body_bytes);
                if bytes.len() > limit {
                    return Poll::Ready(Err(Event::Invalid(DecodeError::TooLarge)));
                }
                self.incoming = Incoming::new(bytes, message, limit, std::mem::take(&mut self.end));
                self.state = State::Body(body);
                return self.poll(cx, limit, now);
            }
        };

        while let Some(data) = ready!(body.poll_data(cx)).transpose().map_err(event_for_error)? {
            self.incoming.push(&data, now).map_err(Event::Invalid)?;
            // This fails only for more than was received.
            let _ = body.flow_control().release_capacity(data.len());
            if self.incoming.has_reached_end() {
                return Poll::Ready(Ok(()));
            }
        }

        if let Some(trailers) = ready!(body.poll_trailers(cx)).map_err(event_for_error)? {
            let end = self.incoming.bytes.len();
            write_fields(&trailers, &mut self.incoming.bytes);
            self.incoming.message.trailers_length = self.incoming.bytes.len() - end;
        }
        self.is_response_complete = true;
        Poll::Ready(Ok(()))
    }
}

/// The head of a response in HTTP/1.1 format, in a buffer with room for `body_bytes`.
fn translate_head(head: &http::response::Parts, body_bytes: usize) -> (Vec<u8>, Message) {
    let mut bytes = Vec::with_capacity(USUAL_HEAD_BYTES + body_bytes);
    for part in ["HTTP/2 ", head.status.as_str(), "\r\n"] {
        bytes.extend_from_slice(part.as_bytes());
    }
    write_fields(&head.headers, &mut bytes);
    bytes.extend_from_slice(b"\r\n");

    let codings = head.headers.get_all(CONTENT_ENCODING).iter();
    let coding = codings.fold(Coding::Identity, |coding, header| {
        coding.with_header(header.as_bytes())
    });
    let content_type = head.headers.get(CONTENT_TYPE);
    let message = Message {
        status: head.status.as_u16(),
        body_start: bytes.len(),
        encoded: coding != Coding::Identity,
        may_be_utf8: (head.headers.get_all(CONTENT_TYPE).iter())
            .all(|kind| super::allows_utf8(kind.as_bytes())),
        keep_alive: true,
        retry_after: head
            .headers
            .get(RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse().ok()),
        syntax: content_type.and_then(|kind| StreamSyntax::of(kind.as_bytes())),
        coding,
        ..Message::default()
    };
    (bytes, message)
}

/// The server has not processed a stream that it refuses, or one above the last that its GOAWAY names (section 8.7). `h2` fails
/// only the latter with the GOAWAY; the others go on.
fn event_for_error_before_response(error: h2::Error) -> Event {
    if error.is_remote() && (error.is_go_away() || error.reason() == Some(Reason::REFUSED_STREAM)) {
        Event::Unprocessed
    } else {
        event_for_error(error)
    }
}

fn event_for_error(error: h2::Error) -> Event {
    if error.is_library() {
        Event::Invalid(PROTOCOL_VIOLATION.into())
    } else {
        Event::Reset
    }
}

fn write_fields(fields: &HeaderMap, out: &mut Vec<u8>) {
    for (name, value) in fields {
        for part in [name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"] {
            out.extend_from_slice(part);
        }
    }
}

/// Removes DATA frames without payload or flags from the input. They are valid and mean nothing, but `h2` takes more than 100 on
/// one connection for an attack.
#[derive(Debug, Default)]
struct FrameFilter {
    /// The part of the next frame header that has arrived.
    header: Vec<u8>,
    /// The bytes that are still to come of the current frame.
    payload_left: usize,
    /// Whether the first frame header has arrived.
    has_begun: bool,
}

impl FrameFilter {
    fn pass(&mut self, mut input: &[u8], out: &mut VecDeque<u8>) -> Result<(), &'static str> {
        while !input.is_empty() {
            let (payload, rest) = input.split_at(self.payload_left.min(input.len()));
            out.extend(payload);
            self.payload_left -= payload.len();
            let (header, rest) = rest.split_at((FRAME_HEADER_BYTES - self.header.len()).min(rest.len()));
            self.header.extend_from_slice(header);
            input = rest;
            // A complete header has three bytes of length, the type, the flags, and four bytes of stream id.
            if let [high, middle, low, kind, flags, _, _, _, _] = self.header[..] {
                let is_first_frame = !self.has_begun;
                self.has_begun = true;
                if is_first_frame && self.header.starts_with(b"HTTP/1.") {
                    return Err("the server responds in HTTP/1.1, but HTTP/2 is required");
                }
                self.payload_left = u32::from_be_bytes([0, high, middle, low]) as usize;
                let is_empty_data = kind == DATA_FRAME_TYPE && self.payload_left == 0 && flags == 0;
                if !is_empty_data {
                    out.extend(&self.header);
                }
                self.header.clear();
            }
        }
        Ok(())
    }
}

/// In-memory buffers that `h2` uses in place of a socket.
#[derive(Clone, Debug, Default)]
struct Pipe(Arc<Mutex<Buffers>>);

#[derive(Debug, Default)]
struct Buffers {
    input: VecDeque<u8>,
    output: Vec<u8>,
}

impl Pipe {
    fn lock(&self) -> MutexGuard<'_, Buffers> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AsyncRead for Pipe {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let input = &mut self.lock().input;
        let (contiguous, _) = input.as_slices();
        let count = contiguous.len().min(into.remaining());
        if count == 0 {
            return Poll::Pending;
        }
        into.put_slice(&contiguous[..count]);
        input.drain(..count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.lock().output.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
