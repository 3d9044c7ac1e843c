//! A store of small values: versions, compare-and-put, and watches that may skip to the newest value.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use tally_model::{Change, Precondition, Put, Versioned};

use crate::{holds, may_delete};

/// Names a watch until it is ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatchId(u64);

/// A watch: for each key the newest change that was not reported yet, so that its size is bounded by the number of keys.
#[derive(Clone, Debug)]
struct Watcher {
    prefix: String,
    pending: BTreeMap<String, Option<Versioned>>,
    has_reported_initial_keys: bool,
}

/// A key that is quick to compare. `head` holds its first 24 bytes as big-endian numbers, which sort like the text.
/// Most keys differ there, so a search rarely has to compare `text`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    head: [u64; 3],
    text: Box<str>,
}

impl Key {
    fn of(text: &str) -> Self {
        let mut head = [[0; 8]; 3];
        for (part, bytes) in head.iter_mut().zip(text.as_bytes().chunks(8)) {
            part[..bytes.len()].copy_from_slice(bytes);
        }
        Self {
            head: head.map(u64::from_be_bytes),
            text: text.into(),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Store {
    entries: BTreeMap<Key, Versioned>,
    revision: u64,
    watchers: BTreeMap<WatchId, Watcher>,
    next_watch: u64,
}

impl Store {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// The newest value.
    pub fn get(&self, key: &str) -> Option<&Versioned> {
        self.entries.get(&Key::of(key))
    }

    /// All keys with a prefix, in order, at most `limit`.
    pub fn list(&self, prefix: &str, limit: usize) -> Vec<(String, Versioned)> {
        self.with_prefix(prefix)
            .take(limit)
            .map(|(key, value)| (key.to_owned(), value.clone()))
            .collect()
    }

    /// Writes if `precondition` holds.
    pub fn put(&mut self, key: &str, value: String, precondition: Precondition) -> Put {
        let entry = self.entries.entry(Key::of(key));
        let version = match &entry {
            Entry::Occupied(current) => Some(current.get().version),
            Entry::Vacant(_) => None,
        };
        if !holds(precondition, version) {
            return Put::Refused(match entry {
                Entry::Occupied(current) => Some(current.get().clone()),
                Entry::Vacant(_) => None,
            });
        }
        self.revision += 1;
        let version = self.revision;
        let written = entry.insert_entry(Versioned { value, version });
        notify(&mut self.watchers, key, Some(written.get()));
        Put::Written(version)
    }

    /// Deletes if `precondition` holds; returns whether it held. `Absent` never deletes.
    pub fn delete(&mut self, key: &str, precondition: Precondition) -> bool {
        let version = self.entries.get(&Key::of(key)).map(|current| current.version);
        if may_delete(precondition, version) {
            self.revision += 1;
            self.entries.remove(&Key::of(key));
            notify(&mut self.watchers, key, None);
        }
        holds(precondition, version)
    }

    /// Grows with every write and delete; the version of the newest write is at most this.
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// Starts a watch of all keys with a prefix.
    pub fn watch(&mut self, prefix: &str) -> WatchId {
        let id = WatchId(self.next_watch);
        self.next_watch += 1;
        let pending = self
            .with_prefix(prefix)
            .map(|(key, value)| (key.to_owned(), Some(value.clone())))
            .collect();
        self.watchers.insert(
            id,
            Watcher {
                prefix: prefix.to_owned(),
                pending,
                has_reported_initial_keys: false,
            },
        );
        id
    }

    /// The changes since the last call, the newest value of each key. The first call returns all existing keys, even if none.
    /// `None` if nothing changed, or if the watch was ended.
    pub fn take_changes(&mut self, watch: WatchId) -> Option<Vec<Change>> {
        let watcher = self.watchers.get_mut(&watch)?;
        if watcher.has_reported_initial_keys && watcher.pending.is_empty() {
            return None;
        }
        watcher.has_reported_initial_keys = true;
        let pending = std::mem::take(&mut watcher.pending);
        Some(
            pending
                .into_iter()
                .map(|(key, value)| Change { key, value })
                .collect(),
        )
    }

    /// Ends a watch.
    pub fn unwatch(&mut self, watch: WatchId) {
        self.watchers.remove(&watch);
    }

    fn with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a Versioned)> {
        self.entries
            .range(Key::of(prefix)..)
            .map(|(key, value)| (&*key.text, value))
            .take_while(move |(key, _)| key.starts_with(prefix))
    }
}

fn notify(watchers: &mut BTreeMap<WatchId, Watcher>, key: &str, value: Option<&Versioned>) {
    for watcher in watchers
        .values_mut()
        .filter(|watcher| key.starts_with(&watcher.prefix))
    {
        // A key that was created and deleted before the first call is not reported.
        if !watcher.has_reported_initial_keys && value.is_none() {
            watcher.pending.remove(key);
        } else {
            watcher.pending.insert(key.to_owned(), value.cloned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Keys have the order of their texts, wherever two texts begin to differ or one of them ends.
    #[test]
    fn keys_have_the_order_of_their_texts() {
        let long = "request/0123456789abcdef0123456789abcdef";
        let mut texts: Vec<String> = (0..=long.len()).map(|end| long[..end].to_owned()).collect();
        let others = texts.clone();
        texts.extend(
            others
                .iter()
                .flat_map(|text| ["\0", "z", "\u{fc}"].map(|end| format!("{text}{end}"))),
        );
        for one in &texts {
            for other in &texts {
                assert_eq!(
                    Key::of(one).cmp(&Key::of(other)),
                    one.cmp(other),
                    "{one:?} {other:?}"
                );
            }
        }
    }
}
