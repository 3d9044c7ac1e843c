//! The durable state: the tables as of the last checkpoint, and the commits in the log since then.
//!
//! Reads look in three places, newest first: the changes in the write-ahead log's current segment, those of the full
//! ("sealed") segment that a checkpoint is writing to the tables, and the tables themselves.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use redb::Database;
use tally_model::Versioned;
use tally_substrate::MessageId;

use crate::changes::Changes;
use crate::tables::{Snapshot, Tables, versioned};

/// Read by anybody, changed only by the [`Appender`](crate::appender::Appender). Readers never wait for a sync.
#[derive(Debug)]
pub(crate) struct Storage {
    // Dropped before the database that it reads.
    view: RwLock<View>,
    database: Database,
}

/// Under one lock, so that a reader sees whole commits.
#[derive(Debug)]
struct View {
    tables: Arc<Snapshot>,
    /// Changes of the full segment, until its checkpoint is durable.
    sealed: Arc<Changes>,
    /// Changes of the current segment.
    logged: Changes,
}

impl View {
    fn newest_first(&self) -> impl DoubleEndedIterator<Item = &Changes> {
        [&self.logged, &*self.sealed].into_iter()
    }
}

impl Storage {
    /// Wraps a database whose log is empty.
    pub(crate) fn new(database: Database) -> Result<Self, redb::Error> {
        let tables = Arc::new(Snapshot::of(&database)?);
        let view = RwLock::new(View {
            logged: Changes::empty_at(tables.revision),
            sealed: Arc::default(),
            tables,
        });
        Ok(Self { view, database })
    }

    pub(crate) fn revision(&self) -> u64 {
        self.view().logged.revision
    }

    /// The newest durable value.
    pub(crate) fn get(&self, key: &str) -> Result<Option<Versioned>, redb::Error> {
        let view = self.view();
        match view.newest_first().find_map(|changes| changes.metadata.get(key)) {
            Some(row) => Ok(row.clone().map(versioned)),
            None => view.tables.get(key),
        }
    }

    /// The first `limit` keys with a prefix, and the revision at which they were read.
    pub(crate) fn list(
        &self,
        prefix: &str,
        limit: usize,
    ) -> Result<(u64, Vec<(String, Versioned)>), redb::Error> {
        let view = self.view();
        let tables = Arc::clone(&view.tables);
        let revision = view.logged.revision;
        // Oldest first, so that newer rows overwrite older ones below.
        let logged: Vec<_> = view
            .newest_first()
            .rev()
            .flat_map(|changes| {
                let from = (Bound::Included(prefix), Bound::Unbounded);
                changes
                    .metadata
                    .range::<str, _>(from)
                    .take_while(|(key, _)| key.starts_with(prefix))
            })
            .map(|(key, row)| (key.clone(), row.clone()))
            .collect();
        drop(view);

        // Each deletion in the log may hide a row of the tables, so one more row is read for each.
        let deleted = logged.iter().filter(|(_, row)| row.is_none()).count();
        let mut listed = BTreeMap::from_iter(tables.list(prefix, limit.saturating_add(deleted))?);
        for (key, row) in logged {
            match row {
                Some(row) => listed.insert(key, versioned(row)),
                None => listed.remove(&key),
            };
        }
        Ok((revision, listed.into_iter().take(limit).collect()))
    }

    /// The body of a message; one that is gone has none.
    pub(crate) fn body(&self, id: MessageId) -> Result<Option<String>, redb::Error> {
        let view = self.view();
        for changes in view.newest_first() {
            if let Some((_, body)) = changes.messages.get(&id.0) {
                return Ok(Some(body.clone()));
            }
            let is_deleted = changes.placements.get(&id.0) == Some(&None);
            if is_deleted {
                return Ok(None);
            }
        }
        let tables = Arc::clone(&view.tables);
        drop(view);
        tables.body(id)
    }

    /// Makes changes visible to readers once they are durable in the log.
    pub(crate) fn publish(&self, changes: Changes) {
        self.view_mut().logged.merge(changes);
    }

    /// Seals the changes of the current segment for a checkpoint. The previous checkpoint must have finished.
    pub(crate) fn seal(&self) -> Arc<Changes> {
        let mut view = self.view_mut();
        let next = Changes::empty_at(view.logged.revision);
        view.sealed = Arc::new(std::mem::replace(&mut view.logged, next));
        Arc::clone(&view.sealed)
    }

    /// Writes the oldest changes that the tables lack, with the salt of the records that follow them.
    pub(crate) fn checkpoint(&self, changes: &Changes, salt: Option<u64>) -> Result<(), redb::Error> {
        let mut transaction = self.database.begin_write()?;
        let mut tables = Tables::open(&transaction)?;
        tables.apply(changes)?;
        tables.set_salt(salt)?;
        let is_large = tables.needs_quick_repair()?;
        drop(tables);
        transaction.set_quick_repair(is_large);
        transaction.commit()?;
        let tables = Arc::new(Snapshot::of(&self.database)?);
        let mut view = self.view_mut();
        // The tables are ahead if a record was too large for the log and went straight to them.
        view.logged.revision = view.logged.revision.max(tables.revision);
        view.tables = tables;
        view.sealed = Arc::default();
        Ok(())
    }

    fn view(&self) -> RwLockReadGuard<'_, View> {
        self.view.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn view_mut(&self) -> RwLockWriteGuard<'_, View> {
        self.view.write().unwrap_or_else(PoisonError::into_inner)
    }
}
