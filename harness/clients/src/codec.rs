//! The seam between the engine and a wire protocol. A codec does no IO: it turns requests into bytes, and bytes into responses.

mod body;
pub(crate) mod commands;
pub(crate) mod decompressor;
mod driver;
pub(crate) mod events;
pub(crate) mod http1;
mod http2;
mod postgres;
mod resp;
pub(crate) mod websocket;

use std::fmt::{self, Debug};
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use commands::{CommandError, Login};
use decompressor::Coding;
use events::{Events, StreamEnd, StreamSyntax};

/// Why a response cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// It exceeds [`Link::response_limit`].
    TooLarge,
    /// It breaks the protocol in this way.
    Malformed(&'static str),
}

impl DecodeError {
    /// The error in words.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::TooLarge => "the response is larger than `max_response` allows",
            Self::Malformed(reason) => reason,
        }
    }
}

impl From<&'static str> for DecodeError {
    fn from(reason: &'static str) -> Self {
        Self::Malformed(reason)
    }
}

/// The protocol state of one connection. It runs on the sending thread, so it must not block.
///
/// A request is given as the bytes that its [`Source`](crate::Source) wrote, with an id that is unique among those in flight.
pub trait Codec: Debug + Send + Sync {
    /// Appends what the client says before its first request.
    fn open(&mut self, _out: &mut Vec<u8>) {}

    /// How many requests may be in flight now; 0 if the connection takes no more. The first request is always given.
    fn capacity(&self) -> usize {
        1
    }

    /// Appends `request` in its wire format.
    ///
    /// # Errors
    /// If the protocol cannot express it; nothing was appended, and the connection stays usable.
    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str>;

    /// Like [`Self::encode`], for a `request` that continues with an [`upload`](crate::Source::write_sharing). Returns what is to
    /// be sent after `out`, unchanged; until that is done, the codec must append nothing.
    ///
    /// # Errors
    /// As [`Self::encode`].
    fn encode_upload<'a>(
        &mut self,
        id: u32,
        request: &[u8],
        upload: &'a [Bytes],
        out: &mut Vec<u8>,
    ) -> Result<&'a [Bytes], &'static str> {
        self.encode(id, &joined(request, upload), out)?;
        Ok(&[])
    }

    /// Says where to end the response to the request that was just encoded, if that is a stream of events.
    fn end_stream_at(&mut self, _end: StreamEnd) {}

    /// Takes what has arrived of the response to `id`, which is then cancelled. None before its head is complete.
    fn take_partial(&mut self, _id: u32, _now: u64) -> Option<(Message, Vec<u8>)> {
        None
    }

    /// Consumes all of `input`, reports what it means to `decoded`, and appends any reply that the protocol needs to `out`.
    ///
    /// # Errors
    /// If the connection is no longer usable. What was reported before still counts.
    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, out: &mut Vec<u8>) -> Result<(), DecodeError>;

    /// The server closed the connection, which may complete a response. Returns the likely cause, if the protocol suggests one.
    fn eof(&mut self, _decoded: &mut Decoded) -> Option<&'static str> {
        None
    }

    /// Gives up a request. Returns false if only closing the connection does that.
    fn cancel(&mut self, _id: u32, _out: &mut Vec<u8>) -> bool {
        false
    }

    /// What to send on a new connection so that the server stops working on the request in flight, if closing this one does not.
    fn cancellation(&self) -> Option<Vec<u8>> {
        None
    }

    /// Whether `request` changes nothing, so that it may be resent if it probably raced with the close of an idle connection.
    fn is_safe(&self, _request: &[u8]) -> bool {
        false
    }
}

/// A copy of `request` with its `upload`.
pub(crate) fn joined(request: &[u8], upload: &[Bytes]) -> Vec<u8> {
    let mut whole = request.to_vec();
    for piece in upload {
        whole.extend_from_slice(piece);
    }
    whole
}

/// What a codec is told about its connection.
#[derive(Clone, Copy, Debug)]
pub struct Link {
    /// The server that the requests are for.
    pub server: SocketAddr,
    /// Whether it runs over TLS.
    pub is_secure: bool,
    /// The most bytes of one response.
    pub response_limit: usize,
}

/// Creates the codec of each connection to an endpoint.
#[derive(Clone)]
pub struct CodecFactory {
    pub(crate) alpn: Option<&'static str>,
    /// What to send before the TLS handshake, and the byte with which the server agrees to it.
    pub(crate) start_tls: Option<(&'static [u8], u8)>,
    /// Where connections go instead of to the server.
    via: Option<SocketAddr>,
    /// The current addresses of servers that have moved. All clones of the factory share them.
    pub moves: Arc<crate::moves::Moves>,
    /// Whether its codecs may have a [`Codec::cancellation`].
    pub(crate) sends_cancellations: bool,
    /// The `Host` header of each node, if the nodes have names of their own.
    pub(crate) hosts: Option<Arc<crate::named::Hosts>>,
    /// Sent first on every connection.
    preamble: Arc<[u8]>,
    /// See [`Self::fatal_error`].
    fatal: Arc<OnceLock<String>>,
    create: Arc<dyn Fn(Link) -> Box<dyn Codec> + Send + Sync>,
}

impl CodecFactory {
    /// `alpn` is the protocol name that a TLS server must agree to, if there is one.
    pub fn new<C: Codec + 'static>(
        alpn: Option<&'static str>,
        create: impl Fn(Link) -> C + Send + Sync + 'static,
    ) -> Self {
        let create = Arc::new(move |link| Box::new(create(link)) as Box<dyn Codec>);
        Self {
            alpn,
            start_tls: None,
            via: None,
            moves: Arc::default(),
            sends_cancellations: false,
            hosts: None,
            preamble: Arc::default(),
            fatal: Arc::default(),
            create,
        }
    }

    /// HTTP/1.1, without pipelining.
    pub fn http1() -> Self {
        Self::new(Some("http/1.1"), http1::Http1::new)
    }

    /// HTTP/2: by ALPN over TLS, otherwise by prior knowledge. Requests are given in HTTP/1.1 format, with bodies of known length.
    pub fn http2() -> Self {
        Self::new(Some("h2"), http2::Http2::new)
    }

    /// RESP2. Requests are written with [`push_argument`](commands::push_argument).
    pub fn resp(login: Login) -> Self {
        let login = Arc::new(login);
        Self::new(None, move |link| {
            resp::Resp::new(link.response_limit, Arc::clone(&login))
        })
    }

    /// PostgreSQL. Each command of a request is a statement followed by its parameters.
    pub fn postgres(login: Login) -> Self {
        // All connections share these two.
        let account = Arc::new(postgres::Account::new(login));
        let server = Arc::default();
        Self {
            start_tls: Some(postgres::START_TLS),
            sends_cancellations: true,
            ..Self::new(None, move |link| {
                postgres::Postgres::new(link.response_limit, Arc::clone(&account), Arc::clone(&server))
            })
        }
    }

    /// A driver: an external program that performs the operations. If the driver is a client of the endpoint,
    /// connections go to `host`, the process that hosts the driver. Without a `host`, they go to the endpoint itself.
    pub fn driver(host: Option<SocketAddr>) -> Self {
        let fatal = Arc::default();
        Self {
            via: host,
            fatal: Arc::clone(&fatal),
            ..Self::new(None, move |link| {
                driver::Driver::new(link, host.is_some(), Arc::clone(&fatal))
            })
        }
    }

    /// Where a new connection for `server` goes.
    pub(crate) fn destination(&self, server: SocketAddr) -> SocketAddr {
        self.via.unwrap_or_else(|| self.moves.current(server))
    }

    /// Begins every connection with `bytes`.
    #[must_use]
    pub fn with_preamble(self, bytes: &[u8]) -> Self {
        Self {
            preamble: bytes.into(),
            ..self
        }
    }

    /// Why no request can succeed any more: how a driver has broken its protocol.
    pub fn fatal_error(&self) -> Option<&str> {
        self.fatal.get().map(String::as_str)
    }

    /// The codec of a new connection; its greeting is appended to `out`.
    pub fn open(&self, link: Link, out: &mut Vec<u8>) -> Box<dyn Codec> {
        let mut codec = (self.create)(link);
        out.extend_from_slice(&self.preamble);
        codec.open(out);
        codec
    }
}

impl Debug for CodecFactory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("CodecFactory").field(&self.alpn).finish()
    }
}

/// What happened to a request in flight. Every event but `Partial` ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A part of its response has arrived. It is reported for the first part, and for every part of a stream.
    Partial,
    /// Its response is complete; see [`Decoded::push_response`].
    Response(Message),
    /// The server guarantees that it did not process the request, so it is resent.
    Unprocessed,
    /// The server aborted the request; it may have taken effect.
    Reset,
    /// Its response cannot be used, for this reason. Other requests on the connection are not affected.
    Invalid(DecodeError),
}

/// The events of one call to a codec.
#[derive(Debug, Default)]
pub struct Decoded {
    /// When the input arrived.
    pub(crate) now: u64,
    /// Each with the id of its request. A response comes with its buffer, which is passed on to the checks without a copy.
    pub(crate) events: Vec<(u32, Event, Vec<u8>)>,
}

impl Decoded {
    /// Reports an event of request `id`.
    pub fn push_event(&mut self, id: u32, event: Event) {
        self.events.push((id, event, Vec::new()));
    }

    /// Reports the result of commands that succeeded.
    pub fn push_response(&mut self, id: u32, body: &[u8]) {
        let message = Message {
            end: body.len(),
            keep_alive: true,
            ..Message::default()
        };
        self.push_message(id, body.to_vec(), message);
    }

    /// Reports a complete response that is located in `bytes`.
    fn push_message(&mut self, id: u32, bytes: Vec<u8>, message: Message) {
        self.events.push((id, Event::Response(message), bytes));
    }
}

/// A complete response, as offsets into the buffer that holds it. Head and trailers are in HTTP/1.1 format, and may be empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The HTTP status; zero for a reply to commands.
    pub(crate) status: u16,
    pub(crate) error: Option<CommandError>,
    /// Where its head begins, after any informational (1xx) responses.
    pub(crate) start: usize,
    /// Where its body begins.
    pub(crate) body_start: usize,
    /// Where the message ends.
    pub(crate) end: usize,
    /// The length of the trailers at the end of the message.
    pub(crate) trailers_length: usize,
    /// Whether the body is in chunks.
    pub(crate) chunked: bool,
    /// Whether a header names a content or transfer coding.
    pub(crate) encoded: bool,
    /// Its head is known to declare no charset other than UTF-8.
    pub(crate) may_be_utf8: bool,
    /// Whether the connection may be used again.
    pub(crate) keep_alive: bool,
    /// `Retry-After` in seconds; its date form reads as none.
    pub(crate) retry_after: Option<u32>,
    /// The size of a body that was too large to keep; otherwise 0.
    pub(crate) discarded_bytes: usize,
    /// The kind of stream that its media type announces.
    pub(crate) syntax: Option<StreamSyntax>,
    pub(crate) coding: Coding,
    /// The counts and times of its events, if the body was read as a stream.
    pub(crate) events: Option<Events>,
}

/// Whether a `Content-Type` has no parameter, or only the charset UTF-8.
fn allows_utf8(content_type: &[u8]) -> bool {
    memchr::memchr(b'=', content_type).is_none_or(|at| content_type[at..].eq_ignore_ascii_case(b"=utf-8"))
}

impl Message {
    /// The syntax in which to count the body's events; none if the body is not read as a stream. That is the case if it
    /// cannot be decompressed on arrival, and for JSON Lines unless the request sets an `end` for the stream.
    fn scanned_syntax(&self, end: &StreamEnd) -> Option<StreamSyntax> {
        let syntax = self.syntax?;
        if self.coding == Coding::Other {
            return None;
        }
        if matches!(syntax, StreamSyntax::JsonLines) && *end == StreamEnd::default() {
            return None;
        }
        Some(syntax)
    }
}
