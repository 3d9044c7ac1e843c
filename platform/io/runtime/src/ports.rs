//! Executes state machines' commands on queues, store and cluster, and sends the results to their inboxes.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tally_model::{Change, Entry, Precondition, Put};
use tally_ports::{AtomicPutSend, Cluster, Failure, MetadataStore, Queue, Source, Watch};
use tally_roles::port::{PortCommand, PortError, PortEvent};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::Inbox;

/// Pause before a lost watch is opened again.
const WATCH_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The interfaces ("ports") through which state machines reach external services.
pub struct Ports<Q, M, C> {
    pub queue: Arc<Q>,
    pub metadata: Arc<M>,
    /// Queues and metadata together, if one service provides both.
    pub atomic_put_send: Option<Arc<dyn AtomicPutSend>>,
    /// Pods and services.
    pub cluster: Arc<C>,
}

impl<Q, M, C> std::fmt::Debug for Ports<Q, M, C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ports").finish_non_exhaustive()
    }
}

impl<Q, M, C> Clone for Ports<Q, M, C> {
    fn clone(&self) -> Self {
        Self {
            queue: Arc::clone(&self.queue),
            metadata: Arc::clone(&self.metadata),
            atomic_put_send: self.atomic_put_send.clone(),
            cluster: Arc::clone(&self.cluster),
        }
    }
}

/// Carries out the port commands of one machine.
#[derive(Debug)]
pub struct PortRunner<Q, M, C, E> {
    ports: Ports<Q, M, C>,
    inbox: Inbox<E>,
    wrap_event: fn(PortEvent) -> E,
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

impl<Q: Queue, M: MetadataStore, C: Cluster, E: Send + 'static> PortRunner<Q, M, C, E> {
    /// Results go into `inbox` as `wrap(event)`.
    pub fn new(
        ports: Ports<Q, M, C>,
        inbox: Inbox<E>,
        wrap_event: fn(PortEvent) -> E,
        tasks: TaskTracker,
        shutdown: CancellationToken,
    ) -> Self {
        Self {
            ports,
            inbox,
            wrap_event,
            tasks,
            shutdown,
        }
    }

    /// Runs `work` until it ends or shutdown begins, and sends its event, if any, to the inbox.
    fn spawn(&self, work: impl Future<Output = Option<PortEvent>> + Send + 'static) {
        self.spawn_boxed(Box::pin(work));
    }

    /// Takes a boxed future: a separate task type for each command made the build slow.
    fn spawn_boxed(&self, work: Pin<Box<dyn Future<Output = Option<PortEvent>> + Send>>) {
        let inbox = self.inbox.clone();
        let wrap_event = self.wrap_event;
        let shutdown = self.shutdown.clone();
        self.tasks.spawn(async move {
            let deliver = async {
                if let Some(event) = work.await {
                    // A closed inbox means that the machine is gone, so nobody needs the result.
                    let _ = inbox.send(wrap_event(event)).await;
                }
            };
            tokio::select! { () = deliver => {}, () = shutdown.cancelled() => {} }
        });
    }

    /// Starts one command; never blocks.
    pub fn run(&self, command: PortCommand) {
        match command {
            PortCommand::Send { .. }
            | PortCommand::Receive { .. }
            | PortCommand::Delete { .. }
            | PortCommand::Extend { .. }
            | PortCommand::Depth { .. } => self.run_queue(command),
            PortCommand::Get { .. }
            | PortCommand::List { .. }
            | PortCommand::Put { .. }
            | PortCommand::PutAndSend { .. }
            | PortCommand::DeleteKey { .. }
            | PortCommand::Watch { .. }
            | PortCommand::Follow { .. } => self.run_metadata(command),
            PortCommand::CreatePod(_)
            | PortCommand::DeletePod(_)
            | PortCommand::WatchPods
            | PortCommand::CreateService(_) => self.run_cluster(command),
        }
    }

    fn run_queue(&self, command: PortCommand) {
        let queues = Arc::clone(&self.ports.queue);
        match command {
            PortCommand::Send { token, queue, bodies } => self.spawn(async move {
                let result = queues.send(queue, bodies).await;
                Some(PortEvent::Sent(token, result.map_err(into_port_error)))
            }),
            PortCommand::Receive { queue, limit, wait } => self.spawn(async move {
                let result = queues.receive(queue, limit, wait).await;
                Some(PortEvent::Received(queue, result.map_err(into_port_error)))
            }),
            PortCommand::Delete { queue, receipts } => self.spawn(async move {
                let result = queues.delete(queue, receipts).await;
                Some(PortEvent::Deleted(queue, result.map_err(into_port_error)))
            }),
            PortCommand::Extend {
                queue,
                receipts,
                lease,
            } => self.spawn(async move {
                if let Err(error) = queues.extend(queue, receipts, lease).await {
                    tracing::warn!(%error, %queue, "leases were not extended");
                }
                None
            }),
            PortCommand::Depth { queue } => self.spawn(async move {
                let result = queues.depth(queue).await;
                Some(PortEvent::Depth(queue, result.map_err(into_port_error)))
            }),
            // `run` passes no other command here.
            _ => {}
        }
    }

    fn run_metadata(&self, command: PortCommand) {
        let store = Arc::clone(&self.ports.metadata);
        match command {
            PortCommand::Get { token, key } => {
                self.spawn(async move {
                    let result = store.get(&key).await;
                    Some(PortEvent::Got(token, result.map_err(into_port_error)))
                });
            }
            PortCommand::List { token, prefix, limit } => {
                self.spawn(async move {
                    let listed = store.list(&prefix, limit).await;
                    Some(PortEvent::Listed(token, listed.map_err(into_port_error)))
                });
            }
            PortCommand::Put {
                token,
                key,
                value,
                when,
            } => self.spawn(async move {
                let result = store.put(&key, value, when).await;
                Some(PortEvent::PutDone(token, result.map_err(into_port_error)))
            }),
            PortCommand::PutAndSend { token, entry } => {
                let ports = self.ports.clone();
                self.spawn(async move {
                    let put = put_and_send(&ports, entry).await;
                    Some(PortEvent::PutDone(token, put))
                });
            }
            PortCommand::DeleteKey { token, key, when } => self.spawn(async move {
                let result = store.delete(&key, when).await;
                Some(PortEvent::KeyDeleted(token, result.map_err(into_port_error)))
            }),
            PortCommand::Watch { prefix } => self.watch(prefix),
            PortCommand::Follow { prefix } => self.follow(prefix),
            // `run` passes no other command here.
            _ => {}
        }
    }

    /// Keeps a watch open forever; after reopening it, reports the keys that were deleted meanwhile.
    fn watch(&self, prefix: String) {
        let store = Arc::clone(&self.ports.metadata);
        let inbox = self.inbox.clone();
        let wrap_event = self.wrap_event;
        self.spawn(async move {
            let mut known_keys = BTreeSet::new();
            loop {
                if let Err(error) =
                    forward_changes(store.as_ref(), &prefix, &mut known_keys, &inbox, wrap_event).await
                {
                    tracing::warn!(%error, %prefix, "a watch was lost and is opened again");
                }
                if inbox.is_closed() {
                    return None;
                }
                tokio::time::sleep(WATCH_RETRY_DELAY).await;
            }
        });
    }

    /// Follows a prefix forever. Unlike [`Self::watch`] it remembers no keys.
    fn follow(&self, prefix: String) {
        let store = Arc::clone(&self.ports.metadata);
        let inbox = self.inbox.clone();
        let wrap_event = self.wrap_event;
        self.spawn(async move {
            while let Err(error) = forward_new_changes(store.as_ref(), &prefix, &inbox, wrap_event).await {
                tracing::warn!(%error, %prefix, "a watch was lost and is opened again");
                tokio::time::sleep(WATCH_RETRY_DELAY).await;
            }
            None
        });
    }

    fn run_cluster(&self, command: PortCommand) {
        let cluster = Arc::clone(&self.ports.cluster);
        match command {
            PortCommand::CreatePod(spec) => self.spawn(async move {
                let result = cluster.create_pod(&spec).await;
                Some(PortEvent::PodCreated(
                    spec.name(),
                    result.map_err(into_port_error),
                ))
            }),
            PortCommand::DeletePod(name) => self.spawn(async move {
                let result = cluster.delete_pod(&name).await.map_err(into_port_error);
                Some(PortEvent::PodDeleted(name, result))
            }),
            PortCommand::WatchPods => self.watch_pods(),
            PortCommand::CreateService(service) => self.spawn(async move {
                if let Err(error) = cluster.create_service(&service).await {
                    tracing::warn!(%error, service = service.name, "a service was not created");
                }
                None
            }),
            // `run` passes no other command here.
            _ => {}
        }
    }

    fn watch_pods(&self) {
        let cluster = Arc::clone(&self.ports.cluster);
        let inbox = self.inbox.clone();
        let wrap_event = self.wrap_event;
        self.spawn(async move {
            loop {
                match cluster.watch_pods().await {
                    Ok(mut source) => {
                        while let Some(events) = Source::next(source.as_mut()).await {
                            let pods = events.into_iter().map(|event| event.pod).collect();
                            if inbox.send(wrap_event(PortEvent::Pods(pods))).await.is_err() {
                                return None;
                            }
                        }
                    }
                    Err(error) => tracing::warn!(%error, "the pod watch was lost and is opened again"),
                }
                tokio::time::sleep(WATCH_RETRY_DELAY).await;
            }
        });
    }
}

/// One write if store and queue are one service. Otherwise the key is written first, because a message sent before it might
/// belong to a request that is then refused.
async fn put_and_send<Q: Queue, M: MetadataStore, C>(
    ports: &Ports<Q, M, C>,
    entry: Entry,
) -> Result<Put, PortError> {
    if let Some(joint) = &ports.atomic_put_send {
        let put = joint.put_and_send(entry).await;
        return put.map_err(|error| port_error(&*error));
    }
    let put = ports.metadata.put(&entry.key, entry.value, Precondition::Absent);
    let put = put.await.map_err(into_port_error)?;
    if matches!(put, Put::Written(_)) {
        let sent = ports.queue.send(entry.queue, vec![entry.body]).await;
        sent.map_err(into_port_error)?;
    }
    Ok(put)
}

/// Sends the changes under `prefix` to the inbox until the watch fails or the inbox closes. `known_keys` holds the keys that
/// exist, and outlives the watch, so that the next one can tell which were deleted in between.
async fn forward_changes<M: MetadataStore, E>(
    store: &M,
    prefix: &str,
    known_keys: &mut BTreeSet<String>,
    inbox: &Inbox<E>,
    wrap_event: fn(PortEvent) -> E,
) -> Result<(), M::Error> {
    let mut watch = store.watch(prefix).await?;
    let mut is_first_batch = true;
    loop {
        let mut changes = watch.next().await?;
        if is_first_batch {
            is_first_batch = false;
            add_missed_deletions(known_keys, &mut changes);
        }

        for change in &changes {
            if change.value.is_some() {
                known_keys.insert(change.key.clone());
            } else {
                known_keys.remove(&change.key);
            }
        }

        let event = PortEvent::Changed(prefix.to_owned(), changes);
        if inbox.send(wrap_event(event)).await.is_err() {
            return Ok(());
        }
    }
}

/// Sends what [`MetadataStore::follow`] reports to the inbox, until it fails or the inbox closes.
async fn forward_new_changes<M: MetadataStore, E>(
    store: &M,
    prefix: &str,
    inbox: &Inbox<E>,
    wrap_event: fn(PortEvent) -> E,
) -> Result<(), M::Error> {
    let mut watch = store.follow(prefix).await?;
    loop {
        let event = PortEvent::Changed(prefix.to_owned(), watch.next().await?);
        if inbox.send(wrap_event(event)).await.is_err() {
            return Ok(());
        }
    }
}

/// Adds a deletion for each known key that is absent from the first `changes` of a reopened watch.
fn add_missed_deletions(known_keys: &BTreeSet<String>, changes: &mut Vec<Change>) {
    let present: BTreeSet<&String> = changes.iter().map(|change| &change.key).collect();
    let missed: Vec<Change> = known_keys
        .iter()
        .filter(|key| !present.contains(key))
        .map(|key| Change {
            key: key.clone(),
            value: None,
        })
        .collect();
    changes.extend(missed);
}

fn into_port_error(error: impl Failure) -> PortError {
    port_error(&error)
}

fn port_error(error: &(impl Failure + ?Sized)) -> PortError {
    PortError {
        transient: error.is_transient(),
        message: error.to_string(),
    }
}
