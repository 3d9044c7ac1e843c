//! Keeps the versions of every set record.
//!
//! A certificate can be verified only with the record of the epoch in which it was signed, possibly after a restart. So
//! the history is kept in a file, unless the metadata store keeps it.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use tally_model::SetRecord;

/// Records kept; the oldest go first. The file holds at most twice as many.
const RECORDS_MAX: usize = 16_384;

/// The records, oldest first.
#[derive(Debug)]
pub struct History(Mutex<Records>);

#[derive(Debug)]
struct Records {
    records: VecDeque<SetRecord>,
    file: Option<LogFile>,
}

/// The file, one record a line.
#[derive(Debug)]
struct LogFile {
    path: PathBuf,
    file: File,
    line_count: usize,
    /// Set after an interrupted write: the next record must begin with a line break.
    ends_mid_line: bool,
}

impl LogFile {
    fn append(&mut self, text: &str) -> std::io::Result<()> {
        let line = format!("{}{text}\n", if self.ends_mid_line { "\n" } else { "" });
        let written = self.file.write_all(line.as_bytes());
        self.ends_mid_line = written.is_err();
        self.line_count += 1;
        written
    }

    /// Rewrites the file with these records.
    fn rewrite(&mut self, records: &VecDeque<SetRecord>) -> std::io::Result<()> {
        let temp_path = self.path.with_extension("new");
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(true)
            .write(true)
            .open(&temp_path)?;
        let mut text = Vec::new();
        for record in records {
            serde_json::to_writer(&mut text, record)?;
            text.push(b'\n');
        }
        file.write_all(&text)?;
        std::fs::rename(&temp_path, &self.path)?;
        self.file = file;
        self.line_count = records.len();
        self.ends_mid_line = false;
        Ok(())
    }
}

impl History {
    /// Continues the file of the last control plane. If that was killed while writing, its last, incomplete line is
    /// ignored.
    ///
    /// # Errors
    /// If a file system call fails.
    pub fn open(path: &Path) -> std::io::Result<Self> {
        let file = OpenOptions::new()
            .create(true)
            .read(true)
            .append(true)
            .open(path)?;

        let mut records = VecDeque::new();
        let mut line_count = 0;
        let mut ends_mid_line = false;
        for line in BufReader::new(&file).split(b'\n') {
            let parsed = serde_json::from_slice(&line?);
            line_count += 1;
            ends_mid_line = parsed.is_err();
            if let Ok(record) = parsed {
                records.push_back(record);
            }
            if records.len() > RECORDS_MAX {
                records.pop_front();
            }
        }

        let file = Some(LogFile {
            path: path.to_owned(),
            file,
            line_count,
            ends_mid_line,
        });
        Ok(Self(Mutex::new(Records { records, file })))
    }

    /// A history without a file, for records that are persisted elsewhere.
    pub fn in_memory() -> Self {
        Self(Mutex::new(Records {
            records: VecDeque::new(),
            file: None,
        }))
    }

    /// Adds a record that is about to be stored. It is written to the kernel before any role can act on it, so the epoch of
    /// every certificate is known, whatever kills this process. A watch would not do, because it may skip versions.
    pub fn append_record(&self, text: &str) {
        let Ok(record) = serde_json::from_str::<SetRecord>(text) else {
            return;
        };
        let mut stored = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Reborrow through the guard, so that its fields can be borrowed separately.
        let stored = &mut *stored;
        let written = stored.file.as_mut().map(|log_file| log_file.append(text));
        stored.records.push_back(record);
        if stored.records.len() > RECORDS_MAX {
            stored.records.pop_front();
        }
        let compacted = match &mut stored.file {
            Some(log_file) if log_file.line_count >= 2 * RECORDS_MAX => log_file.rewrite(&stored.records),
            Some(_) | None => Ok(()),
        };
        if let Err(error) = written.unwrap_or(Ok(())).and(compacted) {
            tracing::warn!(%error, "the set records are not in their file as they should be");
        }
    }

    /// The retained records, oldest first.
    pub fn records(&self) -> Vec<SetRecord> {
        let stored = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        stored.records.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tally_model::{Epoch, Instant, Layer, SetId, SetState};

    fn record(epoch: u32) -> String {
        let id = SetId {
            layer: Layer::Add,
            number: 1,
        };
        let record = SetRecord {
            id,
            epoch: Epoch(epoch),
            founded: None,
            state: SetState::Ready,
            leader: 0,
            worker: None,
            replicas: Vec::new(),
            created: Instant::ZERO,
            ready: None,
        };
        serde_json::to_string(&record).unwrap()
    }

    fn epochs(history: &History) -> Vec<u32> {
        history.records().iter().map(|record| record.epoch.0).collect()
    }

    /// A kill in the middle of a line loses only that line.
    #[test]
    fn a_torn_write_loses_only_its_own_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("sets.jsonl");
        let history = History::open(&path).unwrap();
        history.append_record(&record(1));
        history.append_record(&record(2));
        assert_eq!(epochs(&history), [1, 2]);
        let file = OpenOptions::new().write(true).open(&path).unwrap();
        file.set_len(file.metadata().unwrap().len() - 9).unwrap();
        let history = History::open(&path).unwrap();
        history.append_record(&record(3));
        assert_eq!(epochs(&history), [1, 3]);
        assert_eq!(epochs(&History::open(&path).unwrap()), [1, 3]);
    }

    /// The file of a long-running platform keeps only the newest records.
    #[test]
    fn the_file_is_bounded() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("sets.jsonl");
        let history = History::open(&path).unwrap();
        let last_epoch = 2 * RECORDS_MAX as u32;
        for epoch in 0..=last_epoch {
            history.append_record(&record(epoch));
        }
        let lines = std::fs::read_to_string(&path).unwrap().lines().count();
        assert!(lines <= RECORDS_MAX + 1, "{lines}");
        let stored = epochs(&History::open(&path).unwrap());
        assert_eq!(stored, epochs(&history));
        assert_eq!((stored.len(), stored.last()), (RECORDS_MAX, Some(&last_epoch)));
    }
}
