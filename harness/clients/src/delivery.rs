//! Hands answers over for checking: the sending thread copies their bytes, and another thread builds responses from them.
//!
//! Answers travel in batches, so that a busy sending thread rarely wakes the other one. The checker may be slower than
//! the server for a while; the backlog is bounded, and beyond the bound requests are delayed, which shows as lag.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};

use crate::message::Message;
use crate::{Response, Sent};

/// A batch is handed over with the first response after it is this old, in nanoseconds, or when it reaches one of the limits below.
/// That is when the server has just finished, and the checks disturb it least.
const OLD: u64 = 2_000_000;
/// If no response comes, it is handed over at this age.
const OLDEST: u64 = 10_000_000;
const FULL_BYTES: usize = 64 << 10;
const FULL_ITEMS: usize = 256;
/// Capacity of the batch channel.
const PARCELS: usize = 64;
/// The most bytes of answers that may wait for room in that channel.
const MOST_WAITING: usize = 64 << 20;

/// One resolved request and its answer, for whoever checks answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// What became of the request.
    pub sent: Sent,
    /// The answer, unless none came.
    pub response: Option<Response>,
}

/// Takes an exchange; returns false if nobody wants it.
pub(crate) type Check<'a> = dyn Fn(Exchange) -> bool + Sync + 'a;

/// A batch of resolved requests.
#[derive(Debug)]
struct ResultBatch {
    bytes: Vec<u8>,
    items: Vec<(Sent, Option<Message>)>,
}

impl ResultBatch {
    fn new() -> Self {
        Self {
            bytes: Vec::new(),
            items: Vec::new(),
        }
    }
}

/// The sending thread's end of the channel.
#[derive(Debug)]
pub(crate) struct Delivery {
    to: SyncSender<ResultBatch>,
    empty: Receiver<ResultBatch>,
    open: ResultBatch,
    /// When the open batch got its first item.
    since: u64,
    /// The answer to the request that is about to be resolved; its bytes are the last of the open batch.
    answer: Option<Message>,
    waiting: VecDeque<ResultBatch>,
    waiting_bytes: usize,
}

/// The end of the channel in the thread that builds responses.
#[derive(Debug)]
pub(crate) struct ResponseBuilder {
    from: Receiver<ResultBatch>,
    empty: SyncSender<ResultBatch>,
}

/// Creates both ends.
pub(crate) fn delivery() -> (Delivery, ResponseBuilder) {
    let (batches, from) = sync_channel(PARCELS);
    let (back, empty) = sync_channel(PARCELS);
    for _ in 0..4 {
        // Cannot fail: the channel has room for these batches.
        let _ = back.try_send(ResultBatch::new());
    }
    let delivery = Delivery {
        to: batches,
        empty,
        open: ResultBatch::new(),
        since: 0,
        answer: None,
        waiting: VecDeque::with_capacity(PARCELS),
        waiting_bytes: 0,
    };
    let checkout = ResponseBuilder { from, empty: back };
    (delivery, checkout)
}

impl Delivery {
    /// Stores `message`, located in `bytes`, as the answer to the request that may be resolved next.
    pub(crate) fn answer(&mut self, bytes: &[u8], message: &Message) {
        self.forget();
        let start = self.open.bytes.len();
        self.open
            .bytes
            .extend_from_slice(&bytes[message.start..message.end]);
        self.answer = Some(message.moved_to(start));
    }

    /// Discards the stored answer, which did not resolve its request.
    pub(crate) fn forget(&mut self) {
        if let Some(answer) = self.answer.take() {
            self.open.bytes.truncate(answer.start);
        }
    }

    /// Records a resolved request, with the stored answer if there is one.
    pub(crate) fn resolved(&mut self, sent: &Sent, now: u64) {
        if self.open.items.is_empty() {
            self.since = now;
        }
        self.open.items.push((*sent, self.answer.take()));
        let is_full = self.open.items.len() >= FULL_ITEMS || self.open.bytes.len() >= FULL_BYTES;
        if is_full || self.since + OLD <= now {
            self.hand_over();
        }
    }

    /// Called when the sender is idle: hands over batches that are old enough. Returns when to call again, if the open batch has
    /// items.
    pub(crate) fn rest(&mut self, now: u64) -> Option<u64> {
        let is_old = !self.open.items.is_empty() && self.since + OLDEST <= now;
        if is_old || !self.waiting.is_empty() {
            self.hand_over();
        }
        (!self.open.items.is_empty()).then_some(self.since + OLDEST)
    }

    /// Hands over pending batches, as far as the channel has room.
    fn hand_over(&mut self) {
        if !self.open.items.is_empty() {
            let next = self.empty.try_recv().unwrap_or_else(|_| ResultBatch::new());
            let full = std::mem::replace(&mut self.open, next);
            self.waiting_bytes += full.bytes.len();
            self.waiting.push_back(full);
        }
        while let Some(batch) = self.waiting.pop_front() {
            let size = batch.bytes.len();
            match self.to.try_send(batch) {
                Ok(()) | Err(TrySendError::Disconnected(_)) => self.waiting_bytes -= size,
                Err(TrySendError::Full(batch)) => return self.waiting.push_front(batch),
            }
        }
    }

    /// Whether there is room for more answers.
    pub(crate) fn has_room(&self) -> bool {
        self.waiting_bytes < MOST_WAITING
    }

    /// Hands over everything. This blocks, so call it only after sending has ended.
    pub(crate) fn close(mut self) {
        self.hand_over();
        for batch in self.waiting {
            // This fails only if the other thread has exited, and that thread reports the reason.
            let _ = self.to.send(batch);
        }
    }
}

impl ResponseBuilder {
    /// Builds responses for `check` until the sending thread is done. Returns for how many it returned false.
    pub(crate) fn run(self, check: &Check<'_>) -> u64 {
        crate::realtime::run_in_background();
        let mut unwanted = 0;
        while let Ok(mut batch) = self.from.recv() {
            for (sent, answer) in batch.items.drain(..) {
                let response = answer.map(|message| Response::new(&batch.bytes, &message));
                unwanted += u64::from(!check(Exchange { sent, response }));
            }
            batch.bytes.clear();
            batch.bytes.shrink_to(4 * FULL_BYTES);
            // If the recycling channel is full, the batch is simply dropped.
            let _ = self.empty.try_send(batch);
        }
        unwanted
    }
}
