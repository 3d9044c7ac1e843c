//! The writer of a trial's record, shared by all its threads.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tally_history::{HistoryError, TrialWriter};

/// A handle to the writer of a trial. A failed write does not interrupt the trial: the first error is kept for
/// [`SharedWriter::finish`].
#[derive(Clone, Debug)]
pub struct SharedWriter(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    /// None once it is finished.
    writer: Option<TrialWriter>,
    error: Option<HistoryError>,
}

impl From<TrialWriter> for SharedWriter {
    fn from(writer: TrialWriter) -> Self {
        Self(Arc::new(Mutex::new(State {
            writer: Some(writer),
            error: None,
        })))
    }
}

impl SharedWriter {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `write` with exclusive access to the writer.
    pub fn write(&self, write: impl FnOnce(&mut TrialWriter) -> tally_history::Result<()>) {
        let mut state = self.state();
        let Some(writer) = &mut state.writer else { return };
        if let Err(error) = write(writer) {
            state.error.get_or_insert(error);
        }
    }

    /// The trial's directory; empty once the record is finished.
    pub fn directory(&self) -> std::path::PathBuf {
        self.state()
            .writer
            .as_ref()
            .map_or_default(|writer| writer.directory().to_owned())
    }

    /// Makes the record durable.
    ///
    /// # Errors
    /// The first error of any write.
    pub fn finish(&self) -> tally_history::Result<()> {
        let mut state = self.state();
        match (state.error.take(), state.writer.take()) {
            (Some(error), _) => Err(error),
            (None, Some(writer)) => writer.finish().map(drop),
            (None, None) => Ok(()),
        }
    }
}
