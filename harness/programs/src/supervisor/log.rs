//! Writes a program's output to files of limited size, and keeps the last lines in memory for messages.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::time::SystemTime;

use tally_history::journal::{self, Journal, Kind};
use tally_log::{LOG_BYTES, RotatingFile};
use tally_secrets::StreamMask;

use crate::crash::sanitize;
use crate::driver::ExitScanner;

/// Bytes of recent output kept in memory.
const RECENT_BYTES: usize = 16 << 10;
/// How many last lines are reported when a program ends.
const REPORTED_LINES: usize = 20;
/// Limits on the bytes per read and per round (one call of `Log::copy`), so that endless output cannot stall the supervisor.
const BYTES_PER_READ: usize = 64 << 10;
pub(super) const BYTES_PER_ROUND: usize = 16 * BYTES_PER_READ;

#[derive(Debug)]
pub(super) struct Log {
    file: RotatingFile,
    /// None for the output of a command.
    journal: Option<(Journal, RotatingFile)>,
    recent: VecDeque<u8>,
    mask: StreamMask,
    /// Set if the program hosts a driver.
    driver: Option<ExitScanner>,
}

impl Log {
    pub(super) fn new(path: &Path) -> Self {
        Self {
            file: RotatingFile::new(path.to_owned(), LOG_BYTES),
            journal: None,
            recent: VecDeque::new(),
            mask: StreamMask::default(),
            driver: None,
        }
    }

    /// The log of a program, which has a journal beside it.
    pub(super) fn with_journal(path: &Path) -> Self {
        let file = RotatingFile::new(path.with_extension(journal::EXTENSION), LOG_BYTES);
        Self {
            journal: Some((Journal::default(), file)),
            ..Self::new(path)
        }
    }

    /// Looks for the exits of a driver from now on.
    pub(super) fn watch_driver(&mut self) {
        self.driver = Some(ExitScanner::default());
    }

    /// The exit statuses of the driver since the last call.
    pub(super) fn take_driver_exits(&mut self) -> Vec<String> {
        let exits = self
            .driver
            .as_mut()
            .map(|driver| std::mem::take(&mut driver.exits));
        exits.unwrap_or_default()
    }

    /// Appends the output that `read` returns without blocking, but no more than one round of it. Returns its length.
    pub(super) fn copy(&mut self, mut read: impl FnMut(&mut [u8]) -> io::Result<usize>) -> usize {
        let mut buffer = vec![0; BYTES_PER_READ];
        let mut copied = 0;
        while copied < BYTES_PER_ROUND {
            match read(&mut buffer) {
                Ok(length) if length > 0 => {
                    self.write(&buffer[..length]);
                    copied += length;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Ok(_) | Err(_) => break,
            }
        }
        copied
    }

    /// Appends output of the program, without secrets.
    pub(super) fn write(&mut self, bytes: &[u8]) {
        if let Some(driver) = &mut self.driver {
            driver.scan(bytes);
        }
        let masked = self.mask.push(bytes);
        self.write_masked(&masked);
    }

    /// Appends the end of the output, which was held back in case it began a secret. Call it when the writer has exited.
    pub(super) fn finish_output(&mut self) {
        let rest = self.mask.finish();
        self.write_masked(&rest);
    }

    fn write_masked(&mut self, bytes: &[u8]) {
        self.store(bytes);
        self.add_to_journal(|journal| journal.output(SystemTime::now(), bytes));
        let kept = &bytes[bytes.len().saturating_sub(RECENT_BYTES)..];
        let excess = (self.recent.len() + kept.len()).saturating_sub(RECENT_BYTES);
        self.recent.drain(..excess);
        self.recent.extend(kept);
    }

    /// Appends a note from the supervisor.
    pub(super) fn note(&mut self, text: &str) {
        self.event(Kind::Note, text, text);
    }

    /// Appends the note `text`, which the journal words as `description`. The note of an exit ends with its time.
    pub(super) fn event(&mut self, kind: Kind, text: &str, description: &str) {
        self.finish_output();
        let now = SystemTime::now();
        let line = match kind {
            Kind::Exit => format!("[tally] {text} at {}\n", journal::format_time(now)),
            _ => format!("[tally] {text}\n"),
        };
        self.store(line.as_bytes());
        self.add_to_journal(|journal| journal.event(now, kind, description));
    }

    fn add_to_journal(&mut self, add: impl FnOnce(&mut Journal)) {
        if let Some((journal, file)) = &mut self.journal {
            add(journal);
            let text = journal.take();
            if !text.is_empty() {
                let _lost = file.append(text.as_bytes());
            }
        }
    }

    /// Clears the recent output on a restart, so that the last lines all come from the new process.
    pub(super) fn clear_recent(&mut self) {
        self.finish_output();
        self.recent.clear();
    }

    /// The last lines, escaped for display.
    pub(super) fn last_lines(&self) -> Vec<String> {
        let bytes: Vec<u8> = self.recent.iter().copied().collect();
        tail(&bytes)
    }

    /// A full disk must not block the program, so what cannot be stored is lost.
    fn store(&mut self, bytes: &[u8]) {
        let _lost = self.file.append(bytes);
    }
}

/// The last non-blank lines of `bytes`, escaped for display.
pub(super) fn tail(bytes: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(bytes);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    let from = lines.len().saturating_sub(REPORTED_LINES);
    lines[from..].iter().map(|line| sanitize(line)).collect()
}

/// The last lines of a log file, escaped for display; none if it is empty or cannot be read.
pub fn last_lines(log: &Path) -> Option<Vec<String>> {
    let mut file = File::open(log).ok()?;
    let from = file.metadata().ok()?.len().saturating_sub(RECENT_BYTES as u64);
    file.seek(SeekFrom::Start(from)).ok()?;
    let mut bytes = Vec::new();
    file.take(RECENT_BYTES as u64).read_to_end(&mut bytes).ok()?;
    Some(tail(&bytes)).filter(|lines| !lines.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// However much is written, two files of the stated size hold it, and the last lines are the last ones.
    #[test]
    fn a_log_stays_within_its_bound() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = Log::new(&folder.path().join("store.log"));
        let line = format!("{}\n", "x".repeat(65_535));
        for _ in 0..(3 * LOG_BYTES / 65_536) {
            log.write(line.as_bytes());
        }
        log.write(b"the last\nof all");
        let sizes: Vec<u64> = std::fs::read_dir(folder.path())
            .unwrap()
            .map(|entry| entry.unwrap().metadata().unwrap().len())
            .collect();
        assert_eq!(sizes.len(), 2);
        assert!(sizes.iter().all(|size| *size <= LOG_BYTES), "{sizes:?}");
        assert_eq!(log.last_lines()[1..], ["the last", "of all"]);
    }
}
