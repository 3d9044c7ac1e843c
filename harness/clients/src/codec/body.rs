//! Collects an HTTP response whose head has arrived. A body above the limit is counted and discarded.

use super::events::{Scanner, StreamEnd};
use super::{DecodeError, Message};

#[derive(Debug, Default)]
pub(super) struct Incoming {
    /// The head, and the body without its chunks.
    pub(super) bytes: Vec<u8>,
    pub(super) message: Message,
    limit: usize,
    scanner: Option<Box<Scanner>>,
}

impl Incoming {
    /// `message` describes `head`.
    pub(super) fn new(head: Vec<u8>, message: Message, limit: usize, end: StreamEnd) -> Self {
        Self {
            bytes: head,
            message,
            limit,
            scanner: message.is_event_stream.then(|| Box::new(Scanner::new(end))),
        }
    }

    /// Adds a part of the body. Fails if a single event exceeds the limit.
    pub(super) fn push(&mut self, mut data: &[u8], now: u64) -> Result<(), DecodeError> {
        if let Some(scanner) = &mut self.scanner {
            data = &data[..scanner.scan(data, now)];
            if scanner.pending.len() > self.limit {
                return Err(DecodeError::TooLarge);
            }
        }

        if self.message.discarded == 0 && self.bytes.len() + data.len() <= self.limit {
            self.bytes.extend_from_slice(data);
        } else {
            self.message.discarded += self.bytes.len() - self.message.body + data.len();
            self.bytes.truncate(self.message.body);
        }
        Ok(())
    }

    /// Whether the client has all the events that it wants.
    pub(super) fn has_reached_end(&self) -> bool {
        self.scanner
            .as_ref()
            .is_some_and(|scanner| scanner.events.has_reached_end)
    }

    /// The response, ending here.
    pub(super) fn finish(&self) -> Message {
        Message {
            end: self.bytes.len(),
            events: self.scanner.as_ref().map(|scanner| scanner.events),
            ..self.message
        }
    }

    /// What has arrived of a response that the client no longer waits for.
    pub(super) fn abandon(mut self, now: u64) -> (Message, Vec<u8>) {
        if let Some(scanner) = &mut self.scanner {
            scanner.stop_waiting(now);
        }
        (self.finish(), self.bytes)
    }
}
