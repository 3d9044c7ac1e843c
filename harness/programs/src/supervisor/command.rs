//! Supervises a command fault: starts it, checks whether it is in effect, and ends it in time or when Tally is gone.
//!
//! The user gives up to three commands: `do` starts the fault, `undo` ends it, and `proof` exits with 0 while the fault
//! is in effect.

use std::io::{self, PipeReader, Read as _};
use std::path::Path;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{ioctl_fionread, retry_on_intr};
use tally_supervisor::child::report;
use tally_supervisor::{CommandLine, Poller, ProcessTree, Signal, describe_exit};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, sleep_until, timeout};

use super::log::Log;
use crate::message::{Begin, FaultNotice, Job};

/// How long `undo` and `proof` may take.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for `proof` to confirm the fault, and later its end.
const PROOF_TIMEOUT: Duration = Duration::from_secs(5);
/// How long what `do` left behind may take to end after SIGTERM.
const SIGTERM_GRACE: Duration = Duration::from_secs(2);
/// How long those processes may then take to disappear after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval for polling `proof`, and for polling whether processes have ended.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The outcome of waiting for `proof` to give a certain result.
enum Confirmation {
    Confirmed,
    TimedOut,
    /// The fault has no `proof` command.
    NoProof,
}

struct Supervisor<'a> {
    job: &'a Job,
    output: PipeReader,
    tree: ProcessTree,
    log: Arc<Mutex<Log>>,
}

/// Waits for the instruction to begin, and then until the fault is over.
pub(super) async fn supervise(
    job: &Job,
    tree: ProcessTree,
    output: PipeReader,
    mut instructions: Receiver<Begin>,
) -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let log = Arc::new(Mutex::new(Log::new(Path::new(&job.log))));
    let pipe = output.try_clone()?;
    let shared = Arc::clone(&log);
    std::thread::spawn(move || copy_to_log(&pipe, &shared));
    let supervisor = Supervisor {
        job,
        output,
        tree,
        log,
    };

    report(&FaultNotice::Before(supervisor.proof_holds().await));
    if instructions.recv().await.is_none() {
        return Ok(());
    }

    let until = Instant::now() + Duration::from_millis(job.millis);
    tokio::select! {
        _stop = instructions.recv() => {}
        _stop = terminate.recv() => {}
        () = supervisor.inject(until) => {}
    }

    let over = supervisor.end().await;
    drain_pipe_into_log(&supervisor.output, &supervisor.log).finish_output();
    report(&over);
    Ok(())
}

/// Copies the commands' output to the log, so that none of them blocks on a full pipe.
fn copy_to_log(from: &PipeReader, log: &Mutex<Log>) {
    let mut pipe = [PollFd::new(from, PollFlags::IN)];
    while retry_on_intr(|| poll(&mut pipe, None)).is_ok() && pipe[0].revents().contains(PollFlags::IN) {
        drop(drain_pipe_into_log(from, log));
    }
}

/// The log, with everything that was written to the pipe until now. The pipe is read only under the lock.
fn drain_pipe_into_log<'a>(mut from: &PipeReader, log: &'a Mutex<Log>) -> MutexGuard<'a, Log> {
    let mut log = log.lock().unwrap_or_else(PoisonError::into_inner);
    let mut waiting = vec![0; ioctl_fionread(from).unwrap_or(0) as usize];
    if from.read_exact(&mut waiting).is_ok() {
        log.write(&waiting);
    }
    log
}

impl Supervisor<'_> {
    fn spawn(&self, line: &CommandLine) -> io::Result<Child> {
        Command::from(self.tree.command(line)?).spawn()
    }

    /// Runs a command to its end.
    async fn run(&self, line: &CommandLine) -> Result<ExitStatus, String> {
        let mut child = self.spawn(line).map_err(|error| error.to_string())?;
        match timeout(COMMAND_TIMEOUT, child.wait()).await {
            Ok(status) => status.map_err(|error| error.to_string()),
            Err(_) => {
                let _gone = child.kill().await;
                Err(format!("it did not exit within {COMMAND_TIMEOUT:?}"))
            }
        }
    }

    /// Whether `proof` confirms the fault; none without one.
    async fn proof_holds(&self) -> Option<bool> {
        let proof = self.job.proof.as_ref()?;
        Some(self.run(proof).await.is_ok_and(|status| status.success()))
    }

    /// Runs `proof` until it holds, or until it no longer does, as `should_hold` says.
    async fn await_proof(&self, should_hold: bool) -> Confirmation {
        let poller = Poller::new(PROOF_TIMEOUT, POLL_INTERVAL);
        loop {
            let Some(holds) = self.proof_holds().await else {
                return Confirmation::NoProof;
            };
            if holds == should_hold {
                return Confirmation::Confirmed;
            }
            if !poller.again_async().await {
                return Confirmation::TimedOut;
            }
        }
    }

    /// What a command wrote last, as the end of a sentence.
    fn last_output_suffix(&self) -> String {
        let mut log = drain_pipe_into_log(&self.output, &self.log);
        log.finish_output();
        let last = log.last_lines().pop();
        last.map_or_else(String::new, |line| format!(": {line}"))
    }

    /// Runs `do`, and returns whether `proof` confirmed the fault in time.
    async fn run_do(&self) -> Result<Confirmation, String> {
        match self.spawn(&self.job.begin) {
            Ok(mut child) => {
                tokio::select! {
                    status = child.wait() => match status {
                        Ok(status) if status.success() => Ok(self.await_proof(true).await),
                        Ok(status) => Err(describe_exit(status)),
                        Err(error) => Err(error.to_string()),
                    },
                    // The command may keep running for the whole fault.
                    confirmation = self.await_proof(true) => Ok(confirmation),
                }
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Starts the fault and waits for its duration.
    async fn inject(&self, until: Instant) {
        match self.run_do().await {
            Ok(Confirmation::NoProof) => report(&FaultNotice::Began(None)),
            Ok(Confirmation::Confirmed) => report(&FaultNotice::Began(Some(
                "`proof` holds, and did not before".to_owned(),
            ))),
            Ok(Confirmation::TimedOut) => {
                let message = format!(
                    "`proof` did not hold within {PROOF_TIMEOUT:?}{}",
                    self.last_output_suffix()
                );
                return report(&FaultNotice::Failed(message));
            }
            Err(why) => {
                return report(&FaultNotice::Failed(format!(
                    "`do`: {why}{}",
                    self.last_output_suffix()
                )));
            }
        }

        sleep_until(until).await;
        if self.proof_holds().await == Some(false) {
            report(&FaultNotice::Failed(
                "`proof` did not hold until the end".to_owned(),
            ));
        }
    }

    /// Ends what `do` left running, runs `undo`, and verifies that the fault is over.
    async fn end(&self) -> FaultNotice {
        let poller = Poller::new(SIGTERM_GRACE + KILL_TIMEOUT, POLL_INTERVAL);
        self.tree.signal(Signal::TERM);
        while !self.tree.processes().is_empty() && !poller.is_expired() {
            if poller.elapsed() >= SIGTERM_GRACE {
                self.tree.signal(Signal::KILL);
            }
            poller.pause_async().await;
        }
        // Reaps orphans: they stay as zombies until then, and `proof` may look for them.
        self.tree.reap(|_, _| {});

        if let Some(undo) = &self.job.undo {
            let mut exit_status = self.run(undo).await;
            if !exit_status.as_ref().is_ok_and(ExitStatus::success) {
                exit_status = self.run(undo).await;
            }
            let why = match exit_status {
                Ok(status) if status.success() => None,
                Ok(status) => Some(describe_exit(status)),
                Err(why) => Some(why),
            };
            if let Some(why) = why {
                return FaultNotice::Failed(format!("`undo`, twice: {why}{}", self.last_output_suffix()));
            }
        }

        match self.await_proof(false).await {
            Confirmation::NoProof => FaultNotice::Over("`undo` succeeded".to_owned()),
            Confirmation::Confirmed => FaultNotice::Over("`proof` does not hold any more".to_owned()),
            Confirmation::TimedOut => FaultNotice::Outlasted(PROOF_TIMEOUT),
        }
    }
}
