//! Makes a run directory private again even if Tally is killed while its programs run.
//!
//! During a run, a [`DataAccess`] lets other users traverse the run directory, so that a server that switches to
//! another user can reach its data. A guard process waits for its standard input to close, which also happens when
//! Tally dies, and then revokes that access.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::{Child, Stdio};

use tally_history::{DataAccess, RunReader, RunStatus};
use tally_secrets::Secret;
use tally_supervisor::child;

use crate::message::{Assignment, helper_command};

/// A [`DataAccess`] with a process that ends it when Tally is gone.
#[derive(Debug)]
pub struct GuardedAccess {
    guard: Child,
    _access: DataAccess,
}

impl GuardedAccess {
    /// Starts the guard process. Also makes the directories of the experiment's crashed runs private, since their
    /// guards may have been killed with them.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn new(access: DataAccess) -> io::Result<Self> {
        if let Some(runs) = access.folders().first().and_then(|run| run.parent()) {
            make_crashed_runs_private(runs);
        }
        let assignment = Assignment::Access(access.folders().iter().map(OsString::from).collect());
        Ok(Self {
            guard: child::spawn(
                helper_command().stderr(Stdio::null()),
                &(assignment, Vec::<Secret>::new()),
            )?,
            _access: access,
        })
    }
}

impl Drop for GuardedAccess {
    fn drop(&mut self) {
        // `wait` closes the guard's standard input, which makes the guard exit. If it fails, dropping `_access`
        // still revokes the access.
        let _status = self.guard.wait();
    }
}

/// The guard process: makes `folders` private when its standard input ends.
pub(crate) fn guard(folders: &[OsString]) {
    let _ended = io::copy(&mut io::stdin(), &mut io::sink());
    for folder in folders {
        DataAccess::close(Path::new(folder));
    }
}

fn make_crashed_runs_private(runs: &Path) {
    let Ok(entries) = std::fs::read_dir(runs) else {
        return;
    };
    for run in entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|run| DataAccess::is_open(run))
    {
        let reader = RunReader::open(runs, &run.to_string_lossy());
        if reader.is_ok_and(|reader| reader.record().status == RunStatus::Crashed) {
            DataAccess::close(&run);
        }
    }
}
