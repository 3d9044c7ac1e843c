//! The bytes of one file, as they are and as they were at its last sync.
//!
//! Before a synced page is changed for the first time, it is copied to the same offset of a second, sparse file. Appending copies nothing.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use rustix::fs::{AtFlags, Mode, OFlags, openat, unlinkat};

const PAGE: u64 = 4096;

/// A file's content. The backing files are opened for each call, so a program may have more files than this process may have
/// descriptors.
#[derive(Debug)]
pub(crate) struct Content {
    folder: Arc<File>,
    name: String,
    length: u64,
    synced_length: u64,
    /// Pages whose synced bytes are in the undo file.
    saved: BTreeSet<u64>,
    /// Bytes written since the last sync.
    unsynced: u64,
}

impl Content {
    /// An empty file, to be kept in `folder` under its number.
    pub(crate) fn new(folder: Arc<File>, number: u64) -> Self {
        Self {
            folder,
            name: number.to_string(),
            length: 0,
            synced_length: 0,
            saved: BTreeSet::new(),
            unsynced: 0,
        }
    }

    pub(crate) const fn length(&self) -> u64 {
        self.length
    }

    fn open(&self, name: &str) -> io::Result<File> {
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::CLOEXEC;
        Ok(openat(&self.folder, name, flags, Mode::RUSR | Mode::WUSR)?.into())
    }

    fn undo_name(&self) -> String {
        format!("{}.undo", self.name)
    }

    pub(crate) fn read(&self, offset: u64, most: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; most.min(self.length.saturating_sub(offset)) as usize];
        self.open(&self.name)?.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    pub(crate) fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let (file, end) = (self.open(&self.name)?, offset + bytes.len() as u64);
        self.save(&file, offset, end)?;
        file.write_all_at(bytes, offset)?;
        self.length = self.length.max(end);
        self.unsynced += bytes.len() as u64;
        Ok(())
    }

    pub(crate) fn resize(&mut self, length: u64) -> io::Result<()> {
        let file = self.open(&self.name)?;
        self.save(&file, length, self.length)?;
        file.set_len(length)?;
        self.length = length;
        Ok(())
    }

    /// Keeps the synced pages between two offsets, which are about to change.
    fn save(&mut self, file: &File, from: u64, to: u64) -> io::Result<()> {
        let to = to.min(self.synced_length);
        if from >= to {
            return Ok(());
        }
        let undo = self.open(&self.undo_name())?;
        for page in from / PAGE..to.div_ceil(PAGE) {
            if !self.saved.contains(&page) {
                self.copy(page, file, &undo)?;
                self.saved.insert(page);
            }
        }
        Ok(())
    }

    fn copy(&self, page: u64, from: &File, to: &File) -> io::Result<()> {
        let (mut buffer, offset) = ([0; PAGE as usize], page * PAGE);
        let bytes = &mut buffer[..PAGE.min(self.synced_length - offset) as usize];
        from.read_exact_at(bytes, offset)?;
        to.write_all_at(bytes, offset)
    }

    /// Makes the current content survive a power loss. Returns the backing file on the real disk.
    pub(crate) fn sync(&mut self) -> io::Result<File> {
        self.synced_length = self.length;
        self.saved.clear();
        self.unsynced = 0;
        self.open(&self.name)
    }

    /// Restores the content of the last sync. Returns how many bytes were written since.
    pub(crate) fn roll_back(&mut self) -> io::Result<u64> {
        if self.saved.is_empty() && self.length == self.synced_length {
            return Ok(std::mem::take(&mut self.unsynced));
        }
        let (file, undo) = (self.open(&self.name)?, self.open(&self.undo_name())?);
        file.set_len(self.synced_length)?;
        self.length = self.synced_length;
        for page in std::mem::take(&mut self.saved) {
            self.copy(page, &undo, &file)?;
        }
        Ok(std::mem::take(&mut self.unsynced))
    }
}

impl Drop for Content {
    fn drop(&mut self) {
        for name in [&self.name, &self.undo_name()] {
            let _never_made = unlinkat(&self.folder, name, AtFlags::empty());
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        /// After any sequence of writes, truncations and appends, it behaves like a model that keeps two full copies of the file.
        #[test]
        fn a_roll_back_gives_the_bytes_of_the_last_sync(
            steps in prop::collection::vec((0..6_u8, 0..20_000_usize, 1..9_000_usize, 1..=255_u8), 1..30),
        ) {
            let folder = tempfile::tempdir().unwrap();
            let mut content = Content::new(Arc::new(File::open(folder.path()).unwrap()), 2);
            let (mut now, mut synced) = (Vec::new(), Vec::new());
            for (step, offset, length, byte) in steps {
                match step {
                    0 => {
                        content.sync().unwrap();
                        synced = now.clone();
                    }
                    1 => {
                        content.roll_back().unwrap();
                        now = synced.clone();
                    }
                    2 => {
                        content.resize(offset as u64).unwrap();
                        now.resize(offset, 0);
                    }
                    _ => {
                        content.write(offset as u64, &vec![byte; length]).unwrap();
                        now.resize(now.len().max(offset + length), 0);
                        now[offset..offset + length].fill(byte);
                    }
                }
                prop_assert!(content.read(0, u64::MAX).unwrap() == now);
            }
        }
    }
}
