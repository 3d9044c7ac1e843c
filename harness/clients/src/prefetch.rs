//! Prepares requests ahead of time and collects the records of finished ones; one such thread runs beside each sending thread.
//!
//! This way the sending thread never serialises, allocates or waits for a consumer: records that the live channel cannot take at
//! once are kept here and forwarded later, in full.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};

use crate::block::{BLOCK, Block};
use crate::http2::request::translate;
use crate::supply::ClaimedRequests;
use crate::{Control, Loop, Options, Protocol, Sent, Source};

/// Blocks that are ready at once: 8,192 requests, 0.4 s at 20,000 a second.
const AHEAD: usize = 16;
/// The size that a block of large requests aims at, in bytes.
const BLOCK_BYTES: usize = 8 << 20;
/// How many requests are written to estimate their size.
const SAMPLE: usize = 32;

/// The collected results of one sending thread's requests.
#[derive(Debug, Default)]
pub(crate) struct Collected {
    /// Every request's record, if records are to be kept.
    pub(crate) requests: Vec<Sent>,
    /// Records that could not be forwarded at once.
    pub(crate) spilled: u64,
    /// Records that were dropped because the receiver was gone.
    pub(crate) unforwarded: u64,
}

/// The preparing side of one sending thread.
#[derive(Debug)]
pub(crate) struct Prefetch<'a> {
    source: &'a dyn Source,
    control: &'a Control,
    live: Option<SyncSender<Sent>>,
    keep: bool,
    part: usize,
    of: usize,
    block_len: usize,
    sorted: bool,
    /// For HTTP/2: whether it is over TLS.
    frames: Option<bool>,
    ready: SyncSender<Block>,
    used: Receiver<Block>,
    spill: VecDeque<Sent>,
    collected: Collected,
}

/// Creates a sending thread's supply and the prefetcher that fills it with every `of`-th request from `part` on.
pub(crate) fn prefetch<'a>(
    options: &Options,
    source: &'a dyn Source,
    control: &'a Control,
    part: usize,
    of: usize,
) -> (ClaimedRequests, Prefetch<'a>) {
    let (ready, taken) = sync_channel(AHEAD);
    let (give_back, used) = sync_channel(AHEAD);
    let len = source.len().saturating_sub(part).div_ceil(of);
    let block_len = block_len(source);
    let prefetch = Prefetch {
        source,
        control,
        live: options.live.clone(),
        keep: options.keep,
        part,
        of,
        block_len,
        sorted: options.mode == Loop::Open,
        frames: (options.endpoint.protocol == Protocol::Http2).then_some(options.endpoint.security.is_some()),
        ready,
        used,
        spill: VecDeque::new(),
        collected: Collected::default(),
    };
    (
        ClaimedRequests::new(taken, give_back, len as u32, block_len),
        prefetch,
    )
}

/// How many requests go into a block: fewer if they are large, or thousands of uploads would be in memory at once.
fn block_len(source: &dyn Source) -> usize {
    let (mut bytes, mut count) = (Vec::new(), 0);
    while count < source.len().min(SAMPLE) && bytes.len() < BLOCK_BYTES {
        source.write(count, &mut bytes);
        count += 1;
    }
    (BLOCK_BYTES * count / bytes.len().max(1)).clamp(1, BLOCK)
}

impl Prefetch<'_> {
    /// Prepares everything, in order; returns when the sending thread has given everything back.
    pub(crate) fn run(mut self) -> Collected {
        let len = self.source.len().saturating_sub(self.part).div_ceil(self.of);
        let order = self.order(len);
        let index = |place: usize| match &order {
            Some(order) => order[place] as usize,
            None => self.part + place * self.of,
        };
        let mut spare: Vec<Block> = Vec::new();
        let mut request = Vec::new();
        let mut spill = std::mem::take(&mut self.spill);
        for start in (0..len).step_by(self.block_len) {
            let mut block = spare.pop().unwrap_or_default();
            for place in start..len.min(start + self.block_len) {
                let index = index(place);
                let shot = self.source.scheduled(index);
                // After a stop, records are still needed, but the requests' bytes are not.
                let wanted = !self.control.stopped() && !self.control.is_finishing();
                let sent = Sent::scheduled(shot.n, shot.due_ns);
                block.push(index as u32, sent, |bytes| match self.frames {
                    _ if !wanted => {}
                    None => self.source.write(index, bytes),
                    Some(secure) => {
                        request.clear();
                        self.source.write(index, &mut request);
                        translate(&request, secure, bytes);
                    }
                });
            }
            if self.ready.send(block).is_err() {
                break;
            }
            while let Ok(mut block) = self.used.try_recv() {
                collect(
                    &block,
                    self.keep,
                    self.live.is_some(),
                    &mut self.collected,
                    &mut spill,
                );
                block.clear();
                spare.push(block);
            }
            self.collected.unforwarded += forward(self.live.as_ref(), &mut spill);
        }
        drop(self.ready);
        while let Ok(block) = self.used.recv() {
            collect(
                &block,
                self.keep,
                self.live.is_some(),
                &mut self.collected,
                &mut spill,
            );
            self.collected.unforwarded += forward(self.live.as_ref(), &mut spill);
        }
        while let Some(sent) = spill.pop_front() {
            let gone = self.live.as_ref().is_none_or(|live| live.send(sent).is_err());
            self.collected.unforwarded += u64::from(gone);
        }
        self.collected
    }

    /// The indices of the requests sorted by due time; none if they are already in that order.
    fn order(&self, len: usize) -> Option<Vec<u32>> {
        let due = |index: u32| self.source.scheduled(index as usize).due_ns;
        let all = || (0..len).map(|place| (self.part + place * self.of) as u32);
        if !self.sorted || all().is_sorted_by_key(due) {
            return None;
        }
        let mut order: Vec<u32> = all().collect();
        order.sort_by_key(|index| due(*index));
        Some(order)
    }
}

/// Takes the records out of a block.
fn collect(block: &Block, keep: bool, live: bool, collected: &mut Collected, spill: &mut VecDeque<Sent>) {
    for slot in &block.slots {
        if keep {
            collected.requests.push(slot.sent);
        }
        if live && !slot.forwarded {
            collected.spilled += 1;
            spill.push_back(slot.sent);
        }
    }
}

/// Forwards the records that fit now; returns how many were dropped because the receiver was gone.
fn forward(live: Option<&SyncSender<Sent>>, spill: &mut VecDeque<Sent>) -> u64 {
    let Some(live) = live else { return 0 };
    while let Some(sent) = spill.front() {
        match live.try_send(*sent) {
            Ok(()) => drop(spill.pop_front()),
            Err(TrySendError::Full(_)) => return 0,
            Err(TrySendError::Disconnected(_)) => return spill.drain(..).count() as u64,
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ScheduledRequest;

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
        assert_eq!(lengths, [BLOCK, 8, 1]);
    }
}
