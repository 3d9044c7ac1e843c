//! The operator of a Kubernetes cluster that runs the platform. All calls block.
//!
//! A background thread watches the platform's pods and follows their logs. Queries are answered from what it has
//! collected, so the observations that a pod logs as JSON outlive it.

mod live;
mod logs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tally_kubernetes::{Access, Change, NodeInfo, connect};
use tally_model::Observation;
use tally_platform_kubernetes::{ApiClient, AutoscalerSummary, Autoscalers, PART_OF, PLATFORM, PodSummary};
use tally_process::Error;
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;

pub use live::LiveFact;
use live::{Observed, watch_autoscalers, watch_deployments};
pub use logs::LogGaps;
use logs::Logs;

/// The namespace of the control plane.
pub const SYSTEM_NAMESPACE: &str = "tally-system";
/// The namespace of workers and replicas.
pub const WORKERS_NAMESPACE: &str = "tally-workers";
/// The namespace of etcd and the queue server.
pub const STORE_NAMESPACE: &str = "tally-store";
/// The namespace of load agents.
pub const LOAD_NAMESPACE: &str = "tally-load";
/// Observations kept; a trial has far fewer.
const OBSERVATIONS_MAX: usize = 4_000_000;
/// How long an image may be missing. The kubelet pulls it again after 10 s, so one failed pull is forgiven.
const IMAGE_TIMEOUT: Duration = Duration::from_secs(20);

/// The namespace and name of a pod.
type PodKey = (String, String);
/// One run of a container: its pod's uid and its number of restarts.
type ContainerRun = (String, u32);

/// What the watches have collected so far.
#[derive(Debug, Default)]
pub(crate) struct View {
    pods: BTreeMap<PodKey, PodSummary>,
    /// Whether the first list of pods has arrived.
    has_pod_list: bool,
    /// The containers whose logs are or were being read.
    followed: BTreeSet<ContainerRun>,
    logs: Logs,
    /// The containers that have logged the start of their role, which a standby does only when it takes over.
    active: BTreeSet<ContainerRun>,
    pub(crate) observations: Vec<Observation>,
    pub(crate) autoscalers: BTreeMap<String, AutoscalerSummary>,
    pub(crate) observed_facts: Observed,
}

/// State shared by the watching tasks and the callers.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    view: Mutex<View>,
    pub(crate) changed: Condvar,
}

impl Shared {
    pub(crate) fn with_view<T>(&self, act: impl FnOnce(&mut View) -> T) -> T {
        act(&mut self.view.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Waits up to `limit` for a change after which `condition` returns `Some`.
    fn wait<T>(&self, limit: Duration, mut condition: impl FnMut(&View) -> Option<T>) -> Option<T> {
        let deadline = Instant::now() + limit;
        let mut view = self.view.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            if let Some(found) = condition(&view) {
                return Some(found);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return None;
            }
            let waited = self.changed.wait_timeout(view, left);
            view = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    fn apply(&self, changes: Vec<Change<PodSummary>>) {
        self.with_view(|view| {
            view.has_pod_list = true;
            for change in changes {
                match change {
                    Change::Applied(pod) => {
                        let key = (pod.namespace.clone(), pod.name.clone());
                        view.pods.insert(key, pod);
                    }
                    Change::Deleted(pod) => {
                        view.pods.remove(&(pod.namespace, pod.name));
                    }
                }
            }
        });
        self.changed.notify_all();
    }

    /// Returns the running containers whose logs are not followed yet, and marks them as followed.
    fn claim_unfollowed(&self) -> Vec<PodSummary> {
        self.with_view(|view| {
            let unfollowed = view.pods.values().filter(|pod| pod.running);
            let unfollowed: Vec<PodSummary> = unfollowed
                // The harness reads the output of load agents itself, and pods elsewhere may only share the platform's label.
                .filter(|pod| [SYSTEM_NAMESPACE, WORKERS_NAMESPACE].contains(&pod.namespace.as_str()))
                .filter(|pod| !view.followed.contains(&(pod.uid.clone(), pod.restarts)))
                .cloned()
                .collect();
            view.followed
                .extend(unfollowed.iter().map(|pod| (pod.uid.clone(), pod.restarts)));
            unfollowed
        })
    }
}

/// A connection to a cluster.
#[derive(Debug)]
pub struct Operator {
    context: String,
    runtime: Runtime,
    api: ApiClient,
    autoscalers: Autoscalers,
    shared: Arc<Shared>,
}

impl Operator {
    /// With the credentials of a kubeconfig's context; returns when the platform's pods are known.
    ///
    /// # Errors
    /// If there is no such context, or its API server does not answer.
    pub fn connect(context: &str) -> Result<Self, Error> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .map_err(Error::system("cannot start a runtime"))?;
        let access = Access::Context(context.to_owned());
        let client = runtime.block_on(connect(&access)).map_err(start_error)?;
        let autoscalers = Autoscalers::discover(client.clone(), WORKERS_NAMESPACE);
        let autoscalers = runtime.block_on(autoscalers).map_err(start_error)?;
        let operator = Self {
            context: context.to_owned(),
            runtime,
            autoscalers,
            api: ApiClient::new(client),
            shared: Arc::default(),
        };
        let (api, shared) = (operator.api.clone(), Arc::clone(&operator.shared));
        operator
            .runtime
            .spawn(watch_pods(api, shared, logs::max_streams(context)));
        let (autoscalers, shared) = (operator.autoscalers.clone(), Arc::clone(&operator.shared));
        operator.runtime.spawn(watch_autoscalers(autoscalers, shared));
        let (api, shared) = (operator.api.clone(), Arc::clone(&operator.shared));
        operator.runtime.spawn(watch_deployments(api, shared));
        operator.wait_for_view(Duration::from_secs(10), "the list of pods", |view| {
            view.has_pod_list.then_some(())
        })?;
        Ok(operator)
    }

    /// The kubeconfig's context that it uses.
    pub fn context(&self) -> &str {
        &self.context
    }

    /// Every pod of the platform, as of the newest event.
    pub fn pods(&self) -> Vec<PodSummary> {
        self.shared
            .with_view(|view| view.pods.values().cloned().collect())
    }

    /// Whether `pod` waits while another pod of its role is active.
    pub fn is_standby(&self, pod: &PodSummary) -> bool {
        self.shared.with_view(|view| {
            let is_active =
                |pod: &PodSummary| pod.ready && view.active.contains(&(pod.uid.clone(), pod.restarts));
            !is_active(pod)
                && view
                    .pods
                    .values()
                    .any(|other| other.component == pod.component && is_active(other))
        })
    }

    /// Waits until `condition` returns `Some` for the current pods.
    ///
    /// # Errors
    /// If that takes longer than `limit`; the error names `what`.
    pub fn wait_for_pods<T>(
        &self,
        limit: Duration,
        what: &str,
        mut condition: impl FnMut(&[PodSummary]) -> Option<T>,
    ) -> Result<T, Error> {
        self.wait_for_view(limit, what, |view| {
            let pods: Vec<PodSummary> = view.pods.values().cloned().collect();
            condition(&pods)
        })
    }

    /// Returns at once unless a pod waits for an image that its node cannot get.
    ///
    /// # Errors
    /// If the kubelet's next attempt does not get it either.
    pub fn require_images(&self) -> Result<(), Error> {
        let mut problem = None;
        self.shared.wait(IMAGE_TIMEOUT, |view| {
            problem = view.pods.values().find_map(image_problem);
            problem.is_none().then_some(())
        });
        problem.map_or(Ok(()), |problem| Err(Error::Start(problem)))
    }

    /// Reads the rest of the logs that are not streamed, so that [`Operator::observations`] is up to date.
    pub fn catch_up(&self) {
        self.runtime.block_on(logs::catch_up(&self.api, &self.shared));
    }

    /// What [`Operator::observations`] may lack, as of the last [`Operator::catch_up`].
    pub fn log_gaps(&self) -> LogGaps {
        self.shared.with_view(|view| view.logs.gaps.clone())
    }

    fn wait_for_view<T>(
        &self,
        limit: Duration,
        what: &str,
        condition: impl FnMut(&View) -> Option<T>,
    ) -> Result<T, Error> {
        let found = self.shared.wait(limit, condition);
        found.ok_or_else(|| Error::Start(format!("{what} was not seen within {limit:?}")))
    }

    /// Waits for events until `condition` accepts the state of the live autoscalers.
    ///
    /// # Errors
    /// If that takes longer than `limit`; the error has the current state of the autoscalers.
    pub(crate) fn wait_autoscalers(
        &self,
        limit: Duration,
        condition: impl Fn(&[AutoscalerSummary]) -> bool,
    ) -> Result<(), Vec<AutoscalerSummary>> {
        let all = |view: &View| -> Vec<AutoscalerSummary> { view.autoscalers.values().cloned().collect() };
        let satisfied = self
            .shared
            .wait(limit, |view| condition(&all(view)).then_some(()));
        satisfied.ok_or_else(|| self.shared.with_view(|view| all(view)))
    }

    /// What the platform's processes observed since [`Operator::connect`], in no order.
    pub fn observations(&self) -> Vec<Observation> {
        self.shared.with_view(|view| view.observations.clone())
    }

    /// The observed changes of the existing live autoscalers and their Deployments, ordered by wall-clock time.
    pub fn scaling_changes(&self) -> Vec<(tally_model::Instant, LiveFact)> {
        self.shared.with_view(|view| view.observed_facts.all())
    }

    /// The version of the API server: `v1.20.2`.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn server_version(&self) -> Result<String, Error> {
        self.runtime.block_on(self.api.version()).map_err(start_error)
    }

    /// The nodes of the cluster.
    ///
    /// # Errors
    /// If the API call fails.
    pub fn nodes(&self) -> Result<Vec<NodeInfo>, Error> {
        self.runtime.block_on(self.api.nodes()).map_err(start_error)
    }

    /// Deletes a pod; see [`ApiClient::delete_pod`].
    ///
    /// # Errors
    /// If the API call fails.
    pub fn delete_pod(&self, pod: &PodSummary, grace: Option<u32>) -> Result<(), Error> {
        let work = self.api.delete_pod(&pod.namespace, &pod.name, grace);
        self.runtime.block_on(work).map_err(start_error)
    }

    /// Blocks on calls to the autoscaler API.
    pub(crate) fn call_autoscaler_api<T>(
        &self,
        work: impl AsyncFnOnce(&Autoscalers) -> Result<T, tally_kubernetes::Error>,
    ) -> Result<T, Error> {
        self.runtime
            .block_on(work(&self.autoscalers))
            .map_err(start_error)
    }

    /// Blocks on calls to the Kubernetes API.
    pub(crate) fn call_api<T>(
        &self,
        work: impl AsyncFnOnce(&ApiClient) -> Result<T, tally_kubernetes::Error>,
    ) -> Result<T, Error> {
        self.runtime.block_on(work(&self.api)).map_err(start_error)
    }
}

fn start_error(error: tally_kubernetes::Error) -> Error {
    Error::Start(error.to_string())
}

/// The label selector that matches all of the platform's objects.
pub(crate) fn platform_selector() -> String {
    format!("{PART_OF}={PLATFORM}")
}

/// The message for a pod of the platform that waits for an image which its node cannot get.
pub(crate) fn image_problem(pod: &PodSummary) -> Option<String> {
    // Pods elsewhere may only share the platform's label.
    let is_needed =
        !pod.gone && [SYSTEM_NAMESPACE, STORE_NAMESPACE, WORKERS_NAMESPACE].contains(&pod.namespace.as_str());
    let image = pod.missing_image.as_ref().filter(|_| is_needed)?;
    Some(format!(
        "pod {}/{} cannot pull its image {image}; on kind, `tally up --target kind` loads it again, \
         and elsewhere it must be in the registry that the manifests name",
        pod.namespace, pod.name
    ))
}

async fn watch_pods(api: ApiClient, shared: Arc<Shared>, max_streams: usize) {
    let streams = Arc::new(Semaphore::new(max_streams));
    let mut pods = api.watch_pods(&platform_selector());
    while let Some(changes) = pods.next().await {
        shared.apply(changes);
        for pod in shared.claim_unfollowed() {
            let stream = Arc::clone(&streams).try_acquire_owned().ok();
            tokio::spawn(logs::collect(api.clone(), Arc::clone(&shared), pod, stream));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, restarts: u32) -> PodSummary {
        PodSummary {
            name: name.into(),
            uid: name.into(),
            namespace: WORKERS_NAMESPACE.into(),
            running: true,
            restarts,
            ..PodSummary::default()
        }
    }

    /// The log of each run of a container is followed once, also after a restart; that of a stopped container is not.
    #[test]
    fn each_container_run_is_followed_once() {
        let shared = Shared::default();
        let names = |pods: Vec<PodSummary>| {
            pods.into_iter()
                .map(|pod| (pod.name, pod.restarts))
                .collect::<Vec<_>>()
        };
        let idle = PodSummary {
            running: false,
            ..pod("b", 0)
        };
        shared.apply(vec![Change::Applied(pod("a", 0)), Change::Applied(idle)]);
        assert_eq!(names(shared.claim_unfollowed()), [("a".to_owned(), 0)]);
        assert!(shared.claim_unfollowed().is_empty());
        shared.apply(vec![Change::Applied(pod("a", 1)), Change::Applied(pod("b", 0))]);
        assert_eq!(
            names(shared.claim_unfollowed()),
            [("a".to_owned(), 1), ("b".to_owned(), 0)]
        );
        shared.apply(vec![Change::Deleted(pod("a", 1))]);
        assert!(shared.claim_unfollowed().is_empty());
    }
}
