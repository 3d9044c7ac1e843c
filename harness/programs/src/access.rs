//! Makes a run directory private again even if Tally is killed while its programs run.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::{Child, Stdio};

use tally_history::{DataAccess, RunReader, RunStatus};
use tally_secrets::Secret;
use tally_supervisor::child;

use crate::message::{Assignment, helper};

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
            close_crashed(runs);
        }
        let assignment = Assignment::Access(access.folders().iter().map(OsString::from).collect());
        Ok(Self {
            guard: child::spawn(
                helper().stderr(Stdio::null()),
                &(assignment, Vec::<Secret>::new()),
            )?,
            _access: access,
        })
    }
}

impl Drop for GuardedAccess {
    fn drop(&mut self) {
        // `wait` closes the guard's standard input, which makes the guard exit.
        let _closed_here_too = self.guard.wait();
    }
}

/// The guard process: makes `folders` private when its standard input ends.
pub(crate) fn guard(folders: &[OsString]) {
    let _ended = io::copy(&mut io::stdin(), &mut io::sink());
    for folder in folders {
        DataAccess::close(Path::new(folder));
    }
}

fn close_crashed(runs: &Path) {
    let all = std::fs::read_dir(runs).into_iter().flatten().flatten();
    for run in all
        .map(|entry| entry.path())
        .filter(|run| DataAccess::is_open(run))
    {
        let read = RunReader::open(runs, &run.to_string_lossy());
        if read.is_ok_and(|read| read.record().status == RunStatus::Crashed) {
            DataAccess::close(&run);
        }
    }
}
