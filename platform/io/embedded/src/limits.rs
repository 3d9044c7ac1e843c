//! The store's limits.

use std::time::Duration;

use crate::Error;

/// Bytes of a message body, a hundred times the largest request, because answers contain the certificates of all their
/// tasks. With short numbers the largest expression fits, at 640 bytes a task in `pbft` with four replicas. With numbers of
/// 4,096 bits 1,600 tasks fit; a larger request ends in `answer_too_large`.
pub const BODY_LIMIT: usize = 16 << 20;
/// Bytes of a value.
pub const VALUE_LIMIT: usize = 16 << 20;
/// Bytes of a key.
pub const KEY_LIMIT: usize = 1024;
/// Bytes of the file kept in memory.
pub const CACHE_BYTES: usize = 32 << 20;

/// Bytes of each half of the write-ahead log, about 700 small requests. Part of the layout.
pub(crate) const SEGMENT_BYTES: usize = 2 << 20;

/// Bytes of durable messages held in memory. Beyond that they are read from the file when they are received.
pub(crate) const MAX_HELD_BYTES: usize = 64 << 20;

/// A pending write takes one semaphore permit per this many bytes, and at least one.
pub(crate) const PERMIT_BYTES: usize = 4096;
/// Permits for pending writes (64 MiB). Further writers wait.
pub(crate) const MAX_PERMITS: usize = 16 * 1024;
/// How long unawaited writes (deletes, receive counts, some sends) are delayed, so that they share a commit
/// with another write. Much less than a lease, because what is lost in a crash is received once more. The delay also keeps
/// the writer free for answers: three operations on two levels take 1.4 ms instead of 1.9 ms.
pub(crate) const MAX_COMMIT_DELAY: Duration = Duration::from_millis(3);
/// Up to this many rows, the whole file is checked after a crash (1.4 s at 100,000 rows of 1.5 kB). With more, every checkpoint
/// also writes the data that makes the check unnecessary, which takes up to 40 % more time for 64 writes.
pub(crate) const FULL_CHECK_MAX_ROWS: u64 = 20_000;
/// Keys with unreported changes that a watch remembers; with more it lists again.
pub(crate) const FEED_CAPACITY: usize = 4096;
/// The longest wait of one receive; longer ones return empty and may be repeated.
pub(crate) const MAX_WAIT: Duration = Duration::from_hours(1);

/// Fails if `bytes` exceeds `limit`.
pub(crate) fn check_size(what: &'static str, bytes: usize, limit: usize) -> Result<(), Error> {
    if bytes > limit {
        Err(Error::TooLarge { what, bytes, limit })
    } else {
        Ok(())
    }
}
