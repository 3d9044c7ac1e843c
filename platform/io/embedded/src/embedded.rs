//! The handle of the store.

use std::path::Path;
use std::sync::Arc;

use tally_model::Entry;
use tally_ports::{AtomicPutSend, Failure, JointPut};
use tally_substrate::Settings;

use crate::broker::Broker;
use crate::commit::Work;
use crate::feed::Feeds;
use crate::health::Health;
use crate::limits::{BODY_LIMIT, KEY_LIMIT, VALUE_LIMIT, check_size};
use crate::open::{database_path, open};
use crate::writer::{Parts, Writer};
use crate::{Disk, Error};

/// Durable queues and metadata in a file and its log. Clones share it; dropping the last one (and the last watch) writes what is
/// left and closes the file.
#[derive(Clone, Debug)]
pub struct Embedded(pub(crate) Arc<Inner>);

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) parts: Parts,
    pub(crate) writer: Writer,
}

impl Embedded {
    /// Opens a file, or `tally.redb` in a directory; creates it, and missing directories, if it does not exist. Blocks
    /// until the undeleted messages are read; after a crash a small file is checked completely first. Every undeleted
    /// message is visible again, with its number of receives.
    ///
    /// # Errors
    /// [`Error::InUse`], [`Error::Corrupt`] or [`Error::Io`].
    pub fn open(path: impl AsRef<Path>, settings: Settings) -> Result<Self, Error> {
        Self::open_on(&Disk::default(), path, settings)
    }

    /// Like [`Embedded::open`], on a disk with fault injection.
    ///
    /// # Errors
    /// See [`Embedded::open`].
    pub fn open_on(disk: &Disk, path: impl AsRef<Path>, settings: Settings) -> Result<Self, Error> {
        let file = database_path(path.as_ref());
        let (storage, log, queues) = open(&file, settings, disk)?;
        let parts = Parts {
            storage: Arc::new(storage),
            broker: Arc::new(Broker::new(queues)),
            feeds: Arc::new(Feeds::default()),
            health: Arc::new(Health::default()),
        };
        let writer = Writer::start(parts.clone(), log).map_err(|error| Error::Io {
            path: file,
            detail: error.to_string(),
        })?;
        let opened = Self(Arc::new(Inner { parts, writer }));
        opened.schedule_flush();
        Ok(opened)
    }

    /// Completes when a write has failed. Every later call fails, but all acknowledged writes are durable.
    /// The only remedy is to exit the process and reopen the file.
    pub async fn broken(&self) -> Error {
        self.0.parts.health.broken().await
    }

    /// Whether a write has failed; see [`Embedded::broken`].
    pub fn is_broken(&self) -> bool {
        self.check_health().is_err()
    }

    /// Commits a record without changes, and returns once it is durable: proof that the disk works.
    ///
    /// # Errors
    /// [`Error::Broken`].
    pub async fn probe_disk(&self) -> Result<(), Error> {
        let work = |done| Work::Probe { done };
        self.0.writer.submit(0, work, || ()).await
    }

    pub(crate) fn check_health(&self) -> Result<(), Error> {
        self.0.parts.health.check()
    }

    /// Writes deletes and receive counts with the next commit, or soon.
    pub(crate) fn schedule_flush(&self) {
        if self.0.parts.broker.has_changes() {
            self.0.writer.flush_soon();
        }
    }
}

impl AtomicPutSend for Embedded {
    fn put_and_send(&self, entry: Entry) -> JointPut<'_> {
        Box::pin(async move {
            let size_checks = [
                check_size("key", entry.key.len(), KEY_LIMIT),
                check_size("value", entry.value.len(), VALUE_LIMIT),
                check_size("body", entry.body.len(), BODY_LIMIT),
            ];
            let boxed = |error| Box::new(error) as Box<dyn Failure>;
            size_checks
                .into_iter()
                .collect::<Result<(), _>>()
                .map_err(boxed)?;
            let bytes = entry.key.len() + entry.value.len() + entry.body.len();
            let message = self.0.parts.broker.reserve_ids(vec![entry.body]).pop();
            let work = |done| Work::PutAndSend {
                key: entry.key,
                value: entry.value,
                queue: entry.queue.into(),
                message,
                done,
            };
            self.0.writer.submit(bytes, work, || ()).await.map_err(boxed)
        })
    }
}
