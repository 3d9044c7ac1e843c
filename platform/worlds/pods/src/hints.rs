//! Hints of the scheduler to other roles, through the metadata store. Only the newest value of each key counts.
//!
//! | key | written by | read by | value |
//! |---|---|---|---|
//! | `layers/scheduler` | scheduler | autoscaler, gateway, metrics adapter | the depth of each layer, and its arrivals since the scheduler started |
//! | `lost/<node>` | scheduler | admin, which deletes it | a stream to the node broke |
//!
//! The layers are written until the store has their newest state. A broken stream that goes unreported is found by probes.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_model::{ByLayer, Change, Depth, Layer, NodeId, Precondition};
use tally_ports::{MetadataStore, Watch};
use tally_process::scheduler::Hints;
use tally_process::{LayerDepths, RoleContext, World};
use tally_roles::{admin, autoscaler};
use tally_runtime::Inbox;
use tokio::sync::{mpsc, watch};

const LAYERS_PREFIX: &str = "layers/";
const LAYERS_KEY: &str = "layers/scheduler";
const LOST_PREFIX: &str = "lost/";
/// Pause after the store failed.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Minimum interval between two writes of the layers. Each is a durable write, and costs the store as much as
/// accepting a request.
const MIN_PUBLISH_INTERVAL: Duration = Duration::from_millis(100);
/// Most broken streams that wait to be reported; further ones are found by probes.
const MAX_UNREPORTED_STREAMS: usize = 1_024;

/// The value of [`LAYERS_KEY`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Layers {
    /// A random id of the scheduler process. A new id means that the counters have restarted from zero.
    life: u64,
    layers: ByLayer<LayerCounters>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct LayerCounters {
    /// The tasks that have arrived so far.
    arrivals: u64,
    visible: u64,
    in_flight: u64,
}

/// The scheduler's side: writes the hints.
pub(crate) fn start_publisher<W: World>(context: &RoleContext<W>) -> Hints {
    let (arrivals_sender, changes) = watch::channel(Layers {
        life: rand::random(),
        ..Layers::default()
    });
    let depths_sender = arrivals_sender.clone();
    let (lost, lost_nodes) = mpsc::channel(MAX_UNREPORTED_STREAMS);
    context.tasks.spawn(publish_layers(context.clone(), changes));
    context.tasks.spawn(publish_lost(context.clone(), lost_nodes));
    Hints {
        on_enqueued: Box::new(move |layer: Layer, count| {
            arrivals_sender.send_modify(|state| state.layers[layer].arrivals += count);
        }),
        on_depth: Box::new(move |layer: Layer, depth: Depth| {
            depths_sender.send_modify(|state| {
                let counters = &mut state.layers[layer];
                counters.visible = depth.visible;
                counters.in_flight = depth.in_flight;
            });
        }),
        on_peer_lost: Box::new(move |node| {
            let _ = lost.try_send(node);
        }),
    }
}

/// One write at a time: changes meanwhile go into the next. The first replaces the depths of an earlier scheduler.
async fn publish_layers<W: World>(context: RoleContext<W>, mut changes: watch::Receiver<Layers>) {
    let publishing = async {
        loop {
            let layers = changes.borrow_and_update().clone();
            if !put(&context, LAYERS_KEY, &layers).await {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            tokio::time::sleep(MIN_PUBLISH_INTERVAL).await;
            if changes.changed().await.is_err() {
                return;
            }
        }
    };
    context.shutdown.run_until_cancelled(publishing).await;
}

async fn publish_lost<W: World>(context: RoleContext<W>, mut lost_nodes: mpsc::Receiver<NodeId>) {
    while let Some(Some(node)) = context.shutdown.run_until_cancelled(lost_nodes.recv()).await {
        let _published = put(&context, &format!("{LOST_PREFIX}{node}"), &()).await;
    }
}

/// Writes a hint; returns whether it was stored.
async fn put<W: World>(context: &RoleContext<W>, key: &str, value: &impl Serialize) -> bool {
    let Ok(value) = serde_json::to_string(value) else {
        return false;
    };
    match context.ports.metadata.put(key, value, Precondition::Any).await {
        Ok(_) => true,
        Err(error) => {
            tracing::warn!(%error, key, "a hint was not delivered");
            false
        }
    }
}

/// Keeps the depths of this process up to date.
pub(crate) fn follow_depths<W: World>(context: &RoleContext<W>) {
    follow_layers(context, drop);
}

/// As [`follow_depths`], and passes on the arrivals.
pub(crate) fn forward_arrivals<W: World>(context: &RoleContext<W>, inbox: Inbox<autoscaler::Event>) {
    follow_layers(context, move |event| {
        // A full inbox means that the autoscaler has enough events already.
        let _ = inbox.try_send(event);
    });
}

fn follow_layers<W: World>(
    context: &RoleContext<W>,
    mut on_arrivals: impl FnMut(autoscaler::Event) + Send + 'static,
) {
    let mut reader = LayersReader {
        depths: Arc::clone(&context.depths),
        last: None,
    };
    let on_changes = move |is_first_batch, changes: Vec<Change>| {
        for change in changes {
            reader
                .apply(is_first_batch, &change)
                .into_iter()
                .for_each(&mut on_arrivals);
        }
        // No key is to be deleted.
        Vec::new()
    };
    context
        .tasks
        .spawn(follow(context.clone(), LAYERS_PREFIX, on_changes));
}

#[derive(Debug, Default)]
struct LayersReader {
    depths: Arc<LayerDepths>,
    last: Option<Layers>,
}

impl LayersReader {
    /// Takes over the depths, and returns the arrivals since the last value.
    fn apply(&mut self, is_first_batch: bool, change: &Change) -> Vec<autoscaler::Event> {
        let stored = change.value.as_ref();
        let Some(current) = stored.and_then(|stored| serde_json::from_str::<Layers>(&stored.value).ok())
        else {
            return Vec::new();
        };
        let before = match self.last.replace(current.clone()) {
            // The same scheduler process as last time.
            Some(before) if before.life == current.life => before,
            // This reader has just started. Earlier tasks are part of the depth, and do not count as arrivals.
            None if is_first_batch => current.clone(),
            _ => {
                // A new scheduler has no counters yet for some layers of its predecessor.
                self.depths.clear();
                Layers::default()
            }
        };

        let mut events = Vec::new();
        for (layer, counters) in current.layers.iter() {
            let LayerCounters {
                arrivals,
                visible,
                in_flight,
            } = *counters;
            self.depths.set(layer, Depth { visible, in_flight });
            let count = arrivals.saturating_sub(before.layers[layer].arrivals);
            if count > 0 {
                events.push(autoscaler::Event::Enqueued { layer, count });
            }
        }
        events
    }
}

/// The admin's side: reads the hints about broken streams.
pub(crate) fn forward_lost_peers<W: World>(context: &RoleContext<W>, inbox: Inbox<admin::Event>) {
    let on_changes = move |_, changes: Vec<Change>| {
        let reported = changes.into_iter().filter(|change| change.value.is_some());
        let keys: Vec<String> = reported.map(|change| change.key).collect();
        for node in keys
            .iter()
            .filter_map(|key| key.strip_prefix(LOST_PREFIX)?.parse().ok())
        {
            let _ = inbox.try_send(admin::Event::PeerLost { node });
        }
        keys
    };
    context
        .tasks
        .spawn(follow(context.clone(), LOST_PREFIX, on_changes));
}

/// Calls `on_changes` for every change of keys with the prefix; deletes the keys it returns. Its flag is true
/// only in the first call.
async fn follow<W: World>(
    context: RoleContext<W>,
    prefix: &'static str,
    mut on_changes: impl FnMut(bool, Vec<Change>) -> Vec<String> + Send,
) {
    let shutdown = context.shutdown.clone();
    let work = async {
        let mut is_first_batch = true;
        loop {
            if let Ok(mut watch) = context.ports.metadata.watch(prefix).await {
                while let Ok(changes) = watch.next().await {
                    let keys_to_delete = on_changes(is_first_batch, changes);
                    is_first_batch = false;
                    for key in keys_to_delete {
                        let _deleted = context.ports.metadata.delete(&key, Precondition::Any).await;
                    }
                }
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    };
    tokio::select! { () = work => {}, () = shutdown.cancelled() => {} }
}

#[cfg(test)]
mod tests {
    use tally_model::Versioned;

    use super::*;

    fn change(life: u64, arrivals: u64) -> Change {
        let mut layers = Layers {
            life,
            ..Layers::default()
        };
        layers.layers[Layer::Mul] = LayerCounters {
            arrivals,
            visible: arrivals / 2,
            in_flight: 1,
        };
        Change {
            key: LAYERS_KEY.into(),
            value: Some(Versioned {
                value: serde_json::to_string(&layers).unwrap(),
                version: 1,
            }),
        }
    }

    /// Skipped values are harmless, a restarted scheduler counts from 0, and values from before the watch are not new arrivals.
    #[test]
    fn arrivals_are_the_differences() {
        let mut reader = LayersReader::default();
        let arrived = |count| {
            [autoscaler::Event::Enqueued {
                layer: Layer::Mul,
                count,
            }]
        };
        assert_eq!(reader.apply(true, &change(1, 100)), []);
        assert_eq!(reader.apply(false, &change(1, 107)), arrived(7));
        assert_eq!(reader.apply(false, &change(1, 107)), []);
        assert_eq!(reader.apply(false, &change(2, 3)), arrived(3));
        assert_eq!(LayersReader::default().apply(false, &change(5, 2)), arrived(2));
    }

    #[test]
    fn depths_are_the_newest_values() {
        let mut reader = LayersReader::default();
        for (is_first_batch, arrivals) in [(true, 100), (false, 6)] {
            reader.apply(is_first_batch, &change(arrivals, arrivals));
            let depth = Depth {
                visible: arrivals / 2,
                in_flight: 1,
            };
            assert_eq!(reader.depths.get(Layer::Mul), depth);
            assert_eq!(reader.depths.get(Layer::Add), Depth::default());
        }
    }
}
