//! The last calls before a crash, and which of them were durable.

use std::collections::VecDeque;

use tally_core::DiskCall;

use crate::pattern::anchored;

/// How many calls are kept. Repetitions count once.
const CAPACITY: usize = 10;

/// What has become of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// It waits for a sync of this inode, or is that sync.
    Unsynced(u64),
    /// Its inode has had a sync of a range, which may have covered it.
    PartlySynced(u64),
    /// It is the directory operation with this sequence number.
    DirectoryOperation(u64),
    Synced,
    /// Its sync failed.
    Dropped,
    Failed,
}

#[derive(Debug)]
struct Entry {
    call: DiskCall,
    path: String,
    fate: Fate,
    /// How many times in a row the call was made.
    count: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Trace(VecDeque<Entry>);

impl Trace {
    pub(crate) fn record(&mut self, call: DiskCall, path: &str, fate: Fate) {
        if let Some(last) = self.0.back_mut()
            && (last.call, last.path.as_str(), last.fate) == (call, path, fate)
        {
            last.count += 1;
            return;
        }

        if self.0.len() == CAPACITY {
            self.0.pop_front();
        }
        self.0.push_back(Entry {
            call,
            path: path.to_owned(),
            fate,
            count: 1,
        });
    }

    /// Notes the result of a sync of `inode`.
    pub(crate) fn note_sync_result(&mut self, inode: u64, fate: Fate) {
        for entry in &mut self.0 {
            let is_partly_synced_write =
                entry.call == DiskCall::Write && entry.fate == Fate::PartlySynced(inode);
            if is_partly_synced_write || entry.fate == Fate::Unsynced(inode) {
                entry.fate = fate;
            }
        }
    }

    /// Notes a sync of `inode` that left some of its pages dirty.
    pub(crate) fn note_range_sync(&mut self, inode: u64) {
        for entry in &mut self.0 {
            if entry.fate == Fate::Unsynced(inode) {
                entry.fate = match entry.call {
                    // The range limits only the data of a sync; every truncation becomes durable.
                    DiskCall::Truncate => Fate::Synced,
                    _ => Fate::PartlySynced(inode),
                };
            }
        }
    }

    /// Removes the calls, and describes each with its fate. `is_durable` is asked about directory operations.
    pub(crate) fn take(&mut self, is_durable: impl Fn(u64) -> bool) -> Vec<(String, String)> {
        let described = self.0.drain(..).map(|entry| {
            let to = if entry.call == DiskCall::Rename { " to" } else { "" };
            let mut call = format!("{}{to} {}", entry.call.name(), anchored(&entry.path));
            if entry.count > 1 {
                call += &format!(" ({} times)", entry.count);
            }

            let fate = match entry.fate {
                Fate::Synced if entry.call == DiskCall::Sync => "completed",
                Fate::Unsynced(_) if entry.call == DiskCall::Sync => "never completed",
                Fate::PartlySynced(_) if entry.call == DiskCall::Sync => "completed, for its range only",
                Fate::PartlySynced(_) => "durable only within a synced range",
                Fate::Synced => "durable",
                Fate::DirectoryOperation(number) if is_durable(number) => "durable",
                Fate::Unsynced(_) | Fate::DirectoryOperation(_) => "not durable",
                Fate::Dropped => "its sync failed",
                Fate::Failed => "failed",
            };
            (call, fate.to_owned())
        });
        described.collect()
    }
}
