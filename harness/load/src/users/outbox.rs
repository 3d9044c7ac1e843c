//! Moves records off the sending thread, which must not wait for the disk.

use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::outcome::Completed;

/// How often the records are collected. Waking the recording thread for each would cost more than the request.
const COLLECT_INTERVAL: Duration = Duration::from_millis(10);
/// The most records in the queue. When it is full, the sending thread blocks, which shows as lag.
const CAPACITY: usize = 1 << 16;

#[derive(Debug, Default)]
pub(super) struct Outbox {
    records: Mutex<Vec<Completed>>,
    has_room: Condvar,
}

impl Outbox {
    /// Runs `send`, while another thread passes what it pushes to `record`.
    pub(super) fn with<T>(record: &(dyn Fn(Completed) + Sync), send: impl FnOnce(&Self) -> T) -> T {
        let outbox = &Self::default();
        std::thread::scope(|scope| {
            // Nothing is sent on this channel: dropping the sender ends the recording thread.
            let (_stop_on_drop, stop_signal) = sync_channel::<()>(0);
            scope.spawn(move || {
                let mut batch = Vec::new();
                let mut is_sending = true;
                while is_sending {
                    is_sending = stop_signal.recv_timeout(COLLECT_INTERVAL) == Err(RecvTimeoutError::Timeout);
                    std::mem::swap(
                        &mut batch,
                        &mut outbox.records.lock().unwrap_or_else(PoisonError::into_inner),
                    );
                    outbox.has_room.notify_one();
                    batch.drain(..).for_each(record);
                }
            });
            send(outbox)
        })
    }

    pub(super) fn push(&self, record: Completed) {
        let records = self.records.lock().unwrap_or_else(PoisonError::into_inner);
        let records = self
            .has_room
            .wait_while(records, |records| records.len() >= CAPACITY);
        records.unwrap_or_else(PoisonError::into_inner).push(record);
    }
}
