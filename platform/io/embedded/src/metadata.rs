//! [`Embedded`] as a metadata store: reads see the last commit, writes are decided by the one writer.

use std::collections::BTreeMap;
use std::sync::Arc;

use tally_model::{Change, Precondition, Put, Versioned};
use tally_ports::{MetadataStore, Watch};

use crate::commit::Work;
use crate::feed::Feed;
use crate::limits::{KEY_LIMIT, VALUE_LIMIT, check_size};
use crate::{Embedded, Error};

impl Embedded {
    /// All keys with a prefix at one revision, read on a thread that may block.
    async fn snapshot(&self, prefix: &str, limit: usize) -> Result<(u64, Vec<(String, Versioned)>), Error> {
        self.check_health()?;
        let storage = Arc::clone(&self.0.parts.storage);
        let prefix = prefix.to_owned();
        let read = move || storage.list(&prefix, limit).map_err(Error::read);
        let read = tokio::task::spawn_blocking(read).await;
        read.unwrap_or_else(|error| {
            Err(Error::Read {
                detail: error.to_string(),
            })
        })
    }
}

impl MetadataStore for Embedded {
    type Error = Error;
    type Watch = EmbeddedWatch;

    async fn get(&self, key: &str) -> Result<Option<Versioned>, Error> {
        self.check_health()?;
        // It reads a few pages, mostly from the cache, which is cheaper than moving to another thread.
        self.0.parts.storage.get(key).map_err(Error::read)
    }

    async fn list(&self, prefix: &str, limit: usize) -> Result<Vec<(String, Versioned)>, Error> {
        let (_revision, entries) = self.snapshot(prefix, limit).await?;
        Ok(entries)
    }

    async fn put(&self, key: &str, value: String, when: Precondition) -> Result<Put, Error> {
        check_size("key", key.len(), KEY_LIMIT)?;
        check_size("value", value.len(), VALUE_LIMIT)?;
        let bytes = key.len() + value.len();
        let key = key.to_owned();
        let work = |done| Work::Put {
            key,
            value,
            when,
            done,
        };
        self.0.writer.submit(bytes, work, || ()).await
    }

    async fn delete(&self, key: &str, when: Precondition) -> Result<bool, Error> {
        check_size("key", key.len(), KEY_LIMIT)?;
        let bytes = key.len();
        let key = key.to_owned();
        let work = |done| Work::Delete { key, when, done };
        self.0.writer.submit(bytes, work, || ()).await
    }

    async fn watch(&self, prefix: &str) -> Result<EmbeddedWatch, Error> {
        self.check_health()?;
        Ok(EmbeddedWatch {
            feed: self.0.parts.feeds.open(prefix),
            prefix: prefix.to_owned(),
            store: self.clone(),
            has_listed: false,
            snapshot_revision: None,
            reported: BTreeMap::new(),
        })
    }
}

/// A watch of [`Embedded`]. Keeps the file open while it lives.
#[derive(Debug)]
pub struct EmbeddedWatch {
    store: Embedded,
    prefix: String,
    feed: Arc<Feed>,
    /// Whether the first list was returned.
    has_listed: bool,
    /// The revision of the last list, which has all changes up to it; `None` if keys have to be listed.
    snapshot_revision: Option<u64>,
    /// The version of each key that was reported, to find deleted keys in a new list.
    reported: BTreeMap<String, u64>,
}

impl EmbeddedWatch {
    /// The differences between a new list and what was reported.
    async fn list_differences(&mut self) -> Result<Vec<Change>, Error> {
        let (revision, entries) = self.store.snapshot(&self.prefix, usize::MAX).await?;
        self.snapshot_revision = Some(revision);
        let mut not_seen_again = std::mem::take(&mut self.reported);
        let mut changes = Vec::new();
        for (key, value) in entries {
            self.reported.insert(key.clone(), value.version);
            let reported_version = not_seen_again.remove(&key);
            if reported_version != Some(value.version) {
                changes.push(Change {
                    key,
                    value: Some(value),
                });
            }
        }
        changes.extend(not_seen_again.into_keys().map(|key| Change { key, value: None }));
        Ok(changes)
    }
}

impl Watch for EmbeddedWatch {
    type Error = Error;

    async fn next(&mut self) -> Result<Vec<Change>, Error> {
        loop {
            let Some(snapshot_revision) = self.snapshot_revision else {
                let changes = self.list_differences().await?;
                // The first list is returned even if it is empty, so that the caller learns the initial state.
                let is_first = !self.has_listed;
                self.has_listed = true;
                if is_first || !changes.is_empty() {
                    return Ok(changes);
                }
                continue;
            };

            let pending = tokio::select! {
                pending = self.feed.take() => pending,
                error = self.store.broken() => return Err(error),
            };
            let Some(pending) = pending else {
                // The feed overflowed. The need to list again is stored at once, so that a cancelled call loses nothing.
                self.snapshot_revision = None;
                continue;
            };

            let changes = self.apply_pending(pending, snapshot_revision);
            if !changes.is_empty() {
                return Ok(changes);
            }
        }
    }
}

impl EmbeddedWatch {
    /// The changes that are newer than the last list.
    fn apply_pending(&mut self, pending: crate::feed::Pending, snapshot_revision: u64) -> Vec<Change> {
        let mut changes = Vec::with_capacity(pending.len());
        for (key, (revision, value)) in pending {
            if revision <= snapshot_revision {
                continue;
            }
            match &value {
                Some(value) => drop(self.reported.insert(key.clone(), value.version)),
                None => drop(self.reported.remove(&key)),
            }
            changes.push(Change { key, value });
        }
        changes
    }
}

impl Drop for EmbeddedWatch {
    fn drop(&mut self) {
        self.store.0.parts.feeds.close(&self.feed);
    }
}
