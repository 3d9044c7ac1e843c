//! What a virtual user has of its WebSocket. The codec describes the [requests](crate::codec::websocket::request) that use it.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::codec::websocket::request::MessageRules;
use crate::connection::Connection;

/// How many messages wait for a `WAIT`. Beyond this, or [`MAX_UNCLAIMED_BYTES`], the oldest goes.
const MAX_UNCLAIMED: usize = 1_024;
const MAX_UNCLAIMED_BYTES: usize = 4 << 20;
/// The most ids that are noted between two requests.
const MAX_HEARD: usize = 1 << 16;

/// A connection between two runs of the engine. It says goodbye when it is dropped.
#[derive(Debug)]
pub(crate) struct Parked(pub(crate) Connection);

impl Drop for Parked {
    fn drop(&mut self) {
        self.0.say_goodbye();
    }
}

/// What a user has of its WebSocket. A clone has none: it is a snapshot of the user's values, and cannot share a connection.
#[derive(Debug, Default)]
pub struct WebSocket {
    /// The rules for the next connection that is opened.
    pub rules: Arc<MessageRules>,
    /// Whether a message that no request awaits is kept for a later `WAIT`.
    pub keeps_messages: bool,
    /// The number of each id that has arrived, and when.
    pub(crate) heard: Vec<(u32, u64)>,
    /// The token of its connection in the engine's pool.
    pub(crate) token: Option<u64>,
    pub(crate) parked: Option<Box<Parked>>,
    /// Whether the engine is to close it.
    pub(crate) is_abandoned: bool,
    /// The code and the reason with which the server has closed it.
    pub(crate) closed_with: Option<(u16, Vec<u8>)>,
    /// The messages that nothing has awaited, each with its time of arrival.
    pub(crate) unclaimed: VecDeque<(u64, Vec<u8>)>,
    unclaimed_bytes: usize,
}

impl Clone for WebSocket {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl WebSocket {
    /// Whether it was opened and not abandoned. The server may have closed it since.
    pub const fn was_opened(&self) -> bool {
        (self.token.is_some() || self.parked.is_some()) && !self.is_abandoned
    }

    /// Has the engine close it, once the user's current request is resolved.
    pub fn abandon(&mut self) {
        self.is_abandoned = true;
        self.forget_messages();
    }

    /// Drops the messages that nothing has awaited.
    pub fn forget_messages(&mut self) {
        self.unclaimed.clear();
        self.unclaimed_bytes = 0;
    }

    /// Takes the ids that have arrived: the number and the time of each. Also returns whether that is all of them.
    pub fn take_heard(&mut self) -> (Vec<(u32, u64)>, bool) {
        let is_complete = self.heard.len() < MAX_HEARD;
        (std::mem::take(&mut self.heard), is_complete)
    }

    /// Starts over with the connection `token`.
    pub(crate) fn open(&mut self, token: u64) {
        *self = Self {
            rules: Arc::clone(&self.rules),
            keeps_messages: self.keeps_messages,
            token: Some(token),
            ..Self::default()
        };
    }

    /// Notes a `message` that arrived `at`, and keeps it unless it was awaited.
    pub(crate) fn receive(&mut self, message: &[u8], at: u64, was_awaited: bool) {
        let ids = self.rules.ids_in(message).into_iter();
        let room = MAX_HEARD - self.heard.len();
        self.heard.extend(ids.take(room).map(|number| (number, at)));
        if was_awaited || !self.keeps_messages {
            return;
        }
        self.unclaimed.push_back((at, message.to_vec()));
        self.unclaimed_bytes += message.len();
        while self.unclaimed.len() > MAX_UNCLAIMED
            || (self.unclaimed_bytes > MAX_UNCLAIMED_BYTES && self.unclaimed.len() > 1)
        {
            self.claim(0);
        }
    }

    /// Takes the unclaimed message with this index.
    pub(crate) fn claim(&mut self, index: usize) -> Option<(u64, Vec<u8>)> {
        let (at, message) = self.unclaimed.remove(index)?;
        self.unclaimed_bytes -= message.len();
        Some((at, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_messages_wait() {
        let mut socket = WebSocket {
            keeps_messages: true,
            ..WebSocket::default()
        };
        for at in 0..2_000 {
            socket.receive(b"x", at, at == 1_999);
        }
        assert_eq!(socket.unclaimed.len(), MAX_UNCLAIMED);
        assert_eq!(socket.unclaimed.back(), Some(&(1_998, b"x".to_vec())));
        socket.receive(&vec![0; MAX_UNCLAIMED_BYTES + 1], 0, false);
        assert_eq!(socket.unclaimed.len(), 1);
    }
}
