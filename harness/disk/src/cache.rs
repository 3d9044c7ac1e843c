//! Keeps the bytes of a refused write out of the kernel's page cache.
//!
//! The kernel copies them into cached pages before it asks the file system, and may leave them there whatever the answer. The
//! program would then read what it failed to write.

use std::ops::Range;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use fuser::{INodeNo, Notifier};

/// The write may hold the lock of its last page until it has its reply, so the reply waits only this long.
const PATIENCE: Duration = Duration::from_millis(5);

/// Drops the pages of `refused` from the cache of a file of this `length`, and calls `reply`.
pub(crate) fn evict(
    kernel: &Notifier,
    number: INodeNo,
    refused: Range<u64>,
    length: u64,
    reply: impl FnOnce(),
) {
    let (done, evicted) = sync_channel::<()>(0);
    let Range { start, end } = refused;

    std::thread::scope(|scope| {
        scope.spawn(move || {
            let _not_cached = kernel.inval_inode(number, start as i64, (end - start) as i64);
            drop(done);
        });

        // Nobody can read beyond the end of the file yet.
        if start < length {
            let _still_locked = evicted.recv_timeout(PATIENCE);
        }
        reply();
    });
}
