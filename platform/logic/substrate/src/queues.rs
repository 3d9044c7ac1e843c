//! Queues in the semantics of SQS standard queues, without a clock and without a disk.
//!
//! A message is visible, leased or delayed. Receiving leases it and gives a receipt, which is valid until the message is
//! received again, deleted or dead-lettered. When a lease ends, the message is visible again, or moves to the dead-letter
//! queue if it was received too often.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tally_model::{Delivery, Depth, Instant, QueueName, Receipt};

use crate::message::{Body, Message, State};
use crate::policy::{Policy, QueueId};
use crate::queue_state::{MessageCounts, QueueState};
use crate::receipt::ReceiptParts;
use crate::{MessageId, Placement, Settings};

/// A receive stops at this many bytes, because messages may be a million times longer than others.
const MAX_RECEIVE_BYTES: usize = 16 << 20;

/// All queues of one platform, and those that were configured beside them.
#[derive(Clone, Debug)]
pub struct Queues {
    /// Changes with each restart, which makes earlier receipts stale.
    generation: u64,
    next_message: u64,
    /// The position of the next message that becomes visible, which puts it at the back of its queue.
    next_position: u64,
    next_receipt: u64,
    messages: BTreeMap<MessageId, Message>,
    /// Bytes of all bodies.
    bytes: usize,
    /// Bytes of the bodies that are held in memory.
    resident_bytes: usize,
    /// The rules and the message order of each queue.
    queue_states: BTreeMap<QueueId, QueueState>,
    /// Messages whose placement differs from what was last taken by [`Queues::take_changes`]; `None` if changes are not tracked.
    changed: Option<BTreeSet<MessageId>>,
}

impl Queues {
    /// The platform's queues, empty.
    pub fn new(settings: Settings) -> Self {
        let mut queues = Self {
            generation: 0,
            next_message: 1,
            next_position: 0,
            next_receipt: 1,
            messages: BTreeMap::new(),
            bytes: 0,
            resident_bytes: 0,
            queue_states: BTreeMap::new(),
            changed: None,
        };
        for queue in QueueName::ALL {
            queues.configure(queue, settings.policy(queue));
        }
        queues
    }

    /// Empty queues that record changes, for a caller who stores them. `generation` must differ from that of all earlier
    /// openings: receipts of other generations are stale.
    pub fn persisted(settings: Settings, generation: u64) -> Self {
        Self {
            generation,
            changed: Some(BTreeSet::new()),
            ..Self::new(settings)
        }
    }

    /// Creates a queue or changes its rules; current leases keep their end. A queue that is used before it is configured
    /// has the default rules.
    pub fn configure(&mut self, queue: impl Into<QueueId>, policy: Policy) {
        let queue = queue.into();
        if let Some(old) = self.redrive_target(queue)
            && let Some(target) = self.queue_states.get_mut(&old)
        {
            target.dead_letter_sources.remove(&queue);
        }
        self.queue_states.entry(queue).or_default().policy = policy;
        if let Some(redrive) = policy.redrive {
            self.queue_states
                .entry(redrive.to)
                .or_default()
                .dead_letter_sources
                .insert(queue);
        }
    }

    /// Deletes every message of a queue; returns how many there were.
    pub fn purge(&mut self, queue: impl Into<QueueId>) -> usize {
        let Some(queue_state) = self.queue_states.get_mut(&queue.into()) else {
            return 0;
        };
        let emptied = queue_state.emptied();
        let ids: Vec<MessageId> = std::mem::replace(queue_state, emptied).ids().collect();
        for &id in &ids {
            self.remove_message(id);
        }
        ids.len()
    }

    /// Where the dead letters of a queue go.
    pub fn redrive_target(&self, queue: impl Into<QueueId>) -> Option<QueueId> {
        Some(self.queue_states.get(&queue.into())?.policy.redrive?.to)
    }

    /// The queues after a restart: every message is there, every lease has ended, and earlier receipts are stale.
    pub fn reopen(&self) -> Self {
        let queue_states = self
            .queue_states
            .iter()
            .map(|(&queue, queue_state)| (queue, queue_state.emptied()));
        let mut opened = Self {
            generation: self.generation + 1,
            next_message: self.next_message,
            next_position: 0,
            next_receipt: self.next_receipt,
            messages: BTreeMap::new(),
            bytes: 0,
            resident_bytes: 0,
            queue_states: queue_states.collect(),
            changed: self.changed.as_ref().map(|_| BTreeSet::new()),
        };
        for (&id, message) in &self.messages {
            opened.reinsert(id, message.placement, message.body.clone());
        }
        opened
    }

    /// Reserves the id of a message that will be inserted once it is on its way to the disk.
    pub fn reserve(&mut self) -> MessageId {
        let id = MessageId(self.next_message);
        self.next_message += 1;
        id
    }

    /// Inserts a reserved message. The caller stores it, so it does not count as a change.
    pub fn insert(&mut self, id: MessageId, queue: impl Into<QueueId>, body: String) {
        let queue = queue.into();
        self.restore(id, Placement { queue, received: 0 }, body);
    }

    /// Makes a reserved message receivable at a later moment.
    pub fn insert_delayed(&mut self, id: MessageId, queue: impl Into<QueueId>, body: String, until: Instant) {
        let queue = queue.into();
        self.store_message(
            id,
            Placement { queue, received: 0 },
            Body::InMemory(body),
            State::Delayed(until),
        );
        self.queue_states
            .entry(queue)
            .or_default()
            .insert(id, State::Delayed(until));
    }

    /// Inserts a stored message again, without its lease; moves it to the dead-letter queue if it was received too often.
    pub fn restore(&mut self, id: MessageId, placement: Placement, body: String) {
        self.reinsert(id, placement, Body::InMemory(body));
    }

    /// As [`Queues::restore`], for a message whose body stays on disk: it is delivered with an empty body, which the caller
    /// fills in (see [`Queues::evicted_id`]).
    pub fn restore_evicted(&mut self, id: MessageId, placement: Placement, bytes: usize) {
        self.reinsert(id, placement, Body::External(bytes));
    }

    fn reinsert(&mut self, id: MessageId, placement: Placement, body: Body) {
        // The position 0 is a placeholder until `make_visible` assigns one.
        self.store_message(id, placement, body, State::Visible(0));
        self.make_visible(id);
    }

    /// The id of a delivered message, if its body is not in memory and the caller has to load it.
    pub fn evicted_id(&self, delivery: &Delivery) -> Option<MessageId> {
        let id = ReceiptParts::read(&delivery.receipt)?.message;
        matches!(self.messages.get(&id)?.body, Body::External(_)).then_some(id)
    }

    /// Drops the body of a stored message from memory.
    pub fn evict_body(&mut self, id: MessageId) {
        if let Some(message) = self.messages.get_mut(&id) {
            self.resident_bytes -= message.body.resident_bytes();
            message.body = Body::External(message.body.len());
        }
    }

    /// Sends a message: it is receivable at once.
    pub fn send(&mut self, queue: impl Into<QueueId>, body: String) -> MessageId {
        let id = self.reserve();
        self.insert(id, queue, body);
        id
    }

    /// Removes a message that was delivered but never became durable; returns whether it was there.
    pub fn withdraw(&mut self, id: MessageId) -> bool {
        let Some(message) = self.messages.get(&id) else {
            return false;
        };
        let queue = message.placement.queue;
        let state = message.state;
        self.queue_states.entry(queue).or_default().remove(id, state);
        self.remove_message(id);
        true
    }

    /// Takes up to `limit` messages under the configured lease.
    pub fn receive(&mut self, now: Instant, queue: impl Into<QueueId>, limit: usize) -> Vec<Delivery> {
        let queue = queue.into();
        let lease = self
            .queue_states
            .get(&queue)
            .map(|queue_state| queue_state.policy.visibility);
        self.receive_for(now, queue, limit, lease.unwrap_or_default())
    }

    /// Takes up to `limit` messages under a lease of this length; zero leaves them visible.
    pub fn receive_for(
        &mut self,
        now: Instant,
        queue: impl Into<QueueId>,
        limit: usize,
        lease: Duration,
    ) -> Vec<Delivery> {
        let queue = queue.into();
        self.expire_with_sources(now, queue);

        let mut deliveries: Vec<Delivery> = Vec::new();
        let mut bytes = 0;
        // With a lease of zero a message is visible again at once; each is delivered only once here.
        let mut remaining = self
            .queue_states
            .get(&queue)
            .map_or(0, |queue_state| queue_state.visible.len());
        while deliveries.len() < limit && remaining > 0 && bytes < MAX_RECEIVE_BYTES {
            remaining -= 1;
            let Some((_, id)) = self
                .queue_states
                .get_mut(&queue)
                .and_then(|queue_state| queue_state.visible.pop_first())
            else {
                break;
            };
            // It may have been received too often before the queue had a dead-letter queue.
            if self.is_dead_letter(id) {
                self.make_visible(id);
                continue;
            }
            bytes += self.messages.get(&id).map_or(0, |message| message.body.len());
            deliveries.extend(self.lease(id, now + lease));
        }

        if lease.is_zero() {
            self.expire_with_sources(now, queue);
        }
        deliveries
    }

    /// Deletes received messages; returns how many receipts were stale. A receipt whose lease has ended is good as long
    /// as nobody else has received the message.
    pub fn delete(&mut self, now: Instant, queue: impl Into<QueueId>, receipts: &[Receipt]) -> usize {
        let queue = queue.into();
        self.expire_with_sources(now, queue);
        let receipt_count = receipts.len();
        let deleted = receipts
            .iter()
            .filter(|receipt| self.delete_one(queue, receipt))
            .count();
        receipt_count - deleted
    }

    /// Sets the remaining lease, zero to give messages back; returns how many receipts were stale. A lease that has
    /// ended cannot be extended (SQS: `MessageNotInflight`).
    pub fn extend(
        &mut self,
        now: Instant,
        queue: impl Into<QueueId>,
        receipts: &[Receipt],
        lease: Duration,
    ) -> usize {
        let queue = queue.into();
        self.expire_with_sources(now, queue);
        let extended = receipts
            .iter()
            .filter(|receipt| self.extend_one(now, queue, receipt, lease))
            .count();
        receipts.len() - extended
    }

    /// How full a queue is at `now`.
    pub fn depth(&mut self, now: Instant, queue: impl Into<QueueId>) -> Depth {
        let counts = self.message_counts(now, queue);
        Depth {
            visible: counts.visible,
            in_flight: counts.in_flight,
        }
    }

    /// The depth of a queue as of the last other call; it does not expire leases.
    pub fn last_known_depth(&self, queue: impl Into<QueueId>) -> Depth {
        let counts = self
            .queue_states
            .get(&queue.into())
            .map_or_default(QueueState::message_counts);
        Depth {
            visible: counts.visible,
            in_flight: counts.in_flight,
        }
    }

    /// The depth of a queue at `now`, including delayed messages.
    pub fn message_counts(&mut self, now: Instant, queue: impl Into<QueueId>) -> MessageCounts {
        let queue = queue.into();
        self.expire_with_sources(now, queue);
        self.queue_states
            .get(&queue)
            .map_or_default(QueueState::message_counts)
    }

    /// Ends every lease and delay that is over at `now`. All other calls do this first for what they touch.
    pub fn expire(&mut self, now: Instant) {
        let queues: Vec<QueueId> = self.queue_states.keys().copied().collect();
        for queue in queues {
            self.expire_queue(now, queue);
        }
    }

    /// When a message can next become visible here without a send: when a lease ends, in this queue or in one whose dead
    /// letters come here.
    pub fn deadline(&self, queue: impl Into<QueueId>) -> Option<Instant> {
        let queue_state = self.queue_states.get(&queue.into())?;
        let sources = queue_state
            .dead_letter_sources
            .iter()
            .filter_map(|source| self.queue_states.get(source));
        sources
            .chain([queue_state])
            .filter_map(QueueState::deadline)
            .min()
    }

    /// Whether [`Queues::take_changes`] would return anything.
    pub fn has_changes(&self) -> bool {
        self.changed.as_ref().is_some_and(|changed| !changed.is_empty())
    }

    /// The placement of each message that changed since the last call; `None` for a deleted one. Several changes of one message
    /// are merged.
    pub fn take_changes(&mut self) -> Vec<(MessageId, Option<Placement>)> {
        let changed = self.changed.as_mut().map_or_default(std::mem::take);
        changed
            .into_iter()
            .map(|id| (id, self.messages.get(&id).map(|message| message.placement)))
            .collect()
    }

    /// Messages that are not deleted, in all queues.
    pub fn len(&self) -> usize {
        self.messages.len()
    }

    /// Bytes of their bodies.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes of the bodies that are held in memory.
    pub const fn resident_bytes(&self) -> usize {
        self.resident_bytes
    }

    /// The queues that have messages.
    pub fn non_empty_queues(&self) -> Vec<QueueId> {
        let occupied = self
            .queue_states
            .iter()
            .filter(|(_, queue_state)| queue_state.ids().next().is_some());
        occupied.map(|(&queue, _)| queue).collect()
    }

    /// Whether no queue has a message.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    fn mark_changed(&mut self, id: MessageId) {
        if let Some(changed) = &mut self.changed {
            changed.insert(id);
        }
    }

    fn store_message(&mut self, id: MessageId, placement: Placement, body: Body, state: State) {
        self.next_message = self.next_message.max(id.0 + 1);
        self.bytes += body.len();
        self.resident_bytes += body.resident_bytes();
        let message = Message {
            body,
            placement,
            receipt_serial: None,
            state,
        };
        let previous = self.messages.insert(id, message);
        assert!(previous.is_none(), "message {id:?} was inserted twice");
    }

    /// Deletes a message that was removed from its queue.
    fn remove_message(&mut self, id: MessageId) {
        if let Some(message) = self.messages.remove(&id) {
            self.bytes -= message.body.len();
            self.resident_bytes -= message.body.resident_bytes();
        }
        self.mark_changed(id);
    }

    /// Ends expired leases and delays in a queue and in those whose dead letters come to it.
    fn expire_with_sources(&mut self, now: Instant, queue: QueueId) {
        let sources = self
            .queue_states
            .get(&queue)
            .map(|queue_state| queue_state.dead_letter_sources.clone());
        for source in sources.into_iter().flatten() {
            self.expire_queue(now, source);
        }
        self.expire_queue(now, queue);
    }

    fn expire_queue(&mut self, now: Instant, queue: QueueId) {
        while let Some(id) = self
            .queue_states
            .get_mut(&queue)
            .and_then(|queue_state| queue_state.pop_due(now))
        {
            self.make_visible(id);
        }
    }

    /// Leases a message that was just removed from the visible ones.
    fn lease(&mut self, id: MessageId, until: Instant) -> Option<Delivery> {
        let serial = self.next_receipt;
        self.next_receipt += 1;
        let message = self.messages.get_mut(&id)?;
        message.placement.received += 1;
        message.receipt_serial = Some(serial);
        message.state = State::Leased(until);

        let delivery = Delivery {
            body: match &message.body {
                Body::InMemory(body) => body.clone(),
                Body::External(_) => String::new(),
            },
            receipt: ReceiptParts {
                generation: self.generation,
                message: id,
                serial,
            }
            .write(),
            received: message.placement.received,
        };

        self.queue_states
            .entry(message.placement.queue)
            .or_default()
            .insert(id, message.state);
        self.mark_changed(id);
        Some(delivery)
    }

    /// The dead-letter queue of a message that was received too often.
    fn dead_letter_queue(&self, id: MessageId) -> Option<QueueId> {
        let placement = self.messages.get(&id)?.placement;
        let redrive = self.queue_states.get(&placement.queue)?.policy.redrive?;
        (placement.received >= redrive.receives.max(1)).then_some(redrive.to)
    }

    fn is_dead_letter(&self, id: MessageId) -> bool {
        self.dead_letter_queue(id).is_some()
    }

    /// Makes a message visible again, or moves it to the dead-letter queue.
    fn make_visible(&mut self, id: MessageId) {
        let position = self.next_position;
        self.next_position += 1;
        let dead_letter = self.dead_letter_queue(id);
        let Some(message) = self.messages.get_mut(&id) else {
            return;
        };
        if let Some(queue) = dead_letter {
            message.placement = Placement { queue, received: 0 };
            message.receipt_serial = None;
        }
        message.state = State::Visible(position);
        self.queue_states
            .entry(message.placement.queue)
            .or_default()
            .insert(id, message.state);
        if dead_letter.is_some() {
            self.mark_changed(id);
        }
    }

    /// The message that a receipt is good for.
    fn resolve_receipt(&self, queue: QueueId, receipt: &Receipt) -> Option<(MessageId, State)> {
        let parts = ReceiptParts::read(receipt)?;
        let message = self.messages.get(&parts.message)?;
        let is_current = parts.generation == self.generation
            && message.receipt_serial == Some(parts.serial)
            && message.placement.queue == queue;
        is_current.then_some((parts.message, message.state))
    }

    fn delete_one(&mut self, queue: QueueId, receipt: &Receipt) -> bool {
        let Some((id, state)) = self.resolve_receipt(queue, receipt) else {
            return false;
        };
        self.queue_states.entry(queue).or_default().remove(id, state);
        self.remove_message(id);
        true
    }

    fn extend_one(&mut self, now: Instant, queue: QueueId, receipt: &Receipt, lease: Duration) -> bool {
        let Some((id, old @ State::Leased(_))) = self.resolve_receipt(queue, receipt) else {
            return false;
        };
        let queue_state = self.queue_states.entry(queue).or_default();
        queue_state.remove(id, old);
        if lease.is_zero() {
            self.make_visible(id);
            return true;
        }
        let new = State::Leased(now + lease);
        queue_state.insert(id, new);
        if let Some(message) = self.messages.get_mut(&id) {
            message.state = new;
        }
        true
    }
}
