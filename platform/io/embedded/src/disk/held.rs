//! An overlay of writes that are not in the file yet.

use std::collections::BTreeMap;
use std::io::{Error as IoError, ErrorKind};

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use redb::{BackendError, StorageBackend};

/// Bytes of a block of the overlay; one page.
const BLOCK_BYTES: usize = 4096;
/// Bytes that a disk writes atomically.
const SECTOR_BYTES: usize = 512;

/// Blocks that differ from the file, and the length that it should have.
#[derive(Debug)]
pub(super) struct Overlay {
    /// The bytes of each block, by its offset in the file.
    blocks: BTreeMap<u64, Vec<u8>>,
    len: u64,
    /// Length of the part of the file that is still valid: truncated bytes read as zero if the file grows again.
    valid_len: u64,
}

impl Overlay {
    /// An empty overlay for a file of `len` bytes.
    pub(super) const fn new(len: u64) -> Self {
        Self {
            blocks: BTreeMap::new(),
            len,
            valid_len: len,
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        (self.blocks.len() * BLOCK_BYTES) as u64
    }

    pub(super) const fn len(&self) -> u64 {
        self.len
    }

    pub(super) fn set_len(&mut self, len: u64) {
        self.len = len;
        self.valid_len = self.valid_len.min(len);
        self.blocks.retain(|block_offset, _| *block_offset < len);
        let last_block_offset = len - len % BLOCK_BYTES as u64;
        if let Some(bytes) = self.blocks.get_mut(&last_block_offset) {
            bytes[(len - last_block_offset) as usize..].fill(0);
        }
    }

    pub(super) fn read(
        &self,
        file: &impl StorageBackend,
        offset: u64,
        out: &mut [u8],
    ) -> Result<(), BackendError> {
        let end = offset + out.len() as u64;
        if end > self.len {
            return Err(IoError::from(ErrorKind::UnexpectedEof).into());
        }

        let available = self.valid_len.saturating_sub(offset).min(out.len() as u64) as usize;
        let (from_file, zeroed) = out.split_at_mut(available);
        if available > 0 {
            file.read(offset, from_file)?;
        }
        zeroed.fill(0);

        let first_block_offset = offset - offset % BLOCK_BYTES as u64;
        for (block_offset, bytes) in self.blocks.range(first_block_offset..end) {
            let overlap_start = offset.max(*block_offset);
            let overlap_end = end.min(block_offset + BLOCK_BYTES as u64);
            out[(overlap_start - offset) as usize..(overlap_end - offset) as usize].copy_from_slice(
                &bytes[(overlap_start - block_offset) as usize..(overlap_end - block_offset) as usize],
            );
        }
        Ok(())
    }

    pub(super) fn write(
        &mut self,
        file: &impl StorageBackend,
        offset: u64,
        data: &[u8],
    ) -> Result<(), BackendError> {
        let end = offset + data.len() as u64;
        self.len = self.len.max(end);

        let mut block_offset = offset - offset % BLOCK_BYTES as u64;
        while block_offset < end {
            // A new block starts as a copy of the file, because the write may cover only a part of it.
            if !self.blocks.contains_key(&block_offset) {
                let mut bytes = vec![0; BLOCK_BYTES];
                let available = (self.len - block_offset).min(BLOCK_BYTES as u64) as usize;
                self.read(file, block_offset, &mut bytes[..available])?;
                self.blocks.insert(block_offset, bytes);
            }
            if let Some(bytes) = self.blocks.get_mut(&block_offset) {
                let overlap_start = offset.max(block_offset);
                let overlap_end = end.min(block_offset + BLOCK_BYTES as u64);
                bytes[(overlap_start - block_offset) as usize..(overlap_end - block_offset) as usize]
                    .copy_from_slice(
                        &data[(overlap_start - offset) as usize..(overlap_end - offset) as usize],
                    );
            }
            block_offset += BLOCK_BYTES as u64;
        }
        Ok(())
    }

    /// Writes about half of the sectors to the file, like a disk that reorders writes; returns the number of bytes written.
    pub(super) fn write_random_sectors(
        &self,
        file: &impl StorageBackend,
        seed: u64,
    ) -> Result<u64, BackendError> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut survived = 0;
        for (block_offset, bytes) in &self.blocks {
            for (index, sector) in bytes.chunks(SECTOR_BYTES).enumerate() {
                let sector_offset = block_offset + (index * SECTOR_BYTES) as u64;
                if sector_offset < self.len && random.random_bool(0.5) {
                    file.write(sector_offset, sector)?;
                    survived += sector.len() as u64;
                }
            }
        }
        Ok(survived)
    }
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;

    use super::*;

    /// After random writes, truncations and extensions the overlay reads like a plain file, and the file under it is unchanged.
    #[test]
    fn an_overlay_reads_like_a_file() {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let (backing, plain) = (InMemoryBackend::new(), InMemoryBackend::new());
        for file in [&backing, &plain] {
            file.set_len(20_000).unwrap();
            file.write(0, &vec![7; 20_000]).unwrap();
        }
        let mut held = Overlay::new(20_000);
        for _ in 0..2_000 {
            if random.random_bool(0.1) {
                let len = random.random_range(1..40_000);
                held.set_len(len);
                plain.set_len(len).unwrap();
            }
            let len = plain.len().unwrap();
            let offset = random.random_range(0..len);
            let data = vec![random.random(); random.random_range(0..=(len - offset).min(9_000)) as usize];
            held.write(&backing, offset, &data).unwrap();
            plain.write(offset, &data).unwrap();
            let (mut one, mut other) = (vec![0; len as usize], vec![0; len as usize]);
            held.read(&backing, 0, &mut one).unwrap();
            plain.read(0, &mut other).unwrap();
            assert!(one == other);
        }
        let mut old = vec![0; 20_000];
        backing.read(0, &mut old).unwrap();
        assert!(old.iter().all(|byte| *byte == 7));
    }
}
