//! The tables of the file.
//!
//! A body is written once. Its queue and receive count are in a separate row, written only once the message was received, so
//! that receiving 64 KiB does not write 64 KiB.

use redb::{
    Database, ReadOnlyTable, ReadableDatabase, ReadableTable, ReadableTableMetadata, Table, TableDefinition,
    WriteTransaction,
};
use tally_model::Versioned;
use tally_substrate::{MessageId, Placement, QueueId};

use crate::changes::Changes;
use crate::limits::FULL_CHECK_MAX_ROWS;

/// Message id -> queue it was sent to (see [`QueueId`]), body.
pub(crate) const MESSAGES: TableDefinition<u64, (u32, &str)> = TableDefinition::new("messages");
/// Message id -> current queue and receive count; overrides the queue in [`MESSAGES`].
pub(crate) const PLACEMENTS: TableDefinition<u64, (u32, u32)> = TableDefinition::new("placements");
/// Key -> version, value.
pub(crate) const METADATA: TableDefinition<&str, (u64, &str)> = TableDefinition::new("metadata");
/// The numbers named below.
pub(crate) const COUNTERS: TableDefinition<&str, u64> = TableDefinition::new("counters");

/// Layout of a file whose tables are complete without the log.
pub(crate) const FORMAT_CLOSED: u64 = 2;
/// Layout of a file whose last commits are in the log. The tables are the same, but a program that knows no log must refuse it.
pub(crate) const FORMAT_WITH_LOG: u64 = 3;
/// Counter: the salt of the log records that follow these tables.
pub(crate) const SALT_KEY: &str = "salt";
/// Counter: the layout the file has.
pub(crate) const FORMAT_KEY: &str = "format";
/// Counter: how often the file was opened; makes receipts of earlier openings stale.
pub(crate) const OPENINGS_KEY: &str = "openings";
/// Counter: grows with every write and delete of metadata.
pub(crate) const REVISION_KEY: &str = "revision";

/// All tables of one write transaction.
pub(crate) struct Tables<'t> {
    pub(crate) messages: Table<'t, u64, (u32, &'static str)>,
    pub(crate) placements: Table<'t, u64, (u32, u32)>,
    pub(crate) metadata: Table<'t, &'static str, (u64, &'static str)>,
    pub(crate) counters: Table<'t, &'static str, u64>,
}

impl<'t> Tables<'t> {
    /// Opens the tables, creating those that do not exist.
    pub(crate) fn open(transaction: &'t WriteTransaction) -> Result<Self, redb::Error> {
        Ok(Self {
            messages: transaction.open_table(MESSAGES)?,
            placements: transaction.open_table(PLACEMENTS)?,
            metadata: transaction.open_table(METADATA)?,
            counters: transaction.open_table(COUNTERS)?,
        })
    }

    pub(crate) fn counter(&self, key: &str) -> Result<u64, redb::Error> {
        Ok(self.counters.get(key)?.map_or(0, |value| value.value()))
    }

    /// Whether checking the whole file after a crash would take too long.
    pub(crate) fn needs_quick_repair(&self) -> Result<bool, redb::Error> {
        Ok(self.messages.len()? + self.metadata.len()? > FULL_CHECK_MAX_ROWS)
    }

    /// Stores the salt of the log records that follow these tables; `None` if none do.
    pub(crate) fn set_salt(&mut self, salt: Option<u64>) -> Result<(), redb::Error> {
        self.counters
            .insert(FORMAT_KEY, salt.map_or(FORMAT_CLOSED, |_| FORMAT_WITH_LOG))?;
        self.counters.insert(SALT_KEY, salt.unwrap_or_default())?;
        Ok(())
    }

    pub(crate) fn apply(&mut self, changes: &Changes) -> Result<(), redb::Error> {
        for (key, row) in &changes.metadata {
            match row {
                Some((version, value)) => self.metadata.insert(key.as_str(), (*version, value.as_str()))?,
                None => self.metadata.remove(key.as_str())?,
            };
        }
        for (id, (queue, body)) in &changes.messages {
            self.messages.insert(id, (*queue, body.as_str()))?;
        }
        for (id, placement) in &changes.placements {
            if let Some(placement) = placement {
                self.placements.insert(id, placement)?;
            } else {
                self.messages.remove(id)?;
                self.placements.remove(id)?;
            }
        }
        self.counters.insert(REVISION_KEY, changes.revision)?;
        Ok(())
    }

    /// Calls `visit` for every message with the length of its body, in order.
    pub(crate) fn for_each_message(
        &self,
        mut visit: impl FnMut(MessageId, Placement, usize),
    ) -> Result<(), redb::Error> {
        for row in self.messages.iter()? {
            let (id, message) = row?;
            let (sent_to, body) = message.value();
            let (queue, received) = self
                .placements
                .get(id.value())?
                .map_or((sent_to, 0), |row| row.value());
            let placement = Placement {
                queue: QueueId(queue),
                received,
            };
            visit(MessageId(id.value()), placement, body.len());
        }
        Ok(())
    }
}

/// A row of [`METADATA`].
pub(crate) fn versioned((version, value): (u64, impl Into<String>)) -> Versioned {
    Versioned {
        value: value.into(),
        version,
    }
}

/// The tables as one transaction left them.
#[derive(Debug)]
pub(crate) struct Snapshot {
    messages: ReadOnlyTable<u64, (u32, &'static str)>,
    metadata: ReadOnlyTable<&'static str, (u64, &'static str)>,
    pub(crate) revision: u64,
}

impl Snapshot {
    pub(crate) fn of(database: &Database) -> Result<Self, redb::Error> {
        let transaction = database.begin_read()?;
        let counters = transaction.open_table(COUNTERS)?;
        Ok(Self {
            messages: transaction.open_table(MESSAGES)?,
            metadata: transaction.open_table(METADATA)?,
            revision: counters.get(REVISION_KEY)?.map_or(0, |value| value.value()),
        })
    }

    pub(crate) fn body(&self, id: MessageId) -> Result<Option<String>, redb::Error> {
        Ok(self.messages.get(id.0)?.map(|row| row.value().1.to_owned()))
    }

    pub(crate) fn get(&self, key: &str) -> Result<Option<Versioned>, redb::Error> {
        Ok(self.metadata.get(key)?.map(|row| versioned(row.value())))
    }

    /// The first `limit` keys with a prefix.
    pub(crate) fn list(&self, prefix: &str, limit: usize) -> Result<Vec<(String, Versioned)>, redb::Error> {
        let mut listed = Vec::new();
        for row in self.metadata.range(prefix..)?.take(limit) {
            let (key, value) = row?;
            if !key.value().starts_with(prefix) {
                break;
            }
            listed.push((key.value().to_owned(), versioned(value.value())));
        }
        Ok(listed)
    }
}
