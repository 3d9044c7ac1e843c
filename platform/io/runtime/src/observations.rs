//! Writes observations as JSON lines, to a file or to standard output.

use std::io::{Result, Write};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use tally_model::Observation;

use tally_log::RotatingFile;

/// Size limit of a file of observations; the previous file is kept as well. A run of an hour with all its faults writes a tenth
/// of it.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// Appends observations; clones share the destination. A full disk loses observations, never answers.
#[derive(Clone, Debug)]
pub struct ObservationLog {
    writer: Arc<Mutex<Writer>>,
}

#[derive(Debug)]
struct Writer {
    sink: Sink,
    /// Remembered so that a series of lost observations is logged only once.
    last_write_failed: bool,
}

#[derive(Debug)]
enum Sink {
    File(RotatingFile),
    Stdout(std::io::Stdout),
}

impl Sink {
    fn append(&mut self, line: &[u8]) -> Result<()> {
        match self {
            Self::File(file) => file.append(line),
            Self::Stdout(output) => output.write_all(line).and_then(|()| output.flush()),
        }
    }
}

impl ObservationLog {
    /// Writes to standard output, which in a pod is the log that the cluster keeps.
    pub fn standard_output() -> Self {
        Self::new(Sink::Stdout(std::io::stdout()))
    }

    /// Appends to a file; other processes may write to it too.
    pub fn in_file(path: PathBuf) -> Self {
        Self::new(Sink::File(RotatingFile::new(path, MAX_FILE_BYTES)))
    }

    fn new(sink: Sink) -> Self {
        Self {
            writer: Arc::new(Mutex::new(Writer {
                sink,
                last_write_failed: false,
            })),
        }
    }

    /// Writes one line and hands it to the operating system, so that it survives this process.
    pub fn record(&self, observation: &Observation) {
        let Ok(mut line) = serde_json::to_vec(observation) else {
            return;
        };
        line.push(b'\n');
        let mut writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        let written = writer.sink.append(&line);
        let already_warned = std::mem::replace(&mut writer.last_write_failed, written.is_err());
        drop(writer);
        if let Err(error) = written
            && !already_warned
        {
            tracing::warn!(%error, "observations are lost until disk space is available");
        }
    }
}
