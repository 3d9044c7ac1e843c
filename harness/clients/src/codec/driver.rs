//! The codec for a *driver*: an external program that performs operations on behalf of Tally. The connection leads to
//! the process that hosts the driver, and many operations can be in flight on it.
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
const CAPACITY: usize = 1_024;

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
        let Some(id) = self.in_flight.remove(&fields.next()?.parse().ok()?) else {
            return Some(());
        };
        match (fields.next()?, fields.next()?, fields.next()?) {
            ("invalid", _, why) => {
                self.fatal_error
                    .get_or_init(|| serde_json::from_str(why).unwrap_or_default());
                decoded.event(id, Event::Invalid(MALFORMED.into()));
            }
            (.., json) if json.len() > self.max_response_bytes => {
                decoded.event(id, Event::Invalid(DecodeError::TooLarge));
            }
            ("ok", _, value) => decoded.response(id, value.as_bytes()),
            (outcome @ ("fail" | "unknown"), code, message) => {
                ErrorReply::new(
                    code,
                    serde_json::from_str::<String>(message).ok()?,
                    outcome == "fail",
                )
                .report(id, decoded);
            }
            _ => return None,
        }
        Some(())
    }
}

fn push_list<T>(items: impl Iterator<Item = T>, push: impl Fn(T, &mut Vec<u8>), out: &mut Vec<u8>) {
    out.push(b'[');
    for (index, item) in items.enumerate() {
        out.extend((index > 0).then_some(b','));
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
        CAPACITY
    }

    fn encode(&mut self, id: u32, request: &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
        let mut commands = Commands(request);
        let mut first = commands.next().ok_or("a request has no operation")?;
        self.serial += 1;
        self.in_flight.insert(self.serial, id);
        out.extend_from_slice(itoa::Buffer::new().format(self.serial).as_bytes());
        out.extend_from_slice(br#" "op":"#);
        // A single command is an operation with its arguments. Several commands are sent as one transaction.
        if commands.0.is_empty() {
            push_string(first.next().flatten().unwrap_or_default(), out);
            out.extend_from_slice(br#","args":"#);
            push_arguments(first, out);
        } else {
            out.extend_from_slice(br#""transaction","args":"#);
            push_list(Commands(request), push_arguments, out);
        }
        out.extend_from_slice(self.request_suffix.as_bytes());
        Ok(())
    }

    /// The host limits the length of a line.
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
