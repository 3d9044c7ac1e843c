//! Logging.

use tracing_subscriber::EnvFilter;

use crate::log::LogWriter;

/// How log lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogLines {
    /// Text.
    #[default]
    Plain,
    /// Text with colours for a terminal.
    Colored,
    /// One JSON object each.
    Json,
}

/// Sends log lines to standard error; `TALLY_LOG` chooses what (default `warn`). Does nothing the second time.
pub fn init_tracing() {
    init_tracing_at("warn", LogLines::Plain);
}

/// Like [`init_tracing`], with another default filter and format.
pub fn init_tracing_at(default: &str, lines: LogLines) {
    let filter = EnvFilter::try_from_env("TALLY_LOG").unwrap_or_else(|_| EnvFilter::new(default));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(LogWriter)
        .with_ansi(lines == LogLines::Colored);
    let _ = match lines {
        LogLines::Json => log.json().flatten_event(true).try_init(),
        LogLines::Plain | LogLines::Colored => log.try_init(),
    };
}
