//! Changes that were not reported to watches yet.
//!
//! A feed keeps the newest change of each key with its prefix. If there are too many, it drops them all, and the watch
//! lists the keys again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tally_model::Versioned;
use tokio::sync::Notify;

use crate::limits::FEED_CAPACITY;

/// One committed change of a key; `None` means deleted.
#[derive(Clone, Debug)]
pub(crate) struct Committed {
    pub(crate) key: String,
    pub(crate) revision: u64,
    pub(crate) value: Option<String>,
}

/// Newest change by key: its revision, and the value unless it was deleted.
pub(crate) type Pending = BTreeMap<String, (u64, Option<Versioned>)>;

/// The changes for one watch.
#[derive(Debug)]
pub(crate) struct Feed {
    prefix: String,
    /// The changes that the watch has not taken yet; `None` once there were too many.
    pending: Mutex<Option<Pending>>,
    changed: Notify,
}

impl Feed {
    fn lock(&self) -> MutexGuard<'_, Option<Pending>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for pending changes and takes them; `None` if there were too many. Cancel safe.
    pub(crate) async fn take(&self) -> Option<Pending> {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            // Registers before the check, so that no wakeup is missed.
            changed.as_mut().enable();
            {
                let mut pending = self.lock();
                let has_overflowed = pending.is_none();
                if has_overflowed || pending.as_ref().is_some_and(|changes| !changes.is_empty()) {
                    return pending.replace(Pending::new());
                }
            }
            changed.await;
        }
    }

    fn notify(&self, changes: &[Committed]) {
        let mut pending = self.lock();
        let mut has_changed = false;
        for change in changes
            .iter()
            .filter(|change| change.key.starts_with(&self.prefix))
        {
            let Some(newest_by_key) = pending.as_mut() else {
                break;
            };
            let value = change.value.clone();
            let value = value.map(|value| Versioned {
                value,
                version: change.revision,
            });
            newest_by_key.insert(change.key.clone(), (change.revision, value));
            has_changed = true;
            if newest_by_key.len() > FEED_CAPACITY {
                *pending = None;
            }
        }
        drop(pending);

        if has_changed {
            self.changed.notify_waiters();
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Feeds(Mutex<Vec<Arc<Feed>>>);

impl Feeds {
    fn lock(&self) -> MutexGuard<'_, Vec<Arc<Feed>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn open(&self, prefix: &str) -> Arc<Feed> {
        let feed = Arc::new(Feed {
            prefix: prefix.to_owned(),
            pending: Mutex::new(Some(Pending::new())),
            changed: Notify::new(),
        });
        self.lock().push(Arc::clone(&feed));
        feed
    }

    pub(crate) fn close(&self, feed: &Arc<Feed>) {
        self.lock().retain(|other| !Arc::ptr_eq(other, feed));
    }

    /// Passes durable changes to the feeds, in commit order.
    pub(crate) fn notify(&self, changes: &[Committed]) {
        for feed in self.lock().iter() {
            feed.notify(changes);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn an_overflow_within_one_commit_wakes_the_watch() {
        let feed = Feeds::default().open("");
        let mut waiting = std::pin::pin!(feed.take());
        assert_eq!(waiting.as_mut().now_or_never(), None);

        let changes: Vec<Committed> = (0..FEED_CAPACITY + 2)
            .map(|index| Committed {
                key: index.to_string(),
                revision: 1,
                value: None,
            })
            .collect();
        feed.notify(&changes);
        assert_eq!(waiting.now_or_never(), Some(None));
    }
}
