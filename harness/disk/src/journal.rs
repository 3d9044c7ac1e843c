//! The changes to each file since its last sync, of which a power loss may keep a part.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;

use crate::content::Content;
use crate::ranges::{PAGE, RangeSet, pages_filled};

/// The most memory for the changes of one disk. Changes that do not fit are always lost, which is a valid crash state too.
pub(crate) const CAPACITY: usize = 256 << 20;

/// A change to the content of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Write {
        offset: u64,
        bytes: Vec<u8>,
    },
    Punch {
        offset: u64,
        length: u64,
    },
    Resize(u64),
    /// A preallocation that ends within an unsynced append. It changes nothing, but ext4 puts that length into its journal.
    Allocate(u64),
}

impl Change {
    pub(crate) fn apply(&self, content: &mut Content) -> io::Result<()> {
        match self {
            Self::Write { offset, bytes } => content.write(*offset, bytes),
            Self::Punch { offset, length } => content.punch(*offset, *length),
            Self::Resize(length) => content.resize(*length),
            Self::Allocate(_) => Ok(()),
        }
    }

    pub(crate) const fn written_bytes(&self) -> usize {
        match self {
            Self::Write { bytes, .. } => bytes.len(),
            Self::Punch { .. } | Self::Resize(_) | Self::Allocate(_) => 0,
        }
    }

    const fn memory_size(&self) -> usize {
        size_of::<Self>() + self.written_bytes()
    }
}

/// The unsynced changes of each file, by inode number. The default has no capacity, and so records nothing.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    files: BTreeMap<u64, Vec<Change>>,
    /// Files with a change that did not fit. Their later changes cannot be redone without it.
    incomplete: BTreeSet<u64>,
    free_bytes: usize,
}

impl Journal {
    pub(crate) fn with_capacity(free_bytes: usize) -> Self {
        Self {
            free_bytes,
            ..Self::default()
        }
    }

    pub(crate) fn record(&mut self, file: u64, change: Change) {
        if change.memory_size() > self.free_bytes || self.incomplete.contains(&file) {
            self.incomplete.insert(file);
        } else {
            self.free_bytes -= change.memory_size();
            self.files.entry(file).or_default().push(change);
        }
    }

    /// Forgets what a sync of these bytes has made durable: the writes to them, and all truncations and holes.
    pub(crate) fn forget_synced(&mut self, file: u64, synced: Range<u64>) {
        let is_incomplete = self.incomplete.contains(&file);
        let changes = self.take(file);
        if is_incomplete {
            // A truncation that is missing here may have removed what the recorded writes would bring back.
            self.incomplete.insert(file);
            return;
        }

        // From the newest change back, because a truncation or hole removes only what was written before it.
        let mut settled = RangeSet::default();
        settled.insert(synced);
        let mut still_unsynced = Vec::new();
        for change in changes.into_iter().rev() {
            match change {
                Change::Resize(length) => settled.insert(length..u64::MAX),
                Change::Allocate(_) => still_unsynced.push(change),
                Change::Punch { offset, length } => {
                    let hole = offset..offset.saturating_add(length);
                    let pages = pages_filled(&hole);
                    settled.insert(pages.start * PAGE..pages.end * PAGE);
                    // The zeros in the pages at its edges are data.
                    still_unsynced.extend(settled.gaps(hole).into_iter().rev().map(|edge| Change::Punch {
                        offset: edge.start,
                        length: edge.end - edge.start,
                    }));
                }
                Change::Write { offset, bytes } => {
                    let whole = offset..offset + bytes.len() as u64;
                    let unsynced_parts = settled.gaps(whole.clone());
                    // A write that is still unsynced as a whole needs no copy.
                    if unsynced_parts.first() == Some(&whole) {
                        still_unsynced.push(Change::Write { offset, bytes });
                        continue;
                    }
                    still_unsynced.extend(unsynced_parts.into_iter().rev().map(|part| Change::Write {
                        offset: part.start,
                        bytes: bytes[(part.start - offset) as usize..(part.end - offset) as usize].to_vec(),
                    }));
                }
            }
        }
        for change in still_unsynced.into_iter().rev() {
            self.record(file, change);
        }
    }

    #[cfg(test)]
    pub(crate) fn changes(&self, file: u64) -> &[Change] {
        self.files.get(&file).map_or(&[], Vec::as_slice)
    }

    /// Removes and returns the changes of a file.
    pub(crate) fn take(&mut self, file: u64) -> Vec<Change> {
        self.incomplete.remove(&file);
        let changes = self.files.remove(&file).unwrap_or_default();
        self.free_bytes += changes.iter().map(Change::memory_size).sum::<usize>();
        changes
    }
}

/// What was kept of a file's changes.
#[derive(Debug, Default)]
pub(crate) struct Kept {
    /// How many of the written bytes were kept.
    pub(crate) bytes: u64,
    /// Whether that is every recorded change.
    pub(crate) has_all_changes: bool,
    /// How the rest was lost, unless it was simply cut off.
    pub(crate) detail: Option<String>,
    /// Whether only some sectors of a page were written.
    pub(crate) has_split_page: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(offset: u64, length: usize, byte: u8) -> Change {
        Change::Write {
            offset,
            bytes: vec![byte; length],
        }
    }

    #[test]
    fn a_sync_of_a_range_leaves_the_writes_around_it_that_no_truncation_removed() {
        let mut journal = Journal::with_capacity(1_000);
        for change in [write(0, 100, 1), Change::Resize(80), write(90, 5, 2)] {
            journal.record(2, change);
        }
        journal.forget_synced(2, 10..20);
        assert_eq!(
            journal.take(2),
            [write(0, 10, 1), write(20, 60, 1), write(90, 5, 2)]
        );
        assert_eq!(journal.free_bytes, 1_000);
    }

    #[test]
    fn a_full_journal_keeps_only_the_changes_before_the_first_that_did_not_fit() {
        let mut journal = Journal::with_capacity(1_000);
        for length in [500, 600, 1] {
            journal.record(2, write(0, length, 1));
        }
        assert_eq!(journal.take(2), [write(0, 500, 1)]);
        journal.record(2, write(0, 900, 1));
        assert_eq!(journal.take(2).len(), 1);
    }
}
