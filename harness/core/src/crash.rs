//! The disk calls at which faults strike, and the state that a crash leaves on the disk.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A power loss of a program. The default strikes at once and discards all unsynced data, but keeps all directory
/// entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerLoss {
    /// The state in which it leaves the disk.
    pub state: CrashState,
    /// The call at which it strikes.
    pub trigger: Option<Trigger>,
}

/// The family of disk states from which a power loss draws one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashState {
    /// What happens to unsynced data.
    pub data: DataState,
    /// What happens to unsynced directory operations.
    pub names: NameState,
    /// How many of the latest unsynced directory operations are undone; none if the seed decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_names: Option<u32>,
    /// Selects the damage to the file of the trigger's call, counting from 1: which written page is lost if the data
    /// is reordered, and otherwise at which boundary the last write is cut. `None` if the seed decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tear: Option<u32>,
}

/// What a power loss keeps of the changes to a file since its last sync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DataState {
    /// Nothing.
    #[default]
    Synced,
    /// The earliest changes, the last of them only up to a sector boundary.
    Torn,
    /// Each sector in any version that it has had.
    Reordered,
    /// All of them.
    Kept,
    /// Only the process dies. Its changes stay in the page cache, where a later power loss can still take them.
    Cached,
}

/// What a power loss keeps of the creations, renames and removals in directories that were not synced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NameState {
    /// All.
    #[default]
    Kept,
    /// The earliest ones, as a journal does. Syncing a file commits its name and all earlier operations.
    Ordered,
    /// Any consistent subset. Only syncing the directory protects a name.
    Any,
}

/// The call at which a power loss strikes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    /// Which calls count.
    pub call: DiskCall,
    /// The number of the call, from 1.
    pub nth: u32,
    /// Only calls for paths that end with this pattern count; `*` matches any part of one name.
    pub file: Option<String>,
    /// When counting begins.
    pub during: Moment,
    /// How long to wait for the call.
    pub within: Duration,
}

/// An error for some of the calls to a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallError {
    /// Which calls fail.
    pub call: DiskCall,
    /// Only calls for paths that match this pattern fail; see [`Trigger::file`].
    pub file: Option<String>,
    /// The number of the only call that fails, from 1; none if all matching calls fail.
    pub nth: Option<u32>,
    /// Unless it is [`Moment::Load`], only the calls at this moment count.
    pub during: Moment,
    /// Whether the error is `ENOSPC`, rather than `EIO`.
    pub is_full: bool,
    /// Whether the first write that is hit stores half of its bytes, and returns that count.
    pub is_short: bool,
}

/// A call that changes a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DiskCall {
    /// A write to a file.
    Write,
    /// A sync of a file or directory.
    Sync,
    /// The creation of a file, directory or link.
    Create,
    /// A rename. Its path is the new one.
    Rename,
    /// The removal of a file or directory.
    Remove,
    /// A call that sets a file's size.
    Truncate,
}

impl DiskCall {
    /// Its value of the key `on`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Write => "write",
            Self::Sync => "sync",
            Self::Create => "create",
            Self::Rename => "rename",
            Self::Remove => "remove",
            Self::Truncate => "truncate",
        }
    }
}

/// When a [`Trigger`] begins to count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Moment {
    /// When the fault is due.
    Load,
    /// When the program first starts.
    Startup,
    /// When the program restarts after a first power loss.
    Recovery,
    /// When the program is asked to shut down.
    Shutdown,
}

impl Moment {
    /// Its value of the key `during`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Load => "load",
            Self::Startup => "startup",
            Self::Recovery => "recovery",
            Self::Shutdown => "shutdown",
        }
    }

    /// What follows the description of a call at this moment.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Load => "",
            Self::Startup => " during start-up",
            Self::Recovery => " during recovery",
            Self::Shutdown => " during shutdown",
        }
    }
}

impl PowerLoss {
    /// Whether it has a trigger that begins to count at `moment`.
    pub fn strikes_during(&self, moment: Moment) -> bool {
        self.trigger
            .as_ref()
            .is_some_and(|trigger| trigger.during == moment)
    }
}

impl fmt::Display for Trigger {
    /// For example, ``write 3 of `wal/*` during recovery``.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.call.name(), self.nth)?;
        if let Some(file) = &self.file {
            write!(f, " of `{file}`")?;
        }
        f.write_str(self.during.suffix())
    }
}

impl fmt::Display for CallError {
    /// For example, ``each sync of `db` during shutdown``.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.nth {
            Some(nth) => write!(f, "{} {nth}", self.call.name())?,
            None => write!(f, "each {}", self.call.name())?,
        }
        if let Some(file) = &self.file {
            write!(f, " of `{file}`")?;
        }
        f.write_str(self.during.suffix())
    }
}
