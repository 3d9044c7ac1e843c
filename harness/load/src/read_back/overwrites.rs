//! Tracks the newest write of each item, for a check that several writes share.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use super::Reader;
use crate::requests::ReadBackCheck;

/// The index of the newest write, by the hash of its read-back request.
#[derive(Debug, Default)]
pub(super) struct Overwrites {
    newest: BTreeMap<u64, u32>,
    /// How many acknowledged writes have been looked at.
    scanned: u32,
}

impl Overwrites {
    /// Whether a write that was acknowledged after `write` has the same item.
    pub(super) fn is_overwritten(&mut self, reader: &Reader<'_>, check: &ReadBackCheck, write: u32) -> bool {
        let which = |index| reader.recorder.acked(index).0.which;
        let item = |index| {
            let mut bytes = Vec::new();
            let mut hasher = DefaultHasher::new();
            reader
                .loads
                .values(which(index), |values| check.request.write(values, &mut bytes));
            bytes.hash(&mut hasher);
            hasher.finish()
        };
        let load = which(write).load;
        let count = reader.recorder.acked_count();
        for index in (self.scanned..count).filter(|index| which(*index).load == load) {
            self.newest.insert(item(index), index);
        }
        self.scanned = count;
        self.newest.get(&item(write)) != Some(&write)
    }
}
