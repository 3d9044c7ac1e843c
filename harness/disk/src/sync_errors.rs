//! Tells every descriptor of a file that its pages were dropped.
//!
//! Since Linux 4.13, the next sync fails on each descriptor that was open when a write-back failed (fsync(2)). FUSE fails only the
//! call that got the error, so a store with two descriptors would take the second sync for a success.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use fuser::{FileHandle, INodeNo};

/// The latest failed write-back of a file.
#[derive(Debug)]
struct Failure {
    /// The newest handle at that time. Handles count up, so larger ones were opened after the failure.
    newest_handle: u64,
    /// The handles to which this failure has been reported.
    reported_to: BTreeSet<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct SyncErrors {
    /// Whether descriptors get handles. That costs two calls for each file that is opened.
    pub(crate) is_enabled: bool,
    /// When a descriptor was last told of an error that another call had met.
    pub(crate) last_repeated_at: Option<Instant>,
    newest_handle: u64,
    /// By inode.
    failures: BTreeMap<u64, Failure>,
}

impl SyncErrors {
    /// The handle of a new descriptor; none unless enabled.
    pub(crate) const fn new_handle(&mut self) -> Option<FileHandle> {
        if !self.is_enabled {
            return None;
        }
        self.newest_handle += 1;
        Some(FileHandle(self.newest_handle))
    }

    /// Notes that pages of `file` were dropped.
    pub(crate) fn note_failure(&mut self, file: INodeNo) {
        if self.is_enabled {
            let failure = Failure {
                newest_handle: self.newest_handle,
                reported_to: BTreeSet::new(),
            };
            self.failures.insert(file.0, failure);
        }
    }

    /// Returns whether a sync on `handle` has to report an earlier failure, and marks it as reported. Each descriptor
    /// that was open at the failure gets it once. A newer descriptor gets it only if no other has, as after a failed
    /// `sync`.
    pub(crate) fn take_unreported(&mut self, file: INodeNo, handle: FileHandle) -> bool {
        let Some(failure) = self.failures.get_mut(&file.0) else {
            return false;
        };
        let was_open_at_failure = handle.0 <= failure.newest_handle;
        (was_open_at_failure || failure.reported_to.is_empty()) && failure.reported_to.insert(handle.0)
    }

    /// Forgets the failure of a file that is gone, or has lost its cache.
    pub(crate) fn forget(&mut self, file: INodeNo) {
        self.failures.remove(&file.0);
    }
}
