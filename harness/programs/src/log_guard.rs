//! Masks a trial's logs even if Tally is killed.
//!
//! A program may log a token before Tally has received it, so logs are masked when the trial ends. Until then a guard process
//! is told each token. If its standard input closes, Tally has died, and the guard masks the logs.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::mpsc::Receiver;
use std::thread::JoinHandle;

use tally_secrets::TokenFeed;
use tally_supervisor::child;

use crate::message::{Assignment, helper_command};

/// Guards a directory of logs until it is dropped.
#[derive(Debug)]
pub struct LogGuard(Option<(TokenFeed, JoinHandle<()>)>);

impl LogGuard {
    /// Starts the guard. `logs` need not exist yet.
    pub fn new(logs: PathBuf) -> Self {
        let (feed, tokens) = TokenFeed::open();
        // Without a guard, the logs are still masked when the trial ends.
        let work = move || drop(inform_guard(&logs, &tokens));
        let thread = std::thread::Builder::new().name("log guard".into()).spawn(work);
        Self(thread.ok().map(|thread| (feed, thread)))
    }
}

impl Drop for LogGuard {
    fn drop(&mut self) {
        if let Some((feed, thread)) = self.0.take() {
            drop(feed);
            let _ended = thread.join();
        }
    }
}

/// Runs a guard process until the feed of `tokens` ends.
fn inform_guard(logs: &Path, tokens: &Receiver<String>) -> io::Result<()> {
    let mut guard = child::spawn(
        helper_command().stderr(Stdio::null()),
        &(Assignment::Logs(logs.into()), tally_secrets::registered()),
    )?;
    if let Some(input) = &guard.stdin {
        let _gone = tokens.iter().try_for_each(|token| child::send(input, &token));
    }
    guard.kill()?;
    guard.wait().map(drop)
}

/// Makes the guard wait for the supervisor of `assignment`, until the result is dropped. The lock is on the directory,
/// because a log is itself locked when it rotates.
pub(crate) fn hold_off(assignment: &Assignment) -> Option<File> {
    let log = match assignment {
        Assignment::Program(config) => Path::new(&config.log),
        Assignment::Fault(job) => Path::new(&job.log),
        Assignment::Once(_) | Assignment::Access(_) | Assignment::Logs(_) => return None,
    };
    let directory = File::open(log.parent()?).ok()?;
    directory.try_lock_shared().ok()?;
    Some(directory)
}

pub(crate) fn guard(logs: &Path) -> io::Result<()> {
    while let Ok(token) = child::receive::<String>() {
        tally_secrets::learn_token(&token);
    }
    // The supervisors are now stopping their programs. Not every file system has locks.
    let _waited = File::open(logs)?.lock();
    tally_secrets::gate::mask_logs(logs)
}
