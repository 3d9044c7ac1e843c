//! Supervises everything that this process starts, including processes that fork, daemonise or lose their parent.

use std::collections::BTreeSet;
use std::ffi::{CStr, OsString};
use std::io::{self, PipeReader, PipeWriter};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus, Stdio};

use rustix::process::{Signal, WaitOptions, wait};
use serde::{Deserialize, Serialize};

use crate::process::{Process, has_name, signal};

/// The environment variable that marks supervised processes with their supervisor's id. Leftovers of earlier releases have it too.
const MARKER_ENV: &str = "TALLY_KEEPER";
/// The process name of a supervisor. It does not match `pkill tally`, so the supervisor survives that and cleans up.
const SUPERVISOR_NAME: &CStr = c"program-keeper";

/// A command to supervise.
#[derive(Debug, Serialize, Deserialize)]
pub struct CommandLine {
    /// The file to execute.
    pub executable: OsString,
    /// Its arguments, starting with the name that it sees as its own.
    pub arguments: Vec<String>,
    /// Variables added to the inherited environment.
    pub environment: Vec<(String, String)>,
    /// Its working directory; none for the current one.
    pub directory: Option<OsString>,
}

/// All descendants of this process. There is at most one per process.
#[derive(Debug)]
pub struct ProcessTree {
    output: PipeWriter,
}

impl ProcessTree {
    /// Makes this process a supervisor: orphans are reparented to it, and Ctrl-C in the terminal no longer reaches it. Also
    /// returns the pipe that receives the standard output and error of its commands. Call it on the main thread.
    ///
    /// # Errors
    /// If a system call fails, for example because this process leads a process group.
    pub fn supervise() -> io::Result<(Self, PipeReader)> {
        rustix::process::setsid()?;
        rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
        rustix::thread::set_name(SUPERVISOR_NAME)?;
        let (reader, output) = io::pipe()?;
        Ok((Self { output }, reader))
    }

    /// Prepares a command whose output is captured, and whose processes [`leftovers`] can find.
    ///
    /// # Errors
    /// If no file descriptor is left.
    pub fn command(&self, line: &CommandLine) -> io::Result<Command> {
        let mut command = Command::new(&line.executable);
        if let Some((name, arguments)) = line.arguments.split_first() {
            command.arg0(name).args(arguments);
        }
        if let Some(directory) = &line.directory {
            command.current_dir(directory);
        }
        command
            .envs(line.environment.iter().map(|(name, value)| (name, value)))
            .env(MARKER_ENV, std::process::id().to_string())
            .stdin(Stdio::null())
            .stdout(self.output.try_clone()?)
            .stderr(self.output.try_clone()?);
        Ok(command)
    }

    /// The live processes.
    pub fn processes(&self) -> Vec<Process> {
        Process::descendants(std::process::id(), &Process::all())
    }

    /// Signals every live process.
    pub fn signal(&self, with: Signal) {
        for process in self.processes() {
            signal(process.id, with);
        }
    }

    /// Sends SIGSTOP, or returns the number of processes if the kernel shows all of them as stopped. Call it until it does: a
    /// process may fork before the signal arrives.
    pub fn pause(&self) -> Option<usize> {
        let processes = self.processes();
        if processes.iter().all(Process::is_stopped) {
            return Some(processes.len());
        }
        self.signal(Signal::STOP);
        None
    }

    /// Reaps the processes that have exited and passes each to `on_exit`. Returns true if no process is left.
    pub fn reap(&self, mut on_exit: impl FnMut(u32, ExitStatus)) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) => on_exit(
                    pid.as_raw_nonzero().get() as u32,
                    ExitStatus::from_raw(status.as_raw()),
                ),
                Err(rustix::io::Errno::INTR) => {}
                // There are children, but no further one has exited.
                Ok(None) => return false,
                // `ECHILD`: there are no children.
                Err(_) => return true,
            }
        }
    }
}

/// Whether the process `id` supervises a [`ProcessTree`].
pub fn is_supervisor(id: u32) -> bool {
    has_name(id, SUPERVISOR_NAME)
}

/// The processes whose supervisor was killed.
///
/// They are found by the mark in their environment, or by sharing a session with a marked process. A lone process that
/// overwrites its environment to set its title cannot be distinguished from the user's own processes.
pub fn leftovers() -> Vec<Process> {
    let mut all = Process::all();
    let mut dead_supervisors: BTreeSet<u32> = all.iter().filter_map(supervisor_of).collect();
    // Checks the process name, because a dead supervisor's id may have been reused.
    dead_supervisors.retain(|id| !is_supervisor(*id));
    all.retain(|process| dead_supervisors.iter().any(|id| belongs_to(process, *id)));
    all
}

/// Those of the [`leftovers`] that are certainly Tally's, and so may be ended: they carry the mark themselves, and are not
/// in a container, where the mark would name a process of another PID namespace.
pub fn certain_leftovers() -> Vec<Process> {
    let namespace_of = |id: u32| std::fs::read_link(format!("/proc/{id}/ns/pid")).ok();
    let own_id = std::process::id();
    let own_namespace = namespace_of(own_id);
    let mut all = Process::all();
    all.retain(|process| {
        supervisor_of(process).is_some_and(|id| !is_supervisor(id) && belongs_to(process, id))
            && process.id != own_id
            && namespace_of(process.id) == own_namespace
    });
    all
}

/// Kills the processes that a killed supervisor has left.
pub fn kill_leftovers(supervisor: u32) {
    for process in Process::all() {
        if belongs_to(&process, supervisor) {
            signal(process.id, Signal::KILL);
        }
    }
}

fn belongs_to(process: &Process, supervisor: u32) -> bool {
    // A supervisor leads its own session, so the session has its id.
    let is_marked = process.session == supervisor || supervisor_of(process) == Some(supervisor);
    is_marked && process.id != supervisor && process.is_alive()
}

fn supervisor_of(process: &Process) -> Option<u32> {
    process.env_var(MARKER_ENV)?.parse().ok()
}
