//! A metadata store that keeps every version of every set record.
//!
//! A certificate can be verified only with the record of the epoch in which it was signed, and a watch may skip
//! versions. So each version is first copied into a ring buffer under `history/`, where it survives any crash.

use std::sync::atomic::{AtomicU64, Ordering};

use tally_model::{Precondition, Put, Space, Versioned};
use tally_ports::MetadataStore;
use tally_roles::fleet::SETS_PREFIX;
use tokio::sync::OnceCell;

/// Where the versions are kept.
pub(crate) const HISTORY_PREFIX: &str = "history/";
/// Versions kept; the oldest are written over.
const MAX_VERSIONS: u64 = 16_384;

/// Wraps a store, and copies every version of a set record into the history.
#[derive(Debug)]
pub(crate) struct Recording<M> {
    store: M,
    /// Where the next version goes, modulo `MAX_VERSIONS`. It is read from the store before the first write.
    next_slot: OnceCell<AtomicU64>,
}

impl<M: MetadataStore> Recording<M> {
    pub(crate) const fn new(store: M) -> Self {
        Self {
            store,
            next_slot: OnceCell::const_new(),
        }
    }

    /// Continues after the versions of an earlier process. A full ring buffer wraps around to its first slot.
    async fn find_next_slot(&self) -> Result<AtomicU64, M::Error> {
        let kept = self.store.list(HISTORY_PREFIX, MAX_VERSIONS as usize).await?;
        let newest = kept.iter().max_by_key(|(_, value)| value.version);
        let newest_slot = newest.and_then(|(key, _)| key.strip_prefix(HISTORY_PREFIX)?.parse::<u64>().ok());
        Ok(AtomicU64::new(newest_slot.map_or(0, |slot| slot + 1)))
    }

    async fn record(&self, value: &str) -> Result<(), M::Error> {
        let next_slot = self.next_slot.get_or_try_init(|| self.find_next_slot()).await?;
        let slot = next_slot.fetch_add(1, Ordering::Relaxed) % MAX_VERSIONS;
        let key = format!("{HISTORY_PREFIX}{slot:05}");
        self.store
            .put(&key, value.to_owned(), Precondition::Any)
            .await
            .map(|_| ())
    }
}

impl<M: MetadataStore> MetadataStore for Recording<M> {
    type Error = M::Error;
    type Watch = M::Watch;

    async fn get(&self, key: &str) -> Result<Option<Versioned>, M::Error> {
        self.store.get(key).await
    }

    async fn list(&self, prefix: &str, limit: usize) -> Result<Vec<(String, Versioned)>, M::Error> {
        self.store.list(prefix, limit).await
    }

    async fn put(&self, key: &str, value: String, when: Precondition) -> Result<Put, M::Error> {
        if key.starts_with(SETS_PREFIX) {
            self.record(&value).await?;
        }
        self.store.put(key, value, when).await
    }

    async fn delete(&self, key: &str, when: Precondition) -> Result<bool, M::Error> {
        self.store.delete(key, when).await
    }

    async fn watch(&self, prefix: &str) -> Result<M::Watch, M::Error> {
        self.store.watch(prefix).await
    }

    async fn follow(&self, prefix: &str) -> Result<M::Watch, M::Error> {
        self.store.follow(prefix).await
    }

    async fn space(&self) -> Result<Option<Space>, M::Error> {
        self.store.space().await
    }
}

#[cfg(test)]
mod tests {
    use tally_embedded::{Embedded, Settings};

    use super::*;

    fn open(path: &std::path::Path) -> Embedded {
        Embedded::open(path.join("a.redb"), Settings::default()).unwrap()
    }

    async fn kept(store: &Recording<Embedded>) -> Vec<String> {
        let kept = store.list(HISTORY_PREFIX, 100).await.unwrap();
        kept.into_iter().map(|(_, value)| value.value).collect()
    }

    /// Every version of a record is kept, also over a restart, and nothing else is.
    #[tokio::test]
    async fn every_version_of_a_record_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        let store = Recording::new(open(folder.path()));
        for value in ["1", "2"] {
            store
                .put("sets/add-1", value.into(), Precondition::Any)
                .await
                .unwrap();
        }
        store
            .put("scale/add", "9".into(), Precondition::Any)
            .await
            .unwrap();
        assert_eq!(kept(&store).await, ["1", "2"]);
        drop(store);
        let store = Recording::new(open(folder.path()));
        store
            .put("sets/add-1", "3".into(), Precondition::Any)
            .await
            .unwrap();
        assert_eq!(kept(&store).await, ["1", "2", "3"]);
    }
}
