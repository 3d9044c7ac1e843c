//! A log file with a size limit.

use std::fs::{self, File, OpenOptions};
use std::io::{Result, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::PathBuf;

/// The usual size limit of a log file, in bytes.
pub const LOG_BYTES: u64 = 16 << 20;

/// A file that several processes may append to. When `NAME.log` is full it replaces `NAME.old.log`, and a new file begins.
#[derive(Debug)]
pub struct RotatingFile {
    path: PathBuf,
    limit: u64,
    file: Option<File>,
    /// The last write failed, so the file may end in an incomplete line.
    may_end_mid_line: bool,
}

impl RotatingFile {
    /// Continues the file at `path`, which is opened by the first write. If it is missing, it is created for its owner only.
    pub const fn new(path: PathBuf, limit: u64) -> Self {
        Self {
            path,
            limit,
            file: None,
            may_end_mid_line: false,
        }
    }

    /// Appends `bytes` in one write, so that the lines of several processes do not interleave.
    ///
    /// # Errors
    /// If the write fails. These bytes are lost; later ones are written once that is possible again.
    pub fn append(&mut self, bytes: &[u8]) -> Result<()> {
        let mut file = self.rotate_if_full(bytes.len() as u64)?;
        let written = if self.may_end_mid_line {
            file.write_all(&[b"\n", bytes].concat())
        } else {
            file.write_all(bytes)
        };
        self.may_end_mid_line = written.is_err();
        self.file = Some(file);
        written
    }

    /// The open file, rotated first if it is full; for example as the standard error of a child process.
    ///
    /// # Errors
    /// If a file system call fails.
    pub fn into_file(mut self) -> Result<File> {
        // The file is full if not even one more byte fits.
        self.rotate_if_full(1)
    }

    /// Returns the file to write to: a new one if `incoming_bytes` do not fit into the current one.
    fn rotate_if_full(&mut self, incoming_bytes: u64) -> Result<File> {
        let file = match self.file.take() {
            Some(file) => file,
            None => self.open(0o600)?,
        };
        let metadata = file.metadata()?;
        // An empty file takes even an oversized write, because rotating would make no more room.
        if metadata.len() == 0 || metadata.len() + incoming_bytes <= self.limit {
            return Ok(file);
        }
        // If several processes find the file full, one renames it; the others notice that it has moved.
        file.lock()?;
        if fs::metadata(&self.path).is_ok_and(|current| current.ino() == metadata.ino()) {
            let mut extension = std::ffi::OsString::from("old.");
            extension.push(self.path.extension().unwrap_or("log".as_ref()));
            fs::rename(&self.path, self.path.with_extension(extension))?;
        }
        self.may_end_mid_line = false;
        // The new file gets the permissions of the old one.
        self.open(metadata.mode() & 0o777)
    }

    fn open(&self, mode: u32) -> Result<File> {
        OpenOptions::new()
            .create(true)
            .append(true)
            .mode(mode)
            .open(&self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Several writers keep the newest lines whole, in two files that do not grow.
    #[test]
    fn rotation_bounds_the_size_with_concurrent_writers() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.jsonl");
        let write = |writer: u32| {
            let mut file = RotatingFile::new(path.clone(), 10_000);
            for line in 0..5_000 {
                file.append(format!("{writer} {line}\n").as_bytes()).unwrap();
            }
        };
        std::thread::scope(|scope| {
            (0..4).for_each(|writer| drop(scope.spawn(move || write(writer))));
        });
        let mut newest = 0;
        let mut names = Vec::new();
        for entry in fs::read_dir(folder.path()).unwrap() {
            let entry = entry.unwrap();
            names.push(entry.file_name().into_string().unwrap());
            let text = fs::read_to_string(entry.path()).unwrap();
            assert!(text.len() < 10_100, "{}", text.len());
            for line in text.lines() {
                let (writer, line) = line.split_once(' ').unwrap();
                assert!(writer.parse::<u32>().unwrap() < 4);
                newest = newest.max(line.parse::<u32>().unwrap());
            }
        }
        names.sort();
        assert_eq!(names, ["a.jsonl", "a.old.jsonl"]);
        assert_eq!(newest, 4_999);
    }

    /// A full disk only loses lines.
    #[test]
    fn failed_writes_lose_only_their_own_lines() {
        let mut file = RotatingFile::new("/dev/full".into(), 10_000);
        assert!(file.append(b"a\n").is_err());
        assert!(file.append(b"b\n").is_err());
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("missing/a.log");
        let mut file = RotatingFile::new(path.clone(), 10_000);
        assert!(file.append(b"a\n").is_err());
        fs::create_dir(folder.path().join("missing")).unwrap();
        file.append(b"b\n").unwrap();
        assert_eq!(fs::read(path).unwrap(), b"b\n");
    }
}
