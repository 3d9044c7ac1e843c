//! Where log lines go: to standard error, or into a file of a platform that may run for days.

use std::io::{Result, Write};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tracing_subscriber::fmt::MakeWriter;

use crate::BoundedFile;

static LOG: Mutex<Option<Log>> = Mutex::new(None);

struct Log {
    file: BoundedFile,
    speaker: String,
}

fn log() -> MutexGuard<'static, Option<Log>> {
    LOG.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes the log lines of this process to the file at `path` from now on, each prefixed with `speaker`. The file stays small,
/// and other processes may write to it too.
pub fn log_into(path: PathBuf, speaker: &str) {
    *log() = Some(Log {
        file: BoundedFile::log(path),
        speaker: speaker.to_owned(),
    });
}

/// Writes log lines. If one cannot be written it is lost: there is no other place to report that.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogWriter;

impl<'a> MakeWriter<'a> for LogWriter {
    type Writer = Self;

    fn make_writer(&'a self) -> Self {
        Self
    }
}

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> Result<usize> {
        let _lost = match &mut *log() {
            Some(log) => log.file.append(&[log.speaker.as_bytes(), line].concat()),
            None => std::io::stderr().write_all(line),
        };
        Ok(line.len())
    }

    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
