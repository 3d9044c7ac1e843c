//! A log file of limited size. When it is full it is renamed, which replaces the one renamed before, and a new one begins.
//! Several processes may append to it.

use std::fs::{self, File, OpenOptions};
use std::io::{Result, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::PathBuf;

/// Size limit of a log file, in bytes.
const LOG: u64 = 16 << 20;

/// The newest lines of a process that may run for days.
#[derive(Debug)]
pub struct BoundedFile {
    path: PathBuf,
    most: u64,
    file: Option<File>,
    /// The file may end in an incomplete line.
    torn: bool,
}

impl BoundedFile {
    /// Continues the file at `path`, which is opened with the first line. It and the renamed one hold at most about `most`
    /// bytes each.
    pub const fn new(path: PathBuf, most: u64) -> Self {
        Self {
            path,
            most,
            file: None,
            torn: false,
        }
    }

    /// A file with the size limit for logs.
    pub const fn log(path: PathBuf) -> Self {
        Self::new(path, LOG)
    }

    /// Appends a line, including its newline, in one write, so that lines of several processes stay whole.
    ///
    /// # Errors
    /// If the write fails. The line is lost; later ones are written once that is possible again.
    pub fn append(&mut self, line: &[u8]) -> Result<()> {
        let mut file = self.handle()?;
        let written = if self.torn {
            file.write_all(&[b"\n", line].concat())
        } else {
            file.write_all(line)
        };
        self.torn = written.is_err();
        self.file = Some(file);
        written
    }

    /// The open file with room in it, for a caller that writes to it directly.
    ///
    /// # Errors
    /// If a file system call fails.
    pub fn handle(&mut self) -> Result<File> {
        let file = match self.file.take() {
            Some(file) => file,
            None => self.open()?,
        };
        if file.metadata()?.len() < self.most {
            return Ok(file);
        }
        self.put_aside(&file)?;
        self.torn = false;
        self.open()
    }

    fn open(&self) -> Result<File> {
        OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(&self.path)
    }

    /// If several processes find the file full, one renames it; the others notice that it has moved.
    fn put_aside(&self, full: &File) -> Result<()> {
        full.lock()?;
        let there = fs::metadata(&self.path).map(|there| there.ino());
        if there.is_ok_and(|there| full.metadata().is_ok_and(|ours| ours.ino() == there)) {
            let mut name = self.path.file_stem().unwrap_or_default().to_owned();
            name.push(".old");
            if let Some(kind) = self.path.extension() {
                name.push(".");
                name.push(kind);
            }
            fs::rename(&self.path, self.path.with_file_name(name))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Several writers keep the newest lines whole, in two files that do not grow.
    #[test]
    fn what_is_written_for_days_stays_small() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.jsonl");
        let write = |writer: u32| {
            let mut file = BoundedFile::new(path.clone(), 10_000);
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
    fn a_full_disk_costs_lines_only() {
        let mut file = BoundedFile::new("/dev/full".into(), 10_000);
        assert!(file.append(b"a\n").is_err());
        assert!(file.append(b"b\n").is_err());
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("missing/a.log");
        let mut file = BoundedFile::new(path.clone(), 10_000);
        assert!(file.append(b"a\n").is_err());
        fs::create_dir(folder.path().join("missing")).unwrap();
        file.append(b"b\n").unwrap();
        assert_eq!(fs::read(path).unwrap(), b"b\n");
    }
}
