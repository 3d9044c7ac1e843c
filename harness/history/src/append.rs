//! Appends to a file so that it is always a prefix of what was written, and rides out a disk that is full for a while.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use crate::durable::create_new;
use crate::error::Result;

/// How many bytes wait in memory while the disk is full: minutes of compressed history at the highest rates.
const BACKLOG_LIMIT: usize = 64 << 20;

/// A file that grows at its end.
#[derive(Debug)]
pub(crate) struct Appender<W = File> {
    file: W,
    /// Bytes that the file has not taken yet.
    backlog: Vec<u8>,
    /// The backlog overflowed. Nothing more is accepted, because it would follow a gap.
    overflowed: bool,
}

impl Appender {
    pub(crate) fn create(path: &Path) -> Result<Self> {
        create_new(path).map(Self::new)
    }

    /// Writes the backlog and makes the file durable.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.drain()?;
        self.file.sync_all()?;
        if self.overflowed {
            return Err(ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

impl<W: Write> Appender<W> {
    const fn new(file: W) -> Self {
        Self {
            file,
            backlog: Vec::new(),
            overflowed: false,
        }
    }

    /// Appends `bytes` after the backlog. A full disk is an error only once the backlog overflows.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        // Without a backlog the disk is keeping up, so a write of any size is accepted.
        if !self.backlog.is_empty() && self.backlog.len() + bytes.len() > BACKLOG_LIMIT {
            self.overflowed = true;
        }
        if self.overflowed {
            return Err(ErrorKind::StorageFull.into());
        }
        self.backlog.extend_from_slice(bytes);
        match self.drain() {
            Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Ok(()),
            result => result,
        }
    }

    fn drain(&mut self) -> io::Result<()> {
        while !self.backlog.is_empty() {
            match self.file.write(&self.backlog) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => drop(self.backlog.drain(..written)),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk with `free` bytes left.
    #[derive(Default)]
    struct Disk {
        content: Vec<u8>,
        free: usize,
    }

    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.free == 0 {
                return Err(ErrorKind::StorageFull.into());
            }
            let taken = bytes.len().min(self.free);
            self.free -= taken;
            self.content.extend_from_slice(&bytes[..taken]);
            Ok(taken)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn nothing_is_lost_or_doubled_wherever_the_disk_fills_up() {
        for free in 0..8 {
            let mut appender = Appender::new(Disk {
                free,
                ..Disk::default()
            });
            appender.append(b"one ").unwrap();
            appender.append(b"two ").unwrap();
            assert_eq!(appender.file.content, b"one two "[..free]);
            appender.file.free = 100;
            appender.append(b"three").unwrap();
            assert_eq!(appender.file.content, b"one two three");
        }
    }

    #[test]
    fn nothing_follows_what_did_not_fit_in_the_backlog() {
        let mut appender = Appender::new(Disk::default());
        appender.append(&vec![0; BACKLOG_LIMIT]).unwrap();
        assert!(appender.append(b"dropped").is_err());
        appender.file.free = usize::MAX;
        assert!(appender.append(b"").is_err() && appender.append(b"later").is_err());
        appender.drain().unwrap();
        assert_eq!(appender.file.content.len(), BACKLOG_LIMIT);
    }
}
