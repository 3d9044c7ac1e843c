//! Keeps large values, such as modules and HTTP bodies, from exhausting etcd's memory and quota.
//!
//! etcd bounds neither of these by bytes (its documentation, "Maintenance"):
//!
//! - It holds its Raft log in memory: the last `--snapshot-count` entries and 5,000 more. So a large write is followed by
//!   empty entries, which keep the average small.
//! - It keeps overwritten and deleted values until a periodic compaction. So large writes also cause compactions.

use std::sync::PoisonError;

use tally_model::Put;
use tokio::task::JoinSet;

use crate::api::{CompactionRequest, DeleteRangeRequest};
use crate::etcd::LargeWrites;
use crate::{Error, Etcd};

/// The limit on the average entry size. With the `--snapshot-count` of deploy/base/store/etcd.yaml the log has 110 MiB.
const BYTES_PER_ENTRY: usize = 16 << 10;
/// The history holds between one and two times this many bytes of large writes.
const BYTES_PER_COMPACTION: usize = 64 << 20;
/// A key that is never written. Deleting it adds an entry to the log, but no revision.
const ABSENT_KEY: &str = "absent";

impl Etcd {
    /// After a put of a large value, pads the Raft log and compacts the history if that is due. The put has already
    /// completed, so a failure here is only logged.
    pub(crate) async fn compensate_for_size(&self, bytes: usize, put: &Put) {
        if bytes < BYTES_PER_ENTRY {
            return;
        }

        let mut calls = JoinSet::new();
        for _ in 0..bytes / BYTES_PER_ENTRY {
            calls.spawn(self.clone().add_empty_entry());
        }
        if let Put::Written(revision) = put
            && let Some(oldest_kept_revision) = self.count_towards_compaction(bytes, *revision)
        {
            calls.spawn(self.clone().compact_before(oldest_kept_revision));
        }

        if let Some(error) = calls.join_all().await.into_iter().find_map(Result::err) {
            tracing::debug!(%error, "etcd may keep a large write for longer");
        }
    }

    /// Counts a write. If a compaction is due, returns the revision up to which to compact: the one at which the previous
    /// compaction fell due, because readers may still use newer revisions.
    fn count_towards_compaction(&self, bytes: usize, revision: u64) -> Option<u64> {
        let mut writes = self.0.large_writes.lock().unwrap_or_else(PoisonError::into_inner);
        writes.bytes += bytes;
        if writes.bytes < BYTES_PER_COMPACTION {
            return None;
        }
        let next = LargeWrites {
            bytes: 0,
            since: Some(revision),
        };
        std::mem::replace(&mut *writes, next).since
    }

    async fn add_empty_entry(self) -> Result<(), Error> {
        let request = DeleteRangeRequest {
            key: self.key(ABSENT_KEY).into_bytes(),
            range_end: Vec::new(),
        };
        let mut kv = self.kv();
        self.call_with_timeout("delete", kv.delete_range(request)).await?;
        Ok(())
    }

    async fn compact_before(self, revision: u64) -> Result<(), Error> {
        let request = CompactionRequest {
            revision: revision as i64,
            physical: false,
        };
        let mut kv = self.kv();
        self.call_with_timeout("compact", kv.compact(request)).await?;
        Ok(())
    }
}
