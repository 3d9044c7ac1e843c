//! The sending thread's end of the prefetcher: it takes prepared blocks of requests and returns finished ones.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, TrySendError};

use crate::block::{Block, Slot};

/// The requests that a sending thread may touch: those of blocks it took and has not given back.
#[derive(Debug)]
pub(crate) struct ClaimedRequests {
    ready: Receiver<Block>,
    used: SyncSender<Block>,
    held: VecDeque<Option<Block>>,
    /// Number of the first block in `held`.
    first: usize,
    /// Blocks that the other side had no room for; given back later.
    waiting: Vec<Block>,
    len: u32,
    /// Requests in a block.
    block_len: usize,
    /// How often the next block was not ready when it was needed.
    pub(crate) stalled: u64,
}

impl ClaimedRequests {
    /// A supply of `len` requests.
    pub(crate) fn new(ready: Receiver<Block>, used: SyncSender<Block>, len: u32, block_len: usize) -> Self {
        // Room for every block there will be, so that taking one never allocates.
        let blocks = (len as usize).div_ceil(block_len);
        Self {
            ready,
            used,
            held: VecDeque::with_capacity(blocks),
            first: 0,
            waiting: Vec::with_capacity(blocks),
            len,
            block_len,
            stalled: 0,
        }
    }

    pub(crate) const fn len(&self) -> u32 {
        self.len
    }

    /// Makes sure that `shot` is there; waits only if nothing was prepared.
    pub(crate) fn ensure(&mut self, shot: u32) {
        while shot as usize / self.block_len >= self.first + self.held.len() {
            let block = match self.ready.try_recv() {
                Ok(block) => Some(block),
                Err(TryRecvError::Empty) => {
                    self.stalled += 1;
                    self.ready.recv().ok()
                }
                Err(TryRecvError::Disconnected) => None,
            };
            let Some(block) = block else {
                panic!("the thread that prepares requests ended before the last request");
            };
            self.held.push_back(Some(block));
        }
    }

    /// When `shot` is due.
    pub(crate) fn due(&mut self, shot: u32) -> u64 {
        self.ensure(shot);
        self.slot(shot).sent.intended_ns
    }

    fn block(&self, shot: u32) -> &Block {
        match &self.held[shot as usize / self.block_len - self.first] {
            Some(block) => block,
            None => unreachable!("a resolved request is not touched again"),
        }
    }

    /// A request that was ensured and is not resolved.
    pub(crate) fn slot(&self, shot: u32) -> &Slot {
        &self.block(shot).slots[shot as usize % self.block_len]
    }

    /// Like `slot`, but mutable.
    pub(crate) fn slot_mut(&mut self, shot: u32) -> &mut Slot {
        match &mut self.held[shot as usize / self.block_len - self.first] {
            Some(block) => &mut block.slots[shot as usize % self.block_len],
            None => unreachable!("a resolved request is not touched again"),
        }
    }

    /// The bytes of the request.
    pub(crate) fn bytes(&self, shot: u32) -> &[u8] {
        self.block(shot).bytes(shot as usize % self.block_len)
    }

    /// `shot` is resolved and will not be touched again. The last one of a block gives the block back.
    pub(crate) fn resolved(&mut self, shot: u32) {
        let place = &mut self.held[shot as usize / self.block_len - self.first];
        let Some(block) = place else { return };
        block.open -= 1;
        if block.open > 0 {
            return;
        }
        self.waiting.extend(place.take());
        while let Some(None) = self.held.front() {
            self.held.pop_front();
            self.first += 1;
        }
        while let Some(block) = self.waiting.pop() {
            if let Err(TrySendError::Full(block) | TrySendError::Disconnected(block)) =
                self.used.try_send(block)
            {
                return self.waiting.push(block);
            }
        }
    }

    /// Returns the remaining blocks. This may block, so call it only after sending has ended.
    pub(crate) fn close(self) {
        drop(self.ready);
        for block in self.waiting.into_iter().chain(self.held.into_iter().flatten()) {
            // If the receiver is gone, the records are not needed.
            let _ = self.used.send(block);
        }
    }
}
