//! The stored keys and the pods that a starting fleet controller finds. It reads all of them before it acts, so that it
//! takes over the worker sets of its predecessor and reuses no set number.

use std::collections::{BTreeMap, BTreeSet};

use tally_model::{Change, Layer, SetId, SetRecord};

use super::keys::{
    DRAINED_PREFIX, FLEET_PREFIX, LEADER_PREFIX, REPAIR_PREFIX, SCALE_PREFIX, SETS_PREFIX,
    parse_incarnations_key, parse_lock_key, parse_next_set_number_key,
};
use super::place::Incarnations;
use super::store_writer::StoreWriter;

/// The keys and pods read so far.
#[derive(Debug)]
pub(super) struct Snapshot {
    /// Prefixes that were not read yet; the empty one stands for the pods.
    unread_prefixes: BTreeSet<&'static str>,
    pub(super) records: BTreeMap<SetId, SetRecord>,
    pub(super) incarnations: BTreeMap<SetId, Incarnations>,
    /// Sets that have a leader lock.
    pub(super) locks: BTreeSet<SetId>,
    /// The next set number of each layer that has had a set.
    pub(super) next_set_numbers: BTreeMap<Layer, u32>,
}

const PODS_PLACEHOLDER: &str = "";

impl Default for Snapshot {
    fn default() -> Self {
        Self {
            unread_prefixes: [
                SETS_PREFIX,
                FLEET_PREFIX,
                SCALE_PREFIX,
                REPAIR_PREFIX,
                DRAINED_PREFIX,
                LEADER_PREFIX,
                PODS_PLACEHOLDER,
            ]
            .into(),
            records: BTreeMap::new(),
            incarnations: BTreeMap::new(),
            locks: BTreeSet::new(),
            next_set_numbers: BTreeMap::new(),
        }
    }
}

impl Snapshot {
    /// True once everything was read.
    pub(super) fn is_complete(&self) -> bool {
        self.unread_prefixes.is_empty()
    }

    pub(super) fn mark_pods_read(&mut self) {
        self.unread_prefixes.remove(PODS_PLACEHOLDER);
    }

    /// Reads the keys that a watch reports. Unreadable ones are deleted: only the fleet writes here, and a set without a
    /// record is useless.
    pub(super) fn add_changes(&mut self, prefix: &str, changes: Vec<Change>, store: &mut StoreWriter) {
        self.unread_prefixes.remove(prefix);
        // The fleet tracks the keys of other roles itself; here it only matters that they have been read.
        if prefix != SETS_PREFIX && prefix != FLEET_PREFIX {
            return;
        }
        for change in changes {
            let Some(value) = change.value else { continue };
            store.record_existing(&change.key, &value.value);
            if !self.try_add_entry(&change.key, &value.value) {
                store.write(change.key, None);
            }
        }
    }

    /// Adds one key to the snapshot. Returns false if the key is unknown or its value cannot be read.
    fn try_add_entry(&mut self, key: &str, value: &str) -> bool {
        if let Some(id) = key
            .strip_prefix(SETS_PREFIX)
            .and_then(|id| id.parse::<SetId>().ok())
        {
            self.mark_number_used(id);
            let record = serde_json::from_str::<SetRecord>(value).ok();
            let Some(record) = record.filter(|record| record.id == id) else {
                return false;
            };
            self.records.insert(id, record);
            return true;
        }
        if let Some(id) = parse_incarnations_key(key) {
            self.mark_number_used(id);
            let Ok(incarnations) = serde_json::from_str(value) else {
                return false;
            };
            self.incarnations.insert(id, incarnations);
            return true;
        }
        if let Some(id) = parse_lock_key(key) {
            self.locks.insert(id);
            return true;
        }
        if let (Some(layer), Ok(number)) = (parse_next_set_number_key(key), value.parse::<u32>()) {
            self.advance_next_number(layer, number);
            return true;
        }
        false
    }

    /// Makes sure that a number seen anywhere is not used again.
    pub(super) fn mark_number_used(&mut self, id: SetId) {
        self.advance_next_number(id.layer, id.number.saturating_add(1));
    }

    fn advance_next_number(&mut self, layer: Layer, number: u32) {
        let next = self.next_set_numbers.entry(layer).or_insert(1);
        *next = number.max(*next);
    }
}
