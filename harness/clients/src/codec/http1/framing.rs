//! Takes the framing off a body piece by piece, for responses that cannot be buffered until they end: streams and large ones.

use httparse::Status;

use super::{Ending, MALFORMED_CHUNKS};
use crate::codec::DecodeError;
use crate::codec::body::Incoming;

/// The longest line of a chunk's size or of a trailer.
const MAX_LINE_BYTES: usize = 64 << 10;

/// What comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// So many bytes of the body or chunk.
    Data(usize),
    /// The line that gives the size of a chunk.
    ChunkSize,
    /// The line break after a chunk's data.
    ChunkEnd,
    /// A trailer, or the empty line that ends the message.
    Trailer,
    Done,
}

#[derive(Debug)]
pub(super) struct Framing {
    pub(super) ending: Ending,
    state: State,
    /// The part of the current line that has arrived.
    line: Vec<u8>,
    pub(super) incoming: Incoming,
}

impl Framing {
    pub(super) const fn new(ending: Ending, incoming: Incoming) -> Self {
        let state = match ending {
            Ending::Length(0) => State::Done,
            Ending::Length(length) => State::Data(length),
            Ending::Chunked => State::ChunkSize,
            Ending::Close => State::Data(usize::MAX),
        };
        Self {
            ending,
            state,
            line: Vec::new(),
            incoming,
        }
    }

    /// Returns whether the response is over.
    pub(super) fn read(&mut self, mut input: &[u8], now: u64) -> Result<bool, DecodeError> {
        while !input.is_empty() && self.state != State::Done {
            let used = match self.state {
                State::Data(remaining) => self.read_data(input, remaining, now)?,
                _ => self.read_line(input)?,
            };
            input = &input[used..];
        }

        let is_over = self.state == State::Done || self.incoming.has_reached_end();
        if is_over {
            // The connection can be reused only if the body was read to its end and no bytes follow it.
            self.incoming.message.keep_alive &= self.state == State::Done && input.is_empty();
        }
        Ok(is_over)
    }

    /// Returns how many bytes of `input` it used.
    fn read_data(&mut self, input: &[u8], remaining: usize, now: u64) -> Result<usize, DecodeError> {
        let used = remaining.min(input.len());
        self.incoming.push(&input[..used], now)?;
        self.state = match (remaining - used, self.ending) {
            (0, Ending::Chunked) => State::ChunkEnd,
            (0, _) => State::Done,
            (remaining, _) => State::Data(remaining),
        };
        Ok(used)
    }

    /// Reads up to the next line break. Returns how many bytes of `input` it used.
    fn read_line(&mut self, input: &[u8]) -> Result<usize, &'static str> {
        let end = memchr::memchr(b'\n', input);
        let used = end.map_or(input.len(), |at| at + 1);
        self.line.extend_from_slice(&input[..used]);
        if end.is_none() {
            return if self.line.len() > MAX_LINE_BYTES {
                Err(MALFORMED_CHUNKS)
            } else {
                Ok(used)
            };
        }

        self.state = match (self.state, &self.line[..]) {
            (State::ChunkSize, line) => match httparse::parse_chunk_size(line) {
                Ok(Status::Complete((_, 0))) => State::Trailer,
                Ok(Status::Complete((_, size))) => State::Data(size as usize),
                _ => return Err(MALFORMED_CHUNKS),
            },
            (State::ChunkEnd, b"\r\n") => State::ChunkSize,
            (State::Trailer, b"\r\n" | b"\n") => State::Done,
            (State::Trailer, _) => State::Trailer,
            _ => return Err(MALFORMED_CHUNKS),
        };
        self.line.clear();
        Ok(used)
    }
}

#[cfg(test)]
mod tests {
    use crate::{BodyError, CodecFactory, Decoded, Event, Link, Response};

    /// The response after `wire` has arrived in pieces of `size`.
    fn receive(wire: &[u8], size: usize) -> Option<Response> {
        let link = Link {
            server: ([127, 0, 0, 1], 1).into(),
            is_secure: false,
            response_limit: 200,
        };
        let mut codec = CodecFactory::http1().open(link, &mut Vec::new());
        codec.encode(0, b"GET /", &mut Vec::new()).unwrap();

        let mut decoded = Decoded::default();
        for piece in wire.chunks(size) {
            codec.decode(piece, &mut decoded, &mut Vec::new()).unwrap();
        }
        codec.eof(&mut decoded);
        match decoded.events.pop()? {
            (_, Event::Response(message), bytes) => Some(Response::new(bytes, &message)),
            _ => None,
        }
    }

    #[test]
    fn a_body_is_complete_only_with_its_last_byte() {
        let large = "x".repeat(256);
        let chunked = "Transfer-Encoding: chunked\r\n\r\n";
        for (rest, expected) in [
            (
                format!("Content-Length: 256\r\n\r\n{large}"),
                Err(BodyError::Discarded(256)),
            ),
            (
                format!("{chunked}100\r\n{large}\r\n1;a=b\r\nx\r\n0\r\nA: b\r\n\r\n"),
                Err(BodyError::Discarded(257)),
            ),
            (
                format!("Content-Type: text/event-stream\r\n{chunked}3\r\ndat\r\n5\r\na:1\n\n\r\n0\r\n\r\n"),
                Ok(&b"data:1\n\n"[..]),
            ),
        ] {
            let wire = format!("HTTP/1.1 200 OK\r\n{rest}").into_bytes();
            for size in 1..=wire.len() {
                assert_eq!(receive(&wire, size).unwrap().body(), expected);
                assert_eq!(receive(&wire[..size - 1], 7), None);
            }
        }
    }
}
