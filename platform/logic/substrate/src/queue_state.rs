//! One queue: its messages, ordered by when they are delivered or time out.

use std::collections::BTreeSet;

use tally_model::Instant;

use crate::policy::{Policy, QueueId};
use crate::{MessageId, message::State};

/// The messages of one queue, by state.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueState {
    pub(crate) policy: Policy,
    /// Queues whose dead letters come here.
    pub(crate) dead_letter_sources: BTreeSet<QueueId>,
    /// The receivable messages, by their position in the queue.
    pub(crate) visible: BTreeSet<(u64, MessageId)>,
    /// The received messages, by the end of their lease.
    leased: BTreeSet<(Instant, MessageId)>,
    /// The delayed messages, by the end of their delay.
    delayed: BTreeSet<(Instant, MessageId)>,
}

impl QueueState {
    /// The same queue without messages.
    pub(crate) fn emptied(&self) -> Self {
        Self {
            policy: self.policy,
            dead_letter_sources: self.dead_letter_sources.clone(),
            ..Self::default()
        }
    }

    /// Adds a message in the given state.
    pub(crate) fn insert(&mut self, id: MessageId, state: State) {
        match state {
            State::Visible(position) => self.visible.insert((position, id)),
            State::Leased(until) => self.leased.insert((until, id)),
            State::Delayed(until) => self.delayed.insert((until, id)),
        };
    }

    /// Removes a message that is in the given state.
    pub(crate) fn remove(&mut self, id: MessageId, state: State) {
        match state {
            State::Visible(position) => self.visible.remove(&(position, id)),
            State::Leased(until) => self.leased.remove(&(until, id)),
            State::Delayed(until) => self.delayed.remove(&(until, id)),
        };
    }

    /// Takes out a message whose lease or delay is over at `now`.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<MessageId> {
        for messages in [&mut self.leased, &mut self.delayed] {
            if messages.first().is_some_and(|&(until, _)| until <= now) {
                return messages.pop_first().map(|(_, id)| id);
            }
        }
        None
    }

    /// When the next lease or delay ends.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let earliest_ends = [&self.leased, &self.delayed].map(|set| set.first().map(|&(until, _)| until));
        earliest_ends.into_iter().flatten().min()
    }

    /// Every message.
    pub(crate) fn ids(&self) -> impl Iterator<Item = MessageId> + '_ {
        let visible = self.visible.iter().map(|&(_, id)| id);
        let invisible = self.leased.iter().chain(&self.delayed).map(|&(_, id)| id);
        visible.chain(invisible)
    }

    /// How many messages there are.
    pub(crate) fn message_counts(&self) -> MessageCounts {
        MessageCounts {
            visible: self.visible.len() as u64,
            in_flight: self.leased.len() as u64,
            delayed: self.delayed.len() as u64,
        }
    }
}

/// How many messages a queue has, exactly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageCounts {
    /// Receivable now.
    pub visible: u64,
    /// Received and neither deleted nor timed out.
    pub in_flight: u64,
    /// Sent with a delay that is not over.
    pub delayed: u64,
}
