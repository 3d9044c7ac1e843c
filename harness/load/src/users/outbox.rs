//! Moves records off the sending thread, which must not wait for the disk, and with them the checks of large responses.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Condvar, Mutex, PoisonError};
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
pub(super) struct Outbox {
    entries: Mutex<Vec<Entry>>,
    has_room: Condvar,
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
            // Nothing is sent on this channel: dropping the sender ends the recording thread.
            let (_stop_on_drop, stop_signal) = sync_channel::<()>(0);
            scope.spawn(move || {
                let mut batch = Vec::new();
                let mut is_sending = true;
                while is_sending {
                    // While responses wait, it does not rest.
                    let is_idle = outbox.unchecked_bytes.load(Ordering::Relaxed) < MAX_UNCHECKED_BYTES / 16;
                    let rest = if is_idle { COLLECT_INTERVAL } else { Duration::ZERO };
                    is_sending = stop_signal.recv_timeout(rest) == Err(RecvTimeoutError::Timeout);
                    std::mem::swap(
                        &mut batch,
                        &mut outbox.entries.lock().unwrap_or_else(PoisonError::into_inner),
                    );
                    outbox.has_room.notify_one();
                    for entry in batch.drain(..) {
                        record(outbox.checked(entry, loads));
                    }
                }
            });
            send(outbox)
        })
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
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let entries = self
            .has_room
            .wait_while(entries, |entries| entries.len() >= CAPACITY);
        entries.unwrap_or_else(PoisonError::into_inner).push(entry);
    }
}
