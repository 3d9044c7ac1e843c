//! Who sent which message, and what each listener got.
//!
//! A message is known by the number in the `{{ id }}` that it carries, and a WebSocket connection by
//! the number of the request that opened it.

use std::collections::BTreeMap;

use crate::contract::{Contract, Listening};
use crate::op::{Outcome, RequestRecord};
use crate::time::TrialTime;

/// The name of the samples of `delivery_time`.
pub const DELIVERY_SAMPLE: &str = "listen.delivery_time";

/// A message of a sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SentMessage {
    /// The number of its request.
    pub op: u64,
    /// When it was due.
    pub intended: TrialTime,
    /// When it was sent.
    pub sent: TrialTime,
    /// When its request succeeded.
    pub done: Option<TrialTime>,
    /// The socket that it was sent on; none over HTTP.
    pub socket: Option<u32>,
    /// Whether it may have been sent more than once.
    pub is_repeated: bool,
}

/// What happened on one socket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Socket {
    /// The index of its load.
    pub load: u16,
    /// When its handshake was sent; none if that was not recorded.
    pub opened: Option<TrialTime>,
    /// When the server answered on it.
    pub answers: Vec<TrialTime>,
    /// The messages that arrived, and when. They are in that order once the history is [finished](Deliveries::finish).
    pub heard: Vec<(u32, TrialTime)>,
    /// Whether some are missing from that list.
    pub is_cut: bool,
    /// The due time of each request that added to `heard`, and the length of its part.
    parts: Vec<(TrialTime, usize)>,
}

/// The messages and sockets of a trial.
#[derive(Debug, Default)]
pub struct Deliveries {
    /// By sender, as in [`Listening::sender`], and by number.
    pub messages: BTreeMap<(u16, Option<u16>), BTreeMap<u32, SentMessage>>,
    /// By number.
    pub sockets: BTreeMap<u32, Socket>,
}

impl Deliveries {
    /// Prepares for the senders that `contract` names.
    pub fn new(contract: &Contract) -> Self {
        let listening = contract.loads.iter().filter_map(|load| load.listening.as_ref());
        Self {
            messages: listening
                .map(|listening| (listening.sender, BTreeMap::new()))
                .collect(),
            sockets: BTreeMap::new(),
        }
    }

    /// Takes a request of the history.
    pub fn add(&mut self, RequestRecord { op, done }: &RequestRecord) {
        let facts = done.messages.as_deref();
        let succeeded = done
            .timing
            .done
            .filter(|_| done.outcome == Outcome::Ok && !done.unconfirmed);
        let socket = facts.and_then(|facts| facts.socket);
        if let (Some(messages), Some(sent)) = (self.messages.get_mut(&(op.load, op.step)), done.timing.sent) {
            let message = SentMessage {
                op: op.id,
                intended: op.intended,
                sent,
                done: succeeded,
                socket,
                is_repeated: done.may_repeat,
            };
            // A load without steps has one request for each id.
            let number = facts.and_then(|facts| facts.sent).unwrap_or(op.id as u32);
            let entry = messages.entry(number).and_modify(|other| {
                *other = SentMessage {
                    is_repeated: true,
                    ..if other.sent <= sent { *other } else { message }
                };
            });
            entry.or_insert(message);
        }

        let (Some(facts), Some(number)) = (facts, socket) else {
            return;
        };
        let socket = self.sockets.entry(number).or_default();
        socket.load = op.load;
        if op.id == u64::from(number) {
            socket.opened = done.timing.sent;
        }
        socket.answers.extend(succeeded.filter(|_| facts.is_answered));
        socket.is_cut |= facts.is_cut;
        if !facts.heard.is_empty() {
            socket.parts.push((op.intended, facts.heard.len()));
            socket.heard.extend(&facts.heard);
        }
    }

    /// Puts everything in the order of time, whatever the order of the lines was.
    pub fn finish(&mut self) {
        for socket in self.sockets.values_mut() {
            socket.answers.sort_unstable();
            // Messages of one read share a time, so the order of the requests decides.
            let mut rest = &socket.heard[..];
            let parts = std::mem::take(&mut socket.parts).into_iter();
            let mut parts: Vec<_> = (parts.map(|(due, length)| (due, rest.split_off(..length)))).collect();
            parts.sort_by_key(|(due, _)| *due);
            socket.heard = parts
                .into_iter()
                .filter_map(|(_, part)| part)
                .flatten()
                .copied()
                .collect();
        }
    }

    /// What the socket with this `number` got live from the sender of `listening`: each message with its number and its time
    /// of arrival. That leaves out its own messages, and older ones that a server replays to a newcomer.
    pub fn live<'a>(
        &'a self,
        number: u32,
        listening: &Listening,
    ) -> impl Iterator<Item = (u32, &'a SentMessage, TrialTime)> + use<'a> {
        let (socket, messages) = (self.sockets.get(&number), self.messages.get(&listening.sender));
        let opened = socket
            .and_then(|socket| socket.opened)
            .unwrap_or(TrialTime::NEVER);
        let heard = socket.into_iter().flat_map(|socket| &socket.heard);
        heard.filter_map(move |(id, at)| {
            let message = messages?.get(id)?;
            (message.sent >= opened && message.socket != Some(number)).then_some((*id, message, *at))
        })
    }
}
