//! Plain JSON lines for the small files: faults, events, samples.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::append::Appender;
use crate::durable::open;
use crate::error::{HistoryError, Result};
use crate::frame::Tail;

/// The longest line that is read, in bytes.
const LINE_LIMIT: u64 = 16 << 20;

/// Appends lines, each handed to the kernel at once, so that a crash of the harness loses none. Its methods fail if a file cannot be written.
#[derive(Debug)]
pub struct LineWriter {
    path: PathBuf,
    file: Appender,
    line: Vec<u8>,
}

#[expect(clippy::missing_errors_doc, reason = "stated once, on the type")]
impl LineWriter {
    /// Creates `path`.
    pub fn create(path: &Path) -> Result<Self> {
        let file = Appender::create(path)?;
        Ok(Self {
            path: path.to_owned(),
            file,
            line: Vec::new(),
        })
    }

    /// Appends one line.
    pub fn line(&mut self, value: &impl Serialize) -> Result<()> {
        self.line.clear();
        serde_json::to_writer(&mut self.line, value).map_err(HistoryError::json(&self.path))?;
        self.line.push(b'\n');
        self.file
            .append(&tally_secrets::gate::Content::Json.mask(&self.line))
            .map_err(HistoryError::io("write to", &self.path))
    }

    /// Makes the file durable.
    pub fn finish(self) -> Result<()> {
        self.file
            .finish()
            .map_err(HistoryError::io("write to", &self.path))
    }
}

/// Reads every line of `path`; a last line without a newline is a torn tail and is left out.
///
/// # Errors
/// If the file cannot be read or a whole line is longer than 16 MiB or is not a `T`.
pub fn read_lines<T: DeserializeOwned>(path: &Path) -> Result<(Vec<T>, Tail)> {
    let mut values = Vec::new();
    let tail = for_each_line(path, |value| values.push(value))?;
    Ok((values, tail))
}

/// Like [`read_lines`], one line at a time.
pub(crate) fn for_each_line<T: DeserializeOwned>(path: &Path, mut each: impl FnMut(T)) -> Result<Tail> {
    let file = open(path)?;
    let mut reader = BufReader::new(file);
    let mut offset = 0;
    let mut line = Vec::new();
    let mut is_too_long = false;
    loop {
        line.clear();
        let bytes_read = std::io::Read::take(&mut reader, LINE_LIMIT)
            .read_until(b'\n', &mut line)
            .map_err(HistoryError::io("read", path))? as u64;
        if bytes_read == 0 && !is_too_long {
            return Ok(Tail::Clean);
        }
        if line.last() != Some(&b'\n') {
            if bytes_read < LINE_LIMIT {
                return Ok(Tail::Torn { offset });
            }
            // Only the rest of the line shows whether it is a torn tail, such as the zeros that a crash can leave.
            is_too_long = true;
            continue;
        }
        if is_too_long {
            return Err(HistoryError::Damaged {
                path: path.to_owned(),
                offset,
                what: format!("a line is longer than {} MiB", LINE_LIMIT >> 20),
            });
        }
        let value = serde_json::from_slice(&line).map_err(|error| HistoryError::Damaged {
            path: path.to_owned(),
            offset,
            what: error.to_string(),
        })?;
        each(value);
        offset += bytes_read;
    }
}
