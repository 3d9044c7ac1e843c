//! Tracks the newest write of each item, for a check that several writes share.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use super::Reader;
use crate::requests::ReadBackCheck;

/// The index of the newest write, by the hash of its read-back request and of the values that find it in a listing.
#[derive(Debug, Default)]
pub(super) struct Overwrites {
    newest_by_item: BTreeMap<u64, u32>,
    /// How many acknowledged writes have been looked at.
    scanned_writes: u32,
}

impl Overwrites {
    /// Whether a write that was acknowledged after `write` has the same item.
    pub(super) fn is_overwritten(&mut self, reader: &Reader<'_>, check: &ReadBackCheck, write: u32) -> bool {
        let position = |index| reader.recorder.acked(index).position;
        let item_hash = |index| {
            let mut bytes = Vec::new();
            let mut hasher = DefaultHasher::new();
            reader.loads.values(position(index), |values| {
                check.request.write(values, &mut bytes);
                if check.reads_many_items() {
                    (check.compared_values(values)).for_each(|value| value.hash(&mut hasher));
                }
            });
            bytes.hash(&mut hasher);
            hasher.finish()
        };
        let load_index = position(write).load;
        let count = reader.recorder.acked_count();
        // Catches up with the writes that were acknowledged since the last call.
        for index in (self.scanned_writes..count).filter(|index| position(*index).load == load_index) {
            self.newest_by_item.insert(item_hash(index), index);
        }
        self.scanned_writes = count;
        self.newest_by_item.get(&item_hash(write)) != Some(&write)
    }
}
