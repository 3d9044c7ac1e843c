//! The content of one file, which can be rolled back to its last sync.
//!
//! The current bytes are in its backing file. So that a change can be undone, a synced page is first copied to the same
//! offset of a second, sparse file. Appended pages and large holes need no copy: a page without a copy either still has
//! its synced bytes in the backing file, or lies beyond the end of that file and held zeros.
//!
//! A failed sync marks its pages clean, as ext4, XFS and Btrfs do (Rebello et al., "Can Applications Recover from fsync Failures?",
//! ATC 2020): later syncs skip them until they are written again. Reads still return them, as the page cache does on ext4 and XFS.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{
    AtFlags, CWD, FallocateFlags, Mode, OFlags, fallocate, linkat, openat, renameat, statat, unlinkat,
};

use crate::ranges::{PAGE, RangeSet, pages_filled, pages_touched};
use crate::sparse::{read_padded, without_large_holes};

/// The most pages that are copied with one read and one write.
const MAX_COPIED_PAGES: u64 = 32;

/// A file's content. The backing files are opened for each call, so a program may have more files than this process may have
/// descriptors.
#[derive(Debug)]
pub(crate) struct Content {
    directory: Arc<File>,
    /// The backing file's name in `directory`.
    name: String,
    length: u64,
    synced_length: u64,
    /// The synced length, less what has been truncated since.
    intact_length: u64,
    /// The last length that was set, rather than reached by writing, since the last sync.
    explicit_length: Option<u64>,
    /// The bytes beyond the intact length that have been written.
    appended_bytes: RangeSet,
    /// Pages that have a block with data on the disk, as of the last sync.
    allocated: RangeSet,
    /// Pages that have been truncated or punched out whole since the last sync.
    discarded: RangeSet,
    /// Pages whose synced bytes are in the undo file.
    undo_pages: BTreeSet<u64>,
    /// Pages that the next sync writes, with the number of bytes written to each.
    dirty: BTreeMap<u64, u64>,
    /// Pages that a failed sync marked clean without writing them, with the number of bytes written to each.
    dropped: BTreeMap<u64, u64>,
    /// Whether a hole was ever punched, so that the length no longer tells the allocated size.
    has_holes: bool,
}

impl Content {
    /// An empty file, to be kept in `directory` under its number.
    pub(crate) fn new(directory: Arc<File>, number: u64) -> Self {
        Self {
            directory,
            name: number.to_string(),
            length: 0,
            synced_length: 0,
            intact_length: 0,
            explicit_length: None,
            appended_bytes: RangeSet::default(),
            allocated: RangeSet::default(),
            discarded: RangeSet::default(),
            undo_pages: BTreeSet::new(),
            dirty: BTreeMap::new(),
            dropped: BTreeMap::new(),
            has_holes: false,
        }
    }

    pub(crate) const fn length(&self) -> u64 {
        self.length
    }

    pub(crate) const fn intact_length(&self) -> u64 {
        self.intact_length
    }

    /// The allocated size in units of 512 bytes.
    pub(crate) fn blocks(&self) -> u64 {
        if self.has_holes
            && let Ok(backing) = statat(&self.directory, &self.name, AtFlags::empty())
        {
            return backing.st_blocks as u64;
        }
        self.length.div_ceil(512)
    }

    /// Whether write-back has anything to write. It skips the pages of a failed sync.
    pub(crate) fn has_dirty_pages(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// How many pages the next sync writes.
    pub(crate) fn dirty_page_count(&self) -> usize {
        self.dirty.len()
    }

    /// Whether a failed sync has left pages unwritten.
    pub(crate) fn has_dropped_pages(&self) -> bool {
        !self.dropped.is_empty()
    }

    /// Whether writing it back changes its metadata: its length, or which of its pages have blocks.
    pub(crate) fn sync_changes_metadata(&self) -> bool {
        let is_hole = |page: &u64| !self.allocated.contains(*page) || self.discarded.contains(*page);
        self.length != self.synced_length || self.dirty.keys().any(is_hole)
    }

    /// Whether a power loss would leave it as it is.
    pub(crate) fn is_clean(&self) -> bool {
        self.length == self.synced_length
            && self.undo_pages.is_empty()
            && self.dirty.is_empty()
            && self.dropped.is_empty()
    }

    /// Takes over a file of the real disk as its synced content.
    pub(crate) fn adopt(&mut self, path: &Path, length: u64) -> io::Result<()> {
        if path.metadata()?.nlink() > 1 {
            // Its other names may be outside the data directory, and must not see the program's changes.
            io::copy(&mut File::open(path)?, &mut self.open(&self.name)?)?;
            std::fs::remove_file(path)?;
        } else {
            rustix::fs::chmod(path, Mode::RUSR | Mode::WUSR)?;
            renameat(CWD, path, &self.directory, &self.name)?;
        }
        self.length = length;
        self.allocated.insert(0..length.div_ceil(PAGE));
        self.make_metadata_durable(length);
        Ok(())
    }

    fn open(&self, name: &str) -> io::Result<File> {
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::CLOEXEC;
        Ok(openat(&self.directory, name, flags, Mode::RUSR | Mode::WUSR)?.into())
    }

    fn undo_name(&self) -> String {
        format!("{}.undo", self.name)
    }

    pub(crate) fn read(&self, offset: u64, max_bytes: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; max_bytes.min(self.length.saturating_sub(offset)) as usize];
        self.open(&self.name)?.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    pub(crate) fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let (file, end) = (self.open(&self.name)?, offset + bytes.len() as u64);
        self.save_for_undo(&file, offset..end)?;
        file.write_all_at(bytes, offset)?;
        self.length = self.length.max(end);
        self.appended_bytes.insert(offset.max(self.intact_length)..end);
        for page in pages_touched(&(offset..end)) {
            let bytes_in_page = end.min((page + 1) * PAGE) - offset.max(page * PAGE);
            self.make_dirty(page, bytes_in_page);
        }
        Ok(())
    }

    /// Zeroes and deallocates a range, without changing the length.
    pub(crate) fn punch(&mut self, offset: u64, length: u64) -> io::Result<()> {
        let end = offset.saturating_add(length).min(self.length);
        if offset >= end {
            return Ok(());
        }
        let file = self.open(&self.name)?;
        let data_ranges = without_large_holes(&file, offset..end)?;
        for part in &data_ranges {
            self.save_for_undo(&file, part.clone())?;
        }
        fallocate(
            &file,
            FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
            offset,
            end - offset,
        )?;
        self.has_holes = true;
        let dropped = self.dropped.range(pages_touched(&(offset..end)));
        let dropped: Vec<u64> = dropped.map(|(page, _)| *page).collect();
        for page in data_ranges.iter().flat_map(pages_touched).chain(dropped) {
            self.make_dirty(page, 0);
        }

        // A hole that reaches beyond the end of the file can fill its last page.
        let hole_end = offset.saturating_add(length).min(end.next_multiple_of(PAGE));
        let freed_pages = pages_filled(&(offset..hole_end));
        for (_, written) in self.dirty.range_mut(freed_pages.clone()) {
            *written = 0;
        }
        self.discarded.insert(freed_pages);
        Ok(())
    }

    /// Marks a page for the next sync, even if a failed sync dropped it. `written` is the number of bytes just written
    /// to it, which is 0 if it was only zeroed.
    fn make_dirty(&mut self, page: u64, written: u64) {
        *self.dirty.entry(page).or_default() += written + self.dropped.remove(&page).unwrap_or(0);
    }

    /// Gives the content a name on the real disk.
    pub(crate) fn link(&self, path: &Path) -> io::Result<()> {
        // A file that was never written to has no backing file yet.
        self.open(&self.name)?;
        Ok(linkat(&self.directory, &self.name, CWD, path, AtFlags::empty())?)
    }

    pub(crate) fn resize(&mut self, length: u64) -> io::Result<()> {
        let file = self.open(&self.name)?;
        for part in without_large_holes(&file, length..self.length)? {
            self.save_for_undo(&file, part)?;
        }
        file.set_len(length)?;
        if length < self.length {
            self.appended_bytes.remove(length..u64::MAX);
            let first_removed_page = length.div_ceil(PAGE);
            self.dirty.split_off(&first_removed_page);
            self.dropped.split_off(&first_removed_page);
            self.discarded.insert(first_removed_page..u64::MAX);
            // The kernel zeroes the rest of the last page.
            if !length.is_multiple_of(PAGE) {
                self.make_dirty(length / PAGE, 0);
            }
        }
        self.length = length;
        self.explicit_length = Some(length);
        self.intact_length = self.intact_length.min(length);
        Ok(())
    }

    /// Copies the synced pages of `bytes` to the undo file, before they change.
    fn save_for_undo(&mut self, file: &File, bytes: Range<u64>) -> io::Result<()> {
        let (from, to) = (bytes.start, bytes.end.min(self.synced_length));
        if from >= to {
            return Ok(());
        }
        let undo = self.open(&self.undo_name())?;
        let mut unsaved = pages_touched(&(from..to));
        // Each round copies one run of consecutive pages that have no copy yet.
        while let Some(first) = unsaved.find(|page| !self.undo_pages.contains(page)) {
            let limit = unsaved.end.min(first + MAX_COPIED_PAGES);
            let end = self
                .undo_pages
                .range(first..limit)
                .next()
                .copied()
                .unwrap_or(limit);
            self.copy(first..end, file, &undo)?;
            self.undo_pages.extend(first..end);
            unsaved.start = end;
        }
        Ok(())
    }

    fn copy(&self, pages: Range<u64>, from: &File, to: &File) -> io::Result<()> {
        let offset = pages.start * PAGE;
        let mut bytes = vec![0; (self.synced_length.min(pages.end * PAGE) - offset) as usize];
        read_padded(from, &mut bytes, offset)?;
        to.write_all_at(&bytes, offset)
    }

    /// The backing file on the real disk.
    pub(crate) fn backing_file(&self) -> io::Result<File> {
        self.open(&self.name)
    }

    /// Makes the length and the dirty pages survive a power loss.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        // A dropped page keeps what the disk had: its synced bytes, and zeros beyond the synced length.
        for &page in self.dropped.keys() {
            self.save_intact_prefix(page, self.synced_length)?;
        }
        self.undo_pages = self.dropped.keys().copied().collect();
        self.make_metadata_durable(self.length);
        for (page, written) in std::mem::take(&mut self.dirty) {
            self.note_allocation(page, written);
        }
        Ok(())
    }

    /// Makes the pages of `bytes` durable, together with the file length needed to read them. All truncations and holes
    /// become durable too, because Linux limits only the data of a sync to its range.
    ///
    /// Returns the byte range that became durable, or `None` if the whole file did.
    pub(crate) fn sync_range(&mut self, bytes: &Range<u64>) -> io::Result<Option<Range<u64>>> {
        let pages = pages_touched(bytes);
        let last_dirty = self.dirty.range(pages.clone()).next_back();
        let written_back_end = last_dirty.map_or(0, |(page, _)| bytes.end.min((page + 1) * PAGE));
        // The durable length must reach the last appended byte that this sync writes, but not the zeros after it.
        let needed_length = self
            .appended_bytes
            .end_within(pages.start * PAGE..written_back_end)
            .unwrap_or(0);
        let durable_length = self
            .explicit_length
            .unwrap_or(self.synced_length)
            .max(needed_length);
        if durable_length == self.length && self.dirty.keys().all(|page| pages.contains(page)) {
            return self.sync().map(|()| None);
        }

        self.zero_undo_pages(durable_length)?;
        self.make_metadata_durable(durable_length);
        for (page, written) in self.take_dirty(pages.clone()) {
            self.undo_pages.remove(&page);
            self.note_allocation(page, written);
            // What it holds beyond the durable length can still be lost.
            if self.length.min((page + 1) * PAGE) > durable_length {
                self.dirty.insert(page, 0);
            }
        }
        Ok(Some(pages.start * PAGE..durable_length.min(pages.end * PAGE)))
    }

    /// Updates the undo file for a range sync that makes `length` durable. The disk then has zeros wherever the file was
    /// truncated, punched or extended, so a rollback must restore zeros in those of the pages that are still unwritten.
    fn zero_undo_pages(&mut self, length: u64) -> io::Result<()> {
        let first_affected_page = self.intact_length / PAGE;
        let extension = first_affected_page..length.div_ceil(PAGE);
        let mut zeroed: BTreeSet<u64> = self.undo_pages.range(first_affected_page..).copied().collect();
        zeroed.extend(self.discarded.iter().flat_map(|hole| self.undo_pages.range(hole)));
        zeroed.extend(self.dirty.range(extension.clone()).map(|(page, _)| page));
        zeroed.extend(self.dropped.range(extension).map(|(page, _)| page));
        for page in zeroed {
            let is_unwritten = self.dirty.contains_key(&page) || self.dropped.contains_key(&page);
            if is_unwritten && page * PAGE < length {
                let intact = if self.discarded.contains(page) {
                    0
                } else {
                    self.intact_length
                };
                self.save_intact_prefix(page, intact)?;
                self.undo_pages.insert(page);
            } else {
                self.undo_pages.remove(&page);
            }
        }
        Ok(())
    }

    /// Makes the undo file's copy of a page its synced bytes below the offset `intact`, and zeros from there on.
    fn save_intact_prefix(&self, page: u64, intact: u64) -> io::Result<()> {
        let intact_bytes = intact.saturating_sub(page * PAGE).min(PAGE) as usize;
        let is_saved = self.undo_pages.contains(&page);
        if is_saved && intact_bytes == PAGE as usize {
            return Ok(());
        }
        let (file, undo) = (self.open(&self.name)?, self.open(&self.undo_name())?);
        let mut bytes = [0; PAGE as usize];
        let source = if is_saved { &undo } else { &file };
        read_padded(source, &mut bytes[..intact_bytes], page * PAGE)?;
        undo.write_all_at(&bytes, page * PAGE)
    }

    /// Makes `length` durable, and the truncations and holes so far.
    fn make_metadata_durable(&mut self, length: u64) {
        for hole in std::mem::take(&mut self.discarded).iter() {
            self.allocated.remove(hole);
        }
        self.appended_bytes.remove(0..length);
        self.synced_length = length;
        self.intact_length = length;
        self.explicit_length = None;
    }

    /// Notes that a page has been written back. One that was only zeroed stays a hole if it was one.
    fn note_allocation(&mut self, page: u64, written: u64) {
        if written > 0 && !self.allocated.contains(page) {
            self.allocated.insert(page..page + 1);
        }
    }

    /// Marks `pages` clean. Returns those that were dirty, each with the number of bytes written to it.
    fn take_dirty(&mut self, pages: Range<u64>) -> Vec<(u64, u64)> {
        self.dirty.extract_if(pages, |_, _| true).collect()
    }

    /// Marks the dirty pages of `bytes`, or else all, clean without writing them.
    pub(crate) fn fail_sync(&mut self, bytes: Option<&Range<u64>>) {
        let unwritten = self.take_dirty(bytes.map_or(0..u64::MAX, pages_touched));
        self.dropped.extend(unwritten);
    }

    /// Restores what is on the disk. Returns how many written bytes that loses.
    pub(crate) fn roll_back(&mut self) -> io::Result<u64> {
        // Moves all dirty pages to `dropped`, where the lost bytes are then counted.
        self.fail_sync(None);
        self.discarded = RangeSet::default();
        self.appended_bytes = RangeSet::default();
        self.make_metadata_durable(self.synced_length);
        let lost = std::mem::take(&mut self.dropped).into_values().sum();
        if self.undo_pages.is_empty() && self.length == self.synced_length {
            return Ok(lost);
        }
        let (file, undo) = (self.open(&self.name)?, self.open(&self.undo_name())?);
        file.set_len(self.synced_length)?;
        self.length = self.synced_length;
        for page in std::mem::take(&mut self.undo_pages) {
            self.copy(page..page + 1, &undo, &file)?;
        }
        Ok(lost)
    }
}

impl Drop for Content {
    fn drop(&mut self) {
        for name in [&self.name, &self.undo_name()] {
            let _never_made = unlinkat(&self.directory, name, AtFlags::empty());
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn removing_a_sparse_range_copies_only_its_data() {
        const FAR: u64 = 1 << 28;
        for truncates in [true, false] {
            let directory = tempfile::tempdir().unwrap();
            let mut content = Content::new(Arc::new(File::open(directory.path()).unwrap()), 2);
            content.write(0, b"near").unwrap();
            content.write(FAR, b"far").unwrap();
            content.sync().unwrap();

            if truncates {
                content.resize(1).unwrap();
            } else {
                content.punch(1, 2 * FAR).unwrap();
            }
            content.write(FAR / 2, b"new").unwrap();
            // A file system may report its data in units of 2 MiB.
            assert!(content.undo_pages.len() + content.dirty.len() < 3_000);

            content.roll_back().unwrap();
            let read = [0, FAR / 2, FAR].map(|offset| content.read(offset, 4).unwrap());
            assert_eq!(read.concat(), b"near\0\0\0\0far");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        /// After any sequence of writes, holes, truncations and syncs that succeed or fail, it behaves like a model that keeps a full
        /// copy of the page cache and one of the disk.
        #[test]
        fn a_roll_back_gives_the_bytes_that_reached_the_disk(
            steps in prop::collection::vec((0..9_u8, 0..20_000_usize, 1..9_000_usize, 1..=255_u8), 1..40),
        ) {
            const SIZE: usize = PAGE as usize;
            let directory = tempfile::tempdir().unwrap();
            let mut content = Content::new(Arc::new(File::open(directory.path()).unwrap()), 2);
            let (mut now, mut synced) = (Vec::new(), Vec::new());
            // Pages that a failed sync dropped, and pages that were written since the last sync.
            let (mut dropped, mut dirty) = (BTreeSet::new(), BTreeSet::new());
            for (step, offset, length, byte) in steps {
                match step {
                    0 | 1 => {
                        content.sync().unwrap();
                        synced.resize(now.len(), 0);
                        let pages = synced.chunks_mut(SIZE).zip(now.chunks(SIZE)).enumerate();
                        for (_, (disk, cache)) in pages.filter(|(page, _)| !dropped.contains(page) || dirty.contains(page)) {
                            disk.copy_from_slice(cache);
                        }
                        dropped = &dropped - &std::mem::take(&mut dirty);
                    }
                    2 => {
                        content.fail_sync(None);
                        dropped.append(&mut dirty);
                    }
                    3 => {
                        content.roll_back().unwrap();
                        now = synced.clone();
                        (dropped, dirty) = Default::default();
                    }
                    4 => {
                        content.resize(offset as u64).unwrap();
                        if offset < now.len() {
                            dirty.extend((offset % SIZE > 0).then_some(offset / SIZE));
                            dirty.retain(|page| page * SIZE < offset);
                            dropped.retain(|page| page * SIZE < offset);
                        }
                        now.resize(offset, 0);
                    }
                    5 => {
                        content.punch(offset as u64, length as u64).unwrap();
                        let end = now.len().min(offset + length);
                        if offset < end {
                            now[offset..end].fill(0);
                            dirty.extend(offset / SIZE..end.div_ceil(SIZE));
                        }
                    }
                    _ => {
                        content.write(offset as u64, &vec![byte; length]).unwrap();
                        now.resize(now.len().max(offset + length), 0);
                        now[offset..offset + length].fill(byte);
                        dirty.extend(offset / SIZE..(offset + length).div_ceil(SIZE));
                    }
                }
                prop_assert!(content.read(0, u64::MAX).unwrap() == now);
            }
        }

        /// The same for syncs of a range, which write its pages and all truncations and holes.
        #[test]
        fn a_sync_of_a_range_leaves_the_other_pages_as_the_disk_had_them(
            steps in prop::collection::vec((0..9_u8, 0..20_000_usize, 1..9_000_usize, 1..=255_u8), 1..40),
        ) {
            const SIZE: usize = PAGE as usize;
            let directory = tempfile::tempdir().unwrap();
            let mut content = Content::new(Arc::new(File::open(directory.path()).unwrap()), 2);
            // `reshaped` is the disk's content after the truncations and holes since the last sync.
            let (mut now, mut synced, mut reshaped) = (Vec::<u8>::new(), Vec::<u8>::new(), Vec::<u8>::new());
            let mut dirty = BTreeSet::<usize>::new();
            let mut is_written = vec![false; 30_000];
            for (step, offset, length, byte) in steps {
                let end = offset + length;
                let pages = offset / SIZE..end.div_ceil(SIZE);
                match step {
                    0..=2 => {
                        content.sync_range(&(offset as u64..end as u64)).unwrap();
                        if let Some(last) = dirty.range(pages.clone()).next_back() {
                            let last_written = (pages.start * SIZE..end.min((last + 1) * SIZE)).rfind(|at| is_written[*at]);
                            reshaped.resize(reshaped.len().max(last_written.map_or(0, |at| at + 1)), 0);
                        }
                        for page in pages {
                            let bytes = page * SIZE..reshaped.len().min((page + 1) * SIZE);
                            if dirty.contains(&page) && !bytes.is_empty() {
                                reshaped[bytes.clone()].copy_from_slice(&now[bytes]);
                            }
                            if now.len().min((page + 1) * SIZE) <= reshaped.len() {
                                dirty.remove(&page);
                            }
                        }
                        synced = reshaped.clone();
                    }
                    3 => {
                        content.roll_back().unwrap();
                        (now, reshaped) = (synced.clone(), synced.clone());
                        dirty.clear();
                        is_written.fill(false);
                    }
                    4 => {
                        content.resize(offset as u64).unwrap();
                        if offset < now.len() {
                            dirty.insert(offset / SIZE);
                            dirty.retain(|page| page * SIZE < offset);
                        }
                        now.resize(offset, 0);
                        reshaped.resize(offset, 0);
                        is_written[offset..].fill(false);
                    }
                    5 if offset < now.len() => {
                        content.punch(offset as u64, length as u64).unwrap();
                        let within = end.min(now.len());
                        now[offset..within].fill(0);
                        dirty.extend(offset / SIZE..within.div_ceil(SIZE));
                        for page in reshaped.chunks_mut(SIZE).take(end / SIZE).skip(offset.div_ceil(SIZE)) {
                            page.fill(0);
                        }
                    }
                    _ => {
                        content.write(offset as u64, &vec![byte; length]).unwrap();
                        now.resize(now.len().max(end), 0);
                        now[offset..end].fill(byte);
                        is_written[offset..end].fill(true);
                        dirty.extend(pages);
                    }
                }
                prop_assert!(content.read(0, u64::MAX).unwrap() == now);
            }
            content.roll_back().unwrap();
            prop_assert!(content.read(0, u64::MAX).unwrap() == synced);
        }
    }
}
