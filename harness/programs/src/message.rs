//! The messages between Tally and a supervisor. Each is a line of JSON. In the instructions and events, "it" is the
//! supervised program.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use serde::{Deserialize, Serialize};
use tally_core::{HoldKind, Stop};
use tally_disk::{DiskFault, Loss};
use tally_supervisor::CommandLine;

use crate::outage::{Outage, PowerPlan};
use crate::restart::Restart;

/// The path of this executable (valid even if its file was replaced or removed), its `argv[0]`, and the arguments
/// that make it a supervisor.
pub(crate) const OWN_COMMAND: [&str; 4] = ["/proc/self/exe", "tally", "serve", "keeper"];

/// The command of a process that reads an [`Assignment`].
pub(crate) fn helper_command() -> Command {
    let [executable, name, arguments @ ..] = OWN_COMMAND;
    let mut command = Command::new(executable);
    command.arg0(name).args(arguments);
    command
}

/// What a supervisor runs. It is in the first line that it reads, with the secrets to mask in its log.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Assignment {
    Program(Config),
    Fault(Job),
    /// A command that runs to its end.
    Once(CommandLine),
    /// No command: it makes these folders private when its input ends.
    Access(Vec<OsString>),
    /// No command: it masks the tokens of its input in the logs of this folder when that input ends.
    Logs(OsString),
}

/// A program that runs until the supervisor's input ends.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Config {
    pub(crate) command: CommandLine,
    pub(crate) data: Option<OsString>,
    /// Whether `data` is to be on a disk that faults can hit.
    pub(crate) breakable_disk: bool,
    pub(crate) power: PowerPlan,
    pub(crate) restart: Option<Restart>,
    /// Whether the program is the host of a driver, whose exits show in its output.
    pub(crate) hosts_driver: bool,
    /// The port that must be closed once all its processes are gone.
    pub(crate) port: Option<u16>,
    pub(crate) log: OsString,
}

/// A fault made of commands; it ends after its duration, or when the supervisor's input ends.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) begin: CommandLine,
    pub(crate) undo: Option<CommandLine>,
    pub(crate) proof: Option<CommandLine>,
    pub(crate) log: OsString,
    /// How long it lasts.
    pub(crate) millis: u64,
}

/// The only other line that the supervisor of a fault reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Begin;

/// A message from the supervisor of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FaultNotice {
    /// Whether its `proof` holds although nothing was done yet; none if it has no proof.
    Before(Option<bool>),
    /// The fault took effect, with the evidence; none if it has no proof.
    Began(Option<String>),
    /// The fault is over, with the evidence.
    Over(String),
    /// `undo` succeeded, and `proof` still held after waiting for the given time.
    Outlasted(std::time::Duration),
    Failed(String),
}

/// An instruction to the supervisor of a program: every line after the first. When the input ends, the supervisor ends the program and exits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Instruction {
    /// Kill all its processes, and restart it after this many milliseconds.
    Kill(u64),
    /// Keep all its processes stopped for this many milliseconds from now.
    Pause(u64),
    /// Limit its memory to `.0` bytes for `.1` milliseconds; above the limit, kill and restart it.
    LimitMemory(u64, u64),
    /// Make its disk fail for this many milliseconds.
    Disk(DiskFault, u64),
    /// Like `Kill`, and discard what was not synced to its disk.
    PowerLoss(Outage),
    /// Ask it to shut down, and restart it this many milliseconds after it is gone.
    Stop(Stop, u64),
    /// It has passed its readiness probe after the start with this number, from 1.
    Ready(u32),
    /// Make all that it has written durable.
    WriteBack,
    /// The load begins.
    Load,
    /// End the fault of this kind at once. Faults of other kinds go on.
    Heal(HoldKind),
}

/// What a disk fault has affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskHits {
    /// The calls that it refused or delayed.
    pub(crate) calls: u64,
    /// The number of the program's latest start, from 1, if some of those calls came after it.
    pub(crate) affected_start: Option<u32>,
}

/// A message from the supervisor of a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Event {
    /// The program was started, with this process id.
    Started(u32),
    /// It could not be started.
    Refused(String),
    /// It exited by itself and no process is left: its exit status, its last lines, and whether its port is still open.
    Ended(String, Vec<String>, bool),
    /// The driver that it hosts has exited: its exit status, the last lines, and whether a disk fault explains it.
    DriverExited(String, Vec<String>, bool),
    /// It was killed, and nothing of it is left: how the first process ended, and whether its port is still open.
    Killed(String, bool),
    /// A limit on its memory was set.
    Limited,
    /// It used this many bytes of memory, more than its limit, and is killed.
    Exceeded(u64),
    /// All that it had written is durable, or why not.
    WrittenBack(Result<(), String>),
    /// It exited by itself, and its restart policy will start it again: how it ended, and whether that was a failure.
    Restarting(String, bool),
    /// A fault of its disk has begun.
    DiskFailing,
    /// That fault has ended.
    DiskHealed(DiskHits),
    /// It ended by itself on a disk that failed, and will be started again: how it ended.
    GaveUp(String),
    /// The call that a power loss waited for has come.
    Struck,
    /// That call did not come in time; the value is the number of matching calls before it.
    Missed(u32),
    /// Its shutdown is over: how long it took, and whether it is killed for taking too long. Sent before `Killed`.
    ShutDown(std::time::Duration, bool),
    /// What its disk lost in the power loss, or why the loss failed; sent before `Killed`.
    PowerLost(Result<Loss, String>),
    /// All its processes are stopped; the value is their number.
    Paused(usize),
    /// Something else has resumed it during its pause. Sent before the pause ends.
    Woken,
    /// It was resumed.
    Resumed,
    /// A fault of this kind keeps the program paused or down for this long. Precedes the report of that state.
    Held(HoldKind, std::time::Duration),
    /// What could not be ended; the supervisor leaves it behind.
    Left(Vec<(u32, String)>),
}
