//! The directory operations that are not yet durable, and which of them a power loss undoes.
//!
//! Each operation is atomic, and is kept only together with the earlier ones that it depends on.
//!
//! `NameState::Kept` loses no operation. `Ordered` loses the newest ones, back to the last journal commit at most.
//! `Any` can lose every operation whose directory was not synced.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsString;

use tally_core::{CrashState, NameState};

use crate::dice::Dice;

/// The most pending operations. Older ones become durable, so that removed files do not fill the real disk.
pub(crate) const CAPACITY: usize = 4096;

/// A name in the directory with this inode number.
pub(crate) type Entry = (u64, OsString);

/// A creation (only `to`), a removal (only `from`) or a rename.
#[derive(Clone, Debug, Default)]
pub(crate) struct Operation {
    pub(crate) inode: u64,
    pub(crate) from: Option<Entry>,
    pub(crate) to: Option<Entry>,
    /// The inode that `to` named before.
    pub(crate) replaced: Option<u64>,
    /// It depends on all earlier operations. Otherwise a synced file could vanish: by moving into a directory whose creation is
    /// lost, or by losing its move out of a directory whose removal is kept.
    pub(crate) is_barrier: bool,
}

impl Operation {
    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.from.iter().chain(&self.to)
    }

    pub(crate) fn inodes(&self) -> impl Iterator<Item = u64> {
        self.replaced.into_iter().chain([self.inode])
    }
}

/// The log of pending directory operations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    /// Oldest first, each with its sequence number.
    pending: VecDeque<(u64, Operation)>,
    /// The sequence number of the latest operation.
    pub(crate) latest_operation: u64,
    /// A journaling file system has committed the operations up to this number.
    pub(crate) last_committed: u64,
    /// The number of the journal transaction that is open.
    pub(crate) transaction: u64,
    /// The most pending operations. With the default of 0, each is durable at once.
    pub(crate) capacity: usize,
}

impl Names {
    /// Adds an operation. Returns one that became durable to make room.
    pub(crate) fn record(&mut self, operation: Operation) -> Option<Operation> {
        self.latest_operation += 1;
        self.pending.push_back((self.latest_operation, operation));
        if self.pending.len() <= self.capacity {
            return None;
        }
        self.pending.pop_front().map(|(_, oldest)| oldest)
    }

    /// Commits the running transaction, which holds every operation so far.
    pub(crate) fn commit(&mut self) {
        self.last_committed = self.latest_operation;
        self.transaction += 1;
    }

    /// Whether some prefix of the pending operations leaves exactly the entries that `is_present` reports. `is_present` returns
    /// none for an entry whose directory is gone.
    pub(crate) fn matches_some_prefix(&self, is_present: impl Fn(&Entry) -> Option<bool>) -> bool {
        // Going backwards leaves each entry as it was before its first pending operation.
        let mut initial_presence: BTreeMap<&Entry, bool> = BTreeMap::new();
        for (_, operation) in self.pending.iter().rev() {
            if let Some(to) = &operation.to {
                initial_presence.insert(to, operation.replaced.is_some());
            }
            if let Some(from) = &operation.from {
                initial_presence.insert(from, true);
            }
        }
        // Keep the entries whose presence now differs from that initial state.
        initial_presence.retain(|entry, was_present| is_present(entry) == Some(!*was_present));

        // Replay the operations until no entry differs.
        let mut differing: BTreeSet<&Entry> = initial_presence.into_keys().collect();
        for (_, operation) in &self.pending {
            if differing.is_empty() {
                return true;
            }
            for entry in operation.entries() {
                let is_present_afterwards = operation.to.as_ref() == Some(entry);
                if is_present(entry) == Some(!is_present_afterwards) {
                    differing.insert(entry);
                } else {
                    differing.remove(entry);
                }
            }
        }
        differing.is_empty()
    }

    /// Removes and returns all operations, for a sync of the file system.
    pub(crate) fn sync_all(&mut self) -> Vec<Operation> {
        self.persist(|_, _| true)
    }

    /// Removes and returns the operations that a sync of `directory` makes durable.
    pub(crate) fn sync(&mut self, directory: u64) -> Vec<Operation> {
        self.persist(|_, operation| operation.entries().any(|(parent, _)| *parent == directory))
    }

    /// Whether no power loss that leaves `state` undoes the operation with this number.
    pub(crate) fn is_durable(&self, number: u64, state: NameState) -> bool {
        match state {
            NameState::Any => self.pending.iter().all(|(pending, _)| *pending != number),
            NameState::Kept | NameState::Ordered => number <= self.last_committed,
        }
    }

    /// Removes all operations, and returns those that a power loss undoes with their numbers, newest first.
    pub(crate) fn crash(&mut self, state: CrashState, dice: &mut dyn Dice) -> Vec<(u64, Operation)> {
        // Half of the draws lose as much as possible.
        let keeps_some = dice.chance(0.5);
        let drawn_last_kept = if keeps_some {
            let uncommitted = (self.latest_operation - self.last_committed) as usize;
            self.last_committed + dice.below(uncommitted + 1) as u64
        } else {
            self.last_committed
        };
        let committed = self.last_committed;
        // `lost_names` asks to lose that many of the newest operations, and overrides the draw.
        let requested_last_kept = state.lost_names.map(|count| {
            let kept = self.pending.iter().nth_back(count as usize);
            kept.map_or(0, |(number, _)| *number)
        });

        self.persist(|number, _| match (state.names, requested_last_kept) {
            (NameState::Kept, _) => true,
            (NameState::Ordered, _) => {
                number <= requested_last_kept.unwrap_or(drawn_last_kept).max(committed)
            }
            (NameState::Any, Some(last)) => number <= last,
            (NameState::Any, None) => keeps_some && dice.chance(0.5),
        });
        self.commit();
        self.pending.drain(..).rev().collect()
    }

    /// Removes and returns the chosen operations, and those that they depend on.
    fn persist(&mut self, mut is_chosen: impl FnMut(u64, &Operation) -> bool) -> Vec<Operation> {
        // What the durable operations touch. An earlier operation that touches the same must be durable too.
        let mut entries = BTreeSet::new();
        let mut inodes = BTreeSet::new();
        let mut has_barrier = false;
        let mut durable = Vec::new();
        // Newest first, because an operation depends only on earlier ones.
        for (number, operation) in std::mem::take(&mut self.pending).into_iter().rev() {
            let is_needed = has_barrier
                || operation.entries().any(|entry| entries.contains(entry))
                || operation.inodes().any(|inode| inodes.contains(&inode));
            if is_needed || is_chosen(number, &operation) {
                entries.extend(operation.entries().cloned());
                inodes.extend(operation.inodes());
                has_barrier |= operation.is_barrier;
                durable.push(operation);
            } else {
                self.pending.push_front((number, operation));
            }
        }
        durable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_operation_becomes_durable_when_there_is_no_room() {
        let mut names = Names {
            capacity: 2,
            ..Names::default()
        };
        let durable = [7, 8, 9].map(|inode| {
            names
                .record(Operation {
                    inode,
                    ..Operation::default()
                })
                .map(|oldest| oldest.inode)
        });
        assert_eq!(durable, [None, None, Some(7)]);
    }
}
