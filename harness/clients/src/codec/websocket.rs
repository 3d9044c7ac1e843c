//! WebSocket (RFC 6455) from the `tungstenite` crate, over buffers in place of a socket.

pub(crate) mod request;

use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;

use bytes::Bytes;
use tungstenite::handshake::client::generate_key;
use tungstenite::handshake::derive_accept_key;
use tungstenite::protocol::frame::coding::CloseCode;
use tungstenite::protocol::{CloseFrame, Role, WebSocketConfig, WebSocketContext};
use tungstenite::{Error, Message as Frame, Utf8Bytes};

use self::request::{MessageRules, SWITCHED, Verb};
use super::http1::{Parsed, Parser};
use super::{Codec, DecodeError, Decoded, Message};

/// The id under which a message from the server is reported. Only the script knows whether it is a response.
pub(crate) const INCOMING_ID: u32 = u32::MAX - 1;
/// Every connection has a buffer of this size, which grows for a larger message.
const READ_BUFFER_BYTES: usize = 1_024;

#[derive(Debug)]
enum State {
    /// Before the response to the handshake, which must have `accept`.
    Opening {
        accept: String,
        received: Vec<u8>,
        parser: Parser,
    },
    Open(Box<WebSocketContext>),
    Closed,
}

/// One connection, from its handshake on, with one request at a time.
#[derive(Debug)]
pub(crate) struct Framer {
    state: State,
    rules: Arc<MessageRules>,
    /// The most bytes of one message.
    limit: usize,
    /// The latest request.
    request: (u32, Verb),
    /// How many pings it has sent. Each carries its number, because a server may send pongs unasked.
    pings: u32,
}

impl Framer {
    pub(crate) const fn new(rules: Arc<MessageRules>, limit: usize) -> Self {
        Self {
            state: State::Closed,
            rules,
            limit,
            request: (0, Verb::Open),
            pings: 0,
        }
    }

    /// Appends the handshake. `request` is an HTTP request without its method.
    fn begin(&mut self, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        let head = request.strip_suffix(b"\r\n").ok_or("a handshake has no body")?;
        let key = generate_key();
        let upgrade =
            "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ";
        out.extend([b"GET", head, upgrade.as_bytes(), key.as_bytes(), b"\r\n\r\n"].concat());
        self.state = State::Opening {
            accept: derive_accept_key(key.as_bytes()),
            received: Vec::new(),
            parser: Parser::default(),
        };
        Ok(())
    }

    /// Reads the response to the handshake. Returns what came after it.
    fn read_handshake(&mut self, input: &[u8], decoded: &mut Decoded) -> Result<Vec<u8>, DecodeError> {
        let State::Opening {
            accept,
            received,
            parser,
        } = &mut self.state
        else {
            return Ok(Vec::new());
        };
        received.extend_from_slice(input);
        let message = match parser.read(received, false, self.limit) {
            Parsed::Partial => return Ok(Vec::new()),
            Parsed::Refused(reason) => return Err(reason),
            Parsed::Complete(message) => message,
        };
        let keep_alive = message.status == SWITCHED;
        if keep_alive && memchr::memmem::find(&received[..message.body_start], accept.as_bytes()).is_none() {
            return Err("the server's `Sec-WebSocket-Accept` does not fit the key".into());
        }
        decoded.push_message(
            self.request.0,
            received[..message.end].to_vec(),
            Message {
                keep_alive,
                ..message
            },
        );
        let rest = received.split_off(message.end);
        self.state = if keep_alive {
            let config = WebSocketConfig::default()
                .read_buffer_size(READ_BUFFER_BYTES)
                .write_buffer_size(0)
                .max_message_size(Some(self.limit))
                .max_frame_size(Some(self.limit));
            State::Open(Box::new(WebSocketContext::new(Role::Client, Some(config))))
        } else {
            State::Closed
        };
        Ok(rest)
    }

    fn read_frames(&mut self, input: &[u8], decoded: &mut Decoded, out: &mut Vec<u8>) -> Result<(), Error> {
        let buffers = &mut Buffers { input, out };
        let (id, verb) = self.request;
        while let State::Open(context) = &mut self.state {
            // Reading also answers pings.
            match context.read(buffers)? {
                frame @ (Frame::Text(_) | Frame::Binary(_)) => {
                    let (is_text, bytes) = (frame.is_text(), frame.into_data());
                    match (self.rules.answers.iter()).find(|(asked, _)| asked.as_bytes() == bytes) {
                        Some((_, answer)) if is_text => context.write(buffers, Frame::text(answer))?,
                        Some((_, answer)) => context.write(buffers, Frame::binary(answer.clone()))?,
                        None => push(decoded, INCOMING_ID, SWITCHED, &bytes),
                    }
                }
                Frame::Pong(number) if !verb.waits() && *number == self.pings.to_be_bytes() => {
                    push(decoded, id, SWITCHED, &[]);
                }
                Frame::Close(frame) => {
                    let (code, reason) = frame.map_or((CloseCode::Status, Utf8Bytes::default()), |frame| {
                        (frame.code, frame.reason)
                    });
                    if verb == Verb::Close {
                        push(decoded, id, SWITCHED, reason.as_bytes());
                    } else {
                        push(decoded, INCOMING_ID, code.into(), reason.as_bytes());
                    }
                    context.flush(buffers)?;
                    self.state = State::Closed;
                }
                Frame::Ping(_) | Frame::Pong(_) | Frame::Frame(_) => {}
            }
        }
        Ok(())
    }
}

/// Where a response of this `status` is, whose body has the `length` bytes of a message.
pub(crate) fn message(status: u16, length: usize) -> Message {
    Message {
        status,
        end: length,
        keep_alive: status == SWITCHED,
        ..Message::default()
    }
}

fn push(decoded: &mut Decoded, id: u32, status: u16, body: &[u8]) {
    decoded.push_message(id, body.to_vec(), message(status, body.len()));
}

impl Codec for Framer {
    fn capacity(&self) -> usize {
        usize::from(!matches!(self.state, State::Closed))
    }

    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        const CLOSED: &str = "the WebSocket is not open";
        let (verb, body) = Verb::of(request).ok_or("a WebSocket carries no HTTP request")?;
        self.request = (id, verb);
        if verb == Verb::Open {
            return self.begin(body, out);
        }
        let State::Open(context) = &mut self.state else {
            return Err(CLOSED);
        };
        let buffers = &mut Buffers { input: &[], out };
        let mut write = |frame| context.write(buffers, frame).map_err(|_| CLOSED);
        if let Verb::Send { is_binary, .. } = verb {
            let bytes = Bytes::copy_from_slice(body);
            let text = (!is_binary).then(|| Utf8Bytes::try_from(bytes.clone()).ok());
            write(text.flatten().map_or(Frame::Binary(bytes), Frame::Text))?;
        }
        if verb == Verb::Close {
            write(Frame::Close(Some(CloseFrame {
                code: CloseCode::Normal,
                reason: Utf8Bytes::default(),
            })))?;
        } else if !verb.waits() {
            self.pings = self.pings.wrapping_add(1);
            write(Frame::Ping(Bytes::copy_from_slice(&self.pings.to_be_bytes())))?;
        }
        Ok(())
    }

    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, out: &mut Vec<u8>) -> Result<(), DecodeError> {
        let result = if matches!(self.state, State::Opening { .. }) {
            let rest = self.read_handshake(input, decoded)?;
            self.read_frames(&rest, decoded, out)
        } else {
            self.read_frames(input, decoded, out)
        };
        match result {
            // The buffers fail only when the input is used up.
            Ok(()) | Err(Error::Io(_)) => Ok(()),
            Err(Error::Capacity(_)) => Err(DecodeError::TooLarge),
            Err(Error::Utf8(_)) => Err("a text message of the server is not UTF-8".into()),
            Err(_) => Err("the server violates the WebSocket protocol".into()),
        }
    }

    fn eof(&mut self, decoded: &mut Decoded) -> Option<&'static str> {
        let (id, verb) = self.request;
        match std::mem::replace(&mut self.state, State::Closed) {
            State::Opening { received, parser, .. } => {
                let message = parser.message_at_close(&received)?;
                decoded.push_message(id, received, message);
            }
            // Many servers answer a close by closing the connection.
            State::Open(_) if verb == Verb::Close => push(decoded, id, SWITCHED, &[]),
            State::Open(_) | State::Closed => {}
        }
        None
    }
}

/// What `tungstenite` reads and writes in place of a socket.
struct Buffers<'a> {
    input: &'a [u8],
    out: &'a mut Vec<u8>,
}

impl Read for Buffers<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.input.is_empty() {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.input.read(into)
    }
}

impl Write for Buffers<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Event;

    /// The id, status and body of each response that `input` gives, if it follows the handshake and `request` in pieces of `size`.
    fn responses(
        request: &str,
        input: &[u8],
        size: usize,
    ) -> Result<(Vec<(u32, u16, String)>, Vec<u8>), DecodeError> {
        let rules = MessageRules {
            answers: vec![("2".to_owned(), "3".to_owned())],
            ..MessageRules::default()
        };
        let mut framer = Framer::new(Arc::new(rules), 200);
        let (mut decoded, mut out) = (Decoded::default(), Vec::new());
        framer.encode(1, b"WS / HTTP/1.1\r\n\r\n", &mut out).unwrap();
        let State::Opening { accept, .. } = &framer.state else {
            panic!()
        };
        // The first frame begins in the piece that ends the handshake.
        let head = format!("HTTP/1.1 101 OK\r\nSec-WebSocket-Accept: {accept}\r\n\r\n");
        for piece in [head.as_bytes(), &input[..1]].concat().chunks(size) {
            framer.decode(piece, &mut decoded, &mut out)?;
        }
        framer
            .encode(2, format!("{request}\r\n\r\n").as_bytes(), &mut out)
            .unwrap();
        out.clear();
        for piece in input[1..].chunks(size) {
            framer.decode(piece, &mut decoded, &mut out)?;
        }
        let show = |(id, event, bytes): &(u32, Event, Vec<u8>)| {
            let Event::Response(message) = event else { panic!() };
            let body = &bytes[message.body_start..message.end];
            (*id, message.status, String::from_utf8(body.into()).unwrap())
        };
        Ok((decoded.events[1..].iter().map(show).collect(), out))
    }

    #[test]
    fn frames_give_the_same_responses_however_they_are_cut() {
        // Two fragments around a ping, a heartbeat, a pong of the server's own, our pong, and a close.
        let input = b"\x01\x01a\x89\x00\x80\x01b\x81\x012\x8a\x00\x8a\x04\0\0\0\x01\x88\x04\x03\xf0no";
        for size in 1..200 {
            let (found, answers) = responses("PING", input, size).unwrap();
            let expected = [(INCOMING_ID, 101, "ab"), (2, 101, ""), (INCOMING_ID, 1008, "no")];
            assert_eq!(
                found,
                expected.map(|(id, status, body)| (id, status, body.to_owned()))
            );
            // The opcodes of the pong, the heartbeat's answer and the close. Each frame has a mask of four bytes.
            assert_eq!([answers[0], answers[6], answers[13]], [0x8a, 0x81, 0x88]);
        }
    }

    #[test]
    fn a_binary_heartbeat_gets_a_binary_answer() {
        let (found, answer) = responses("WAIT", b"\x82\x012", 9).unwrap();
        assert_eq!((found.len(), answer[0]), (0, 0x82));
    }

    #[test]
    fn what_breaks_the_protocol_is_no_response() {
        assert_eq!(
            responses("WAIT", b"\x81\x7e\x01\x00", 9),
            Err(DecodeError::TooLarge)
        );
        for input in [&b"\x81\x01\xff"[..], b"\xc1\x00", b"\x80\x00"] {
            assert!(matches!(
                responses("WAIT", input, 9),
                Err(DecodeError::Malformed(_))
            ));
        }
        let mut framer = Framer::new(Arc::default(), 200);
        framer
            .encode(1, b"WS / HTTP/1.1\r\n\r\n", &mut Vec::new())
            .unwrap();
        let unproven = framer.decode(
            b"HTTP/1.1 101 OK\r\n\r\n",
            &mut Decoded::default(),
            &mut Vec::new(),
        );
        assert!(unproven.is_err());
    }
}
