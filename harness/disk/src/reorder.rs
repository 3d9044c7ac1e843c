//! Applies a file's unsynced changes as if its blocks had reached the disk in any order before a power loss.
//!
//! Each block ends in one of the versions that it has had. After writes A and B to the same two blocks, for example,
//! the first block may hold B while the second still holds A, or the bytes from before A.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;

use crate::content::Content;
use crate::journal::{Change, Kept};
use crate::ranges::{PAGE, RangeSet, pages_filled};

/// A file on which changes are being redone. A block is not updated after the first change for which it `is_lost`.
pub(crate) struct Reordering<'a> {
    content: &'a mut Content,
    /// The size of a block.
    unit: u64,
    /// The blocks that have lost a write.
    stale: BTreeSet<u64>,
    /// The pages whose truncation or hole is lost. What is written to them later goes to other blocks of the device.
    frozen_pages: RangeSet,
    /// The pages that have kept a write.
    updated_pages: BTreeSet<u64>,
    kept_bytes: u64,
    /// Whether a change of the length, or a hole, did not reach the disk.
    has_lost_metadata: bool,
}

/// Decides whether the block with this index misses the current change.
type IsLost<'a> = &'a mut dyn FnMut(u64) -> bool;

impl<'a> Reordering<'a> {
    pub(crate) fn new(content: &'a mut Content, unit: u64) -> Self {
        Self {
            content,
            unit,
            stale: BTreeSet::new(),
            frozen_pages: RangeSet::default(),
            updated_pages: BTreeSet::new(),
            kept_bytes: 0,
            has_lost_metadata: false,
        }
    }

    pub(crate) fn length(&self) -> u64 {
        self.content.length()
    }

    /// Redoes a change whose effect on the length and on holes has reached the disk.
    pub(crate) fn redo(&mut self, change: &Change, is_lost: IsLost<'_>) -> io::Result<()> {
        match change {
            Change::Write { offset, bytes } => self.kept_bytes += self.write(*offset, bytes, is_lost)?,
            Change::Resize(length) => self.content.resize(*length)?,
            Change::Allocate(_) => {}
            Change::Punch { offset, length } => {
                let hole = *offset..offset.saturating_add(*length);
                let pages = pages_filled(&hole);
                self.content
                    .punch(pages.start * PAGE, (pages.end - pages.start) * PAGE)?;
                self.zero_edges(&hole, is_lost)?;
            }
        }
        Ok(())
    }

    /// Redoes a change that came after the last length that has reached the disk. Write-back does not wait for the journal, so
    /// it can still alter the bytes within that length.
    pub(crate) fn redo_in_place(&mut self, change: &Change, is_lost: IsLost<'_>) -> io::Result<()> {
        let length = self.length();
        let removed = match change {
            Change::Write { offset, bytes } => {
                let bytes_within_length = bytes.len().min(length.saturating_sub(*offset) as usize);
                self.has_lost_metadata |= bytes_within_length < bytes.len();
                self.kept_bytes += self.write(*offset, &bytes[..bytes_within_length], is_lost)?;
                return Ok(());
            }
            // A hole does not wait for the length either.
            Change::Punch { offset, .. } if !is_lost(offset / self.unit) => {
                return self.redo(change, is_lost);
            }
            Change::Punch { offset, length } => *offset..offset.saturating_add(*length),
            Change::Resize(length) => *length..u64::MAX,
            Change::Allocate(_) => return Ok(()),
        };
        self.has_lost_metadata = true;
        self.frozen_pages.insert(pages_filled(&removed));
        self.zero_edges(&removed, is_lost)
    }

    /// Extends the file with zeros.
    pub(crate) fn grow(&mut self, length: u64) -> io::Result<()> {
        self.content.resize(length)
    }

    /// Where a hole or a truncation covers only a part of a page, the kernel writes zeros, which are data like any other.
    fn zero_edges(&mut self, removed: &Range<u64>, is_lost: IsLost<'_>) -> io::Result<()> {
        let pages = pages_filled(removed);
        let mut filled = RangeSet::default();
        filled.insert(pages.start * PAGE..pages.end * PAGE);
        for edge in filled.gaps(removed.start..removed.end.min(self.length())) {
            self.write(edge.start, &vec![0; (edge.end - edge.start) as usize], is_lost)?;
        }
        Ok(())
    }

    /// Writes the blocks that are not lost, and returns how many bytes that is. Lost blocks keep their old bytes, or
    /// become zeros where the write extends the file.
    fn write(&mut self, offset: u64, bytes: &[u8], is_lost: IsLost<'_>) -> io::Result<u64> {
        if bytes.is_empty() {
            return Ok(0);
        }
        let (unit, end) = (self.unit, offset + bytes.len() as u64);
        let mut merged = self.content.read(offset, bytes.len() as u64)?;
        merged.resize(bytes.len(), 0);

        let mut kept_bytes = 0;
        for block in offset / unit..end.div_ceil(unit) {
            let page = block * unit / PAGE;
            if self.stale.contains(&block) || self.frozen_pages.contains(page) || is_lost(block) {
                self.stale.insert(block);
            } else {
                // The block's part of the write, as indices into `bytes`.
                let part_start = (block * unit).saturating_sub(offset) as usize;
                let part_end = (end.min((block + 1) * unit) - offset) as usize;
                let part = part_start..part_end;
                kept_bytes += part.len() as u64;
                merged[part.clone()].copy_from_slice(&bytes[part]);
                self.updated_pages.insert(page);
            }
        }
        self.content.write(offset, &merged)?;
        Ok(kept_bytes)
    }

    pub(crate) fn finish(self) -> Kept {
        let Self { unit, stale, .. } = &self;
        let mut stale_pages = stale.iter().map(|block| block * unit / PAGE);
        Kept {
            bytes: self.kept_bytes,
            has_all_changes: stale.is_empty() && !self.has_lost_metadata,
            detail: stale.first().map(|first| {
                format!(
                    "{} block(s) of {unit} bytes are stale or zero, the first at offset {}",
                    stale.len(),
                    first * unit
                )
            }),
            has_split_page: *unit < PAGE && stale_pages.any(|page| self.updated_pages.contains(&page)),
        }
    }
}
