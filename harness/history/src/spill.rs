//! An array of any length in bounded memory, for what a long run keeps about each request.
//!
//! It is divided into pages. Some are in memory and the others in an unnamed temporary file, which a short array never creates.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::error::{HistoryError, Result};

const RECORDS_PER_PAGE: u64 = if cfg!(test) { 4 } else { 1_024 };
/// Pages in memory. A page's slot is its number modulo this, which is prime so that evenly spaced pages rarely collide.
const CACHED_PAGES: u64 = 61;
/// The most values that [`Spill::repeated`] sorts at once: 16 MiB.
const MAX_SORTED_AT_ONCE: u64 = if cfg!(test) { 100 } else { 1 << 21 };

#[derive(Debug)]
struct Page<const N: usize> {
    number: u64,
    /// Each word is held as little-endian bytes, ready to be written to the file.
    records: Vec<[[u8; 8]; N]>,
    is_dirty: bool,
}

/// Records of `N` words, each zero until it is set. Access is fastest near an earlier one.
#[derive(Debug, Default)]
pub struct Spill<const N: usize> {
    directory: Option<PathBuf>,
    file: Option<File>,
    /// The page cache.
    slots: Vec<Option<Page<N>>>,
    /// The offset in the file of each page that was written.
    offsets: BTreeMap<u64, u64>,
    /// Evicted pages that stay in memory because writing them failed, as on a full disk.
    unwritten: BTreeMap<u64, Page<N>>,
    end: u64,
    read_error: Option<io::ErrorKind>,
}

impl<const N: usize> Spill<N> {
    /// The file is created in `directory` if possible, because the system's temporary directory may itself be in memory.
    pub fn new(directory: &Path) -> Self {
        Self {
            directory: Some(directory.to_owned()),
            ..Self::default()
        }
    }

    /// The index after the highest one that was set.
    pub const fn end(&self) -> u64 {
        self.end
    }

    /// A record. If it cannot be read it is zero, and [`Spill::verify`] fails.
    pub fn get(&mut self, index: u64) -> [u64; N] {
        self.page(index / RECORDS_PER_PAGE).records[(index % RECORDS_PER_PAGE) as usize]
            .map(u64::from_le_bytes)
    }

    /// Replaces a record.
    pub fn set(&mut self, index: u64, record: [u64; N]) {
        self.end = self.end.max(index + 1);
        let page = self.page(index / RECORDS_PER_PAGE);
        page.records[(index % RECORDS_PER_PAGE) as usize] = record.map(u64::to_le_bytes);
        page.is_dirty = true;
    }

    /// Appends a record.
    pub fn push(&mut self, record: [u64; N]) {
        self.set(self.end, record);
    }

    /// In ascending order, all indices that were set and some of their neighbours.
    pub fn indices(&self) -> impl Iterator<Item = u64> + use<N> {
        let mut pages: Vec<u64> = self
            .offsets
            .keys()
            .chain(self.unwritten.keys())
            .copied()
            .collect();
        pages.extend(self.slots.iter().flatten().map(|page| page.number));
        pages.sort_unstable();
        pages.dedup();

        let end = self.end;
        pages
            .into_iter()
            .flat_map(move |page| page * RECORDS_PER_PAGE..end.min((page + 1) * RECORDS_PER_PAGE))
    }

    /// The values that are the first word of more than one record, sorted. To bound the memory, each pass sorts only
    /// the values with the same low bits, so the values have to be spread evenly, as hashes are.
    pub fn repeated(&mut self) -> Vec<u64> {
        let passes = self.end.div_ceil(MAX_SORTED_AT_ONCE).next_power_of_two();
        let mut repeated = Vec::new();
        let mut part = Vec::new();
        for pass in 0..passes {
            let words = (0..self.end).map(|index| self.get(index)[0]);
            part.clear();
            part.extend(words.filter(|word| word & (passes - 1) == pass));
            part.sort_unstable();
            // A run of equal values has a second element only if the value is repeated.
            repeated.extend(part.chunk_by(u64::eq).filter_map(|same| same.get(1)));
        }

        repeated.sort_unstable();
        repeated
    }

    /// Checks that every read so far has succeeded.
    ///
    /// # Errors
    /// If the temporary file could not be read.
    pub fn verify(&self) -> Result<()> {
        let directory = self.directory.clone().unwrap_or_else(std::env::temp_dir);
        let failed = HistoryError::io("read a temporary file in", &directory);
        self.read_error.map_or(Ok(()), |kind| Err(failed(kind.into())))
    }

    /// Brings a page into the cache, evicting any other page from its slot.
    fn page(&mut self, number: u64) -> &mut Page<N> {
        self.slots.resize_with(CACHED_PAGES as usize, || None);
        let slot = (number % CACHED_PAGES) as usize;
        let evicted = self.slots[slot].take_if(|page| page.number != number);
        if let Some(evicted) = evicted
            && evicted.is_dirty
        {
            let stored = self.store(&evicted);
            if stored.is_err() {
                self.unwritten.insert(evicted.number, evicted);
            }
        }

        let page = self.slots[slot].take().unwrap_or_else(|| self.load(number));
        self.slots[slot].insert(page)
    }

    fn store(&mut self, page: &Page<N>) -> io::Result<()> {
        let file = match (self.file.take(), &self.directory) {
            (Some(file), _) => file,
            (None, Some(directory)) => tempfile::tempfile_in(directory).or_else(|_| tempfile::tempfile())?,
            (None, None) => tempfile::tempfile()?,
        };

        let bytes = page.records.as_flattened().as_flattened();
        let file_end = (self.offsets.len() * bytes.len()) as u64;
        let offset = *self.offsets.entry(page.number).or_insert(file_end);
        self.file.insert(file).write_all_at(bytes, offset)
    }

    fn load(&mut self, number: u64) -> Page<N> {
        if let Some(page) = self.unwritten.remove(&number) {
            return page;
        }

        let mut records = vec![[[0; 8]; N]; RECORDS_PER_PAGE as usize];
        if let (Some(file), Some(offset)) = (&self.file, self.offsets.get(&number))
            && let Err(error) = file.read_exact_at(records.as_flattened_mut().as_flattened_mut(), *offset)
        {
            self.read_error = Some(error.kind());
            records.fill([[0; 8]; N]);
        }
        Page {
            number,
            records,
            is_dirty: false,
        }
    }
}

impl Spill<1> {
    /// Appends a string of bytes, and returns its handle: the index of its first word. The word before that holds its
    /// length. The empty string is not stored, and has the handle 0.
    pub fn push_bytes(&mut self, bytes: &[u8]) -> u64 {
        if bytes.is_empty() {
            return 0;
        }

        self.push([bytes.len() as u64]);
        let handle = self.end;
        for part in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..part.len()].copy_from_slice(part);
            self.push([u64::from_le_bytes(word)]);
        }
        handle
    }

    /// The string with this handle.
    pub fn bytes(&mut self, handle: u64) -> Vec<u8> {
        if handle == 0 {
            return Vec::new();
        }
        let [length] = self.get(handle - 1);
        let words = (handle..handle + length.div_ceil(8)).flat_map(|index| self.get(index)[0].to_le_bytes());
        words.take(length as usize).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_survive_eviction_even_on_a_full_disk() {
        for is_full in [false, true] {
            let file = is_full.then(|| File::create("/dev/full").unwrap());
            let mut spill = Spill::<2> {
                file,
                ..Spill::default()
            };
            let mut expected = BTreeMap::new();
            for step in 1..5_000_u64 {
                let index = step * step % 3_001 + ((step % 2) << 31);
                assert_eq!(
                    spill.get(index),
                    expected.insert(index, [step, index]).unwrap_or_default()
                );
                spill.set(index, [step, index]);
            }

            let all = spill.indices().map(|index| (index, spill.get(index)));
            assert!(all.filter(|(_, record)| *record != [0; 2]).eq(expected));
            assert_eq!(spill.unwritten.is_empty(), !is_full);
            spill.verify().unwrap();
        }
    }

    #[test]
    fn a_page_that_cannot_be_read_is_an_error() {
        let mut spill = Spill::default();
        let handles = [0, 1, 8, 9_001].map(|length| (length, spill.push_bytes(&vec![7; length])));
        for (length, handle) in handles {
            assert_eq!(spill.bytes(handle), vec![7; length]);
        }

        spill.file = Some(File::open("/dev/null").unwrap());
        spill.get(0);
        assert!(spill.verify().is_err());
    }

    #[test]
    fn repetitions_are_found_across_passes() {
        let mut spill = Spill::default();
        (0..1_000)
            .chain([999, 3, 3, 512])
            .for_each(|word| spill.push([word]));
        assert_eq!(spill.repeated(), [3, 512, 999]);
    }
}
