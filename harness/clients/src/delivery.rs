//! Hands responses over for checking: the sending thread passes their buffers on, and another thread builds responses from them.
//!
//! Responses travel in batches, so that a busy sending thread rarely wakes the other one. The checker may be slower than
//! the server for a while; the backlog is bounded, and beyond the bound requests are delayed, which shows as lag.

use std::collections::{BTreeMap, VecDeque};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};

use crate::codec::Message;
use crate::response::Response;
use crate::sent::{Exchange, Sent};

/// Once a batch is this old, the next response triggers its handover: the server has then just finished, so the checks
/// disturb it least. A full batch is handed over at once.
const HANDOVER_AGE_NS: u64 = 10_000_000;
/// If no response comes, it is handed over at this age.
const MAX_BATCH_AGE_NS: u64 = 15_000_000;
const FULL_BATCH_BYTES: usize = 256 << 10;
const FULL_BATCH_ITEMS: usize = 1_024;
const CHANNEL_CAPACITY: usize = 16;
const INITIAL_SPARE_BATCHES: usize = 4;
/// The most bytes of responses that may wait for room in that channel.
const MAX_WAITING_BYTES: usize = 64 << 20;

/// Receives a finished request with its response; returns false if the consumer has gone away.
pub(crate) type Check<'a> = dyn Fn(Exchange) -> bool + Sync + 'a;

/// A response and the buffer that holds it.
type Received = (Message, Vec<u8>);

/// A batch of resolved requests.
#[derive(Debug, Default)]
struct ResultBatch {
    /// The memory that the buffers of its responses take.
    bytes: usize,
    items: Vec<(Sent, Option<Received>)>,
    /// The [trails](Response::trail) of redirects, by the index of the item.
    trails: BTreeMap<usize, Vec<String>>,
}

/// The sending thread's end of the channel.
#[derive(Debug)]
pub(crate) struct Delivery {
    batch_sender: SyncSender<ResultBatch>,
    /// Emptied batches, whose memory is reused.
    recycled: Receiver<ResultBatch>,
    /// The batch that is being filled.
    open_batch: ResultBatch,
    /// When the open batch got its first item.
    opened_at: u64,
    /// The batches for which the channel had no room.
    waiting: VecDeque<ResultBatch>,
    waiting_bytes: usize,
}

/// The end of the channel in the thread that builds responses.
#[derive(Debug)]
pub(crate) struct ResponseBuilder {
    batch_receiver: Receiver<ResultBatch>,
    recycled: SyncSender<ResultBatch>,
}

/// Creates both ends.
pub(crate) fn delivery() -> (Delivery, ResponseBuilder) {
    let (batch_sender, batch_receiver) = sync_channel(CHANNEL_CAPACITY);
    let (recycler, recycled) = sync_channel(CHANNEL_CAPACITY);
    for _ in 0..INITIAL_SPARE_BATCHES {
        // Cannot fail: the channel has room for these batches.
        let _ = recycler.try_send(ResultBatch::default());
    }
    let delivery = Delivery {
        batch_sender,
        recycled,
        open_batch: ResultBatch::default(),
        opened_at: 0,
        waiting: VecDeque::with_capacity(CHANNEL_CAPACITY),
        waiting_bytes: 0,
    };
    let builder = ResponseBuilder {
        batch_receiver,
        recycled: recycler,
    };
    (delivery, builder)
}

impl Delivery {
    /// Notes where redirects led the request that is resolved next.
    pub(crate) fn record_trail(&mut self, trail: Vec<String>) {
        self.open_batch.trails.insert(self.open_batch.items.len(), trail);
    }

    /// Records a resolved request, with its response.
    pub(crate) fn record_resolved(&mut self, sent: &Sent, response: Option<Received>, now: u64) {
        if self.open_batch.items.is_empty() {
            self.opened_at = now;
        }
        self.open_batch.bytes += response.as_ref().map_or(0, |(_, bytes)| bytes.capacity());
        self.open_batch.items.push((*sent, response));
        let is_full =
            self.open_batch.items.len() >= FULL_BATCH_ITEMS || self.open_batch.bytes >= FULL_BATCH_BYTES;
        if is_full || self.opened_at + HANDOVER_AGE_NS <= now {
            self.hand_over();
        }
    }

    /// Called when the sender is idle: hands over batches that are old enough. Returns when to call again, if the open batch has
    /// items.
    pub(crate) fn on_idle(&mut self, now: u64) -> Option<u64> {
        let is_old = !self.open_batch.items.is_empty() && self.opened_at + MAX_BATCH_AGE_NS <= now;
        if is_old || !self.waiting.is_empty() {
            self.hand_over();
        }
        (!self.open_batch.items.is_empty()).then_some(self.opened_at + MAX_BATCH_AGE_NS)
    }

    /// Hands over pending batches, as far as the channel has room.
    fn hand_over(&mut self) {
        if !self.open_batch.items.is_empty() {
            let next = self.recycled.try_recv().unwrap_or_default();
            let full = std::mem::replace(&mut self.open_batch, next);
            self.waiting_bytes += full.bytes;
            self.waiting.push_back(full);
        }
        while let Some(batch) = self.waiting.pop_front() {
            let size = batch.bytes;
            match self.batch_sender.try_send(batch) {
                Ok(()) | Err(TrySendError::Disconnected(_)) => self.waiting_bytes -= size,
                Err(TrySendError::Full(batch)) => return self.waiting.push_front(batch),
            }
        }
    }

    /// Whether there is room for more responses.
    pub(crate) fn has_room(&self) -> bool {
        self.waiting_bytes < MAX_WAITING_BYTES
    }

    /// Hands over everything. This blocks, so call it only after sending has ended.
    pub(crate) fn close(mut self) {
        self.hand_over();
        for batch in self.waiting {
            // This fails only if the other thread has exited, and that thread reports the reason.
            let _ = self.batch_sender.send(batch);
        }
    }
}

impl ResponseBuilder {
    /// Builds responses for `check` until the sending thread is done. Returns how many of them found no consumer.
    pub(crate) fn run(self, check: &Check<'_>) -> u64 {
        crate::realtime::run_in_background();
        let mut undelivered = 0;
        while let Ok(mut batch) = self.batch_receiver.recv() {
            for (index, (sent, received)) in batch.items.drain(..).enumerate() {
                let trail = batch.trails.remove(&index);
                let response =
                    received.map(|(message, bytes)| Response::new(bytes, &message).with_trail(trail));
                undelivered += u64::from(!check(Exchange { sent, response }));
            }
            batch.bytes = 0;
            // If the recycling channel is full, the batch is simply dropped.
            let _ = self.recycled.try_send(batch);
        }
        undelivered
    }
}
