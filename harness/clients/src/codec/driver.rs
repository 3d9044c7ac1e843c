//! The codec for a driver. The connection leads to the driver's host, and many operations can be in flight on it.
//!
//! A request is one line: a serial number, then a JSON object without its opening brace, such as `7
//! "op":"get","args":["k"]}`. The host replaces the serial number with the brace and an id. A response is the line
//! `SERIAL OUTCOME CODE JSON`, where `JSON` is the value or the error message.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use super::commands::{Arguments, Commands, ErrorReply, push_string};
use super::{Codec, DecodeError, Decoded, Event, Link};

const MALFORMED: &str = "the driver's output cannot be used";
/// Operations in flight on one connection.
const MAX_IN_FLIGHT: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct Driver {
    max_response_bytes: usize,
    /// What follows the arguments of each operation.
    request_suffix: String,
    /// The serial number of the latest operation.
    serial: u64,
    /// The id of each request in flight, by serial number. The id cannot be the key, because a retry has the same id.
    in_flight: BTreeMap<u64, u32>,
    /// The part of the next response line that has arrived.
    line: Vec<u8>,
    /// The reason given in the first `invalid` response on any connection.
    fatal_error: Arc<OnceLock<String>>,
}

impl Driver {
    /// `has_server` says whether the driver is a client of the link's server.
    pub(super) fn new(link: Link, has_server: bool, fatal_error: Arc<OnceLock<String>>) -> Self {
        let request_suffix = if has_server {
            format!(",\"address\":\"{}\"}}\n", link.server)
        } else {
            "}\n".to_owned()
        };
        Self {
            max_response_bytes: link.response_limit,
            request_suffix,
            fatal_error,
            ..Self::default()
        }
    }

    /// Reports the response in `self.line`, unless its request was cancelled. Returns none if the line is malformed.
    fn on_line(&mut self, decoded: &mut Decoded) -> Option<()> {
        let mut fields = str::from_utf8(&self.line).ok()?.trim_end().splitn(4, ' ');
        let serial: u64 = fields.next()?.parse().ok()?;
        let Some(id) = self.in_flight.remove(&serial) else {
            return Some(());
        };
        let outcome = fields.next()?;
        let code = fields.next()?;
        let json = fields.next()?;
        match outcome {
            "invalid" => {
                self.fatal_error
                    .get_or_init(|| serde_json::from_str(json).unwrap_or_default());
                decoded.push_event(id, Event::Invalid(MALFORMED.into()));
            }
            _ if json.len() > self.max_response_bytes => {
                decoded.push_event(id, Event::Invalid(DecodeError::TooLarge));
            }
            "ok" => decoded.push_response(id, json.as_bytes()),
            "fail" | "unknown" => {
                let message: String = serde_json::from_str(json).ok()?;
                let is_definite = outcome == "fail";
                ErrorReply::new(code, message, is_definite).report(id, decoded);
            }
            _ => return None,
        }
        Some(())
    }
}

fn push_list<T>(items: impl Iterator<Item = T>, push: impl Fn(T, &mut Vec<u8>), out: &mut Vec<u8>) {
    out.push(b'[');
    for (index, item) in items.enumerate() {
        if index > 0 {
            out.push(b',');
        }
        push(item, out);
    }
    out.push(b']');
}

fn push_arguments(arguments: Arguments<'_>, out: &mut Vec<u8>) {
    let push = |argument: Option<&[u8]>, out: &mut Vec<u8>| match argument {
        Some(text) => push_string(text, out),
        None => out.extend_from_slice(b"null"),
    };
    push_list(arguments, push, out);
}

impl Codec for Driver {
    fn capacity(&self) -> usize {
        MAX_IN_FLIGHT
    }

    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        let mut commands = Commands(request);
        let mut first_command = commands.next().ok_or("a request has no operation")?;
        self.serial += 1;
        self.in_flight.insert(self.serial, id);
        out.extend_from_slice(itoa::Buffer::new().format(self.serial).as_bytes());
        out.extend_from_slice(br#" "op":"#);
        // A single command is an operation with its arguments. Several commands are sent as one transaction.
        let is_only_command = commands.0.is_empty();
        if is_only_command {
            let operation = first_command.next().flatten().unwrap_or_default();
            push_string(operation, out);
            out.extend_from_slice(br#","args":"#);
            push_arguments(first_command, out);
        } else {
            out.extend_from_slice(br#""transaction","args":"#);
            push_list(Commands(request), push_arguments, out);
        }
        out.extend_from_slice(self.request_suffix.as_bytes());
        Ok(())
    }

    /// `self.line` needs no size check here, because the host limits the length of a line.
    fn decode(&mut self, input: &[u8], decoded: &mut Decoded, _: &mut Vec<u8>) -> Result<(), DecodeError> {
        for part in input.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(part);
            if part.ends_with(b"\n") {
                self.on_line(decoded).ok_or(MALFORMED)?;
                self.line.clear();
            }
        }
        Ok(())
    }

    fn cancel(&mut self, id: u32, _: &mut Vec<u8>) -> bool {
        self.in_flight
            .extract_if(.., |_, request_id| *request_id == id)
            .next()
            .is_some()
    }
}
