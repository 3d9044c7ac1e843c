//! Registers worker pods that a Kubernetes Deployment creates, so that the scheduler can send them tasks.
//!
//! For comparisons with Kubernetes' autoscalers (`TALLY_SETS=adopt`), this replaces the fleet, which normally creates
//! the pods. The scheduler knows workers by their set records, under `sets/` in the metadata store; here each pod is a
//! set of its own. After every pod event, the stored records are brought in line with the pods.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_kubernetes::Change;
use tally_model::{
    Epoch, Instant, Layer, Member, NodeId, Observation, Precondition, SetId, SetRecord, SetState, Step,
};
use tally_platform_kubernetes::{AnnouncedPods, PodSummary, with_port};
use tally_ports::{Clock, MetadataStore};
use tally_process::{RoleContext, World};
use tally_roles::fleet::{SETS_PREFIX, record_key};

use crate::config::set_of_pod;

/// Pause after the store failed.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Maximum number of records to list; more than any Deployment here has pods.
const SETS_MAX: usize = 4_096;

/// Starts to record the workers in `pods`; their gRPC servers are on `port`.
pub(crate) fn start<W: World>(context: &RoleContext<W>, mut pods: AnnouncedPods, port: u16) {
    let context = context.clone();
    let tasks = context.tasks.clone();
    tasks.spawn(async move {
        let shutdown = context.shutdown.clone();
        let work = async {
            let mut reconciler = Reconciler::new(port);
            load(&context, &mut reconciler).await;
            while let Some(changes) = pods.next_summaries().await {
                let observations = reconciler.apply(context.clock.now(), changes);
                for observation in &observations {
                    context.observe(observation);
                }
                store(&context, &mut reconciler).await;
            }
        };
        tokio::select! { () = work => {}, () = shutdown.cancelled() => {} }
    });
}

/// Loads the records that an earlier process stored.
async fn load<W: World>(context: &RoleContext<W>, reconciler: &mut Reconciler) {
    loop {
        match context.ports.metadata.list(SETS_PREFIX, SETS_MAX).await {
            Ok(list) => {
                let records = list
                    .iter()
                    .filter_map(|(_, value)| serde_json::from_str(&value.value).ok());
                reconciler.stored = records.map(|record: SetRecord| (record.id, record)).collect();
                return;
            }
            Err(error) => {
                tracing::warn!(%error, "the records of an earlier life cannot be read yet");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Writes until the stored records equal the desired ones.
async fn store<W: World>(context: &RoleContext<W>, reconciler: &mut Reconciler) {
    while let Some((id, desired)) = reconciler.next_write() {
        let key = record_key(id);
        let result = match &desired {
            Some(record) => match serde_json::to_string(record) {
                Ok(text) => context
                    .ports
                    .metadata
                    .put(&key, text, Precondition::Any)
                    .await
                    .map(|_| ()),
                // Trying again would not help, so the record counts as written.
                Err(_) => Ok(()),
            },
            None => context
                .ports
                .metadata
                .delete(&key, Precondition::Any)
                .await
                .map(|_| ()),
        };
        match result {
            Ok(()) => {
                let now = context.clock.now();
                if let Some(observation) = reconciler.mark_written(now, id, desired) {
                    context.observe(&observation);
                }
            }
            Err(error) => {
                tracing::warn!(%error, key, "a record was not stored and is tried again");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// The desired set records and the stored ones.
#[derive(Debug)]
struct Reconciler {
    port: u16,
    observed: BTreeMap<SetId, ObservedPod>,
    desired: BTreeMap<SetId, SetRecord>,
    stored: BTreeMap<SetId, SetRecord>,
}

/// A pod, and what was observed of it.
#[derive(Clone, Debug)]
struct ObservedPod {
    pod: PodSummary,
    created: Instant,
    first_ready_at: Option<Instant>,
    /// The epoch of its set record, which grows with every change of that record.
    epoch: u32,
}

impl Reconciler {
    const fn new(port: u16) -> Self {
        Self {
            port,
            observed: BTreeMap::new(),
            desired: BTreeMap::new(),
            stored: BTreeMap::new(),
        }
    }

    /// Applies changes of pods; returns the observations to report.
    fn apply(&mut self, now: Instant, changes: Vec<Change<PodSummary>>) -> Vec<Observation> {
        let mut observations = Vec::new();
        for change in changes {
            let (pod, exists) = match change {
                Change::Applied(pod) => {
                    let exists = !pod.gone;
                    (pod, exists)
                }
                Change::Deleted(pod) => (pod, false),
            };
            let Some(layer) = pod.operation.as_deref().and_then(Layer::from_name) else {
                continue;
            };
            let id = set_of_pod(layer, &pod.name);
            if exists {
                self.on_pod_applied(now, id, pod, &mut observations);
            } else if self.observed.remove(&id).is_some() {
                self.desired.remove(&id);
                observations.push(Observation::new(now, Step::PodGone).with_node(NodeId::Worker(id)));
            }
        }
        observations
    }

    fn on_pod_applied(
        &mut self,
        now: Instant,
        id: SetId,
        pod: PodSummary,
        observations: &mut Vec<Observation>,
    ) {
        let node = NodeId::Worker(id);
        let step = |step| Observation::new(now, step).with_node(node);
        let before = self.observed.get(&id).cloned();
        if before.as_ref().is_some_and(|before| before.pod.name != pod.name) {
            tracing::error!(%id, pod = pod.name, "two pods draw the same set; the second is left out");
            return;
        }
        if before.is_none() {
            // A new pod corresponds to the moment when the fleet accepts a call to create one.
            observations.push(step(Step::CallAccepted));
        }
        let was_running = before.as_ref().is_some_and(|before| before.pod.running);
        let was_ready = before.as_ref().is_some_and(|before| before.pod.ready);
        if pod.running && !was_running {
            observations.push(step(Step::PodStarted));
        }
        if pod.ready && !was_ready {
            observations.push(step(Step::PodReady));
        }
        // After a restart of this process, a pod keeps the times and the epoch of its stored record.
        let stored = self.stored.get(&id);
        let mut observed = before.unwrap_or_else(|| ObservedPod {
            pod: pod.clone(),
            created: stored.map_or(now, |record| record.created),
            first_ready_at: stored.and_then(|record| record.ready),
            epoch: stored.map_or(0, |record| record.epoch.0),
        });
        if pod.ready {
            observed.first_ready_at.get_or_insert(now);
        }
        observed.pod = pod;
        self.update_desired(id, &mut observed);
        self.observed.insert(id, observed);
    }

    /// A set exists from the creation of its pod, as the fleet's sets do, so that both cost alike. It has a member once the pod
    /// was ready, and takes tasks while it is.
    fn update_desired(&mut self, id: SetId, observed: &mut ObservedPod) {
        let ready = observed.first_ready_at;
        let worker = match (ready, &observed.pod.ip) {
            (None, _) => None,
            (Some(_), None) => return,
            (Some(_), Some(ip)) => Some(Member {
                node: NodeId::Worker(id),
                incarnation: 0,
                address: with_port(ip, self.port),
                public_key: String::new(),
            }),
        };
        let state = match ready {
            None => SetState::Starting,
            Some(_) if observed.pod.ready => SetState::Ready,
            Some(_) => SetState::Fenced,
        };
        let desired = SetRecord {
            id,
            epoch: Epoch(observed.epoch),
            founded: None,
            state,
            leader: 0,
            worker,
            replicas: Vec::new(),
            created: observed.created,
            ready,
        };
        // Only a record that has changed gets a new epoch.
        if self.desired.get(&id).or_else(|| self.stored.get(&id)) == Some(&desired) {
            self.desired.insert(id, desired);
            return;
        }
        observed.epoch += 1;
        let epoch = Epoch(observed.epoch);
        self.desired.insert(id, SetRecord { epoch, ..desired });
    }

    /// A record that must be written, or deleted (none).
    fn next_write(&self) -> Option<(SetId, Option<SetRecord>)> {
        for (id, desired) in &self.desired {
            if self.stored.get(id) != Some(desired) {
                return Some((*id, Some(desired.clone())));
            }
        }
        let stale = self.stored.keys().find(|id| !self.desired.contains_key(id))?;
        Some((*stale, None))
    }

    /// Notes that a record was stored, or deleted (none). Returns an observation if the set became ready or was
    /// deleted.
    fn mark_written(&mut self, now: Instant, id: SetId, record: Option<SetRecord>) -> Option<Observation> {
        let was_ready = self
            .stored
            .get(&id)
            .is_some_and(|record| record.state == SetState::Ready);
        match record {
            Some(record) => {
                let became_ready = record.state == SetState::Ready && !was_ready;
                self.stored.insert(id, record);
                became_ready.then(|| Observation::new(now, Step::SetReady).with_set(id))
            }
            None => {
                self.stored.remove(&id);
                Some(Observation::new(now, Step::SetDeleted).with_set(id))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, running: bool, ready: bool) -> PodSummary {
        PodSummary {
            name: name.into(),
            operation: Some("add".into()),
            ip: Some("10.0.0.7".into()),
            running,
            ready,
            ..PodSummary::default()
        }
    }

    fn flush(reconciler: &mut Reconciler) -> Vec<(Option<SetState>, u32)> {
        let mut written = Vec::new();
        while let Some((id, record)) = reconciler.next_write() {
            let state = record.as_ref().map(|record| record.state);
            written.push((state, record.as_ref().map_or(0, |record| record.epoch.0)));
            reconciler.mark_written(Instant::ZERO, id, record);
        }
        written
    }

    fn steps(reconciler: &mut Reconciler, change: Change<PodSummary>) -> Vec<Step> {
        reconciler
            .apply(Instant::ZERO, vec![change])
            .iter()
            .map(|step| step.step)
            .collect()
    }

    /// A pod is a set from its creation, takes tasks when it is ready, is fenced while it is not, and is forgotten when it goes.
    #[test]
    fn a_set_follows_the_lifecycle_of_its_pod() {
        let mut reconciler = Reconciler::new(7000);
        assert_eq!(
            steps(&mut reconciler, Change::Applied(pod("a", false, false))),
            [Step::CallAccepted]
        );
        assert_eq!(flush(&mut reconciler), [(Some(SetState::Starting), 1)]);
        assert_eq!(
            steps(&mut reconciler, Change::Applied(pod("a", true, false))),
            [Step::PodStarted]
        );
        assert_eq!(
            steps(&mut reconciler, Change::Applied(pod("a", true, true))),
            [Step::PodReady]
        );
        assert_eq!(flush(&mut reconciler), [(Some(SetState::Ready), 2)]);
        steps(&mut reconciler, Change::Applied(pod("a", false, false)));
        assert_eq!(flush(&mut reconciler), [(Some(SetState::Fenced), 3)]);
        steps(&mut reconciler, Change::Applied(pod("a", true, true)));
        assert_eq!(flush(&mut reconciler), [(Some(SetState::Ready), 4)]);
        assert_eq!(
            steps(&mut reconciler, Change::Deleted(pod("a", true, true))),
            [Step::PodGone]
        );
        assert_eq!(flush(&mut reconciler), [(None, 0)]);
    }

    /// A worker is reached at its pod's address, IPv4 or IPv6.
    #[test]
    fn a_set_has_the_address_of_its_pod() {
        for (ip, address) in [("10.0.0.7", "10.0.0.7:7000"), ("fd00::7", "[fd00::7]:7000")] {
            let mut reconciler = Reconciler::new(7000);
            let pod = PodSummary {
                ip: Some(ip.into()),
                ..pod("a", true, true)
            };
            reconciler.apply(Instant::ZERO, vec![Change::Applied(pod)]);
            let (_, record) = reconciler.next_write().unwrap();
            assert_eq!(record.unwrap().worker.unwrap().address, address);
        }
    }

    /// A restarted reconciler keeps records that are up to date, and deletes those of pods that disappeared meanwhile.
    #[test]
    fn a_restart_keeps_records_that_are_up_to_date() {
        let mut first = Reconciler::new(7000);
        for name in ["a", "b"] {
            first.apply(Instant::ZERO, vec![Change::Applied(pod(name, true, true))]);
        }
        flush(&mut first);
        let mut second = Reconciler::new(7000);
        second.stored = first.stored;
        second.apply(Instant::ZERO, vec![Change::Applied(pod("a", true, true))]);
        assert_eq!(flush(&mut second), [(None, 0)]);
        assert_eq!(second.stored.len(), 1);
    }
}
