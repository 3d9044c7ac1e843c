//! The messages to and from a keeper, each a line of JSON.

use std::ffi::OsString;

use serde::{Deserialize, Serialize};
use tally_disk::{Harm, Loss};

/// What a keeper keeps. It is in the first line that it reads, with the secrets to mask in its log.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Assignment {
    Program(Config),
    Fault(Job),
}

/// A program that runs until the keeper's input ends.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Config {
    /// The file to be executed.
    pub(crate) executable: OsString,
    /// What the program sees as its own name, then its arguments.
    pub(crate) command: Vec<String>,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) folder: Option<OsString>,
    /// The data directory.
    pub(crate) data: Option<OsString>,
    /// Whether `data` is to be on a disk that faults can hit.
    pub(crate) breakable_disk: bool,
    /// The port that must be closed once all its processes are gone.
    pub(crate) port: Option<u16>,
    pub(crate) log: OsString,
}

/// A fault made of commands; it ends after its duration, or when the keeper's input ends.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) begin: Line,
    pub(crate) undo: Option<Line>,
    pub(crate) proof: Option<Line>,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) folder: Option<OsString>,
    pub(crate) log: OsString,
    /// How long it lasts.
    pub(crate) millis: u64,
}

/// A command.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Line {
    pub(crate) executable: OsString,
    /// What it sees as its own name, then its arguments.
    pub(crate) words: Vec<String>,
}

/// The only other line that the keeper of a fault reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Begin;

/// A message from the keeper of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FaultNotice {
    /// Whether its `proof` holds although nothing was done yet; none if it has no proof.
    Before(Option<bool>),
    /// The fault took effect, with the evidence; none if it has no proof.
    Began(Option<String>),
    /// The fault is over, with the evidence.
    Over(String),
    /// An error message.
    Failed(String),
}

/// An order to the keeper of a program: every line after the first. When the input ends, the keeper ends the program and exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Order {
    /// Kill all its processes, and restart it after this many milliseconds.
    Kill(u64),
    /// Stop all its processes for this many milliseconds.
    Pause(u64),
    /// Limit its memory to `.0` bytes for `.1` milliseconds; above the limit, kill and restart it.
    Cap(u64, u64),
    /// Make its disk fail for this many milliseconds.
    Disk(Harm, u64),
    /// Like `Kill`, and discard what was not synced to its disk.
    PowerLoss(u64),
    /// End all active faults at once.
    Heal,
}

/// A message from the keeper of a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Event {
    /// The program was started, with this process id.
    Started(u32),
    /// It could not be started.
    Refused(String),
    /// It ended by itself and no process is left: how it ended, and its last lines.
    Ended(String, Vec<String>),
    /// It was killed, and nothing of it is left: how the first process ended, and whether somebody still listens on its port.
    Killed(String, bool),
    /// It used this many bytes of memory, more than its limit, and is killed.
    Exceeded(u64),
    /// Its disk works again, after refusing or delaying this many calls.
    DiskHealed(u64),
    /// It ended by itself on a disk that failed, and will be started again: how it ended.
    GaveUp(String),
    /// What its disk lost in the power loss, or why the loss failed; sent before `Killed`.
    PowerLost(Result<Loss, String>),
    /// All its processes are stopped; the value is their number.
    Paused(usize),
    /// It was resumed.
    Resumed,
    /// What could not be ended; the keeper leaves it behind.
    Left(Vec<(u32, String)>),
}
