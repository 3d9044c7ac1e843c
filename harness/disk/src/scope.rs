//! What a sync covers.
//!
//! FUSE passes on every sync as one of a whole file. But a write with `O_SYNC` or `O_DSYNC` promises only its own bytes
//! (open(2)), and `msync` only its range (msync(2)). So the thread that is about to make such a sync leaves its range here.

use std::collections::BTreeMap;
use std::ops::Range;

/// What a sync makes durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Scope {
    /// The byte range that is synced; `None` for the whole file.
    pub(crate) bytes: Option<Range<u64>>,
    /// Whether it leaves out the metadata that is not needed to read the data, as `fdatasync` does.
    pub(crate) is_data_only: bool,
}

impl Scope {
    /// The scope of `fsync`: the whole file with its metadata.
    pub(crate) const ALL: Self = Self {
        bytes: None,
        is_data_only: false,
    };
}

/// The ranges of the coming syncs of one file, by the id of their thread.
#[derive(Debug, Default)]
pub(crate) struct Announced {
    /// Each thread's ranges as a stack, with the next one last. An `msync` is one sync for each mapping that it spans.
    by_thread: BTreeMap<u32, Vec<Range<u64>>>,
    has_failed_write_back: bool,
}

impl Announced {
    /// Notes a synchronous write. The kernel delivers a large one in pieces, and then syncs them together.
    pub(crate) fn note_synchronous_write(&mut self, thread: u32, bytes: Range<u64>) {
        match self.by_thread.entry(thread).or_default().as_mut_slice() {
            [earlier] => *earlier = earlier.start.min(bytes.start)..earlier.end.max(bytes.end),
            _ => {
                self.by_thread.insert(thread, vec![bytes]);
            }
        }
    }

    /// Notes the parts of the file that an `msync` covers, in the order of their addresses.
    pub(crate) fn note_msync(&mut self, thread: u32, mut ranges: Vec<Range<u64>>) {
        ranges.reverse();
        self.by_thread.insert(thread, ranges);
    }

    /// Notes a failed write-back. From then on the kernel fails some syncs without passing them on (`fuse_fsync`).
    /// Their ranges would be mistaken for the ranges of later syncs, so all announced ranges are ignored.
    pub(crate) fn note_failed_write_back(&mut self) {
        self.has_failed_write_back = true;
    }

    /// Forgets the syncs that `thread` will not make, because an earlier one has failed.
    pub(crate) fn cancel(&mut self, thread: u32) {
        self.by_thread.remove(&thread);
    }

    /// Forgets the announced syncs of all threads, after the program has been killed.
    pub(crate) fn cancel_all(&mut self) {
        self.by_thread.clear();
    }

    /// The range of the sync that `thread` makes now; none if it covers the whole file.
    pub(crate) fn take(&mut self, thread: u32) -> Option<Range<u64>> {
        let mut ranges = self.by_thread.remove(&thread)?;
        if self.has_failed_write_back {
            return None;
        }
        let next = ranges.pop();
        if !ranges.is_empty() {
            self.by_thread.insert(thread, ranges);
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_for_one_sync_of_its_own_thread() {
        let mut announced = Announced::default();
        announced.note_synchronous_write(1, 10..20);
        announced.note_synchronous_write(1, 20..30);
        announced.note_msync(2, vec![0..5, 7..9]);

        let taken = [3, 1, 1, 2, 2, 2].map(|thread| announced.take(thread));
        assert_eq!(taken, [None, Some(10..30), None, Some(0..5), Some(7..9), None]);
    }

    #[test]
    fn every_sync_is_whole_after_a_write_back_has_failed() {
        let mut announced = Announced::default();
        announced.note_failed_write_back();
        announced.note_synchronous_write(1, 10..20);
        assert_eq!(announced.take(1), None);
    }
}
