//! Implements the cluster port (the `Cluster` trait) on one Kubernetes namespace: pods, services and the pod watch.

mod budget;
mod placement;
mod spares;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{ConfigMap, Pod as KubePod, Service as KubeService};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::runtime::wait::{await_condition, conditions::is_pod_running};
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tally_kubernetes::{Error, call_with_timeout, watch_objects};
use tally_model::{Layer, Pod, PodEvent, PodPhase, PodSpec, Service};
use tally_ports::{BoxSource, Cluster, Failure};
use tokio::sync::{Mutex, OnceCell, OwnedSemaphorePermit, Semaphore};

use crate::announcement::Announcements;
use crate::labels::{COMPONENT, NODE, PART_OF, PLATFORM};
use crate::pod::{Template, read_pod};
use crate::service::{self, LOAD_BALANCER};
use crate::watch::PodWatch;

/// Pods that may start at the same time. Starting one takes about a second of CPU time, which running pods then lack.
/// ReplicaSets begin with few for the same reason (`slowStartBatch`, pkg/controller/replicaset/replica_set.go).
const MAX_STARTING: usize = 6;
/// After this time a pod no longer counts as starting, and the next one may start.
const START_TIMEOUT: Duration = Duration::from_secs(15);

/// Settings for the created pods and services.
#[derive(Clone, Debug)]
pub struct Settings {
    pub namespace: String,
    /// The pod template.
    pub template: Template,
    /// The ConfigMap in that namespace that owns them: deleting it deletes them all. None for no owner.
    pub owner: Option<String>,
    /// Where the gRPC server of every pod listens.
    pub port: u16,
}

/// One namespace of a cluster as the cluster port.
#[derive(Clone)]
pub struct Kubernetes {
    client: Client,
    settings: Settings,
    owner: Arc<OnceCell<Option<OwnerReference>>>,
    start_permits: Arc<Semaphore>,
    /// One lock per layer, so that only one pod of each waits for `start_permits`. Layers take turns, and none
    /// waits until another has all its pods.
    layer_locks: Arc<Mutex<BTreeMap<Layer, Arc<Mutex<()>>>>>,
    /// The number of warm spares to keep.
    spare_count: u32,
    /// The number of members of a set, if sets are to survive lost and drained nodes.
    protected_set_size: Option<u32>,
    last_survey: Arc<Mutex<Option<placement::Survey>>>,
    /// The pods that were created here and have not yet responded to a connection.
    new_members: Arc<std::sync::Mutex<BTreeSet<String>>>,
    announcements: Announcements,
}

impl Debug for Kubernetes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Kubernetes")
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}

impl Kubernetes {
    /// A cluster port that uses `client`.
    pub fn new(client: Client, settings: Settings) -> Self {
        Self {
            client,
            settings,
            owner: Arc::default(),
            start_permits: Arc::new(Semaphore::new(MAX_STARTING)),
            layer_locks: Arc::default(),
            spare_count: 0,
            protected_set_size: None,
            last_survey: Arc::default(),
            new_members: Arc::default(),
            announcements: Announcements::default(),
        }
    }

    /// Its watches report a pod as running as soon as it is announced.
    #[must_use]
    pub fn with_announcements(self, announcements: Announcements) -> Self {
        Self {
            announcements,
            ..self
        }
    }

    /// Spreads members strictly, keeps them off lost nodes, and gives each set a disruption budget.
    #[must_use]
    pub const fn highly_available(mut self, members_per_set: u32) -> Self {
        self.protected_set_size = Some(members_per_set);
        self
    }

    /// Releases the start permit when the pod runs, or after a timeout.
    fn release_when_running(&self, name: String, permit: Option<OwnedSemaphorePermit>) {
        let api = self.api::<KubePod>();
        tokio::spawn(async move {
            let running = await_condition(api, &name, is_pod_running());
            if tokio::time::timeout(START_TIMEOUT, running).await.is_err() {
                tracing::warn!(pod = name, "a pod does not run after {START_TIMEOUT:?}");
            }
            drop(permit);
        });
    }

    fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.settings.namespace)
    }

    /// The owner reference for all created objects; fetched once.
    async fn owner(&self) -> Result<Option<OwnerReference>, Error> {
        let Some(name) = &self.settings.owner else {
            return Ok(None);
        };
        let fetch = async {
            let owner = call_with_timeout(
                format!("get config map {name}"),
                self.api::<ConfigMap>().get(name),
            )
            .await?;
            // The ConfigMap stands for the fleet: `kubectl drain` refuses a pod that has no controller to replace it.
            Ok(owner.controller_owner_ref(&()))
        };
        self.owner.get_or_try_init(|| fetch).await.cloned()
    }

    /// Creates an object, or returns the existing one of that name unchanged.
    async fn create<K>(&self, kind: &str, name: &str, object: &K) -> Result<K, Error>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
            + Clone
            + DeserializeOwned
            + Serialize
            + Debug,
    {
        let api = self.api::<K>();
        let created = call_with_timeout(
            format!("create {kind} {name}"),
            api.create(&PostParams::default(), object),
        )
        .await;
        match created {
            Err(Error::Exists { .. }) => call_with_timeout(format!("get {kind} {name}"), api.get(name)).await,
            result => result,
        }
    }

    /// Deletes an object; succeeds if it does not exist.
    async fn delete<K>(&self, kind: &str, name: &str) -> Result<(), Error>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        let api = self.api::<K>();
        match call_with_timeout(
            format!("delete {kind} {name}"),
            api.delete(name, &DeleteParams::default()),
        )
        .await
        {
            Ok(_) => Ok(()),
            Err(error) if error.code() == Some(404) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// The label selector of the platform's workers and replicas.
fn member_selector() -> String {
    format!("{PART_OF}={PLATFORM},{COMPONENT} in (worker,replica)")
}

/// A failed call of the cluster port.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct PortError(#[from] pub Error);

impl Failure for PortError {
    fn is_transient(&self) -> bool {
        self.0.is_transient()
    }
}

impl Cluster for Kubernetes {
    type Error = PortError;

    async fn create_pod(&self, spec: &PodSpec) -> Result<Pod, PortError> {
        self.create_pod_boxed(spec).await
    }

    async fn get_pod(&self, name: &str) -> Result<Option<Pod>, PortError> {
        self.get_pod_boxed(name).await
    }

    async fn list_pods(&self) -> Result<Vec<Pod>, PortError> {
        self.list_pods_boxed().await
    }

    async fn delete_pod(&self, name: &str) -> Result<(), PortError> {
        self.delete_pod_boxed(name).await
    }

    async fn create_service(&self, service: &Service) -> Result<(), PortError> {
        self.create_service_boxed(service).await
    }

    async fn get_service(&self, name: &str) -> Result<Option<Service>, PortError> {
        self.get_service_boxed(name).await
    }

    async fn list_services(&self) -> Result<Vec<Service>, PortError> {
        self.list_services_boxed().await
    }

    async fn delete_service(&self, name: &str) -> Result<(), PortError> {
        self.delete_service_boxed(name).await
    }

    async fn watch_pods(&self) -> Result<BoxSource<PodEvent>, PortError> {
        self.watch_pods_boxed().await
    }
}

/// The calls of the port, boxed for the reason that [`crate::Call`] gives.
impl Kubernetes {
    fn create_pod_boxed<'a>(&'a self, spec: &'a PodSpec) -> BoxFuture<'a, Result<Pod, PortError>> {
        Box::pin(async move {
            if let Some(pod) = Box::pin(self.claim_spare(spec)).await? {
                return Ok(pod);
            }
            let mut desired = self.settings.template.member_pod(spec, self.owner().await?);
            // Only the control node is in no set; any layer will do for its turn.
            let layer = spec.node.set().map_or(Layer::Add, |set| set.layer);
            let lock = Arc::clone(self.layer_locks.lock().await.entry(layer).or_default());
            let layer_turn = lock.lock().await;
            // The semaphore is never closed, so a permit comes eventually.
            let permit = Arc::clone(&self.start_permits).acquire_owned().await.ok();
            drop(layer_turn);
            self.place(&mut desired, spec.node).await?;
            let created = self.create("pod", &spec.name(), &desired).await?;
            self.release_when_running(spec.name(), permit);
            self.await_first_contact(spec.name());
            self.add_to_budget(&created, spec.node).await;
            // An admission plugin may have removed the labels, or the pod may be another owner's.
            Ok(read_pod(&created, self.settings.port).unwrap_or_else(|| {
                tracing::warn!(
                    pod = spec.name(),
                    "a pod of that name exists without annotation {NODE}"
                );
                Pod {
                    name: spec.name(),
                    node: spec.node,
                    incarnation: spec.incarnation,
                    phase: PodPhase::Gone,
                    address: None,
                    process: None,
                }
            }))
        })
    }

    fn get_pod_boxed<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<Pod>, PortError>> {
        Box::pin(async move {
            let pod = self.find_member(name).await?.pod;
            Ok(pod.and_then(|pod| read_pod(&pod, self.settings.port)))
        })
    }

    fn list_pods_boxed(&self) -> BoxFuture<'_, Result<Vec<Pod>, PortError>> {
        Box::pin(async move {
            let api = self.api::<KubePod>();
            let list = call_with_timeout(
                "list pods".into(),
                api.list(&ListParams::default().labels(&member_selector())),
            )
            .await?;
            Ok(list
                .items
                .iter()
                .filter_map(|pod| read_pod(pod, self.settings.port))
                .collect())
        })
    }

    fn delete_pod_boxed<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), PortError>> {
        Box::pin(async move {
            // The member may be a former spare, whose pod has another name.
            if self.spare_count > 0 {
                return Ok(self.delete_member_pod(name).await?);
            }
            Ok(self.delete::<KubePod>("pod", name).await?)
        })
    }

    fn create_service_boxed<'a>(&'a self, service: &'a Service) -> BoxFuture<'a, Result<(), PortError>> {
        Box::pin(async move {
            let desired = service::to_kube(service, self.settings.port, self.owner().await?);
            self.create("service", &service.name, &desired).await?;
            Ok(())
        })
    }

    fn get_service_boxed<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Option<Service>, PortError>> {
        Box::pin(async move {
            let call = |kind: &str| format!("get {kind} {name}");
            let found = call_with_timeout(call("service"), self.api::<KubeService>().get_opt(name)).await?;
            let Some(mut service) = found.as_ref().and_then(service::from_kube) else {
                return Ok(None);
            };
            // Derive the endpoints from the service's pods: this works on every Kubernetes, and needs no further permission.
            // Endpoints are deprecated since 1.33, and EndpointSlices of the same version do not exist before 1.21.
            let backends = ListParams::default().labels(&service::worker_selector(service.operation));
            let pods =
                call_with_timeout(call("pods of service"), self.api::<KubePod>().list(&backends)).await?;
            service.endpoints = service::ready_addresses(&pods.items, self.settings.port);
            Ok(Some(service))
        })
    }

    fn list_services_boxed(&self) -> BoxFuture<'_, Result<Vec<Service>, PortError>> {
        Box::pin(async move {
            let params =
                ListParams::default().labels(&format!("{PART_OF}={PLATFORM},{COMPONENT}={LOAD_BALANCER}"));
            let list =
                call_with_timeout("list services".into(), self.api::<KubeService>().list(&params)).await?;
            let mut services: Vec<Service> = list.items.iter().filter_map(service::from_kube).collect();
            // The listed services have no endpoints yet; getting each one adds them.
            for service in &mut services {
                if let Some(found) = self.get_service_boxed(&service.name).await? {
                    *service = found;
                }
            }
            Ok(services)
        })
    }

    fn delete_service_boxed<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), PortError>> {
        Box::pin(async move { Ok(self.delete::<KubeService>("service", name).await?) })
    }

    fn watch_pods_boxed(&self) -> BoxFuture<'_, Result<BoxSource<PodEvent>, PortError>> {
        Box::pin(async move {
            let pods = watch_objects(self.api::<KubePod>(), &member_selector());
            let pods = self.announcements.apply_to(pods);
            Ok(Box::new(PodWatch::new(pods, self.settings.port)) as BoxSource<PodEvent>)
        })
    }
}
