//! Finds out whether the service still has what the load wrote, after it was restarted with empty data directories.
//!
//! This is the negative control of a power loss: data that outlasts the loss of the whole folder was never at risk. The
//! reads are the ordinary ones, but their results stay out of the trial's history.
//!
//! A queue gets one element beforehand. A lock is taken beforehand, and counts as still there if another client is
//! declined or times out. `setup` is not repeated, unless another victim waits for it.

use std::time::Duration;

use tally_base::nanos;
use tally_core::Silent;
use tally_history::{Found, Line, TrialReader, TrialWriter, read_history};
use tally_trial::{SharedWriter, TrialError};

use crate::model::ModelLoad;
use crate::read_back::Reader;

/// How many of the newest writes of each load are looked for.
const SAMPLE_SIZE: usize = 256;
/// How long reads are repeated that get only errors. These may be due to the restart, or be how the service says that
/// even its table is gone.
const ERROR_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause before a model is read again.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The time limit for reading the sample.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// What reads show of the data. Over several reads the greatest counts: one miss shows that they depend on the folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remains {
    Unreadable,
    Kept,
    Gone,
}

/// See [`tally_trial::Load::leave_data`].
pub(crate) fn leave(models: &[ModelLoad<'_>], reader: &Reader<'_>) -> Result<bool, TrialError> {
    let mut has_data = reader.recorder.acked_count() > 0;
    for model in models {
        has_data |= model.leave_data(reader)?;
    }
    Ok(has_data)
}

/// See [`tally_trial::Load::finds_data`].
pub(crate) fn find(models: &[ModelLoad<'_>], reader: &Reader<'_>) -> Result<bool, TrialError> {
    let mut remains = of_writes(reader)?;
    for model in models {
        remains = remains.max(of_model(model, reader)?);
    }
    Ok(remains == Remains::Kept)
}

fn of_model(model: &ModelLoad<'_>, reader: &Reader<'_>) -> Result<Remains, TrialError> {
    let give_up_at = reader.transport.now() + nanos(ERROR_TIMEOUT);
    loop {
        match model.shows_data(reader)? {
            Some(true) => return Ok(Remains::Kept),
            Some(false) => return Ok(Remains::Gone),
            None if reader.transport.now() >= give_up_at || reader.cx.is_cancelled() => {
                return Ok(Remains::Unreadable);
            }
            None => reader
                .transport
                .sleep(RETRY_INTERVAL, &|| reader.cx.is_cancelled()),
        }
    }
}

/// Reads a sample of the acknowledged writes back, into a history of its own, until one is missed.
fn of_writes(reader: &Reader<'_>) -> Result<Remains, TrialError> {
    if reader.recorder.acked_count() == 0 {
        return Ok(Remains::Unreadable);
    }
    let directory = tempfile::tempdir()
        .map_err(|error| TrialError::Environment(format!("cannot create a temporary folder: {error}")))?;
    let writer = SharedWriter::from(TrialWriter::create(directory.path())?);
    let history = TrialReader::at(directory.path()).history_path();
    let so_far = || {
        writer.write(TrialWriter::flush);
        let mut remains = Remains::Unreadable;
        let read = read_history(&history, &[], |line| match line {
            Line::ReadBack(read) if read.control || read.interrupted || read.streak > 0 => {}
            Line::ReadBack(read) if read.found.is_miss() => remains = Remains::Gone,
            // The check of a deleted item passes on an empty service too.
            Line::ReadBack(read) if read.found == Found::Kept && !read.overwritten => {
                remains = remains.max(Remains::Kept);
            }
            _ => {}
        });
        read.map(|_| remains)
    };

    let cx = reader.cx;
    let give_up_at = cx.now() + nanos(READ_TIMEOUT);
    let is_over = || cx.is_cancelled() || cx.now() >= give_up_at || matches!(so_far(), Ok(Remains::Gone));
    let sample = Reader {
        recorder: &reader.recorder.sample(writer.clone(), SAMPLE_SIZE),
        cx: &Silent(|| cx.now(), is_over),
        ..*reader
    };
    sample.read_all(ERROR_TIMEOUT, &|_, _| {})?;
    let remains = so_far()?;
    writer.finish()?;
    Ok(remains)
}
