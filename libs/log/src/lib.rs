//! Sets up logging: to standard error, or to a rotating file for a process that may run for days.
//!
//! # Example
//!
//! A process calls `init` with a default filter such as `warn`, which `TALLY_LOG` overrides, and then logs with the
//! macros of `tracing`. `mask_with` sets the function that removes secrets from each line. After `redirect` to
//! `NAME.log`, lines go to a `RotatingFile`: when it has `LOG_BYTES`, it replaces `NAME.old.log` and a new file begins.

mod rotating;

use std::io::{Result, Write};
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock, PoisonError};

use tracing_subscriber::EnvFilter;

pub use rotating::{LOG_BYTES, RotatingFile};

/// The log file of this process and the prefix of its lines; none for standard error.
static FILE: Mutex<Option<(RotatingFile, String)>> = Mutex::new(None);

/// Removes secrets from a line before it is written.
static MASK: OnceLock<fn(&str) -> String> = OnceLock::new();

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Text.
    Plain,
    /// Text with colours for a terminal.
    Colored,
    /// One JSON object per line.
    Json,
}

/// Starts logging to standard error, with the filter in `TALLY_LOG` or else `default_filter`. Only the first call has an effect.
pub fn init(default_filter: &str, format: Format) {
    // The FUSE library warns of every optional call that a program tries, which would end up in that program's log.
    // Kubernetes' client logs each failed call, which its caller retries or reports with more context.
    // wasmtime warns if it cannot write its cache, which is read-only in a pod, and shared with other processes elsewhere.
    let filter = EnvFilter::try_from_env("TALLY_LOG").unwrap_or_else(|_| {
        EnvFilter::new(format!(
            "{default_filter},fuser=error,kube_client::client::builder=off,wasmtime_internal_cache=off"
        ))
    });
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| Writer)
        .with_ansi(format == Format::Colored);
    let _ = match format {
        Format::Json => log.json().flatten_event(true).try_init(),
        Format::Plain | Format::Colored => log.try_init(),
    };
}

/// Passes every line through `mask`, which removes secrets. Only the first call has an effect.
pub fn mask_with(mask: fn(&str) -> String) {
    MASK.get_or_init(|| mask);
}

/// Redirects the log of this process to the rotating file at `path`, and starts each line with `prefix`.
pub fn redirect(path: PathBuf, prefix: &str) {
    let file = RotatingFile::new(path, LOG_BYTES);
    *FILE.lock().unwrap_or_else(PoisonError::into_inner) = Some((file, prefix.to_owned()));
}

/// Writes to the log file, or else to standard error.
/// Drops a line that cannot be written: there is nowhere else to report that.
struct Writer;

impl Write for Writer {
    fn write(&mut self, line: &[u8]) -> Result<usize> {
        let masked = MASK.get().map(|mask| mask(&String::from_utf8_lossy(line)));
        let shown = masked.as_ref().map_or(line, String::as_bytes);
        let _lost = match &mut *FILE.lock().unwrap_or_else(PoisonError::into_inner) {
            Some((file, prefix)) => file.append(&[prefix.as_bytes(), shown].concat()),
            None => std::io::stderr().write_all(shown),
        };
        Ok(line.len())
    }

    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
