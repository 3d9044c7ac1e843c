//! HTTP/1.1: requests are sent as they are, and the end of a response is found while its bytes arrive (RFC 9112, section 6.3).

mod framing;
pub(crate) mod subscription;

use std::mem::MaybeUninit;
use std::ops::Range;

use bytes::Bytes;
use httparse::Status;

use self::framing::Framing;
use super::body::Incoming;
use super::decompressor::Coding;
use super::events::{StreamEnd, StreamSyntax};
use super::{Codec, DecodeError, Decoded, Event, Link, Message};

const MAX_HEADERS: usize = 128;

#[derive(Clone, Copy, Debug)]
struct RequestInFlight {
    id: u32,
    /// The response to a HEAD request has no body, whatever its headers say.
    is_head_request: bool,
}

/// One connection, with one request at a time.
#[derive(Debug)]
pub(super) struct Http1 {
    /// The most bytes of one response to keep.
    limit: usize,
    request: Option<RequestInFlight>,
    parser: Parser,
    /// The start of a response that did not arrive in one piece.
    pending: Vec<u8>,
    /// Replaces `pending` for a stream of events or an oversized body, which are processed piece by piece.
    framing: Option<Box<Framing>>,
    stream_end: StreamEnd,
    /// Whether the server sent bytes without a request. They must not be taken for the next response.
    has_unsolicited_bytes: bool,
}

impl Http1 {
    pub(super) fn new(link: Link) -> Self {
        Self {
            limit: link.response_limit,
            request: None,
            parser: Parser::default(),
            pending: Vec::new(),
            framing: None,
            stream_end: StreamEnd::default(),
            has_unsolicited_bytes: false,
        }
    }

    /// Moves the head of `pending` to a [`Framing`], and returns that with the start of the body.
    fn begin_framing(&mut self) -> Option<(Box<Framing>, Vec<u8>)> {
        let (message, ending) = self.parser.head?;
        let mut head = std::mem::take(&mut self.pending);
        let body = head.split_off(message.body_start);

        // `Framing` strips the chunk sizes, so the stored body is not chunked.
        let message = Message {
            chunked: false,
            ..message
        };
        let incoming = Incoming::new(head, message, self.limit, self.stream_end.clone());
        Some((Box::new(Framing::new(ending, incoming)), body))
    }

    /// Passes `input` to the [`Framing`], and reports the response if that completes it.
    fn read_framed(&mut self, id: u32, input: &[u8], decoded: &mut Decoded) -> Result<(), DecodeError> {
        if let Some(framing) = &mut self.framing
            && framing.read(input, decoded.now)?
        {
            framing.incoming.report(id, decoded);
            self.request = None;
            self.framing = None;
        }
        Ok(())
    }
}

impl Codec for Http1 {
    fn capacity(&self) -> usize {
        usize::from(!self.has_unsolicited_bytes)
    }

    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        self.request = Some(RequestInFlight {
            id,
            is_head_request: request.starts_with(b"HEAD "),
        });
        self.parser = Parser::default();
        out.extend_from_slice(request);
        self.stream_end = StreamEnd::default();
        Ok(())
    }

    fn encode_upload<'a>(
        &mut self,
        id: u32,
        request: &[u8],
        upload: &'a [Bytes],
        out: &mut Vec<u8>,
    ) -> Result<&'a [Bytes], &'static str> {
        self.encode(id, request, out).map(|()| upload)
    }

    fn end_stream_at(&mut self, end: StreamEnd) {
        self.stream_end = end;
    }

    fn take_partial(&mut self, _: u32, now: u64) -> Option<(Message, Vec<u8>)> {
        self.request.take()?;
        let (mut framing, unread) = match self.framing.take() {
            Some(framing) => (framing, Vec::new()),
            None => self.begin_framing()?,
        };
        framing.read(&unread, now).ok()?;
        Some(framing.incoming.abandon(now))
    }

    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, _: &mut Vec<u8>) -> Result<(), DecodeError> {
        let Some(RequestInFlight { id, is_head_request }) = self.request else {
            self.has_unsolicited_bytes = true;
            return Ok(());
        };
        if self.framing.is_some() {
            decoded.push_event(id, Event::Partial);
            return self.read_framed(id, input, decoded);
        }

        // Most responses arrive in one piece. They are parsed in place, without a copy to `pending`.
        let is_first_piece = self.pending.is_empty();
        if !is_first_piece {
            self.pending.extend_from_slice(input);
        }
        let received = if is_first_piece { input } else { &self.pending };
        let parsed = self.parser.read(received, is_head_request, self.limit);
        let is_too_large = matches!(parsed, Parsed::Refused(DecodeError::TooLarge));
        // The head fits the limit, but the body cannot simply be buffered: it is too large, or its events must be timed.
        let needs_framing = self.parser.head.is_some_and(|(head, _)| {
            let head_end = head.body_start;
            head_end <= self.limit && (is_too_large || head.scanned_syntax(&self.stream_end).is_some())
        });

        if needs_framing {
            if is_first_piece {
                self.pending.extend_from_slice(input);
                decoded.push_event(id, Event::Partial);
            }
            if let Some((framing, body)) = self.begin_framing() {
                self.framing = Some(framing);
                self.read_framed(id, &body, decoded)?;
            }
            return Ok(());
        }

        match parsed {
            Parsed::Partial if is_first_piece => {
                self.pending.reserve(self.parser.announced_bytes());
                self.pending.extend_from_slice(input);
                decoded.push_event(id, Event::Partial);
            }
            Parsed::Partial => {}
            Parsed::Refused(reason) => {
                self.request = None;
                return Err(reason);
            }
            Parsed::Complete(message) => {
                self.request = None;
                let bytes = if is_first_piece {
                    input.to_vec()
                } else {
                    std::mem::take(&mut self.pending)
                };
                decoded.push_message(id, bytes, message);
            }
        }
        Ok(())
    }

    fn eof(&mut self, decoded: &mut Decoded) -> Option<&'static str> {
        let id = self.request?.id;
        match &mut self.framing {
            Some(framing) if framing.ending == Ending::Close => framing.incoming.report(id, decoded),
            Some(_) => return None,
            None => {
                let message = self.parser.message_at_close(&self.pending)?;
                decoded.push_message(id, std::mem::take(&mut self.pending), message);
            }
        }
        self.request = None;
        None
    }

    /// Whether the method is safe, as RFC 9110, section 9.2.1, defines it.
    fn is_safe(&self, request: &[u8]) -> bool {
        let methods: [&[u8]; 3] = [b"GET ", b"HEAD ", b"OPTIONS "];
        methods.iter().any(|method| request.starts_with(method))
    }
}

/// The result of parsing the bytes received so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Parsed {
    /// More is needed.
    Partial,
    /// Head and body are here.
    Complete(Message),
    /// Not a response this client reads; the connection is of no further use.
    Refused(DecodeError),
}

/// How the end of a body is recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Length(usize),
    Chunked,
    /// The body ends when the connection closes.
    Close,
}

/// An incremental response parser; it parses nothing twice except an incomplete line.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Parser {
    /// What is known of the message, once its head is there.
    head: Option<(Message, Ending)>,
    /// The head, or the next chunk, begins here.
    offset: usize,
}

impl Parser {
    /// Continues parsing. `bytes` are all received since the request, of which at most `limit` may be needed; `is_head_request` says
    /// that a response to HEAD is awaited.
    pub(crate) fn read(&mut self, bytes: &[u8], is_head_request: bool, limit: usize) -> Parsed {
        let (mut message, ending) = match self.head {
            Some(head) => head,
            None => match self.read_head(bytes, is_head_request) {
                Ok(Some(head)) => head,
                Ok(None) if bytes.len() < limit => return Parsed::Partial,
                Ok(None) => return Parsed::Refused(DecodeError::TooLarge),
                Err(reason) => return Parsed::Refused(reason.into()),
            },
        };
        let end = match ending {
            Ending::Length(length) => Some(message.body_start.saturating_add(length)),
            Ending::Chunked => match self.read_chunks(bytes) {
                Ok(end) => end,
                Err(reason) => return Parsed::Refused(reason.into()),
            },
            Ending::Close => None,
        };
        if end.unwrap_or(bytes.len()) > limit {
            return Parsed::Refused(DecodeError::TooLarge);
        }
        match end {
            Some(end) if end <= bytes.len() => {
                message.end = end;
                // Nothing was asked for beyond this response, so what follows cannot be trusted to belong to the next request.
                message.keep_alive &= end == bytes.len();
                Parsed::Complete(message)
            }
            _ => Parsed::Partial,
        }
    }

    /// The length of a partial response, or 0 if its head has not said that. [`Self::read`] has held it to the limit.
    const fn announced_bytes(&self) -> usize {
        match self.head {
            Some((message, Ending::Length(length))) => message.body_start + length,
            _ => 0,
        }
    }

    /// Called when the connection closed after `bytes`: returns the message if the close ends it.
    pub(crate) fn message_at_close(&self, bytes: &[u8]) -> Option<Message> {
        let (mut message, ending) = self.head?;
        message.end = bytes.len();
        (ending == Ending::Close).then_some(message)
    }

    /// The first head that is not only informational.
    fn read_head(
        &mut self,
        bytes: &[u8],
        is_head_request: bool,
    ) -> Result<Option<(Message, Ending)>, &'static str> {
        loop {
            let mut headers = [const { MaybeUninit::uninit() }; MAX_HEADERS];
            let mut head = httparse::Response::new(&mut []);
            // What curl and browsers accept, too (RFC 9112, sections 4, 5.1 and 5.2).
            let mut config = httparse::ParserConfig::default();
            config
                .allow_obsolete_multiline_headers_in_responses(true)
                // Some web firewalls put a control byte into a cookie on purpose.
                .ignore_invalid_headers_in_responses(true)
                .allow_spaces_after_header_name_in_responses(true)
                .allow_multiple_spaces_in_response_status_delimiters(true);
            let rest = &bytes[self.offset..];
            let length = match config.parse_response_with_uninit_headers(&mut head, rest, &mut headers) {
                Ok(Status::Complete(length)) => length,
                Ok(Status::Partial) => return Ok(None),
                Err(httparse::Error::TooManyHeaders) => return Err("more than 128 headers"),
                Err(_) => return Err("not an HTTP/1.x response"),
            };
            let (message, ending) =
                interpret_head(&head, self.offset, self.offset + length, is_head_request)?;
            self.offset += length;
            // 101 is final: the connection no longer speaks HTTP (RFC 9110, section 15.2.2).
            let is_informational = matches!(message.status, 100 | 102..=199);
            if !is_informational {
                self.head = Some((message, ending));
                return Ok(self.head);
            }
        }
    }

    /// Where the last chunk and its trailers end, if they are here.
    fn read_chunks(&mut self, bytes: &[u8]) -> Result<Option<usize>, &'static str> {
        while let Some((data, next)) = chunk(bytes, self.offset)? {
            if data.is_empty() {
                return Ok(Some(next));
            }
            self.offset = next;
        }
        Ok(None)
    }
}

const MALFORMED_CHUNKS: &str = "the chunks of the body are malformed";

/// Parses the chunk at offset `at`; none if it is incomplete. Returns the range of its data and the offset after the
/// chunk. The last chunk has no data, and its offset is the end of the message.
pub(crate) fn chunk(bytes: &[u8], at: usize) -> Result<Option<(Range<usize>, usize)>, &'static str> {
    let rest = bytes.get(at..).unwrap_or_default();
    let (size_line_length, size) = match httparse::parse_chunk_size(rest) {
        Ok(Status::Complete(found)) => found,
        Ok(Status::Partial) => return Ok(None),
        Err(_) => return Err(MALFORMED_CHUNKS),
    };
    let start = at + size_line_length;
    if size == 0 {
        return Ok(end_of_trailers(bytes, start).map(|end| (start..start, end)));
    }
    let end = start.saturating_add(usize::try_from(size).unwrap_or(usize::MAX));
    match bytes.get(end..end.saturating_add(2)) {
        Some(b"\r\n") => Ok(Some((start..end, end + 2))),
        Some(_) => Err(MALFORMED_CHUNKS),
        None => Ok(None),
    }
}

/// The offset after the empty line that ends the trailers, which begin at `at`.
fn end_of_trailers(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        let length = bytes[at..].iter().position(|byte| *byte == b'\n')?;
        let line = &bytes[at..at + length];
        at += length + 1;
        if matches!(line, b"" | b"\r") {
            return Some(at);
        }
    }
}

/// What a head says of its message, which begins at `start` and has its body at `body`.
fn interpret_head(
    head: &httparse::Response<'_, '_>,
    start: usize,
    body: usize,
    is_head_request: bool,
) -> Result<(Message, Ending), &'static str> {
    let status = head.code.unwrap_or(0);
    let mut length = None;
    let mut transfer_coding = None;
    // `version` is the minor version: HTTP/1.1 keeps connections open by default, and HTTP/1.0 does not.
    let mut keep_alive = head.version == Some(1);
    let mut retry_after = None;
    let mut content_coding = Coding::Identity;
    let mut syntax = None;
    let mut may_be_utf8 = true;
    for header in head.headers.iter() {
        let (name, value) = (header.name, header.value);
        if name.eq_ignore_ascii_case("content-length") {
            // A list of equal numbers is one number (RFC 9110, section 8.6).
            for part in value.split(|byte| *byte == b',') {
                match parse_decimal(part.trim_ascii()) {
                    Some(value) if length.is_none_or(|before| before == value) => length = Some(value),
                    _ => return Err("Content-Length is not one number"),
                }
            }
        } else if name.eq_ignore_ascii_case("transfer-encoding") {
            // Only the last coding decides how the body ends.
            transfer_coding = value.rsplit(|byte| *byte == b',').next().map(<[u8]>::trim_ascii);
        } else if name.eq_ignore_ascii_case("connection") {
            for option in value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii) {
                if option.eq_ignore_ascii_case(b"close") {
                    keep_alive = false;
                } else if option.eq_ignore_ascii_case(b"keep-alive") && head.version == Some(0) {
                    keep_alive = true;
                }
            }
        } else if name.eq_ignore_ascii_case("content-encoding") {
            content_coding = content_coding.with_header(value);
        } else if name.eq_ignore_ascii_case("content-type") {
            syntax = StreamSyntax::of(value);
            may_be_utf8 &= super::allows_utf8(value);
        } else if name.eq_ignore_ascii_case("retry-after") {
            retry_after = parse_decimal(value).and_then(|seconds| u32::try_from(seconds).ok());
        }
    }

    let ending = match (transfer_coding, length) {
        _ if is_head_request || matches!(status, 100..=199 | 204 | 304) => Ending::Length(0),
        (Some(transfer_coding), _) if transfer_coding.eq_ignore_ascii_case(b"chunked") => Ending::Chunked,
        (None, Some(length)) => Ending::Length(length),
        _ => Ending::Close,
    };

    let message = Message {
        status,
        error: None,
        start,
        body_start: body,
        end: body,
        trailers_length: 0,
        chunked: ending == Ending::Chunked,
        encoded: content_coding != Coding::Identity || transfer_coding.is_some(),
        may_be_utf8,
        keep_alive: keep_alive && ending != Ending::Close && status != 101,
        retry_after,
        discarded_bytes: 0,
        syntax: if is_head_request { None } else { syntax },
        coding: content_coding,
        events: None,
    };
    Ok((message, ending))
}

fn parse_decimal(text: &[u8]) -> Option<usize> {
    if !text.iter().all(u8::is_ascii_digit) {
        return None;
    }
    std::str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests;
