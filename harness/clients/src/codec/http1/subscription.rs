//! Reads an endless stream of server-sent events, for a caller that has its own connection.

use std::io::{self, ErrorKind, Read};

use super::framing::Framing;
use super::{Message, Parser};
use crate::codec::DecodeError;
use crate::codec::body::Incoming;
use crate::codec::events::{StreamEnd, StreamSyntax};

const MAX_HEAD_BYTES: usize = 64 << 10;
const MAX_EVENT_BYTES: usize = 64 << 20;
const READ_BYTES: usize = 256 << 10;

/// The response to a request for events. It keeps none that it has returned.
#[derive(Debug)]
pub struct Subscription<R> {
    connection: R,
    framing: Framing,
    buffer: Vec<u8>,
    /// The start of the body, if it came with the head.
    unread: Vec<u8>,
    has_ended: bool,
}

fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.into())
}

impl<R: Read> Subscription<R> {
    /// Reads the head of the response.
    ///
    /// # Errors
    /// If reading fails, or the response is no stream of events.
    pub fn open(mut connection: R) -> io::Result<Self> {
        let (mut parser, mut head, mut buffer) = (Parser::default(), Vec::new(), vec![0; READ_BYTES]);
        let (message, ending) = loop {
            let count = connection.read(&mut buffer)?;
            head.extend_from_slice(&buffer[..count]);
            match parser.read_head(&head, false).map_err(invalid)? {
                Some(parsed) => break parsed,
                None if count == 0 || head.len() > MAX_HEAD_BYTES => {
                    return Err(invalid("the response has no head"));
                }
                None => {}
            }
        };
        let Message { status, syntax, .. } = message;
        if (status, syntax) != (200, Some(StreamSyntax::ServerSentEvents)) {
            return Err(invalid(format!(
                "the response is no stream of events, and has the status {status}"
            )));
        }

        let unread = head.split_off(message.body_start);
        let mut incoming = Incoming::new(head, message, MAX_EVENT_BYTES, StreamEnd::default());
        let scanner = incoming.scanner.as_mut();
        scanner
            .ok_or_else(|| invalid("the stream cannot be decompressed"))?
            .completed = Some(Vec::new());
        Ok(Self {
            connection,
            framing: Framing::new(ending, incoming),
            buffer,
            unread,
            has_ended: false,
        })
    }

    /// Reads once, and returns the data of each event that is now complete. None if the stream has ended.
    ///
    /// # Errors
    /// If reading fails, the chunks are malformed, or an event is longer than 64 MiB.
    pub fn read(&mut self) -> io::Result<Option<Vec<Vec<u8>>>> {
        let unread = std::mem::take(&mut self.unread);
        let input = if unread.is_empty() && !self.has_ended {
            let count = self.connection.read(&mut self.buffer)?;
            &self.buffer[..count]
        } else {
            &unread[..]
        };
        if input.is_empty() {
            return Ok(None);
        }

        // The caller times the events.
        self.has_ended = self.framing.read(input, 0).map_err(|error| match error {
            DecodeError::TooLarge => invalid("an event is too long"),
            DecodeError::Malformed(why) => invalid(why),
        })?;
        let incoming = &mut self.framing.incoming;
        incoming.bytes.truncate(incoming.message.body_start);
        let completed = incoming
            .scanner
            .as_mut()
            .and_then(|scanner| scanner.completed.as_mut());
        Ok(completed.map(std::mem::take))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n";
    const TEXT: &str = ": hello\n\ndata: {\"id\":1}\n\nevent: answer\nid: 7\ndata:{\"id\":2}\ndata\ndata: more\r\n\r\n:\ndata: cut";

    /// The events of a response that arrives in pieces of this `size`.
    fn events(wire: &str, size: usize) -> io::Result<Vec<String>> {
        let pieces = wire.as_bytes().chunks(size);
        let connection = pieces.fold(Box::new(io::empty()) as Box<dyn Read>, |before, piece| {
            Box::new(before.chain(piece))
        });
        let (mut subscription, mut events) = (Subscription::open(connection)?, Vec::new());
        while let Some(batch) = subscription.read()? {
            events.extend(batch.into_iter().map(|data| String::from_utf8(data).unwrap()));
        }
        Ok(events)
    }

    #[test]
    fn the_data_of_complete_events_does_not_depend_on_chunks_or_reads() {
        let chunked = |size| {
            let chunks = TEXT
                .as_bytes()
                .chunks(size)
                .map(|chunk| format!("{:x}\r\n{}\r\n", chunk.len(), str::from_utf8(chunk).unwrap()));
            format!(
                "{HEAD}Transfer-Encoding: chunked\r\n\r\n{}0\r\n\r\n",
                chunks.collect::<String>()
            )
        };
        for wire in [format!("{HEAD}\r\n{TEXT}"), chunked(1), chunked(7), chunked(999)] {
            for size in [1, 2, 5, 64, 999] {
                assert_eq!(
                    events(&wire, size).unwrap(),
                    ["{\"id\":1}", "{\"id\":2}\n\nmore"],
                    "{size} {wire}"
                );
            }
        }
    }

    #[test]
    fn other_responses_and_malformed_chunks_are_errors() {
        let malformed = format!("{HEAD}Transfer-Encoding: chunked\r\n\r\nno size\r\n");
        for wire in [
            "",
            "HTTP/1.1 200 OK\r\n\r\ndata: 1\n\n",
            &HEAD.replace("200", "404"),
            &malformed,
        ] {
            assert!(events(&format!("{wire}\r\n"), 99).is_err(), "{wire}");
        }
    }
}
