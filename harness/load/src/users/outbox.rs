//! Moves records off the sending thread, which must not wait for the disk, and with them the checks of large responses.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::unchecked::Unchecked;
use crate::outcome::Completed;
use crate::requests::BoundLoads;

/// How often the records are collected. Waking the recording thread for each would cost more than the request.
const COLLECT_INTERVAL: Duration = Duration::from_millis(10);
/// The most records in the queue. When it is full, the sending thread blocks, which shows as lag.
const CAPACITY: usize = 1 << 16;
/// With this many bytes of responses waiting, the sending thread checks the next itself instead of waiting.
const MAX_UNCHECKED_BYTES: usize = 8 << 20;

#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all entries are checked, and a box for each would cost more"
)]
enum Entry {
    Checked(Completed),
    Unchecked(Box<Unchecked>, usize),
}

#[derive(Debug, Default)]
struct Queue {
    entries: Vec<Entry>,
    /// Whether the recording thread waits for the next entry. It does after an interval without one, so that an idle load
    /// costs nothing.
    is_recorder_asleep: bool,
    is_closed: bool,
}

/// Closes the queue when dropped, also if the sending thread panics.
struct Closing<'a>(&'a Outbox);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.lock().is_closed = true;
        self.0.needs_recording.notify_one();
    }
}

#[derive(Debug, Default)]
pub(super) struct Outbox {
    queue: Mutex<Queue>,
    has_room: Condvar,
    /// Ends the recording thread's rest.
    needs_recording: Condvar,
    unchecked_bytes: AtomicUsize,
}

impl Outbox {
    /// Runs `send`, while another thread passes what it pushes to `record`, in the same order.
    pub(super) fn with<T>(
        loads: &BoundLoads,
        record: &(dyn Fn(Completed) + Sync),
        send: impl FnOnce(&Self) -> T,
    ) -> T {
        let outbox = &Self::default();
        std::thread::scope(|scope| {
            let _closing = Closing(outbox);
            scope.spawn(move || {
                let mut batch = Vec::new();
                let mut is_open = true;
                while is_open {
                    is_open = outbox.collect(&mut batch);
                    for entry in batch.drain(..) {
                        record(outbox.checked(entry, loads));
                    }
                }
            });
            send(outbox)
        })
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Rests, and then swaps the entries into `batch`, which is empty. Returns whether more may come.
    fn collect(&self, batch: &mut Vec<Entry>) -> bool {
        // While responses wait, it does not rest.
        let is_idle = self.unchecked_bytes.load(Ordering::Relaxed) < MAX_UNCHECKED_BYTES / 16;
        let rest = if is_idle { COLLECT_INTERVAL } else { Duration::ZERO };
        let rested = (self.needs_recording).wait_timeout_while(self.lock(), rest, |queue| !queue.is_closed);
        let (mut queue, _) = rested.unwrap_or_else(PoisonError::into_inner);
        queue.is_recorder_asleep = queue.entries.is_empty();
        let woken =
            (self.needs_recording).wait_while(queue, |queue| queue.is_recorder_asleep && !queue.is_closed);
        let mut queue = woken.unwrap_or_else(PoisonError::into_inner);
        std::mem::swap(batch, &mut queue.entries);
        self.has_room.notify_one();
        !queue.is_closed
    }

    fn checked(&self, entry: Entry, loads: &BoundLoads) -> Completed {
        match entry {
            Entry::Checked(completed) => completed,
            Entry::Unchecked(unchecked, bytes) => {
                let completed = unchecked.check(loads);
                self.unchecked_bytes.fetch_sub(bytes, Ordering::Relaxed);
                completed
            }
        }
    }

    pub(super) fn push(&self, record: Completed) {
        self.push_entry(Entry::Checked(record));
    }

    /// Whether the recording thread keeps up with its checks.
    pub(super) fn takes_unchecked(&self) -> bool {
        self.unchecked_bytes.load(Ordering::Relaxed) < MAX_UNCHECKED_BYTES
    }

    /// Pushes a response that holds this many `bytes`.
    pub(super) fn push_unchecked(&self, unchecked: Unchecked, bytes: usize) {
        self.unchecked_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.push_entry(Entry::Unchecked(Box::new(unchecked), bytes));
    }

    fn push_entry(&self, entry: Entry) {
        let queue = (self.has_room).wait_while(self.lock(), |queue| queue.entries.len() >= CAPACITY);
        let mut queue = queue.unwrap_or_else(PoisonError::into_inner);
        queue.entries.push(entry);
        let was_asleep = std::mem::take(&mut queue.is_recorder_asleep);
        drop(queue);
        if was_asleep {
            self.needs_recording.notify_one();
        }
    }
}
