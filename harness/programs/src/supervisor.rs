//! The supervisor process of one program instance, or of one command fault.
//!
//! It reads instructions from its standard input. When that closes, Tally has finished or was killed, and the supervisor stops
//! everything that it started.

mod command;
mod disk;
pub(crate) mod interference;
mod log;
mod once;
mod program;
mod stop;

use std::fs::File;
use std::io;
use std::path::Path;
use std::process::Child;

use serde::de::DeserializeOwned;
use tally_secrets::Secret;
use tally_supervisor::{Process, ProcessTree, child};
use tokio::sync::mpsc;

use crate::crash::sanitize;
use crate::message::Assignment;
use crate::{access, sandbox};

pub use log::last_lines;
pub use once::{Exited, OnceError, run_once};
pub use program::GRACE;

const INSTRUCTION_CAPACITY: usize = 16;

pub(crate) fn start(assignment: &Assignment, log: &Path) -> io::Result<Child> {
    if let Some(folder) = log.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let log = File::options().create(true).append(true).open(log)?;
    child::spawn(
        crate::message::helper_command().stderr(log),
        &(assignment, tally_secrets::registered()),
    )
}

/// Runs a supervisor until its input ends and none of its processes is left.
///
/// # Errors
/// If standard input does not start with an assignment, or a system call fails.
pub fn serve() -> io::Result<()> {
    // The same subcommand also serves as the launcher of a sandbox and as the holder of a network namespace.
    if let Ok(launch) = std::env::var(sandbox::LAUNCH) {
        return sandbox::launch(&launch);
    }
    if tally_network::is_holder() {
        return tally_network::serve();
    }

    let (assignment, secrets): (Assignment, Vec<Secret>) = child::receive().map_err(|_| {
        io::Error::other(
            "no configuration on standard input; `tally serve keeper` is started by Tally itself",
        )
    })?;
    tally_secrets::register(secrets);
    let _writes_log = crate::log_guard::hold_off(&assignment);

    let (tree, output) = ProcessTree::supervise()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    match assignment {
        Assignment::Program(config) => {
            runtime.block_on(program::supervise(config, tree, output, instructions()?))
        }
        Assignment::Once(line) => {
            once::supervise(&line, tree, output);
            Ok(())
        }
        Assignment::Access(folders) => {
            access::guard(&folders);
            Ok(())
        }
        Assignment::Logs(folder) => crate::log_guard::guard(Path::new(&folder)),
        Assignment::Fault(job) => runtime.block_on(command::supervise(&job, tree, output, instructions()?)),
    }
}

/// The id and command line of every process whose supervisor was killed.
pub fn leftovers() -> Vec<(u32, String)> {
    describe(&tally_supervisor::leftovers())
}

/// Kills the processes that a killed supervisor has certainly left, and returns their ids and command lines. A dry run
/// only returns them.
pub fn end_leftovers(is_dry_run: bool) -> Vec<(u32, String)> {
    let described = describe(&tally_supervisor::certain_leftovers());
    for (id, _) in described.iter().filter(|_| !is_dry_run) {
        tally_supervisor::signal(*id, tally_supervisor::Signal::KILL);
    }
    described
}

fn describe(processes: &[Process]) -> Vec<(u32, String)> {
    let describe = |process: &Process| (process.id, sanitize(process.arguments().join(" ").trim()));
    processes.iter().map(describe).collect()
}

/// The remaining lines of standard input. An unreadable line counts as the end of the input.
fn instructions<T: DeserializeOwned + Send + 'static>() -> io::Result<mpsc::Receiver<T>> {
    let (sender, receiver) = mpsc::channel(INSTRUCTION_CAPACITY);
    let forward = move || {
        while let Ok(instruction) = child::receive() {
            if sender.blocking_send(instruction).is_err() {
                break;
            }
        }
    };
    std::thread::Builder::new()
        .name("instructions".into())
        .spawn(forward)?;
    Ok(receiver)
}
