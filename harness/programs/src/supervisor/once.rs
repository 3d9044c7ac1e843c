//! Runs a command to its end: a probe, or a step that prepares a program. Nothing that it started outlives it, or Tally.

use std::io::{self, PipeReader, Read as _};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tally_supervisor::{CommandLine, Poller, ProcessTree, Signal, child, describe_exit};

use crate::message::Assignment;
use crate::program::Program;

/// How much of the end of the output is kept.
const MAX_OUTPUT_BYTES: usize = 1 << 20;
/// Interval for polling whether the caller has cancelled, and whether killed processes are gone.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A command that has exited.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exited {
    /// `exit code 1` or `signal 11`; none for exit code 0.
    pub failure: Option<String>,
    /// The last MiB of its standard output.
    pub stdout: String,
    stderr: String,
}

impl Exited {
    /// Its last lines, escaped for display, each indented on a new line.
    pub fn last_lines(&self) -> String {
        let lines =
            super::log::tail(tally_secrets::mask(&format!("{}\n{}", self.stdout, self.stderr)).as_bytes());
        lines.iter().flat_map(|line| ["\n    ", line]).collect()
    }
}

/// Why a command did not run to its end.
#[derive(Debug, thiserror::Error)]
pub enum OnceError {
    /// The command cannot be resolved.
    #[error(transparent)]
    Command(#[from] crate::program::StartError),
    /// Its supervisor cannot be started.
    #[error(transparent)]
    Supervisor(#[from] io::Error),
    /// Its supervisor, which is another process, has reported this.
    #[error("{0}")]
    Reported(String),
    /// Its supervisor has exited without a report.
    #[error("its supervisor was killed")]
    SupervisorKilled,
    /// The caller has cancelled.
    #[error("it was interrupted")]
    Interrupted,
    /// It was killed after this time.
    #[error("it did not exit within {0:?}")]
    TimedOut(Duration),
}

/// Runs the command of `program` to its end.
///
/// # Errors
/// If it cannot be started, or is killed because `timeout` has passed or `is_cancelled` returned true.
pub fn run_once(
    program: &Program,
    timeout: Duration,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<Exited, OnceError> {
    let line = program.command_line()?;
    let mut supervisor = super::start(&Assignment::Once(line), Path::new("/dev/null"))?;
    let mut messages = child::messages::<Result<Exited, String>>(&mut supervisor);
    let (sender, results) = sync_channel(1);
    std::thread::spawn(move || messages.next().map(|result| sender.send(result)));

    let deadline = Instant::now() + timeout;
    let result = loop {
        match results.recv_timeout(POLL_INTERVAL) {
            Ok(result) => break result.map_err(OnceError::Reported),
            Err(RecvTimeoutError::Disconnected) => break Err(OnceError::SupervisorKilled),
            Err(RecvTimeoutError::Timeout) if is_cancelled() => break Err(OnceError::Interrupted),
            Err(RecvTimeoutError::Timeout) if Instant::now() >= deadline => {
                break Err(OnceError::TimedOut(timeout));
            }
            Err(RecvTimeoutError::Timeout) => {}
        }
    };

    // `wait` closes the supervisor's input first, which kills the command.
    let _ended = supervisor.wait();
    result
}

pub(super) fn supervise(line: &CommandLine, tree: ProcessTree, stderr: PipeReader) {
    child::report(&run(line, tree, stderr).map_err(|error| error.to_string()));
}

fn run(line: &CommandLine, tree: ProcessTree, stderr: PipeReader) -> io::Result<Exited> {
    let (stdout, writer) = io::pipe()?;
    let mut command = tree.command(line)?.stdout(writer).spawn()?;
    let readers = [stdout, stderr].map(|pipe| std::thread::spawn(move || read_tail(pipe)));

    // Wait for whichever comes first: the command exits, or Tally closes this supervisor's input.
    let (exit_sender, ended) = sync_channel(2);
    let input_closed_sender = exit_sender.clone();
    std::thread::spawn(move || exit_sender.send(command.wait()));
    std::thread::spawn(move || {
        // Tally sends nothing more, so this blocks until the input closes. Either way there is no exit status.
        input_closed_sender.send(child::receive::<()>().and(Err(io::ErrorKind::Interrupted.into())))
    });
    let status = ended.recv().map_err(io::Error::other)?;

    let poller = Poller::new(super::GRACE, POLL_INTERVAL);
    // Kill whatever is still running; `reap` returns true once no process is left.
    while !tree.reap(|_, _| {}) {
        if poller.is_expired() {
            return Err(io::Error::other("it left processes that cannot be killed"));
        }
        tree.signal(Signal::KILL);
        poller.pause();
    }
    // The tree holds a writing end of the `stderr` pipe, whose reader would otherwise never finish.
    drop(tree);

    let [stdout, stderr] = readers.map(|reader| reader.join().unwrap_or_default());
    Ok(Exited {
        failure: Some(status?)
            .filter(|status| !status.success())
            .map(describe_exit),
        stdout,
        stderr,
    })
}

fn read_tail(pipe: PipeReader) -> String {
    let mut kept = Vec::new();
    while (&pipe)
        .take(MAX_OUTPUT_BYTES as u64)
        .read_to_end(&mut kept)
        .is_ok_and(|length| length > 0)
    {
        kept.drain(..kept.len().saturating_sub(MAX_OUTPUT_BYTES));
    }
    String::from_utf8_lossy(&kept).into_owned()
}
