//! Writes a program's output to files of limited size, and keeps the last lines in memory for messages.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write};
use std::path::{Path, PathBuf};

use tally_secrets::StreamMask;

use crate::crash::plain;

/// A log that reaches this size is rotated to `NAME.old.log`, replacing the previous one, so an instance uses at most twice this
/// size.
pub const LOG_BYTES: u64 = 16 << 20;
/// Bytes of recent output kept in memory.
const RECENT: usize = 16 << 10;
/// How many last lines are reported when a program ends.
const LINES: usize = 20;

#[derive(Debug)]
pub(super) struct Log {
    path: PathBuf,
    file: File,
    size: u64,
    recent: VecDeque<u8>,
    mask: StreamMask,
}

impl Log {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(path)?;
        Ok(Self {
            size: file.metadata()?.len(),
            path: path.to_owned(),
            file,
            recent: VecDeque::new(),
            mask: StreamMask::default(),
        })
    }

    /// Appends output of the program, without secrets.
    pub(super) fn write(&mut self, bytes: &[u8]) {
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
        let kept = &bytes[bytes.len().saturating_sub(RECENT)..];
        let over = (self.recent.len() + kept.len()).saturating_sub(RECENT);
        self.recent.drain(..over);
        self.recent.extend(kept);
    }

    /// Appends a note from the keeper.
    pub(super) fn remark(&mut self, text: &str) {
        self.finish_output();
        self.store(format!("[tally] {text}\n").as_bytes());
    }

    /// Clears the recent output on a restart, so that the last lines all come from the new process.
    pub(super) fn forget(&mut self) {
        self.finish_output();
        self.recent.clear();
    }

    /// The last lines, escaped for display.
    pub(super) fn last_lines(&self) -> Vec<String> {
        let bytes: Vec<u8> = self.recent.iter().copied().collect();
        tail(&bytes)
    }

    /// A disk that is full must not hold up the program, so what cannot be stored is lost.
    fn store(&mut self, bytes: &[u8]) {
        if self.size + bytes.len() as u64 > LOG_BYTES && self.turn().is_err() {
            return;
        }
        if self.file.write_all(bytes).is_ok() {
            self.size += bytes.len() as u64;
        }
    }

    fn turn(&mut self) -> io::Result<()> {
        std::fs::rename(&self.path, self.path.with_extension("old.log"))?;
        self.file = File::options().create(true).append(true).open(&self.path)?;
        self.size = 0;
        Ok(())
    }
}

fn tail(bytes: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(bytes);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    let from = lines.len().saturating_sub(LINES);
    lines[from..].iter().map(|line| plain(line)).collect()
}

/// The last lines of a log file, escaped for display; none if it is empty or cannot be read.
pub fn last_lines(log: &Path) -> Option<Vec<String>> {
    let mut file = File::open(log).ok()?;
    let from = file.metadata().ok()?.len().saturating_sub(RECENT as u64);
    file.seek(SeekFrom::Start(from)).ok()?;
    let mut bytes = Vec::new();
    file.take(RECENT as u64).read_to_end(&mut bytes).ok()?;
    Some(tail(&bytes)).filter(|lines| !lines.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// However much is written, two files of the stated size hold it, and the last lines are the last ones.
    #[test]
    fn a_log_stays_within_its_bound() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = Log::open(&folder.path().join("store.log")).unwrap();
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
