//! Frees space in etcd: deletes the keys of ended platforms, and lets a server that reached its quota accept writes again.

use std::time::Duration;

use tonic::{Response, Status};

use crate::api::alarm_request::AlarmAction;
use crate::api::maintenance_client::MaintenanceClient;
use crate::api::{
    AlarmRequest, AlarmResponse, AlarmType, CompactionRequest, DefragmentRequest, DeleteRangeRequest,
    RangeRequest,
};
use crate::etcd::endpoint;
use crate::range::prefix_end;
use crate::{Error, Etcd};

/// Timeout of a call that goes through all of etcd's data.
const MAINTENANCE_TIMEOUT: Duration = Duration::from_mins(1);
/// Keys that are deleted at a time. etcd 3.4 keeps the writes since its last commit in a buffer that never shrinks, and copies all of it
/// for each read and transaction (`bucketBuffer.Copy` in its backend). One large deletion would slow down every later platform.
const PAGE_SIZE: i64 = 700;
/// Longer than the 100 ms between two commits of etcd's backend.
const COMMIT_PAUSE: Duration = Duration::from_millis(120);
/// After this many pages the rest is deleted at once, because the gateway has to answer its liveness probe within 25 s.
const MAX_PAGES: usize = 100;

impl Etcd {
    /// Deletes every key that begins with `root`, except those of this platform. If etcd refuses writes because it is full,
    /// its space is freed and the alarm ended (etcd documentation, "Maintenance", "Space quota").
    ///
    /// # Errors
    /// If a call to etcd fails.
    pub async fn reclaim(&self, root: &str) -> Result<(), Error> {
        let own_prefix = self.0.config.prefix.as_bytes();
        let root = root.as_bytes();
        let own_end = prefix_end(own_prefix);
        let mut deleted = 0;
        // The keys under `root` that sort before those of this platform, then the keys that sort after them.
        for (key, range_end) in [
            (root, own_prefix),
            (own_end.as_slice(), prefix_end(root).as_slice()),
        ] {
            deleted += self.delete_in_pages(key, range_end).await?;
        }
        if deleted > 0 {
            tracing::info!(keys = deleted, "what earlier platforms left in etcd was removed");
        }
        let full_members = self.full_members().await?;
        if !full_members.is_empty() {
            self.reclaim_space(full_members).await?;
        }
        Ok(())
    }

    /// Deletes a range; returns the number of its keys.
    async fn delete_in_pages(&self, from: &[u8], end: &[u8]) -> Result<i64, Error> {
        let delete_up_to = async |range_end: Vec<u8>| {
            let request = DeleteRangeRequest {
                key: from.to_vec(),
                range_end,
            };
            Ok(maintenance_call("delete", self.kv().delete_range(request))
                .await?
                .deleted)
        };
        let mut deleted = 0;
        for _ in 0..MAX_PAGES {
            let request = RangeRequest {
                key: from.to_vec(),
                range_end: end.to_vec(),
                limit: PAGE_SIZE,
                keys_only: true,
                ..RangeRequest::default()
            };
            let mut page = maintenance_call("range", self.kv().range(request)).await?;
            if !page.more {
                break;
            }
            let Some(last) = page.kvs.pop() else {
                break;
            };
            // The end of a range is exclusive, so the last key starts the next page.
            deleted += delete_up_to(last.key).await?;
            tokio::time::sleep(COMMIT_PAUSE).await;
        }
        delete_up_to(end.to_vec()).await.map(|rest| deleted + rest)
    }

    /// The members that have raised the alarm.
    async fn full_members(&self) -> Result<Vec<u64>, Error> {
        let reported = self.alarm(AlarmAction::Get, AlarmType::None, 0).await?;
        let full_members = reported
            .alarms
            .iter()
            .filter(|alarm| alarm.alarm() == AlarmType::Nospace);
        Ok(full_members.map(|alarm| alarm.member_id).collect())
    }

    /// Compacts the history, defragments every member, and disarms the alarm.
    async fn reclaim_space(&self, full_members: Vec<u64>) -> Result<(), Error> {
        let current_revision = self.snapshot("", 1).await?.revision;
        let compaction = CompactionRequest {
            revision: current_revision,
            physical: true,
        };
        match maintenance_call("compact", self.kv().compact(compaction)).await {
            // etcd refuses the call if another client has already compacted this far.
            Ok(_) | Err(Error::Call { .. }) => {}
            Err(error) => return Err(error),
        }
        for address in &self.0.config.endpoints {
            let member = endpoint(address, self.0.config.timeout)?.connect_lazy();
            let mut member = MaintenanceClient::new(member);
            maintenance_call("defragment", member.defragment(DefragmentRequest {})).await?;
        }
        for member in full_members {
            self.alarm(AlarmAction::Deactivate, AlarmType::Nospace, member)
                .await?;
        }
        tracing::warn!("etcd had reached its quota and has free space again");
        Ok(())
    }

    /// Member 0 means all members when alarms are listed, and none when an alarm is deactivated.
    async fn alarm(
        &self,
        action: AlarmAction,
        alarm: AlarmType,
        member: u64,
    ) -> Result<AlarmResponse, Error> {
        let mut client = MaintenanceClient::new(self.0.channel.clone());
        let request = AlarmRequest {
            action: action.into(),
            member_id: member,
            alarm: alarm.into(),
        };
        self.call_with_timeout("alarm", client.alarm(request)).await
    }
}

async fn maintenance_call<T>(
    name: &'static str,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Error> {
    match tokio::time::timeout(MAINTENANCE_TIMEOUT, call).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(Error::call(name, &status)),
        Err(_) => Err(Error::Timeout { call: name }),
    }
}
