//! The data of the status page: updated by the watch on sets and by reading queue depths when somebody asks.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tally_http::{LayerStatus, PlatformStatus, StatusSource};
use tally_model::{
    ByLayer, Change, Depth, Layer, Observation, PlatformConfig, QueueName, SetId, SetRecord, SetState, Step,
};
use tally_ports::{MetadataStore, Queue, Watch};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::history::History;
use crate::{RoleContext, World};
use tally_supervisor::own_resident_bytes;

/// Cached queue depths older than this are read again when the status is requested.
const MAX_DEPTH_AGE: Duration = Duration::from_millis(50);
/// If the queues take longer, a reader gets the previous depths.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(200);
/// Pause before a lost watch is opened again.
const WATCH_RETRY_DELAY: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
struct Snapshot {
    sets: BTreeMap<SetId, SetRecord>,
    depths: ByLayer<Depth>,
    /// The number of visible messages in the dead-letter queue.
    dead_letters: u64,
    polled_at: Option<Instant>,
    faults_raised: u64,
}

impl Snapshot {
    /// The layers in use: those that start with the platform, and others while they have sets.
    fn layers(&self, platform: &PlatformConfig) -> Vec<Layer> {
        let mut layers = platform.layers();
        layers.retain(|layer| {
            !platform.on_demand_layers().contains(layer) || self.sets.keys().any(|set| set.layer == *layer)
        });
        layers
    }
}

/// The newest view of the platform.
#[derive(Debug)]
pub struct Status {
    platform: PlatformConfig,
    history: History,
    cluster: [u8; 16],
    snapshot: Mutex<Snapshot>,
    poll_requested: Notify,
    poll_finished: Notify,
}

impl Status {
    /// The status of this platform; new records are appended to `history`.
    pub fn new(platform: PlatformConfig, cluster: [u8; 16], history: History) -> Self {
        Self {
            platform,
            history,
            cluster,
            snapshot: Mutex::default(),
            poll_requested: Notify::new(),
            poll_finished: Notify::new(),
        }
    }

    /// Appends a set record to the history before it is stored.
    pub fn append_record(&self, record: &str) {
        self.history.append_record(record);
    }

    fn with_snapshot<T>(&self, act: impl FnOnce(&mut Snapshot) -> T) -> T {
        act(&mut self.snapshot.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Counts faults.
    pub fn observe(&self, observation: &Observation) {
        if observation.step == Step::FaultRaised {
            self.with_snapshot(|snapshot| snapshot.faults_raised += 1);
        }
    }

    /// Keeps the sets up to date until the watch fails.
    async fn follow(&self, mut watch: impl Watch) {
        let mut is_first_batch = true;
        while let Ok(changes) = watch.next().await {
            self.apply_changes(changes, is_first_batch);
            is_first_batch = false;
        }
    }

    fn apply_changes(&self, changes: Vec<Change>, is_first_batch: bool) {
        self.with_snapshot(|snapshot| {
            // A new watch lists the existing sets, and does not report earlier deletions.
            if is_first_batch {
                snapshot.sets.clear();
            }
            for change in changes {
                let Some(id) = change.key.strip_prefix("sets/").and_then(|id| id.parse().ok()) else {
                    continue;
                };
                let record = change
                    .value
                    .and_then(|value| serde_json::from_str::<SetRecord>(&value.value).ok());
                match record {
                    Some(record) => {
                        snapshot.sets.insert(id, record);
                    }
                    None => {
                        snapshot.sets.remove(&id);
                    }
                }
            }
        });
    }
}

impl StatusSource for Status {
    fn refresh(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async {
            // Created before the request, so that a poll that ends at once is not missed.
            let poll_finished = self.poll_finished.notified();
            let polled_at = self.with_snapshot(|snapshot| snapshot.polled_at);
            let is_stale = polled_at.is_none_or(|at| at.elapsed() >= MAX_DEPTH_AGE);
            if is_stale {
                self.poll_requested.notify_one();
                let _timed_out = tokio::time::timeout(REFRESH_TIMEOUT, poll_finished).await;
            }
        })
    }

    fn status(&self) -> PlatformStatus {
        self.with_snapshot(|snapshot| {
            let count_sets = |layer: Layer, wanted: &dyn Fn(SetState) -> bool| {
                let sets = snapshot.sets.range(SetId::all_of(layer));
                sets.filter(|(_, set)| wanted(set.state)).count() as u32
            };
            let status_of = |layer: Layer| LayerStatus {
                operation: layer,
                visible: snapshot.depths[layer].visible,
                in_flight: snapshot.depths[layer].in_flight,
                ready: count_sets(layer, &|state| state == SetState::Ready),
                starting: count_sets(layer, &|state| {
                    matches!(state, SetState::Starting | SetState::Fenced)
                }),
            };

            PlatformStatus {
                layers: snapshot
                    .layers(&self.platform)
                    .into_iter()
                    .map(status_of)
                    .collect(),
                sets: snapshot.sets.len() as u32,
                faults: snapshot.faults_raised,
                dead: snapshot.dead_letters,
                rss_bytes: Some(own_resident_bytes()),
                config: Some(self.platform.clone()),
                cluster: self.cluster,
            }
        })
    }

    fn sets(&self) -> Vec<SetRecord> {
        // Current records come last, because the last record of a set counts.
        let mut records = self.history.records();
        self.with_snapshot(|snapshot| records.extend(snapshot.sets.values().cloned()));
        records
    }
}

/// Starts to keep the view up to date.
pub fn start<W: World>(context: &RoleContext<W>, status: &Arc<Status>) {
    let watch_context = context.clone();
    let watch_status = Arc::clone(status);
    context.tasks.spawn(async move {
        let shutdown = watch_context.shutdown.clone();
        tokio::select! { () = watch_sets(&watch_context, &watch_status) => {}, () = shutdown.cancelled() => {} }
    });

    let poll_context = context.clone();
    let poll_status = Arc::clone(status);
    context.tasks.spawn(async move {
        let shutdown = poll_context.shutdown.clone();
        tokio::select! { () = poll_depths(&poll_context, &poll_status) => {}, () = shutdown.cancelled() => {} }
    });
}

async fn watch_sets<W: World>(context: &RoleContext<W>, status: &Status) {
    loop {
        if let Ok(watch) = context.ports.metadata.watch("sets/").await {
            status.follow(watch).await;
        }
        tokio::time::sleep(WATCH_RETRY_DELAY).await;
    }
}

/// Reads the queue depths on request. They are approximate, and no event announces a change.
async fn poll_depths<W: World>(context: &RoleContext<W>, status: &Status) {
    loop {
        status.poll_requested.notified().await;

        let mut depths = ByLayer::default();
        for layer in status.with_snapshot(|snapshot| snapshot.layers(&status.platform)) {
            if let Ok(depth) = context.layer_depth(layer).await {
                depths[layer] = depth;
            }
        }
        let dead_letters = context
            .ports
            .queue
            .depth(QueueName::Dead)
            .await
            .map_or(0, |depth| depth.visible);

        status.with_snapshot(|snapshot| {
            snapshot.depths = depths;
            snapshot.dead_letters = dead_letters;
            snapshot.polled_at = Some(Instant::now());
        });
        status.poll_finished.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use tally_model::{Epoch, Versioned};

    use super::*;

    fn stored_set(number: u32) -> Change {
        let record = SetRecord {
            id: SetId {
                layer: Layer::Add,
                number,
            },
            epoch: Epoch(1),
            founded: None,
            state: SetState::Ready,
            leader: 0,
            worker: None,
            replicas: Vec::new(),
            created: tally_model::Instant::ZERO,
            ready: None,
        };
        Change {
            key: format!("sets/{}", record.id),
            value: Some(Versioned {
                value: serde_json::to_string(&record).unwrap(),
                version: 1,
            }),
        }
    }

    #[test]
    fn a_set_deleted_between_two_watches_is_forgotten() {
        let status = Status::new(PlatformConfig::default(), [0; 16], History::in_memory());
        let numbers = || status.sets().iter().map(|set| set.id.number).collect::<Vec<_>>();
        status.apply_changes(vec![stored_set(1)], true);
        status.apply_changes(vec![stored_set(2)], false);
        assert_eq!(numbers(), [1, 2]);
        status.apply_changes(vec![stored_set(2)], true);
        assert_eq!(numbers(), [2]);
    }
}
