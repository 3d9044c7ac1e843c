//! Records how Tally's disk or another process has interfered with a program, for the verdict of its trial.
//!
//! After such interference, a failure may not be the program's fault.

use std::io;
use std::path::Path;

use tally_disk::Interference;
use tally_history::{Doubt, INTERFERENCE};
use tally_secrets::gate::{self, Content};

use crate::crash::sanitize;

/// Turns `interference` into a doubt about the verdict. The program's name is taken from the file name of its `log`.
pub(super) fn doubt(log: &Path, interference: &Interference) -> Doubt {
    let program = log.file_stem().unwrap_or_default().display();
    Doubt::new(
        sanitize(&format!("`{program}` {interference}")),
        interference.remedy(),
    )
}

/// The doubt about a program that cannot have its `port` back. Whatever answers there is not the program, so it was not tested.
pub(super) fn taken_port(log: &Path, port: u16) -> Doubt {
    let program = log.file_stem().unwrap_or_default().display();
    Doubt::new(
        format!("another process took port {port} while `{program}` was down"),
        "stop that process (`ss -ltnp` names it), and run the experiment again",
    )
    .untested()
}

/// Writes `doubt` to a file beside the `log`. The supervisors of a trial share that file, so each replaces it
/// atomically.
///
/// # Errors
/// If the file cannot be written.
pub fn record(log: &Path, doubt: &Doubt) -> io::Result<()> {
    let draft = log.with_extension(INTERFERENCE);
    gate::write_file(&draft, Content::Json, serde_json::to_vec(doubt)?)?;
    std::fs::rename(draft, log.with_file_name(INTERFERENCE))
}

/// Adds what is recorded beside the `log`, if anything, to the `reason` why its program is not ready. A trial whose programs
/// never start gets no verdict that could mention the interference.
pub(crate) fn explain(log: &Path, reason: String) -> String {
    match tally_history::read_json::<Doubt>(&log.with_file_name(INTERFERENCE)) {
        Ok(doubt) => format!("{reason}; {} ({})", doubt.cause, doubt.remedy),
        Err(_) => reason,
    }
}
