//! Prepares requests ahead of time and collects the records of finished ones; one such thread runs beside each sending thread.
//!
//! This way the sending thread never serialises, allocates or waits for a consumer: records that the channel
//! [`Options::live_records`] cannot take at once are kept here and forwarded later, in full. Requests are made, sent
//! and given back block by block, so that memory holds what is due soon and what is not resolved yet, whatever the
//! length of the schedule.

use std::collections::{BTreeMap, VecDeque};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, TrySendError, sync_channel};

use bytes::Bytes;

use crate::control::Control;
use crate::options::{Loop, Options};
use crate::sent::Sent;
use crate::source::Source;

/// Requests in a block, unless they are large.
const MAX_BLOCK_REQUESTS: usize = 512;
/// Blocks that are ready at once: 8,192 requests, 0.4 s at 20,000 a second.
const BLOCKS_AHEAD: usize = 16;
/// The size that a block of large requests aims at, in bytes.
const BLOCK_BYTES: usize = 8 << 20;
/// How many requests are written to estimate their size.
const SIZE_SAMPLE_REQUESTS: usize = 32;

/// One request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slot {
    /// Its record, which is also its state.
    pub(crate) sent: Sent,
    /// Whether it may have reached the server without a response.
    pub(crate) may_have_reached_server: bool,
    /// Whether its next sending continues the attempt: after a redirect, or at another address of the server.
    pub(crate) continues_attempt: bool,
    /// Nanoseconds that it queued for a connection. They extend its deadline, so that the server gets its full time.
    pub(crate) queued_ns: u64,
    /// Whether the live channel took its record.
    pub(crate) forwarded: bool,
    /// Where the request ends in the bytes of its block.
    end: u32,
}

impl Slot {
    pub(crate) const fn new(sent: Sent) -> Self {
        Self {
            sent,
            may_have_reached_server: false,
            continues_attempt: false,
            queued_ns: 0,
            forwarded: false,
            end: 0,
        }
    }
}

/// Consecutive requests of one thread's schedule.
#[derive(Debug, Default)]
struct Block {
    bytes: Vec<u8>,
    /// The [uploads](Source::write_sharing) of the requests that have one, by place.
    uploads: BTreeMap<usize, Vec<Bytes>>,
    slots: Vec<Slot>,
    unresolved: usize,
}

impl Block {
    /// Empties the block but keeps its allocations.
    fn clear(&mut self) {
        self.bytes.clear();
        self.uploads.clear();
        self.slots.clear();
        self.unresolved = 0;
    }

    /// Appends a request whose bytes `write` appends, and whose upload it returns.
    fn push(&mut self, sent: Sent, write: impl FnOnce(&mut Vec<u8>) -> Vec<Bytes>) {
        let upload = write(&mut self.bytes);
        if !upload.is_empty() {
            self.uploads.insert(self.slots.len(), upload);
        }
        self.slots.push(Slot {
            end: self.bytes.len() as u32,
            ..Slot::new(sent)
        });
        self.unresolved += 1;
    }

    /// The bytes of request `place`.
    fn bytes(&self, place: usize) -> &[u8] {
        let start = place.checked_sub(1).map_or(0, |before| self.slots[before].end);
        &self.bytes[start as usize..self.slots[place].end as usize]
    }
}

/// The requests that a sending thread may touch: those of blocks it took and has not given back.
#[derive(Debug)]
pub(crate) struct ClaimedRequests {
    ready_blocks: Receiver<Block>,
    resolved_blocks: SyncSender<Block>,
    /// Consecutive blocks; none in place of a block whose requests are all resolved.
    held: VecDeque<Option<Block>>,
    /// Number of the first block in `held`.
    first_block: usize,
    /// Blocks that the other side had no room for; given back later.
    blocks_to_return: Vec<Block>,
    len: u32,
    /// A block has `1 << block_len_log2` requests; dividing instead would cost more than the lookup.
    block_len_log2: u32,
    /// How often the next block was not ready when it was needed.
    pub(crate) stalled: u64,
}

impl ClaimedRequests {
    /// A supply of `len` requests.
    fn new(
        ready_blocks: Receiver<Block>,
        resolved_blocks: SyncSender<Block>,
        len: u32,
        block_len: usize,
    ) -> Self {
        // Room for the blocks of half a million unresolved requests, so that taking one does not allocate.
        let blocks = (len as usize).div_ceil(block_len).min(1_024);
        Self {
            ready_blocks,
            resolved_blocks,
            held: VecDeque::with_capacity(blocks),
            first_block: 0,
            blocks_to_return: Vec::with_capacity(blocks),
            len,
            block_len_log2: block_len.ilog2(),
            stalled: 0,
        }
    }

    pub(crate) const fn len(&self) -> u32 {
        self.len
    }

    /// Takes prepared blocks until the block of request `id` is held. Waits if that block is not prepared yet.
    pub(crate) fn claim_up_to(&mut self, id: u32) {
        while id as usize >> self.block_len_log2 >= self.first_block + self.held.len() {
            let block = match self.ready_blocks.try_recv() {
                Ok(block) => Some(block),
                Err(TryRecvError::Empty) => {
                    self.stalled += 1;
                    self.ready_blocks.recv().ok()
                }
                Err(TryRecvError::Disconnected) => None,
            };
            let Some(block) = block else {
                panic!("the thread that prepares requests ended before the last request");
            };
            self.held.push_back(Some(block));
        }
    }

    /// When `id` is due.
    pub(crate) fn due(&mut self, id: u32) -> u64 {
        self.claim_up_to(id);
        self.slot(id).sent.intended_ns
    }

    /// Where the block of request `id` is in `held`.
    const fn held_index(&self, id: u32) -> usize {
        (id as usize >> self.block_len_log2) - self.first_block
    }

    /// `id` modulo the length of a block.
    const fn place_in_block(&self, id: u32) -> usize {
        id as usize & ((1 << self.block_len_log2) - 1)
    }

    fn block(&self, id: u32) -> &Block {
        match &self.held[self.held_index(id)] {
            Some(block) => block,
            None => unreachable!("a resolved request is not touched again"),
        }
    }

    /// A request that was claimed and is not resolved.
    pub(crate) fn slot(&self, id: u32) -> &Slot {
        &self.block(id).slots[self.place_in_block(id)]
    }

    pub(crate) fn slot_mut(&mut self, id: u32) -> &mut Slot {
        let held_index = self.held_index(id);
        let place = self.place_in_block(id);
        match &mut self.held[held_index] {
            Some(block) => &mut block.slots[place],
            None => unreachable!("a resolved request is not touched again"),
        }
    }

    pub(crate) fn bytes(&self, id: u32) -> &[u8] {
        self.block(id).bytes(self.place_in_block(id))
    }

    /// The upload that follows those bytes; mostly empty.
    pub(crate) fn upload(&self, id: u32) -> &[Bytes] {
        self.block(id)
            .uploads
            .get(&self.place_in_block(id))
            .map_or(&[], Vec::as_slice)
    }

    /// `id` is resolved and will not be touched again. The last one of a block gives the block back.
    pub(crate) fn mark_resolved(&mut self, id: u32) {
        let held_index = self.held_index(id);
        let entry = &mut self.held[held_index];
        let Some(block) = entry else { return };
        block.unresolved -= 1;
        if block.unresolved > 0 {
            return;
        }
        self.blocks_to_return.extend(entry.take());
        while let Some(None) = self.held.front() {
            self.held.pop_front();
            self.first_block += 1;
        }
        while let Some(block) = self.blocks_to_return.pop() {
            if let Err(TrySendError::Full(block) | TrySendError::Disconnected(block)) =
                self.resolved_blocks.try_send(block)
            {
                return self.blocks_to_return.push(block);
            }
        }
    }

    /// Returns the remaining blocks. This may block, so call it only after sending has ended.
    pub(crate) fn close(self) {
        drop(self.ready_blocks);
        for block in self
            .blocks_to_return
            .into_iter()
            .chain(self.held.into_iter().flatten())
        {
            // If the receiver is gone, the records are not needed.
            let _ = self.resolved_blocks.send(block);
        }
    }
}

/// The collected results of one sending thread's requests.
#[derive(Debug, Default)]
pub(crate) struct Collected {
    /// Every request's record, if records are to be kept.
    pub(crate) requests: Vec<Sent>,
    /// Records that could not be forwarded at once.
    pub(crate) spilled: u64,
    /// Records that were dropped because the receiver was gone.
    pub(crate) unforwarded: u64,
    /// Records that wait for room in the live channel.
    backlog: VecDeque<Sent>,
}

/// The preparing side of one sending thread.
#[derive(Debug)]
pub(crate) struct Prefetch<'a> {
    source: &'a dyn Source,
    control: &'a Control,
    live: Option<SyncSender<Sent>>,
    /// See [`Options::keeps_records`].
    keeps_records: bool,
    block_len: usize,
    sorts_by_due_time: bool,
    ready_blocks: SyncSender<Block>,
    resolved_blocks: Receiver<Block>,
}

/// Creates a sending thread's supply and the prefetcher that fills it.
pub(crate) fn prefetch<'a>(
    options: &Options,
    source: &'a dyn Source,
    control: &'a Control,
) -> (ClaimedRequests, Prefetch<'a>) {
    let (ready_blocks, ready_receiver) = sync_channel(BLOCKS_AHEAD);
    let (resolved_sender, resolved_blocks) = sync_channel(BLOCKS_AHEAD);
    let block_len = block_len(source);
    let prefetch = Prefetch {
        source,
        control,
        live: options.live_records.clone(),
        keeps_records: options.keeps_records,
        block_len,
        sorts_by_due_time: options.mode == Loop::Open,
        ready_blocks,
        resolved_blocks,
    };
    (
        ClaimedRequests::new(ready_receiver, resolved_sender, source.len() as u32, block_len),
        prefetch,
    )
}

/// How many requests go into a block, a power of two: fewer if they are large, or thousands of uploads would be in memory at once.
fn block_len(source: &dyn Source) -> usize {
    let (mut bytes, mut count) = (Vec::new(), 0);
    while count < source.len().min(SIZE_SAMPLE_REQUESTS) && bytes.len() < BLOCK_BYTES {
        source.write(count, &mut bytes);
        count += 1;
    }
    let requests_that_fit = BLOCK_BYTES * count / bytes.len().max(1);
    1 << requests_that_fit.clamp(1, MAX_BLOCK_REQUESTS).ilog2()
}

impl Prefetch<'_> {
    /// Prepares everything, in order; returns when the sending thread has given everything back.
    pub(crate) fn run(self) -> Collected {
        let len = self.source.len();
        let order = self.order(len);
        let source_index = |place: usize| match &order {
            Some(order) => order[place] as usize,
            None => place,
        };

        let mut spare = Vec::<Block>::new();
        let mut collected = Collected::default();
        let live = self.live.as_ref();
        for start in (0..len).step_by(self.block_len) {
            let mut block = spare.pop().unwrap_or_default();
            for place in start..len.min(start + self.block_len) {
                let index = source_index(place);
                let request = self.source.scheduled(index);
                // After a stop, records are still needed, but the requests' bytes are not.
                let needs_bytes = !self.control.is_stopped() && !self.control.is_finishing();
                let sent = Sent::scheduled(request.n, request.due_ns);
                block.push(sent, |bytes| {
                    if needs_bytes {
                        self.source.write_sharing(index, bytes)
                    } else {
                        Vec::new()
                    }
                });
            }
            if self.ready_blocks.send(block).is_err() {
                break;
            }

            while let Ok(mut block) = self.resolved_blocks.try_recv() {
                collected.take(&block, self.keeps_records, live.is_some());
                block.clear();
                spare.push(block);
            }
            collected.forward(live);
        }

        drop(self.ready_blocks);
        while let Ok(block) = self.resolved_blocks.recv() {
            collected.take(&block, self.keeps_records, live.is_some());
            collected.forward(live);
        }

        while let Some(sent) = collected.backlog.pop_front() {
            let is_receiver_gone = live.is_none_or(|live| live.send(sent).is_err());
            collected.unforwarded += u64::from(is_receiver_gone);
        }
        collected
    }

    /// The indices of the requests sorted by due time; none if they are already in that order.
    fn order(&self, len: usize) -> Option<Vec<u32>> {
        let due = |index: u32| self.source.scheduled(index as usize).due_ns;
        let all = || 0..len as u32;
        if !self.sorts_by_due_time || self.source.is_sorted() || all().is_sorted_by_key(due) {
            return None;
        }
        let mut order: Vec<u32> = all().collect();
        order.sort_by_key(|index| due(*index));
        Some(order)
    }
}

impl Collected {
    /// Takes the records out of a block.
    fn take(&mut self, block: &Block, keeps_records: bool, has_live_channel: bool) {
        for slot in &block.slots {
            if keeps_records {
                self.requests.push(slot.sent);
            }
            if has_live_channel && !slot.forwarded {
                self.spilled += 1;
                self.backlog.push_back(slot.sent);
            }
        }
    }

    /// Forwards the records that fit now.
    fn forward(&mut self, live: Option<&SyncSender<Sent>>) {
        while let (Some(live), Some(sent)) = (live, self.backlog.front()) {
            match live.try_send(*sent) {
                Ok(()) => drop(self.backlog.pop_front()),
                Err(TrySendError::Full(_)) => return,
                Err(TrySendError::Disconnected(_)) => {
                    self.unforwarded += self.backlog.drain(..).count() as u64;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::ScheduledRequest;

    /// A million requests of this many bytes.
    #[derive(Debug)]
    struct Uploads(usize);

    impl Source for Uploads {
        fn len(&self) -> usize {
            1_000_000
        }

        fn scheduled(&self, index: usize) -> ScheduledRequest {
            ScheduledRequest {
                n: index as u64,
                due_ns: 0,
            }
        }

        fn write(&self, _: usize, bytes: &mut Vec<u8>) {
            bytes.extend(vec![0; self.0]);
        }
    }

    #[test]
    fn blocks_of_large_requests_are_short() {
        let lengths = [200, 1 << 20, 9 << 20].map(|size| block_len(&Uploads(size)));
        assert_eq!(lengths, [MAX_BLOCK_REQUESTS, 8, 1]);
    }
}
