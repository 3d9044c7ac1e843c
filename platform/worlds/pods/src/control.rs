//! The roles of the control plane, each as a pod.

use std::sync::Arc;

use tally_etcd::Leadership;
use tally_grpc::{ClusterClient, ClusterServer, SchedulerServer, Streams, Term};
use tally_http::GatewayHandle;
use tally_kubernetes::{Access, connect};
use tally_model::{NodeId, Observation, Step};
use tally_platform_kubernetes::{
    Announcements, ApiClient, COMPONENT, Kubernetes, PART_OF, PLATFORM, Settings, Template,
};
use tally_ports::{Clock, Cluster, MetadataStore, Watch};
use tally_process::status::Status;
use tally_process::{
    Error, History, Observer, RoleContext, World, admin, autoscaler, fleet, gateway, scheduler, status,
    until_terminated_or_failed,
};
use tally_runtime::{ObservationLog, Ports, SystemClock};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::Config;
use crate::ports::{Pods, Stores};
use crate::recording::HISTORY_PREFIX;
use crate::role::Role;
use crate::serving::{Ready, bind, router_with_health, serve_grpc};
use crate::{adopt, hints, metrics, standby};

const STREAM_EVENT_CAPACITY: usize = 16_384;
/// Capacity of the channel for TriggerParsing calls.
const TRIGGER_CAPACITY: usize = 64;
/// The config map that owns every object that the fleet creates (deploy/base).
const OWNER_CONFIG_MAP: &str = "tally-config";

/// Runs the role until SIGTERM, or until it loses its lease.
pub(crate) async fn run(role: Role, config: Config) -> Result<(), Error> {
    let (ready, shutdown) = (Ready::default(), CancellationToken::new());
    ready
        .serve_probes(config.health, config.platform.limits, &shutdown)
        .await?;
    let mut leadership = None;
    let ended = tokio::select! {
        error = Box::pin(serve(role, &config, &ready, &shutdown, &mut leadership)) => error,
        result = until_terminated_or_failed(&shutdown) => result,
    };
    shutdown.cancel();
    // The standby then need not wait until the lease expires.
    if let Some(leadership) = leadership
        && ended.is_ok()
        && let Err(error) = leadership.resign().await
    {
        tracing::warn!(%error, "the lease was not released");
    }
    ended
}

/// Starts the role as soon as it may, and returns only with an error. A lease that it wins is put into `leadership`.
async fn serve(
    role: Role,
    config: &Config,
    ready: &Ready,
    shutdown: &CancellationToken,
    leadership: &mut Option<Leadership>,
) -> Result<(), Error> {
    // Only one role cleans up etcd: the gateway, which every platform has.
    let cleans_up = role == Role::Gateway;
    let mut stores = Stores::connect(&config.stores, &config.platform, config.platform_id, cleans_up).await?;
    if cleans_up {
        tokio::spawn(stores.etcd.clone().maintain());
    }
    if let Some(address) = config.candidate {
        let listener = bind(config.grpc).await?;
        // A standby is ready, so that a disruption budget lets the active pod go.
        ready.mark_ready();
        let won = standby::until_active(&stores.etcd, role, address, listener).await?;
        stores = stores.fenced_by(leadership.insert(won));
    }

    let control_plane = ControlPlane {
        config,
        stores,
        term: leadership.as_ref().map(|leadership| Term(leadership.term())),
        shutdown,
    };
    start(role, &control_plane).await?;
    ready.mark_ready();

    let Some(leadership) = leadership else {
        return std::future::pending().await;
    };
    leadership.lost().await;
    Err(Error::Start(format!(
        "the {} has lost its lease, and exits to start again as a standby",
        role.name()
    )))
}

async fn start(role: Role, control_plane: &ControlPlane<'_>) -> Result<(), Error> {
    match role {
        Role::Gateway => control_plane.start_gateway().await,
        Role::Scheduler => control_plane.start_scheduler().await,
        Role::Fleet => control_plane.start_fleet().await,
        Role::Admin => control_plane.start_admin().await,
        Role::Autoscaler => control_plane.start_autoscaler().await,
        Role::Metrics => control_plane.start_metrics().await,
        Role::Worker | Role::Replica => Err(Error::Config(format!(
            "{} is not a control plane role",
            role.name()
        ))),
    }
}

/// What all roles of the control plane need.
struct ControlPlane<'a> {
    config: &'a Config,
    stores: Stores,
    /// The term of this pod's lease, if its role has standbys.
    term: Option<Term>,
    shutdown: &'a CancellationToken,
}

impl ControlPlane<'_> {
    /// Builds the context of `role`, and reports that the role has started.
    fn context<C: Cluster>(&self, role: Role, cluster: C, observer: Observer) -> RoleContext<Pods<C>> {
        let clock = SystemClock::start();
        let context = RoleContext {
            depths: Arc::default(),
            platform: self.config.platform.clone(),
            cluster: self.config.platform_id,
            ports: Ports {
                queue: Arc::clone(&self.stores.queue),
                metadata: Arc::clone(&self.stores.metadata),
                atomic_put_send: None,
                cluster: Arc::new(cluster),
            },
            clock,
            observer,
            tasks: TaskTracker::new(),
            shutdown: self.shutdown.clone(),
        };
        let started = Observation::new(clock.now(), Step::RoleStarted)
            .with_node(NodeId::Control)
            .with_note(role.name());
        context.observe(&started);
        context
    }

    /// A context that uses the cluster service of another pod.
    fn client_context(
        &self,
        role: Role,
        observer: Observer,
    ) -> Result<RoleContext<Pods<ClusterClient>>, Error> {
        let cluster = ClusterClient::new(&self.config.fleet_address)
            .map_err(|error| Error::Config(format!("TALLY_FLEET: {error}")))?;
        Ok(self.context(role, cluster, observer))
    }

    async fn start_gateway(&self) -> Result<(), Error> {
        let status = Arc::new(Status::new(
            self.config.platform.clone(),
            self.config.platform_id,
            History::in_memory(),
        ));
        let clock = SystemClock::start();
        let now = Arc::new(move || clock.now());
        let (handle, events) =
            GatewayHandle::new(self.config.platform.limits, now, Arc::clone(&status) as Arc<_>);
        let log = ObservationLog::standard_output();
        let observer_handle = handle.clone();
        let observer_status = Arc::clone(&status);
        let observer: Observer = Arc::new(move |observation| {
            log.record(observation);
            observer_handle.observe(observation);
            observer_status.observe(observation);
        });
        let context = self.client_context(Role::Gateway, observer)?;
        gateway::start(&context, handle.clone(), events);
        hints::follow_depths(&context);
        status::start(&context, &status);
        context.tasks.spawn(collect_history(context.clone(), status));
        let listener = bind(self.config.http).await?;
        let shutdown = self.shutdown.clone().cancelled_owned();
        context.tasks.spawn(tally_http::serve(listener, handle, shutdown));
        serve_grpc(router_with_health(), self.config.grpc, self.shutdown).await
    }

    async fn start_scheduler(&self) -> Result<(), Error> {
        let context = self.client_context(Role::Scheduler, to_standard_output())?;
        let (sender, events) = mpsc::channel(STREAM_EVENT_CAPACITY);
        let mut streams = Streams::new(
            NodeId::Control,
            sender,
            context.tasks.clone(),
            context.shutdown.clone(),
        );
        if let Some(term) = self.term {
            streams = streams.with_term(term);
        }
        let (trigger_sender, trigger_receiver) = mpsc::channel(TRIGGER_CAPACITY);
        scheduler::start(
            &context,
            streams,
            events,
            trigger_receiver,
            hints::start_publisher(&context),
        );
        let router = router_with_health().add_service(SchedulerServer::service(trigger_sender));
        serve_grpc(router, self.config.grpc, self.shutdown).await
    }

    /// The cluster service of a platform whose pods Kubernetes makes.
    async fn start_adopting_fleet(&self, announcements: &Announcements) -> Result<(), Error> {
        let client = connect(&Access::Pod).await.map_err(start_error)?;
        let context = self.client_context(Role::Fleet, to_standard_output())?;
        let workers = format!("{PART_OF}={PLATFORM},{COMPONENT}=worker");
        let pods =
            ApiClient::new(client).watch_members(&self.config.fleet.namespace, &workers, announcements);
        adopt::start(&context, pods, self.config.grpc.port());
        serve_grpc(router_with_health(), self.config.grpc, self.shutdown).await
    }

    async fn start_fleet(&self) -> Result<(), Error> {
        let announcements = Announcements::listen(self.config.grpc.ip())
            .await
            .map_err(Error::system("cannot listen for announcements"))?;
        if self.config.fleet.adopts_pods {
            return self.start_adopting_fleet(&announcements).await;
        }
        let fleet_config = &self.config.fleet;
        let text = std::fs::read_to_string(&fleet_config.template_path).map_err(Error::system(format!(
            "cannot read the pod template {}",
            fleet_config.template_path
        )))?;
        let settings = Settings {
            namespace: fleet_config.namespace.clone(),
            template: Template::parse(&text, fleet_config.image.as_deref())
                .map_err(start_error)?
                .with_min_cpu(self.config.platform.member_resource_requests().cpu_millis),
            owner: Some(OWNER_CONFIG_MAP.to_owned()),
            port: self.config.grpc.port(),
        };
        let client = connect(&Access::Pod).await.map_err(start_error)?;
        let spares = self.config.platform.scaling.spares.unwrap_or(0);
        let mut cluster = Kubernetes::new(client, settings)
            .with_spares(spares)
            .with_announcements(announcements);
        if self.term.is_some() {
            cluster = cluster.highly_available(self.config.platform.members_per_set());
        }
        let context = self.context(Role::Fleet, cluster.clone(), to_standard_output());
        if spares > 0 {
            context.observe(
                &Observation::new(context.clock.now(), Step::SparesKept).with_value(f64::from(spares)),
            );
            // With a layer for each operation, large spares would in time give all members the large limit, beyond the quota.
            let run_functions = self.config.platform.pools != tally_model::Pools::PerOperation;
            context.tasks.spawn(
                self.shutdown
                    .clone()
                    .run_until_cancelled_owned(cluster.keep_spares(run_functions)),
            );
        }
        // Pods get their configuration from a config map, so none is passed on. The store keeps every set record, so
        // the callback has nothing to do.
        fleet::start(&context, String::new(), |_| {});
        let router =
            router_with_health().add_service(ClusterServer::service(Arc::clone(&context.ports.cluster)));
        serve_grpc(router, self.config.grpc, self.shutdown).await
    }

    async fn start_admin(&self) -> Result<(), Error> {
        let context = self.client_context(Role::Admin, to_standard_output())?;
        hints::forward_lost_peers(&context, admin::start(&context));
        serve_grpc(router_with_health(), self.config.grpc, self.shutdown).await
    }

    async fn start_metrics(&self) -> Result<(), Error> {
        let context = self.client_context(Role::Metrics, to_standard_output())?;
        metrics::start(&context, self.config.metrics).await
    }

    async fn start_autoscaler(&self) -> Result<(), Error> {
        let context = self.client_context(Role::Autoscaler, to_standard_output())?;
        hints::forward_arrivals(&context, autoscaler::start(&context));
        serve_grpc(router_with_health(), self.config.grpc, self.shutdown).await
    }
}

fn start_error(error: impl std::fmt::Display) -> Error {
    Error::Start(error.to_string())
}

fn to_standard_output() -> Observer {
    let log = ObservationLog::standard_output();
    Arc::new(move |observation| log.record(observation))
}

/// Copies every version of every set record from the store into the status, where clients fetch them to verify
/// certificates.
async fn collect_history<W: World>(context: RoleContext<W>, status: Arc<Status>) {
    let work = async {
        let mut newest_version = 0;
        loop {
            if let Ok(mut watch) = context.ports.metadata.watch(HISTORY_PREFIX).await {
                while let Ok(mut changes) = watch.next().await {
                    changes.sort_by_key(|change| change.value.as_ref().map(|value| value.version));
                    for value in changes.into_iter().filter_map(|change| change.value) {
                        // A watch that is reopened reports everything again.
                        if value.version > newest_version {
                            newest_version = value.version;
                            status.append_record(&value.value);
                        }
                    }
                }
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    };
    let shutdown = context.shutdown.clone();
    tokio::select! { () = work => {}, () = shutdown.cancelled() => {} }
}
