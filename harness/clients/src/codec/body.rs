//! Collects an HTTP response whose head has arrived. A body above the limit is counted and discarded.

use super::decompressor::{Coding, Decompressor};
use super::events::{Scanner, StreamEnd};
use super::{DecodeError, Decoded, Message};

/// A response that is still arriving.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    /// The head, and the body without the chunk framing.
    pub(super) bytes: Vec<u8>,
    pub(super) message: Message,
    /// The most bytes of the response to keep.
    limit: usize,
    /// Counts and times events, if the body is a stream of them.
    pub(super) scanner: Option<Box<Scanner>>,
    /// For a compressed stream, from its first byte on. The stream is kept decompressed.
    decompressor: Option<Box<Decompressor>>,
}

impl Incoming {
    /// `message` describes `head`.
    pub(super) fn new(head: Vec<u8>, mut message: Message, limit: usize, end: StreamEnd) -> Self {
        let syntax = message.scanned_syntax(&end);
        if syntax.is_some() && message.coding != Coding::Identity {
            // A stream is stored decompressed, so readers of the response must not decompress it again.
            message.encoded = false;
        }
        Self {
            bytes: head,
            message,
            limit,
            scanner: syntax.map(|syntax| Box::new(Scanner::new(syntax, end))),
            decompressor: None,
        }
    }

    /// Adds a part of the body. Fails if a single event exceeds the limit, or a stream cannot be decompressed.
    pub(super) fn push(&mut self, data: &[u8], now: u64) -> Result<(), DecodeError> {
        if self.scanner.is_some()
            && self.decompressor.is_none()
            && let Some(first) = data.first()
        {
            self.decompressor = Decompressor::new(self.message.coding, *first).map(Box::new);
        }

        match &mut self.decompressor {
            Some(decompressor) => {
                let decompressed = decompressor.push(data)?;
                self.collect(&decompressed, now)
            }
            None => self.collect(data, now),
        }
    }

    fn collect(&mut self, mut data: &[u8], now: u64) -> Result<(), DecodeError> {
        if let Some(scanner) = &mut self.scanner {
            // Bytes after the last event that the client wants are left out.
            let wanted_length = scanner.scan(data, now);
            data = &data[..wanted_length];
            if scanner.pending.len() > self.limit {
                return Err(DecodeError::TooLarge);
            }
        }

        if self.message.discarded_bytes == 0 && self.bytes.len() + data.len() <= self.limit {
            self.bytes.extend_from_slice(data);
        } else {
            // The body is too large, so only the head is kept.
            let kept_body_length = self.bytes.len() - self.message.body_start;
            self.message.discarded_bytes += kept_body_length + data.len();
            self.bytes.truncate(self.message.body_start);
            self.bytes.shrink_to_fit();
        }
        Ok(())
    }

    /// Whether the client has all the events that it wants.
    pub(super) fn has_reached_end(&self) -> bool {
        self.scanner
            .as_ref()
            .is_some_and(|scanner| scanner.events.has_reached_end)
    }

    /// Describes the bytes collected so far as a complete response.
    fn finish(&self) -> Message {
        Message {
            end: self.bytes.len(),
            events: self.scanner.as_ref().map(|scanner| scanner.events_at_end()),
            ..self.message
        }
    }

    /// Reports the bytes collected so far as the response to request `id`.
    pub(super) fn report(&mut self, id: u32, decoded: &mut Decoded) {
        let message = self.finish();
        decoded.push_message(id, std::mem::take(&mut self.bytes), message);
    }

    /// What has arrived of a response that the client no longer waits for.
    pub(super) fn abandon(mut self, now: u64) -> (Message, Vec<u8>) {
        if let Some(scanner) = &mut self.scanner {
            scanner.stop_waiting(now);
            // The unfinished line is no event.
            scanner.pending.clear();
        }
        (self.finish(), self.bytes)
    }
}
