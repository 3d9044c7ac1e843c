//! The rows of a trial in bounded memory: all but the latest go to an unnamed temporary file, in sorted chunks.
//!
//! Queries find rows by their due time, and load one chunk at a time.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::error::{HistoryError, Result};
use crate::row::{End, Row, due_in};
use crate::time::TrialTime;
use crate::window::{Window, merged};

/// A new row is moved back past at most this many rows to keep its chunk sorted.
const MAX_INSERTION_DISTANCE: usize = 32;
/// Rows in a chunk: 448 KiB.
const ROWS_PER_CHUNK: usize = if cfg!(test) { 64 } else { 8_192 };

/// A row as the file stores it: seven words of eight bytes.
type EncodedRow = [[u8; 8]; 7];

#[derive(Debug)]
struct Chunk {
    /// The due times of its first and last row.
    first: TrialTime,
    last: TrialTime,
    /// Empty if the rows are in the file, at the offset that follows from the chunk's index.
    rows: Vec<Row>,
}

#[derive(Debug, Default)]
pub(super) struct Rows {
    directory: PathBuf,
    chunks: Vec<Chunk>,
    /// The rows of the chunk that is being filled.
    open_chunk: Vec<Row>,
    file: Option<File>,
    /// The file could not be written, so all rows stay in memory.
    is_in_memory: bool,
    /// The first error in reading the file, which [`Rows::verify`] reports.
    read_error: OnceLock<io::ErrorKind>,
    /// After [`Rows::cut_at_stop`]: the first due time that is left out.
    cutoff: Option<TrialTime>,
    pub(super) count: u64,
    pub(super) last_due: TrialTime,
}

impl Rows {
    /// The file is created in `directory` if possible, because the system's temporary directory may itself be in memory.
    pub(super) fn new(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            ..Self::default()
        }
    }

    pub(super) fn push(&mut self, row: Row) {
        self.count += 1;
        self.last_due = self.last_due.max(row.window_time);
        // Requests complete almost in the order in which they were due. If this keeps the rows sorted, sorting is one pass.
        let later_rows = self
            .open_chunk
            .iter()
            .rev()
            .take(MAX_INSERTION_DISTANCE)
            .take_while(|other| other.window_time > row.window_time);
        self.open_chunk
            .insert(self.open_chunk.len() - later_rows.count(), row);
        if self.open_chunk.len() == ROWS_PER_CHUNK {
            self.close_chunk();
        }
    }

    /// Makes the rows that were pushed visible to queries.
    pub(super) fn close_chunk(&mut self) {
        self.open_chunk.sort_unstable_by_key(|row| row.window_time);
        let Some((first, last)) = self.open_chunk.first().zip(self.open_chunk.last()) else {
            return;
        };
        let first = first.window_time;
        let last = last.window_time;
        // Only full chunks go to the file, so that the offset of each follows from its index.
        let is_full = self.open_chunk.len() == ROWS_PER_CHUNK;
        if is_full && !self.is_in_memory && self.write_open_chunk().is_err() {
            self.move_to_memory();
        }
        let rows = if is_full && !self.is_in_memory {
            Vec::new()
        } else {
            self.open_chunk.clone()
        };
        self.chunks.push(Chunk { first, last, rows });
        self.open_chunk.clear();
    }

    /// Allows more rows after [`Self::close_chunk`]: only the last chunk may be short.
    pub(super) fn reopen_chunk(&mut self) {
        let is_short = |chunk: &mut Chunk| (1..ROWS_PER_CHUNK).contains(&chunk.rows.len());
        if let Some(chunk) = self.chunks.pop_if(is_short) {
            self.open_chunk = chunk.rows;
        }
    }

    fn write_open_chunk(&mut self) -> io::Result<()> {
        let file = match self.file.take() {
            Some(file) => file,
            None => tempfile::tempfile_in(&self.directory).or_else(|_| tempfile::tempfile())?,
        };
        let encoded: Vec<_> = self.open_chunk.iter().map(Row::encode).collect();
        let bytes = encoded.as_flattened().as_flattened();
        self.file
            .insert(file)
            .write_all_at(bytes, (self.chunks.len() * bytes.len()) as u64)
    }

    /// Reads all chunks back and deletes the file. The disk may be full, and the results will need the space.
    fn move_to_memory(&mut self) {
        for index in 0..self.chunks.len() {
            let mut rows = Vec::new();
            self.load(index, &mut Vec::new(), &mut rows);
            self.chunks[index].rows = rows;
        }
        self.file = None;
        self.is_in_memory = true;
    }

    /// Appends the rows of a chunk to `rows`.
    fn load(&self, index: usize, buffer: &mut Vec<EncodedRow>, rows: &mut Vec<Row>) {
        let in_memory = &self.chunks[index].rows;
        if in_memory.is_empty()
            && let Some(file) = &self.file
        {
            buffer.resize(ROWS_PER_CHUNK, [[0; 8]; 7]);
            let bytes = buffer.as_flattened_mut().as_flattened_mut();
            let offset = (index * bytes.len()) as u64;
            match file.read_exact_at(bytes, offset) {
                Ok(()) => rows.extend(buffer.iter().map(Row::decode)),
                Err(error) => {
                    self.read_error.get_or_init(|| error.kind());
                }
            }
        } else {
            rows.extend_from_slice(in_memory);
        }
        if let Some(cutoff) = self.cutoff {
            rows.retain(|row| row.end != End::Stopped && row.window_time < cutoff);
        }
    }

    /// Fails if any query so far has missed rows.
    pub(super) fn verify(&self) -> Result<()> {
        let failed = HistoryError::io("read a temporary file in", &self.directory);
        self.read_error
            .get()
            .map_or(Ok(()), |kind| Err(failed((*kind).into())))
    }

    /// Visits each row that was due in `spans` once, in no particular order.
    pub(super) fn scan(&self, spans: &[Window], mut each: impl FnMut(&Row)) {
        let spans = merged(spans.iter().copied());
        let mut buffer = Vec::new();
        let mut rows = Vec::new();
        for (index, chunk) in self.chunks.iter().enumerate() {
            if spans
                .iter()
                .any(|span| span.from <= chunk.last && chunk.first < span.to)
            {
                rows.clear();
                self.load(index, &mut buffer, &mut rows);
                spans
                    .iter()
                    .flat_map(|span| due_in(&rows, *span))
                    .for_each(&mut each);
            }
        }
    }

    /// Visits each second in which a request was due, in order, with its rows in no particular order.
    pub(super) fn by_second(&self, mut each: impl FnMut(u64, &[Row])) {
        let mut order: Vec<usize> = (0..self.chunks.len()).collect();
        order.sort_by_key(|index| self.chunks[*index].first);
        let mut buffer = Vec::new();
        let mut rows = Vec::new();
        let mut pending = std::collections::BTreeMap::<u64, Vec<Row>>::new();
        for (position, index) in order.iter().enumerate() {
            rows.clear();
            self.load(*index, &mut buffer, &mut rows);
            for same_second in rows.chunk_by(|a, b| a.window_time.second() == b.window_time.second()) {
                pending
                    .entry(same_second[0].window_time.second())
                    .or_default()
                    .extend_from_slice(same_second);
            }
            // Chunks overlap in time, so a second is complete only if the next chunk begins after it.
            let first_incomplete_second = order
                .get(position + 1)
                .map_or(u64::MAX, |next| self.chunks[*next].first.second());
            while let Some(second) = pending
                .first_entry()
                .filter(|second| *second.key() < first_incomplete_second)
            {
                each(*second.key(), &second.remove());
            }
        }
    }

    /// Leaves out the requests that a stop cut off, and those that were due after the last one that was sent.
    pub(super) fn cut_at_stop(&mut self) {
        let mut cutoff = TrialTime::START;
        let mut count = 0;
        let mut last_due = TrialTime::START;
        self.scan(&[Window::ALWAYS], |row| {
            if row.end != End::Dropped {
                cutoff = cutoff.max(row.window_time.next());
            }
        });
        self.cutoff = Some(cutoff);
        self.scan(&[Window::ALWAYS], |row| {
            count += 1;
            last_due = last_due.max(row.window_time);
        });
        self.count = count;
        self.last_due = last_due;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::op::Timing;

    fn row(n: u64) -> Row {
        use End::{Answered, Dropped, Failed, Refused, Stopped, Unanswered, Undecided};
        let due = TrialTime::START + Duration::from_millis(10 * n);
        let timing = Timing {
            sent: Some(due.next()),
            done: Some(due + Duration::from_nanos(n)),
            ..Timing::default()
        };
        let mut row = Row::new(
            due,
            timing,
            [Answered, Dropped, Failed, Refused, Stopped, Unanswered, Undecided][n as usize % 7],
        );
        (row.class, row.bytes, row.tag) = (n as u32, [1, u32::MAX], n as u8);
        (row.accepted, row.retried) = (n % 2 == 1, n % 3 == 1);
        row
    }

    #[test]
    fn rows_leave_memory_and_come_back_unchanged_even_if_the_disk_fills_up() {
        for fills_up in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let mut rows = Rows::new(directory.path());
            for n in 0..1_000 {
                rows.push(row(n / 250 * 250 + n * 7 % 250));
                if n % 350 == 63 {
                    rows.close_chunk();
                    rows.reopen_chunk();
                }
                if fills_up && n == 500 {
                    rows.move_to_memory();
                }
            }
            rows.close_chunk();
            let held: usize = rows.chunks.iter().map(|chunk| chunk.rows.len()).sum();
            assert_eq!(held, if fills_up { 1_000 } else { 1_000 % ROWS_PER_CHUNK });
            let (mut found, mut seconds) = (Vec::new(), Vec::new());
            let spans = [(1, 4), (3, 10)].map(|(from, to)| Window {
                from: TrialTime::from_secs(from),
                to: TrialTime::from_secs(to),
            });
            rows.scan(&spans, |row| found.push(*row));
            found.sort_by_key(|row| row.window_time);
            assert_eq!(found, (100..1_000).map(row).collect::<Vec<_>>());
            rows.by_second(|second, rows| seconds.push((second, rows.len())));
            assert_eq!(seconds, (0..10).map(|second| (second, 100)).collect::<Vec<_>>());
            assert!(rows.verify().is_ok());
        }
    }

    #[test]
    fn rows_that_cannot_be_read_back_are_an_error() {
        let mut rows = Rows::new(&std::env::temp_dir());
        (0..100).for_each(|n| rows.push(row(n)));
        rows.file.as_ref().unwrap().set_len(0).unwrap();
        rows.scan(&[Window::ALWAYS], |_| {});
        assert!(rows.verify().is_err());
    }
}
