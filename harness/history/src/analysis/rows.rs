//! The rows of a trial in bounded memory: all but the latest go to an unnamed temporary file, in sorted chunks.
//!
//! A *row* is the compact form of one request. Queries find rows by their due time, and load one chunk at a time.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use super::SECOND;
use crate::error::{HistoryError, Result};
use crate::row::{End, Row, due_in};
use crate::window::{Window, merged};

/// A new row is moved back past at most this many rows to keep its chunk sorted.
const MAX_INSERTION_DISTANCE: usize = 32;
/// Rows in a chunk: 448 KiB.
const ROWS_PER_CHUNK: usize = if cfg!(test) { 64 } else { 8_192 };

#[derive(Debug)]
struct Chunk {
    /// The due times of its first and last row.
    first: u64,
    last: u64,
    /// Empty if the rows are in the file, at the offset that follows from the chunk's index.
    rows: Vec<Row>,
}

#[derive(Debug, Default)]
pub(super) struct Rows {
    directory: PathBuf,
    chunks: Vec<Chunk>,
    /// The rows of the chunk that is being filled.
    open: Vec<Row>,
    file: Option<File>,
    /// The file could not be written, so all rows stay in memory.
    is_in_memory: bool,
    read_error: OnceLock<io::ErrorKind>,
    /// After [`Rows::cut_at_stop`]: the first due time that is left out.
    cut: Option<u64>,
    pub(super) count: u64,
    pub(super) last_due: u64,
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
        self.last_due = self.last_due.max(row.intended);
        // Requests complete almost in the order in which they were due. If this keeps the rows sorted, sorting is one pass.
        let later = self
            .open
            .iter()
            .rev()
            .take(MAX_INSERTION_DISTANCE)
            .take_while(|other| other.intended > row.intended);
        self.open.insert(self.open.len() - later.count(), row);
        if self.open.len() == ROWS_PER_CHUNK {
            self.close_chunk();
        }
    }

    /// Makes the rows that were pushed visible to queries.
    pub(super) fn close_chunk(&mut self) {
        self.open.sort_unstable_by_key(|row| row.intended);
        let Some((first, last)) = self.open.first().zip(self.open.last()) else {
            return;
        };
        let first = first.intended;
        let last = last.intended;
        let is_full = self.open.len() == ROWS_PER_CHUNK;
        if is_full && !self.is_in_memory && self.spill().is_err() {
            self.move_to_memory();
        }
        let rows = if is_full && !self.is_in_memory {
            Vec::new()
        } else {
            self.open.clone()
        };
        self.chunks.push(Chunk { first, last, rows });
        self.open.clear();
    }

    fn spill(&mut self) -> io::Result<()> {
        let file = match self.file.take() {
            Some(file) => file,
            None => tempfile::tempfile_in(&self.directory).or_else(|_| tempfile::tempfile())?,
        };
        let encoded: Vec<_> = self.open.iter().map(Row::encode).collect();
        let bytes = encoded.as_flattened().as_flattened();
        self.file
            .insert(file)
            .write_all_at(bytes, (self.chunks.len() * bytes.len()) as u64)
    }

    /// Frees the space on a full disk, which the results will need.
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
    fn load(&self, index: usize, buffer: &mut Vec<[[u8; 8]; 7]>, rows: &mut Vec<Row>) {
        match (&self.chunks[index].rows[..], &self.file) {
            ([], Some(file)) => {
                buffer.resize(ROWS_PER_CHUNK, [[0; 8]; 7]);
                let bytes = buffer.as_flattened_mut().as_flattened_mut();
                let offset = (index * bytes.len()) as u64;
                match file.read_exact_at(bytes, offset) {
                    Ok(()) => rows.extend(buffer.iter().map(Row::decode)),
                    Err(error) => {
                        self.read_error.get_or_init(|| error.kind());
                    }
                }
            }
            (in_memory, _) => rows.extend_from_slice(in_memory),
        }
        if let Some(cut) = self.cut {
            rows.retain(|row| row.end != End::Stopped && row.intended < cut);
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
        for (place, index) in order.iter().enumerate() {
            rows.clear();
            self.load(*index, &mut buffer, &mut rows);
            for same_second in rows.chunk_by(|a, b| a.intended / SECOND == b.intended / SECOND) {
                pending
                    .entry(same_second[0].intended / SECOND)
                    .or_default()
                    .extend_from_slice(same_second);
            }
            let first_incomplete_second = order
                .get(place + 1)
                .map_or(u64::MAX, |next| self.chunks[*next].first / SECOND);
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
        let mut cut = 0;
        let mut count = 0;
        let mut last_due = 0;
        self.scan(&[Window::ALWAYS], |row| {
            if row.end != End::Dropped {
                cut = cut.max(row.intended + 1);
            }
        });
        self.cut = Some(cut);
        self.scan(&[Window::ALWAYS], |row| {
            count += 1;
            last_due = last_due.max(row.intended);
        });
        self.count = count;
        self.last_due = last_due;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Timing;

    fn row(n: u64) -> Row {
        use End::{Answered, Dropped, Failed, Refused, Stopped, Unanswered, Undecided};
        let due = n * SECOND / 100;
        let timing = Timing {
            sent: Some(due + 1),
            done: Some(due + n),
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
                if fills_up && n == 500 {
                    rows.move_to_memory();
                }
            }
            rows.close_chunk();
            let held: usize = rows.chunks.iter().map(|chunk| chunk.rows.len()).sum();
            assert_eq!(held, if fills_up { 1_000 } else { 1_000 % ROWS_PER_CHUNK });
            let (mut found, mut seconds) = (Vec::new(), Vec::new());
            let spans = [(1, 4), (3, 10)].map(|(from, to)| Window {
                from: from * SECOND,
                to: to * SECOND,
            });
            rows.scan(&spans, |row| found.push(*row));
            found.sort_by_key(|row| row.intended);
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
