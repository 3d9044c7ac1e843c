//! Shares the in-memory queues between tasks, and adds long polling: a receiver sleeps until a message may be available.
//!
//! A queue's deadline is the next time at which a lease or a delay ends.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tally_model::{Delivery, Instant, Receipt};
use tally_substrate::{MessageCounts, MessageId, Placement, Policy, QueueId, Queues};
use tokio::sync::Notify;
use tokio::time::Instant as TokioInstant;

use crate::limits::{MAX_HELD_BYTES, MAX_WAIT};

/// A message that becomes receivable after a delay.
#[derive(Debug)]
pub(crate) struct Admitted {
    pub(crate) queue: QueueId,
    pub(crate) id: MessageId,
    pub(crate) body: String,
    pub(crate) delay: Duration,
}

/// Queues with long polling.
#[derive(Debug)]
pub(crate) struct Broker {
    state: Mutex<State>,
    /// The moment that is zero on the queues' clock.
    origin: TokioInstant,
}

#[derive(Debug)]
struct State {
    queues: Queues,
    /// Notified when a message becomes visible, or when the next one will become visible earlier than receivers expect. One for
    /// each queue that was ever waited for.
    arrivals: BTreeMap<QueueId, Arc<Notify>>,
}

impl State {
    fn notify(&self, queue: QueueId) {
        if let Some(arrival) = self.arrivals.get(&queue) {
            arrival.notify_waiters();
        }
    }
}

impl Broker {
    pub(crate) fn new(queues: Queues) -> Self {
        Self {
            state: Mutex::new(State {
                queues,
                arrivals: BTreeMap::new(),
            }),
            origin: TokioInstant::now(),
        }
    }

    /// Creates a queue, or changes its policy.
    pub(crate) fn configure(&self, queue: QueueId, policy: Policy) {
        let mut state = self.lock();
        state.queues.configure(queue, policy);
        // A new policy may change the next deadline of any queue.
        for arrival in state.arrivals.values() {
            arrival.notify_waiters();
        }
    }

    /// Deletes every message of a queue.
    pub(crate) fn purge(&self, queue: QueueId) -> usize {
        self.lock().queues.purge(queue)
    }

    /// Reserves the ids of messages that are inserted later.
    pub(crate) fn reserve_ids(&self, bodies: Vec<String>) -> Vec<(MessageId, String)> {
        let mut state = self.lock();
        bodies
            .into_iter()
            .map(|body| (state.queues.reserve(), body))
            .collect()
    }

    /// Makes messages receivable.
    pub(crate) fn admit(&self, messages: impl IntoIterator<Item = Admitted>) {
        let now = self.now();
        let mut state = self.lock();
        let mut queues_to_notify = Vec::new();
        for Admitted {
            queue,
            id,
            body,
            delay,
        } in messages
        {
            if delay.is_zero() {
                state.queues.insert(id, queue, body);
            } else {
                state.queues.insert_delayed(id, queue, body, now + delay);
            }
            if queues_to_notify.last() != Some(&queue) {
                queues_to_notify.push(queue);
            }
        }

        for queue in queues_to_notify {
            state.notify(queue);
        }
    }

    /// Receives messages, waiting for the first: a send, a released message, or the end of a lease or delay.
    /// `lease` overrides the queue's default.
    pub(crate) async fn receive(
        &self,
        queue: QueueId,
        limit: usize,
        wait: Duration,
        lease: Option<Duration>,
    ) -> Vec<Delivery> {
        let wait_end = TokioInstant::now() + wait.min(MAX_WAIT);
        let arrivals = Arc::clone(self.lock().arrivals.entry(queue).or_default());
        loop {
            let arrival = arrivals.notified();
            tokio::pin!(arrival);
            // From here on no wakeup is missed.
            arrival.as_mut().enable();

            let (deliveries, deadline) = self.update_and_wake(queue, |queues, now| {
                let deliveries = match lease {
                    Some(lease) => queues.receive_for(now, queue, limit, lease),
                    None => queues.receive(now, queue, limit),
                };
                (deliveries, queues.deadline(queue))
            });
            if !deliveries.is_empty() || limit == 0 || TokioInstant::now() >= wait_end {
                return deliveries;
            }

            let wake_at = deadline.map_or(wait_end, |deadline| wait_end.min(self.to_tokio_instant(deadline)));
            tokio::select! {
                () = arrival => {}
                () = tokio::time::sleep_until(wake_at) => {}
            }
        }
    }

    /// Deletes messages; returns how many receipts were stale.
    pub(crate) fn delete(&self, queue: QueueId, receipts: &[Receipt]) -> usize {
        self.update_and_wake(queue, |queues, now| queues.delete(now, queue, receipts))
    }

    /// Sets new leases; returns how many receipts were stale.
    pub(crate) fn extend(&self, queue: QueueId, receipts: &[Receipt], lease: Duration) -> usize {
        let stale = self.update_and_wake(queue, |queues, now| queues.extend(now, queue, receipts, lease));
        // A lease of zero releases the messages, into this queue or its dead-letter queue.
        if lease.is_zero() {
            let state = self.lock();
            state.notify(queue);
            if let Some(dead_letter_queue) = state.queues.redrive_target(queue) {
                state.notify(dead_letter_queue);
            }
        }
        stale
    }

    pub(crate) fn message_counts(&self, queue: QueueId) -> MessageCounts {
        self.update_and_wake(queue, |queues, now| queues.message_counts(now, queue))
    }

    /// Drops durable bodies from memory if it holds too many.
    pub(crate) fn evict_if_over_limit(&self, ids: &[MessageId]) {
        let mut state = self.lock();
        if state.queues.resident_bytes() > MAX_HELD_BYTES {
            for &id in ids {
                state.queues.evict_body(id);
            }
        }
    }

    /// For each delivery, the id of its message if the body is only in the file. Empty if all bodies are in memory.
    pub(crate) fn evicted_ids(&self, deliveries: &[Delivery]) -> Vec<Option<MessageId>> {
        let state = self.lock();
        if state.queues.resident_bytes() == state.queues.bytes() {
            return Vec::new();
        }
        let id_if_evicted = |delivery| state.queues.evicted_id(delivery);
        deliveries.iter().map(id_if_evicted).collect()
    }

    /// Bytes of the bodies of all queues.
    pub(crate) fn bytes(&self) -> usize {
        self.lock().queues.bytes()
    }

    /// Bytes of the bodies that are held in memory.
    pub(crate) fn held_bytes(&self) -> usize {
        self.lock().queues.resident_bytes()
    }

    /// The queues that have messages.
    pub(crate) fn non_empty_queues(&self) -> Vec<QueueId> {
        self.lock().queues.non_empty_queues()
    }

    /// Whether there is anything for [`Broker::take_changes`].
    pub(crate) fn has_changes(&self) -> bool {
        self.lock().queues.has_changes()
    }

    /// The new placement of each message that changed since the last call; `None` for a deleted one.
    pub(crate) fn take_changes(&self) -> Vec<(MessageId, Option<Placement>)> {
        self.lock().queues.take_changes()
    }

    /// Changes the queues and wakes receivers that would otherwise sleep too long.
    fn update_and_wake<T>(&self, queue: QueueId, update: impl FnOnce(&mut Queues, Instant) -> T) -> T {
        let mut state = self.lock();
        // A change can also move messages to the dead-letter queue.
        let affected_queues = [Some(queue), state.queues.redrive_target(queue)];
        let deadlines = |queues: &Queues| affected_queues.map(|queue| queues.deadline(queue?));
        let before = deadlines(&state.queues);
        let result = update(&mut state.queues, self.now());
        let after = deadlines(&state.queues);
        for ((queue, before), after) in affected_queues.into_iter().zip(before).zip(after) {
            let is_due_earlier = after.is_some_and(|after| before.is_none_or(|before| after < before));
            if is_due_earlier && let Some(queue) = queue {
                state.notify(queue);
            }
        }
        result
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Instant {
        Instant::ZERO + self.origin.elapsed()
    }

    fn to_tokio_instant(&self, at: Instant) -> TokioInstant {
        self.origin + at.since(Instant::ZERO)
    }
}
