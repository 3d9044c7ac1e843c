//! The queues that exist. They are stored with the messages, so that names and queues always match.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

use serde::{Deserialize, Serialize};
use tally_embedded::{Embedded, Policy, QueueId, Redrive};
use tally_model::Precondition;
use tally_ports::MetadataStore;
use tokio::sync::Mutex;

use crate::attributes::Attributes;
use crate::envelope::unix_millis;
use crate::fault::{ErrorKind, SqsError};

/// The prefix of every queue's key.
const PREFIX: &str = "sqs/queue/";
/// Key of the id that the next queue gets; ids are never used twice.
const NEXT_ID_KEY: &str = "sqs/next";
/// The account that everything belongs to.
pub(crate) const ACCOUNT: &str = "000000000000";

/// One queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    id: u32,
    /// Unix seconds.
    pub(crate) created: u64,
    /// Unix seconds.
    pub(crate) modified: u64,
    pub(crate) attributes: Attributes,
}

impl Entry {
    /// Its queue in the store.
    pub(crate) fn id(&self) -> QueueId {
        QueueId(self.id)
    }
}

/// All queues, by name.
#[derive(Debug)]
pub(crate) struct Registry {
    queues: RwLock<BTreeMap<String, Entry>>,
    /// Held while queues are created, changed or deleted.
    update_lock: Mutex<()>,
    max_queues: usize,
}

impl Registry {
    /// Reads the queues and configures the store; messages of queues that no longer exist are deleted.
    pub(crate) async fn open(store: &Embedded, max_queues: usize) -> Result<Self, tally_embedded::Error> {
        let mut queues = BTreeMap::new();
        let mut knows_every_queue = true;
        for (key, value) in store.list(PREFIX, usize::MAX).await? {
            match serde_json::from_str::<Entry>(&value.value) {
                Ok(entry) => {
                    let name = key[PREFIX.len()..].to_owned();
                    queues.insert(name, entry);
                }
                Err(error) => {
                    tracing::error!(key, %error, "a queue cannot be read and is left alone");
                    knows_every_queue = false;
                }
            }
        }
        for queue_id in store.occupied() {
            // Messages without a known queue may belong to one that could not be read.
            if knows_every_queue && !queues.values().any(|entry| entry.id() == queue_id) {
                let messages = store.purge(queue_id);
                tracing::warn!(
                    queue = queue_id.0,
                    messages,
                    "messages of a deleted queue were left"
                );
            }
        }
        let registry = Self {
            queues: RwLock::new(queues),
            update_lock: Mutex::new(()),
            max_queues,
        };
        registry.apply_policies(store);
        Ok(registry)
    }

    /// A queue by name.
    pub(crate) fn get(&self, name: &str) -> Result<Entry, SqsError> {
        self.read(|queues| queues.get(name).cloned())
            .ok_or_else(SqsError::no_queue)
    }

    /// Up to `limit` queue names that start with `prefix` and sort after `after`, in order.
    pub(crate) fn names(&self, prefix: &str, after: Option<&str>, limit: usize) -> Vec<String> {
        self.read(|queues| {
            let names = queues.keys().filter(|name| name.starts_with(prefix));
            let names = names.filter(|name| after.is_none_or(|after| name.as_str() > after));
            names.take(limit).cloned().collect()
        })
    }

    /// Names of the queues whose dead letters go to this one.
    pub(crate) fn dead_letter_sources(&self, arn: &str) -> Vec<String> {
        let is_source = |entry: &Entry| {
            entry
                .attributes
                .redrive_policy()
                .is_some_and(|policy| policy.dead_letter_arn == arn)
        };
        self.read(|queues| {
            let sources = queues.iter().filter(|(_, entry)| is_source(entry));
            sources.map(|(name, _)| name.clone()).collect()
        })
    }

    /// Follows the redrive policies from the queue that a dead letter was sent to. Returns the name of the last queue before
    /// `to`, and the receives up to then. None if no redrive policy leads to `to` any more.
    pub(crate) fn redrive_source(&self, from: QueueId, to: QueueId) -> Option<(String, u32)> {
        self.read(|queues| {
            let (mut current, mut total_receives) = (from, 0);
            // Redrive policies may form a cycle, so the walk takes at most one step per queue.
            for _ in 0..queues.len() {
                let (name, entry) = queues.iter().find(|(_, entry)| entry.id() == current)?;
                let policy = entry.attributes.redrive_policy()?;
                total_receives += policy.max_receives;
                current = queues.get(name_of_arn(&policy.dead_letter_arn))?.id();
                if current == to {
                    return Some((name.clone(), total_receives));
                }
            }
            None
        })
    }

    /// Makes a queue unless it exists; one that exists must have the attributes that are given.
    pub(crate) async fn create(
        &self,
        store: &Embedded,
        name: &str,
        given: Attributes,
        max_bytes: usize,
    ) -> Result<(), SqsError> {
        let _guard = self.update_lock.lock().await;
        self.check_dead_letter_queue(&given)?;
        if let Ok(entry) = self.get(name) {
            return match given.first_difference(&entry.attributes, max_bytes) {
                None => Ok(()),
                Some(attribute) => Err(SqsError::new(
                    ErrorKind::NameExists,
                    format!(
                        "A queue already exists with the same name and a different value for attribute {attribute}"
                    ),
                )),
            };
        }
        if self.read(BTreeMap::len) >= self.max_queues {
            let message = format!("This server keeps at most {} queues.", self.max_queues);
            return Err(SqsError::new(ErrorKind::OverLimit, message));
        }
        // Merging drops an empty redrive policy.
        let mut attributes = Attributes::default();
        attributes.merge(given);
        let entry = Entry {
            id: allocate_id(store).await?,
            created: unix_millis() / 1000,
            modified: unix_millis() / 1000,
            attributes,
        };
        self.put(store, name, entry).await
    }

    /// Sets attributes of a queue.
    pub(crate) async fn set_attributes(
        &self,
        store: &Embedded,
        name: &str,
        given: Attributes,
    ) -> Result<(), SqsError> {
        let _guard = self.update_lock.lock().await;
        let mut entry = self.get(name)?;
        self.check_dead_letter_queue(&given)?;
        entry.attributes.merge(given);
        entry.modified = unix_millis() / 1000;
        self.put(store, name, entry).await
    }

    /// Deletes a queue with its messages, in one commit.
    pub(crate) async fn delete(&self, store: &Embedded, name: &str) -> Result<(), SqsError> {
        let _guard = self.update_lock.lock().await;
        let entry = self.get(name)?;
        self.write(|queues| queues.remove(name));
        store.configure(entry.id(), Policy::default());
        store.purge(entry.id());
        self.apply_policies(store);
        MetadataStore::delete(store, &format!("{PREFIX}{name}"), Precondition::Any).await?;
        Ok(())
    }

    async fn put(&self, store: &Embedded, name: &str, entry: Entry) -> Result<(), SqsError> {
        let text = serde_json::to_string(&entry)
            .map_err(|error| SqsError::new(ErrorKind::Internal, error.to_string()))?;
        store
            .put(&format!("{PREFIX}{name}"), text, Precondition::Any)
            .await?;
        self.write(|queues| queues.insert(name.to_owned(), entry));
        self.apply_policies(store);
        Ok(())
    }

    /// A dead-letter queue must exist when it is named.
    fn check_dead_letter_queue(&self, given: &Attributes) -> Result<(), SqsError> {
        match given.redrive_policy() {
            Some(policy) if self.get(name_of_arn(&policy.dead_letter_arn)).is_err() => {
                let message = format!(
                    "Value {} for parameter RedrivePolicy is invalid. Reason: Dead letter target does not exist.",
                    policy.dead_letter_arn
                );
                Err(SqsError::new(ErrorKind::InvalidParameter, message))
            }
            _ => Ok(()),
        }
    }

    /// Configures the store's queues. A dead-letter queue that was deleted gets no messages until it is created again.
    fn apply_policies(&self, store: &Embedded) {
        self.read(|queues| {
            for entry in queues.values() {
                let redrive = entry.attributes.redrive_policy().and_then(|policy| {
                    let target = queues.get(name_of_arn(&policy.dead_letter_arn))?;
                    Some(Redrive {
                        to: target.id(),
                        receives: policy.max_receives,
                    })
                });
                // The second argument, the size limit, does not affect this attribute.
                let seconds = entry.attributes.number("VisibilityTimeout", usize::MAX);
                let visibility = std::time::Duration::from_secs(seconds);
                store.configure(entry.id(), Policy { visibility, redrive });
            }
        });
    }

    fn read<T>(&self, f: impl FnOnce(&BTreeMap<String, Entry>) -> T) -> T {
        f(&self.queues.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn write<T>(&self, f: impl FnOnce(&mut BTreeMap<String, Entry>) -> T) -> T {
        f(&mut self.queues.write().unwrap_or_else(PoisonError::into_inner))
    }
}

/// An id that no queue ever had; durable before it is used.
async fn allocate_id(store: &Embedded) -> Result<u32, SqsError> {
    let stored = store.get(NEXT_ID_KEY).await?;
    let next = stored
        .and_then(|stored| stored.value.parse().ok())
        .unwrap_or(QueueId::FIRST_FREE.0);
    store
        .put(NEXT_ID_KEY, (next + 1).to_string(), Precondition::Any)
        .await?;
    Ok(next)
}

/// The last part of an ARN, which is the queue's name.
fn name_of_arn(arn: &str) -> &str {
    arn.rsplit(':').next().unwrap_or(arn)
}

#[cfg(test)]
mod tests {
    use tally_embedded::Settings;
    use tally_model::QueueName;
    use tally_ports::Queue;

    use super::*;

    #[tokio::test]
    async fn messages_are_purged_only_if_every_queue_can_be_read() {
        let folder = tempfile::tempdir().unwrap();
        let store = Embedded::open(folder.path().join("queues.redb"), Settings::default()).unwrap();
        Queue::send(&store, QueueName::Inbound, vec!["order".to_owned()])
            .await
            .unwrap();
        let key = format!("{PREFIX}orders");
        store.put(&key, "{".to_owned(), Precondition::Any).await.unwrap();

        Registry::open(&store, 1).await.unwrap();
        assert_eq!(store.occupied().len(), 1);

        MetadataStore::delete(&store, &key, Precondition::Any)
            .await
            .unwrap();
        Registry::open(&store, 1).await.unwrap();
        assert!(store.occupied().is_empty());
    }
}
