//! A fault made of the user's own commands. Its keeper, a separate process, undoes it even if Tally is killed.

use std::fmt;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use tally_core::{Aim as _, Fault, FaultError, Order};
use tally_history::Effect;

use crate::keeper;
use crate::message::{Assignment, Begin, FaultNotice, Job, Line};
use crate::program::{Program, StartError};

/// Interval for polling whether the trial was cancelled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Capacity of the channel for the keeper's messages; it never sends that many.
const WAITING: usize = 16;

/// The commands that start, undo and verify a fault. Each is a program with its arguments, run without a shell.
#[derive(Clone, PartialEq, Eq)]
pub struct Commands {
    /// Starts the fault. Processes that it leaves running are ended with the fault.
    pub begin: Vec<String>,
    /// Undoes the fault; may run twice, and without `begin`. Empty if ending the processes of `begin` is enough.
    pub undo: Vec<String>,
    /// Ends with exit code 0 while the fault is there, and with another before and after; empty if nothing shows it.
    pub proof: Vec<String>,
    /// What `proof` looks for, as the ledger names it: "the status `paused` in Docker". None for commands of the user.
    pub proves: Option<String>,
    /// Variables added to the inherited environment.
    pub environment: Vec<(String, String)>,
    /// Where they run; none for the current folder.
    pub folder: Option<PathBuf>,
}

impl fmt::Debug for Commands {
    /// Arguments and values of the environment may be secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Commands")
            .field("begin", &self.begin.first())
            .field("undo", &self.undo.first())
            .field("proof", &self.proof.first())
            .finish_non_exhaustive()
    }
}

impl Commands {
    /// Looks for the programs; nothing is run.
    ///
    /// # Errors
    /// If one of them is not there or cannot be executed.
    pub fn check(&self) -> Result<(), StartError> {
        self.job(Path::new(""), Duration::ZERO).map(drop)
    }

    fn job(&self, log: &Path, duration: Duration) -> Result<Job, StartError> {
        let line = |name: &str, words: &[String]| {
            if words.is_empty() {
                return Ok(None);
            }
            let program = Program {
                name: name.to_owned(),
                command: words.to_vec(),
                environment: self.environment.clone(),
                folder: self.folder.clone(),
                data: None,
                breakable_disk: false,
                port: None,
            };
            Ok(Some(Line {
                executable: program.executable()?.into(),
                words: words.to_vec(),
            }))
        };
        let none = || StartError::NoCommand("do".to_owned());
        Ok(Job {
            begin: line("do", &self.begin)?.ok_or_else(none)?,
            undo: line("undo", &self.undo)?,
            proof: line("proof", &self.proof)?,
            environment: self.environment.clone(),
            folder: self.folder.clone().map(Into::into),
            log: log.into(),
            millis: duration.as_millis() as u64,
        })
    }
}

/// A fault that lasts from `begin` to `undo`.
pub struct CommandFault<'a> {
    commands: &'a Commands,
    order: Order,
    log: PathBuf,
    now: &'a (dyn Fn() -> u64 + Sync),
    called_off: &'a (dyn Fn() -> bool + Sync),
    keeper: Option<Keeper>,
    asked: u64,
}

impl fmt::Debug for CommandFault<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CommandFault")
            .field("order", &self.order)
            .finish_non_exhaustive()
    }
}

/// The process that runs the fault; dropping this value makes it end the fault.
#[derive(Debug)]
struct Keeper {
    /// The keeper's standard input; closing it ends the fault.
    line: Option<ChildStdin>,
    told: Receiver<FaultNotice>,
    listener: Option<JoinHandle<()>>,
}

impl<'a> CommandFault<'a> {
    /// Creates the fault for `order`; the commands' output goes to `NAME.log` in `logs`. `now` returns nanoseconds since the
    /// trial began, and `called_off` whether the fault must end early.
    pub fn new(
        commands: &'a Commands,
        order: Order,
        logs: &Path,
        now: &'a (dyn Fn() -> u64 + Sync),
        called_off: &'a (dyn Fn() -> bool + Sync),
    ) -> Self {
        let file = format!("fault-{}.log", order.name.replace('#', "-"));
        Self {
            commands,
            order,
            log: logs.join(file),
            now,
            called_off,
            keeper: None,
            asked: 0,
        }
    }

    /// Receives the keeper's next message.
    fn next(&mut self) -> Result<FaultNotice, FaultError> {
        let keeper = self.keeper.as_mut().ok_or("it was not set up")?;
        loop {
            match keeper.told.recv_timeout(POLL_INTERVAL) {
                Ok(FaultNotice::Failed(why)) => return Err(FaultError(why)),
                Ok(told) => return Ok(told),
                Err(RecvTimeoutError::Timeout) if (self.called_off)() => drop(keeper.line.take()),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    let undo = self.commands.undo.first().map_or("", String::as_str);
                    return Err(FaultError(format!(
                        "its keeper was killed: look whether `undo` ({undo}) has to be run by hand"
                    )));
                }
            }
        }
    }

    fn over(&mut self) -> Result<String, FaultError> {
        match self.next()? {
            FaultNotice::Over(evidence) => Ok(evidence),
            _ => Err(FaultError::from("its keeper speaks out of turn")),
        }
    }
}

impl Keeper {
    fn start(job: Job, log: &Path) -> Result<Self, FaultError> {
        let trouble = |error: std::io::Error| FaultError(format!("no keeper for its commands: {error}"));
        let mut child = keeper::start(&Assignment::Fault(job), log).map_err(trouble)?;
        let line = child.stdin.take();
        let (sender, told) = sync_channel(WAITING);
        let listener = std::thread::spawn(move || {
            hear(&mut child, |event| {
                // Once the receiver is gone, only the keeper's exit is awaited.
                let _gone = sender.try_send(event);
            });
            let _ended = child.wait();
        });
        Ok(Self {
            line,
            told,
            listener: Some(listener),
        })
    }
}

fn hear(child: &mut Child, mut tell: impl FnMut(FaultNotice)) {
    let output = child.stdout.take().map(BufReader::new);
    let lines = output.into_iter().flat_map(BufRead::lines).map_while(Result::ok);
    lines
        .filter_map(|line| serde_json::from_str(&line).ok())
        .for_each(&mut tell);
}

impl Drop for Keeper {
    fn drop(&mut self) {
        drop(self.line.take());
        if let Some(listener) = self.listener.take() {
            // The thread does not panic; if it did, the keeper would still end the fault.
            let _ended = listener.join();
        }
    }
}

impl Fault for CommandFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let job = self.commands.job(&self.log, self.order.duration);
        let job = job.map_err(|error| FaultError(error.to_string()))?;
        self.keeper = Some(Keeper::start(job, &self.log)?);
        match self.next()? {
            FaultNotice::Before(Some(true)) => Err(FaultError::from(
                "`proof` holds before anything was done, so it proves nothing",
            )),
            _ => Ok(self.order.aim.name()),
        }
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.asked = (self.now)();
        let keeper = self.keeper.as_mut();
        let line = keeper.and_then(|keeper| keeper.line.as_mut());
        let line = line.ok_or("it was called off")?;
        keeper::send(line, &Begin).map_err(|error| FaultError(format!("its keeper is gone: {error}")))
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        match self.next()? {
            FaultNotice::Began(Some(evidence)) => Ok(Effect {
                at: self.asked,
                evidence: self.commands.proves.clone().unwrap_or(evidence),
            }),
            _ => {
                // The fault still runs its full time: its effect on the service may be worth seeing.
                self.over()?;
                Err(FaultError::from(
                    "it has no `proof`, so nobody can tell whether it took effect",
                ))
            }
        }
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        let evidence = self.over()?;
        let proves = self.commands.proves.as_ref();
        let evidence = proves.map_or(evidence, |sign| format!("{sign} is gone"));
        Ok(Effect {
            at: (self.now)(),
            evidence,
        })
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        // Waits until it is undone.
        drop(self.keeper.take());
        Ok(())
    }
}
