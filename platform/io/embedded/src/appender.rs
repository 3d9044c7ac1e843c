//! Makes commits durable in the log, and starts a checkpoint in the background when a segment is full.

use std::sync::Arc;
use std::thread::JoinHandle;

use crate::changes::Changes;
use crate::health::Health;
use crate::log::Log;
use crate::storage::Storage;

/// Owned by the writer's thread. At most one checkpoint runs; if the other segment fills up meanwhile, commits wait for it.
#[derive(Debug)]
pub(crate) struct Appender {
    log: Log,
    storage: Arc<Storage>,
    health: Arc<Health>,
    checkpoint_thread: Option<JoinHandle<Result<(), redb::Error>>>,
}

impl Appender {
    pub(crate) const fn new(log: Log, storage: Arc<Storage>, health: Arc<Health>) -> Self {
        Self {
            log,
            storage,
            health,
            checkpoint_thread: None,
        }
    }

    /// Makes changes durable, then visible.
    pub(crate) fn append(&mut self, changes: Changes) -> Result<(), redb::Error> {
        while !self.log.try_append(&changes)? {
            self.wait_for_checkpoint()?;
            if !self.log.try_switch_segment() {
                // The record is larger than a segment, so it goes straight to the tables, which have all earlier ones by now.
                return self.storage.checkpoint(&changes, Some(self.log.salt()));
            }
            self.start_checkpoint()?;
        }
        self.storage.publish(changes);
        Ok(())
    }

    /// Checkpoints everything, so that the tables are complete without the log.
    pub(crate) fn close(mut self) -> Result<(), redb::Error> {
        self.wait_for_checkpoint()?;
        self.storage.checkpoint(&self.storage.seal(), None)
    }

    fn start_checkpoint(&mut self) -> std::io::Result<()> {
        let storage = Arc::clone(&self.storage);
        let health = Arc::clone(&self.health);
        let sealed = storage.seal();
        let salt = self.log.salt();
        let thread = std::thread::Builder::new().name("tally-checkpoint".to_owned());
        self.checkpoint_thread = Some(thread.spawn(move || {
            storage.checkpoint(&sealed, Some(salt)).inspect_err(|error| {
                health.fail(error.to_string());
                tracing::error!(%error, "a checkpoint failed; the store is broken");
            })
        })?);
        Ok(())
    }

    fn wait_for_checkpoint(&mut self) -> Result<(), redb::Error> {
        let Some(thread) = self.checkpoint_thread.take() else {
            return Ok(());
        };
        thread
            .join()
            .map_err(|_| std::io::Error::other("a checkpoint stopped"))?
    }
}

impl Drop for Appender {
    /// Waits for a running checkpoint, which keeps the file locked.
    fn drop(&mut self) {
        drop(self.wait_for_checkpoint());
    }
}
