//! Empties the kernel's page cache where it must not differ from the disk.

use std::io;
use std::ops::Range;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use fuser::{INodeNo, Notifier};

use crate::volume::Volume;

/// How long the reply to a write waits for the eviction. The kernel may keep the write's last page locked until the
/// reply, so waiting without a limit could deadlock.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(5);

/// Drops every cached page, after those that were changed through a mapping have been written back.
pub(crate) fn flush(kernel: &Notifier, volume: &Volume) -> io::Result<()> {
    // The tree is not locked meanwhile, because the kernel may call back.
    // An offset and a length of 0 invalidate the whole file.
    let inodes = volume.tree().inode_numbers();
    inodes
        .into_iter()
        .try_for_each(|inode| kernel.inval_inode(inode, 0, 0))
}

/// Drops the cached pages of the byte range `refused` of a file, and calls `reply`.
///
/// The kernel copies the bytes of a write into cached pages before it asks the file system, and may leave them there whatever
/// the answer. The program would then read what it failed to write.
pub(crate) fn evict(
    kernel: &Notifier,
    inode: INodeNo,
    refused: Range<u64>,
    file_length: u64,
    reply: impl FnOnce(),
) {
    // Nothing is sent: dropping the sender wakes the receiver.
    let (eviction_running, evicted) = sync_channel::<()>(0);
    let Range { start, end } = refused;

    std::thread::scope(|scope| {
        scope.spawn(move || {
            let _not_cached = kernel.inval_inode(inode, start as i64, (end - start) as i64);
            drop(eviction_running);
        });

        // Bytes beyond the end of the file cannot be read yet, so the reply need not wait for their eviction.
        if start < file_length {
            let _still_locked = evicted.recv_timeout(EVICTION_TIMEOUT);
        }
        reply();
    });
}
