//! When a power loss strikes, and which state it leaves on the disk.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A power loss of a program. The default strikes at once, and discards all unsynced data but no name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerLoss {
    /// What it leaves.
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

/// A call that can trigger a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DiskCall {
    /// A write to a file.
    Write,
    /// A sync of a file or directory.
    Sync,
}

/// When a [`Trigger`] begins to count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Moment {
    /// When the fault is due.
    Load,
    /// When the program first starts.
    Startup,
    /// When the program restarts after a first power loss.
    Recovery,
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
    /// ``write 3 of `wal/*` during recovery``.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.call {
            DiskCall::Write => write!(f, "write {}", self.nth)?,
            DiskCall::Sync => write!(f, "sync {}", self.nth)?,
        }
        if let Some(file) = &self.file {
            write!(f, " of `{file}`")?;
        }
        f.write_str(match self.during {
            Moment::Load => "",
            Moment::Startup => " during start-up",
            Moment::Recovery => " during recovery",
        })
    }
}
