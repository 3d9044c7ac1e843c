//! A protocol for tests, and the model of a new one: a request is a line, and so is its response, which begins with `+` for
//! success, `-` for a refusal or `?` if the server does not know.

use std::collections::VecDeque;

use tally_clients::{Codec, CodecFactory, Decoded, TOO_LARGE};
use tally_config::Connection;
use tally_request::{BoundRequest, ParseError, Request, Scheme, Values};

use super::Protocol;

#[derive(Debug)]
pub(super) struct Line;

impl Protocol for Line {
    fn schemes(&self) -> &'static [Scheme] {
        &[Scheme {
            name: "line",
            port: 7,
            is_secure: false,
            parse: Request::command,
        }]
    }

    fn codec(&self, _: &Connection) -> CodecFactory {
        CodecFactory::new(None, |link| LineCodec {
            limit: link.response_limit,
            ..LineCodec::default()
        })
    }

    fn probe(&self) -> Result<Request, ParseError> {
        Request::command("PING")
    }

    fn write(&self, request: &BoundRequest, values: &Values<'_>, out: &mut Vec<u8>) {
        out.extend_from_slice(request.body_text(values).as_bytes());
    }
}

/// Pipelines up to four requests.
#[derive(Debug, Default)]
struct LineCodec {
    limit: usize,
    in_flight: VecDeque<u32>,
    received: Vec<u8>,
}

impl Codec for LineCodec {
    fn capacity(&self) -> usize {
        4
    }

    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        if request.contains(&b'\n') {
            return Err("a request has a line break");
        }
        self.in_flight.push_back(id);
        out.extend(request.iter().chain(b"\n"));
        Ok(())
    }

    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, _: &mut Vec<u8>) -> Result<(), &'static str> {
        self.received.extend_from_slice(input);
        while let Some(end) = self.received.iter().position(|byte| *byte == b'\n') {
            let status = match self.received[0] {
                b'+' => 200,
                b'-' => 400,
                b'?' => 500,
                _ => return Err("a response begins with none of `+`, `-` and `?`"),
            };
            let id = self
                .in_flight
                .pop_front()
                .ok_or("a response came without a request")?;
            decoded.response(id, status, &self.received[1..end]);
            self.received.drain(..=end);
        }
        if self.received.len() > self.limit {
            Err(TOO_LARGE)
        } else {
            Ok(())
        }
    }
}
