//! Implements [`Cluster`] on one host: it starts each worker or replica as a pod.

use std::collections::BTreeMap;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use tally_model::{NodeId, Pod, PodEvent, PodPhase, PodSpec, Service};
use tally_ports::{BoxSource, Cluster, Failure, Source};
use tally_supervisor::child::AsyncChild;
use tally_supervisor::{Signal, signal};
use tokio::sync::{Notify, broadcast};

use crate::announce::Announcement;
use crate::config::NodeConfig;

/// Capacity of the broadcast channel; a watcher that lags further behind must relist.
const CHANGE_CAPACITY: usize = 4_096;
/// Maximum number of processes, to stop a runaway scaler.
const PODS_MAX: usize = 512;

/// Why a pod cannot be created.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{pods} pods exist, which is the limit for a local platform; lower `max` sets or `replicas`")]
    TooMany { pods: usize },
    #[error("pod `{name}` has no usable configuration: {reason}")]
    Config { name: String, reason: String },
    #[error("pod `{name}` was not started: {source}")]
    Spawn { name: String, source: std::io::Error },
}

impl Failure for Error {
    fn is_transient(&self) -> bool {
        match self {
            Self::TooMany { .. } | Self::Spawn { .. } => true,
            Self::Config { .. } => false,
        }
    }
}

#[derive(Debug)]
struct Entry {
    pod: Pod,
    /// How its process ended, such as `signal 9`; empty while it runs.
    exit_reason: String,
    /// Deleted: leaves the table when its process is gone.
    deleted: bool,
}

#[derive(Debug, Default)]
struct Table {
    pods: BTreeMap<String, Entry>,
    services: BTreeMap<String, Service>,
}

#[derive(Debug)]
struct Shared {
    table: Mutex<Table>,
    changes: broadcast::Sender<Pod>,
    /// Notified whenever a pod's process has exited.
    process_exited: Notify,
    log: PathBuf,
}

/// All pods of this host; clones share them, because a started process outlives the call that started it.
#[derive(Clone, Debug)]
pub(crate) struct Processes(Arc<Shared>);

impl Processes {
    /// All pods write to the one file `log`.
    pub(super) fn new(log: PathBuf) -> Self {
        let (changes, _) = broadcast::channel(CHANGE_CAPACITY);
        Self(Arc::new(Shared {
            table: Mutex::default(),
            changes,
            process_exited: Notify::new(),
            log,
        }))
    }

    fn with_table<T>(&self, act: impl FnOnce(&mut Table) -> T) -> T {
        act(&mut self.0.table.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Every pod, with how it ended.
    pub(super) fn pods_with_exit_reasons(&self) -> Vec<(Pod, String)> {
        self.with_table(|table| {
            table
                .pods
                .values()
                .map(|entry| (entry.pod.clone(), entry.exit_reason.clone()))
                .collect()
        })
    }

    /// Updates a pod and tells the watchers. A deleted pod leaves the table once its process is gone.
    fn update_pod(&self, name: &str, act: impl FnOnce(&mut Entry)) {
        let changed = self.with_table(|table| {
            let entry = table.pods.get_mut(name)?;
            act(entry);
            let pod = entry.pod.clone();
            if entry.deleted && pod.phase == PodPhase::Gone {
                table.pods.remove(name);
            }
            Some(pod)
        });
        if let Some(pod) = changed {
            let _ = self.0.changes.send(pod);
        }
    }

    /// Kills everything and waits until it is gone.
    pub(super) async fn stop_all(&self) {
        loop {
            // Created before the table is read, so that no exit is missed.
            let next_exit = self.0.process_exited.notified();
            let running: Vec<u32> = self.with_table(|table| {
                table
                    .pods
                    .values()
                    .filter(|entry| entry.pod.phase != PodPhase::Gone)
                    .filter_map(|entry| entry.pod.process)
                    .collect()
            });
            if running.is_empty() {
                return;
            }
            for process in running {
                signal(process, Signal::KILL);
            }
            next_exit.await;
        }
    }

    /// Adds a pod unless it exists; true if it is new.
    fn register(&self, spec: &PodSpec) -> Result<(Pod, bool), Error> {
        let name = spec.name();
        self.with_table(|table| {
            if let Some(entry) = table.pods.get(&name) {
                return Ok((entry.pod.clone(), false));
            }
            if table.pods.len() >= PODS_MAX {
                return Err(Error::TooMany {
                    pods: table.pods.len(),
                });
            }

            let pod = Pod {
                name: name.clone(),
                node: spec.node,
                incarnation: spec.incarnation,
                phase: PodPhase::Starting,
                address: None,
                process: None,
            };
            let entry = Entry {
                pod: pod.clone(),
                exit_reason: String::new(),
                deleted: false,
            };
            table.pods.insert(name, entry);
            Ok((pod, true))
        })
    }

    /// Follows a pod's process: it is running once it announces its address, and gone once it exits.
    async fn follow_process(self, name: String, mut process: AsyncChild) {
        let line = process.next_line().await.unwrap_or_default();
        if let Ok(announcement) = serde_json::from_str::<Announcement>(&line) {
            self.update_pod(&name, |entry| {
                entry.pod.phase = PodPhase::Running;
                entry.pod.address = Some(announcement.grpc.to_string());
            });
        }
        let ended = process.wait_for_exit().await;
        tracing::info!(pod = name, ended, "a pod is gone");
        self.update_pod(&name, |entry| {
            entry.pod.phase = PodPhase::Gone;
            entry.pod.address = None;
            entry.exit_reason = ended;
        });
        self.0.process_exited.notify_waiters();
    }

    async fn start(&self, spec: &PodSpec) -> Result<(), Error> {
        let name = spec.name();
        let pod = serde_json::from_str(&spec.config).map_err(|error| Error::Config {
            name: name.clone(),
            reason: error.to_string(),
        })?;
        let config = NodeConfig {
            node: spec.node,
            incarnation: spec.incarnation,
            pod,
            parent: std::process::id(),
        };

        let role = match spec.node {
            NodeId::Worker(_) => "worker",
            NodeId::Replica(..) => "replica",
            NodeId::Control => {
                return Err(Error::Config {
                    name,
                    reason: "the control plane is not a pod here".into(),
                });
            }
        };
        let process = super::spawn(role, &config, &self.0.log)
            .await
            .map_err(|source| Error::Spawn {
                name: name.clone(),
                source,
            })?;

        let id = process.id;
        self.update_pod(&name, |entry| entry.pod.process = Some(id));
        // The pod may have been deleted before its process id was known.
        if self.with_table(|table| table.pods.get(&name).is_some_and(|entry| entry.deleted)) {
            signal(id, Signal::KILL);
        }
        tokio::spawn(self.clone().follow_process(name, process));
        Ok(())
    }
}

impl Cluster for Processes {
    type Error = Error;

    async fn create_pod(&self, spec: &PodSpec) -> Result<Pod, Error> {
        let (pod, is_new) = self.register(spec)?;
        if is_new {
            let processes = self.clone();
            let spec = spec.clone();
            // In a task of its own: this call is dropped if the control plane is killed, and the pod would be starting forever.
            let start_task = tokio::spawn(async move {
                let started = processes.start(&spec).await;
                if started.is_err() {
                    // Unregister the pod, so that a retry starts it again.
                    processes.with_table(|table| table.pods.remove(&spec.name()));
                }
                started
            });
            start_task.await.map_err(|error| Error::Spawn {
                name: pod.name.clone(),
                source: error.into(),
            })??;
        }
        // Read the pod again, because starting it has added its process id.
        Ok(self.get_pod(&pod.name).await?.unwrap_or(pod))
    }

    async fn get_pod(&self, name: &str) -> Result<Option<Pod>, Error> {
        Ok(self.with_table(|table| table.pods.get(name).map(|entry| entry.pod.clone())))
    }

    async fn list_pods(&self) -> Result<Vec<Pod>, Error> {
        Ok(self.with_table(|table| table.pods.values().map(|entry| entry.pod.clone()).collect()))
    }

    async fn delete_pod(&self, name: &str) -> Result<(), Error> {
        self.update_pod(name, |entry| entry.deleted = true);
        let process = self.with_table(|table| table.pods.get(name).and_then(|entry| entry.pod.process));
        if let Some(process) = process {
            signal(process, Signal::KILL);
        }
        Ok(())
    }

    async fn create_service(&self, service: &Service) -> Result<(), Error> {
        self.with_table(|table| {
            table
                .services
                .entry(service.name.clone())
                .or_insert_with(|| service.clone());
        });
        Ok(())
    }

    async fn get_service(&self, name: &str) -> Result<Option<Service>, Error> {
        Ok(self
            .list_services()
            .await?
            .into_iter()
            .find(|service| service.name == name))
    }

    async fn list_services(&self) -> Result<Vec<Service>, Error> {
        Ok(self.with_table(|table| {
            let worker_address = |operation, entry: &Entry| match entry.pod.node {
                NodeId::Worker(set) if set.layer == operation => entry.pod.address.clone(),
                NodeId::Worker(_) | NodeId::Replica(..) | NodeId::Control => None,
            };
            let with_endpoints = |service: &Service| Service {
                endpoints: table
                    .pods
                    .values()
                    .filter_map(|entry| worker_address(service.operation, entry))
                    .collect(),
                ..service.clone()
            };
            table.services.values().map(with_endpoints).collect()
        }))
    }

    async fn delete_service(&self, name: &str) -> Result<(), Error> {
        self.with_table(|table| table.services.remove(name));
        Ok(())
    }

    async fn watch_pods(&self) -> Result<BoxSource<PodEvent>, Error> {
        let changes = self.0.changes.subscribe();
        let pods = self.list_pods().await?;
        Ok(Box::new(PodChanges {
            initial_pods: Some(pods),
            changes,
        }))
    }
}

/// A watch that yields the list of all pods first, and then their changes.
struct PodChanges {
    initial_pods: Option<Vec<Pod>>,
    changes: broadcast::Receiver<Pod>,
}

impl Source<PodEvent> for PodChanges {
    fn next(&mut self) -> Pin<Box<dyn Future<Output = Option<Vec<PodEvent>>> + Send + '_>> {
        Box::pin(async move {
            if let Some(pods) = self.initial_pods.take() {
                return Some(pods.into_iter().map(|pod| PodEvent { pod }).collect());
            }
            // A lagging watch ends here; the watcher then relists and gets the current state.
            let first = self.changes.recv().await.ok()?;
            let mut events = vec![PodEvent { pod: first }];
            while let Ok(pod) = self.changes.try_recv() {
                events.push(PodEvent { pod });
            }
            Some(events)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};
    use std::time::Duration;

    use super::*;

    /// A control plane that is killed while it asks for a pod leaves none behind that is starting forever.
    #[tokio::test]
    async fn create_pod_is_cancellation_safe() {
        let folder = tempfile::tempdir().unwrap();
        let processes = Processes::new(folder.path().join("log"));
        let mut changes = processes.0.changes.subscribe();
        let config = serde_json::json!({
            "platform": tally_model::PlatformConfig::default(), "cluster": "", "secret": "", "data": folder.path(),
        });
        let spec = PodSpec {
            node: "add-1/worker".parse().unwrap(),
            incarnation: 0,
            config: config.to_string(),
        };
        let requested = pin!(processes.create_pod(&spec)).poll(&mut Context::from_waker(Waker::noop()));
        assert!(requested.is_pending(), "{requested:?}");
        // The child is this test program, which may end before it has read its line. Then the pod is removed.
        let changed = tokio::time::timeout(Duration::from_secs(20), changes.recv()).await;
        assert!(changed.is_ok() || processes.pods_with_exit_reasons().is_empty());
    }
}
