//! The write-ahead log: a file of fixed size in which a commit is one write and one sync.
//!
//! One segment takes records while the other is checkpointed. Each turn's salt is one more than the last, and the
//! tables store the first salt that is not checkpointed. So old records need not be erased.
//!
//! A record begins at a sector, so that a torn write damages no earlier one. It is the salt, the length of its JSON (both
//! 8 bytes, little-endian), the BLAKE3 hash of that, and the JSON: the record's number and its [`Changes`].

use std::hash::{BuildHasher as _, RandomState};
use std::io::Cursor;

use redb::StorageBackend;

use crate::changes::Changes;
use crate::limits::SEGMENT_BYTES;

const FILE_BYTES: u64 = 2 * SEGMENT_BYTES as u64;
const SECTOR_BYTES: usize = 512;
const PAGE_BYTES: usize = 4096;
const HEADER_BYTES: usize = 8 + 8 + blake3::OUT_LEN;

/// The end of the log, where the writer appends.
#[derive(Debug)]
pub(crate) struct Log {
    file: Box<dyn StorageBackend>,
    salt: u64,
    /// Bytes used of the current segment.
    used_bytes: usize,
    /// Counts from 0 each time the store is opened.
    next_record_number: u64,
    buffer: Vec<u8>,
}

impl Log {
    /// An empty log with a random salt, which must be durable in the tables before a record is appended.
    pub(crate) fn new(file: impl StorageBackend) -> Self {
        Self {
            file: Box::new(file),
            // The shifts clear the lowest bit, to begin in the first segment, and the highest, to rule out an overflow.
            salt: RandomState::new().hash_one(0) >> 2 << 1,
            next_record_number: 0,
            used_bytes: 0,
            buffer: vec![0; SEGMENT_BYTES],
        }
    }

    /// Gives the file all its blocks, so that a later sync has no metadata of the file system to write.
    pub(crate) fn allocate(&self) -> std::io::Result<()> {
        self.file.set_len(FILE_BYTES)?;
        for offset in (0..FILE_BYTES).step_by(PAGE_BYTES) {
            self.file.write(offset, &[0; PAGE_BYTES])?;
        }
        Ok(self.file.sync_data()?)
    }

    pub(crate) const fn salt(&self) -> u64 {
        self.salt
    }

    /// Switches to the other segment, whose records must be in the tables; false if the current one is still empty.
    pub(crate) const fn try_switch_segment(&mut self) -> bool {
        let is_used = self.used_bytes > 0;
        if is_used {
            self.salt += 1;
            self.used_bytes = 0;
        }
        is_used
    }

    /// Writes a record durably; false if the segment has no room for it.
    pub(crate) fn try_append(&mut self, changes: &Changes) -> std::io::Result<bool> {
        let Some((header, room)) =
            self.buffer[..SEGMENT_BYTES - self.used_bytes].split_at_mut_checked(HEADER_BYTES)
        else {
            return Ok(false);
        };
        let mut json = Cursor::new(&mut *room);
        // Writing fails if the JSON does not fit into the rest of the segment.
        if serde_json::to_writer(&mut json, &(self.next_record_number, changes)).is_err() {
            return Ok(false);
        }

        let length = json.position();
        let json = &room[..length as usize];
        header[..8].copy_from_slice(&self.salt.to_le_bytes());
        header[8..16].copy_from_slice(&length.to_le_bytes());
        header[16..].copy_from_slice(blake3::hash(json).as_bytes());

        let bytes = HEADER_BYTES + json.len();
        self.file.write(
            segment_offset(self.salt) + self.used_bytes as u64,
            &self.buffer[..bytes],
        )?;
        self.file.sync_data()?;

        self.used_bytes += bytes.next_multiple_of(SECTOR_BYTES);
        self.next_record_number += 1;
        Ok(true)
    }

    /// The commits from this salt on, in order. Only the last one can be torn; it was not acknowledged and is left out.
    pub(crate) fn recover(&mut self, salt: u64) -> Result<Vec<Changes>, redb::Error> {
        if self.file.len()? != FILE_BYTES {
            return Err(damaged("has its last writes, but is missing or incomplete"));
        }

        let first = self.read_segment(salt)?;
        let second = self.read_segment(salt.wrapping_add(1))?;
        // The second segment must continue the numbering of the first, or records are missing in between.
        if let Some((next, _)) = second.first()
            && first.last().is_none_or(|(last, _)| last + 1 != *next)
        {
            return Err(damaged(&format!("is damaged before record {next}")));
        }

        Ok(first
            .into_iter()
            .chain(second)
            .map(|(_, changes)| changes)
            .collect())
    }

    /// The records of one segment, each with its number.
    fn read_segment(&mut self, salt: u64) -> Result<Vec<(u64, Changes)>, redb::Error> {
        self.file.read(segment_offset(salt), &mut self.buffer)?;
        let mut records = Vec::new();
        let mut end = 0;
        while let Some(json) = record_json(&self.buffer[end..], salt) {
            records
                .push(serde_json::from_slice(json).map_err(|_| damaged("has a record of another layout"))?);
            end += (HEADER_BYTES + json.len()).next_multiple_of(SECTOR_BYTES);
        }

        // A torn write can only be the last one. A whole record after the unreadable one means that the file is damaged.
        if (end..SEGMENT_BYTES)
            .step_by(SECTOR_BYTES)
            .any(|later| record_json(&self.buffer[later..], salt).is_some())
        {
            return Err(damaged(&format!(
                "is damaged at byte {}",
                segment_offset(salt) + end as u64
            )));
        }
        Ok(records)
    }
}

/// Where the segment with this salt begins.
const fn segment_offset(salt: u64) -> u64 {
    salt % 2 * SEGMENT_BYTES as u64
}

fn damaged(why: &str) -> redb::Error {
    redb::Error::Corrupted(format!("the file ending in -wal beside it {why}"))
}

/// The JSON of the record at the beginning of `bytes`, if it is whole and has this salt.
fn record_json(bytes: &[u8], salt: u64) -> Option<&[u8]> {
    let (length, rest) = bytes.strip_prefix(&salt.to_le_bytes())?.split_first_chunk()?;
    let (hash, rest) = rest.split_first_chunk::<{ blake3::OUT_LEN }>()?;
    let json = rest.get(..usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
    (blake3::hash(json) == *hash).then_some(json)
}
