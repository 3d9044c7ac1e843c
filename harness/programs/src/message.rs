//! The messages to and from a keeper, each a line of JSON.

use std::ffi::OsString;

use serde::{Deserialize, Serialize};
use tally_disk::{Harm, Loss};

/// The first line a keeper reads: what it keeps.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Duty {
    Program(Config),
    Fault(Job),
}

/// A program that runs until the end of the lines.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Config {
    /// The file to be executed.
    pub(crate) executable: OsString,
    /// What the program sees as its own name, then its arguments.
    pub(crate) command: Vec<String>,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) folder: Option<OsString>,
    /// Removed at the end.
    pub(crate) data: Option<OsString>,
    /// Whether `data` is to be on a disk that faults can hit.
    pub(crate) breakable_disk: bool,
    /// Where nobody else may answer once all of it is gone.
    pub(crate) port: Option<u16>,
    pub(crate) log: OsString,
}

/// A fault made of commands, which is over after its time, or at the end of the lines.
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

/// What the keeper of a fault tells.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Told {
    /// Whether its `proof` holds although nothing was done yet; none if it has no proof.
    Before(Option<bool>),
    /// It took effect: how that was seen; none if it has no proof.
    Began(Option<String>),
    /// It is over: how that was seen.
    Over(String),
    /// What did not go as it should.
    Failed(String),
}

/// Every other line that the keeper of a program reads. The end of the lines tells it to end the program and itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Order {
    /// Kill all of it; start it again after so many milliseconds.
    Kill(u64),
    /// Stop all of it for so many milliseconds.
    Pause(u64),
    /// For so many milliseconds (the second) let all of it hold at most so many bytes in memory: kill it above that, and start it again.
    Cap(u64, u64),
    /// Make its disk fail for so many milliseconds.
    Disk(Harm, u64),
    /// As `Kill`, and take from its disk what was not synced.
    PowerLoss(u64),
    /// End at once what is on of these.
    Heal,
}

/// What the keeper of a program tells.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Event {
    /// The program was started, as this process.
    Started(u32),
    /// It could not be started.
    Refused(String),
    /// It ended by itself, and nothing of it is left: how, and its last lines.
    Ended(String, Vec<String>),
    /// It was killed, and nothing of it is left: how the first process ended, and whether somebody still listens on its port.
    Killed(String, bool),
    /// It held so many bytes in memory, more than it may, and is killed for that.
    Exceeded(u64),
    /// Its disk works again, after it refused or delayed so many calls.
    DiskHealed(u64),
    /// It ended by itself on a disk that failed, and will be started again: how it ended.
    GaveUp(String),
    /// What its disk lost with the power, or why that could not be taken; told before `Killed`.
    PowerLost(Result<Loss, String>),
    /// All of it is stopped: so many processes.
    Paused(usize),
    /// It goes on.
    Resumed,
    /// What could not be ended; the keeper leaves it behind.
    Left(Vec<(u32, String)>),
}
