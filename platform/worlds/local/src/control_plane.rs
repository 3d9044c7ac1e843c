//! The control plane as a process: gateway, scheduler, cluster service, admin and autoscaler over the embedded store.
//!
//! The five roles share no state but queues and metadata keys (`tally_roles` lists them); here they share a process as well.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tally_embedded::{Disk, Embedded, Error as StoreError, Settings};
use tally_grpc::{ClusterClient, ClusterServer, SchedulerServer, Streams};
use tally_http::GatewayHandle;
use tally_model::{Instant, NodeId, Observation, Step};
use tally_ports::Clock;
use tally_process::scheduler::Hints;
use tally_process::status::Status;
use tally_process::{
    Error, History, RoleContext, World, admin, autoscaler, exit_on_panic, fleet, gateway, scheduler,
    spawn_critical, status, until_terminated_or_failed,
};
use tally_roles::gateway::GatewayEvent;
use tally_runtime::{Inbox, ObservationLog, Ports, SystemClock};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::announce::{Announcement, announce, read_config};
use crate::config::{ControlPlaneConfig, PodConfig, cluster_bytes};
use crate::disk_and_clock::{FaultNotice, FaultyDisk};
use crate::private::CONTROL_PLANE_LOG;

const STREAM_EVENT_CAPACITY: usize = 16_384;
/// Capacity of the channel for TriggerParsing calls.
const TRIGGER_CAPACITY: usize = 64;

/// Pause between attempts to open a store whose disk fails.
const REOPEN_INTERVAL: Duration = Duration::from_millis(100);
/// How long clients get to read the error response before the process ends.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// The ports of the local world.
#[derive(Debug)]
struct Local;

impl World for Local {
    type Queue = Embedded;
    type Metadata = Embedded;
    type Cluster = ClusterClient;
}

/// What the HTTP server shares with the roles. It exists before the store is open, so that clients can be told
/// of a failing disk.
struct GatewayParts {
    handle: GatewayHandle,
    events: mpsc::Receiver<GatewayEvent>,
    status: Arc<Status>,
}

/// Runs the control plane until it is stopped or its parent ends.
///
/// # Errors
/// Anything that keeps it from starting, and a store that broke.
pub fn serve() -> Result<(), Error> {
    let config = read_config(|config: &ControlPlaneConfig| Some(config.parent))?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(Error::system("cannot start a runtime"))?;
    runtime.block_on(run(config))
}

async fn run(config: ControlPlaneConfig) -> Result<(), Error> {
    tally_log::redirect(config.data.join("logs").join(CONTROL_PLANE_LOG), "");
    let clock = SystemClock::with_offset_millis(config.clock);
    // The supervisor compares this with its own clock, to see whether a clock fault is in effect.
    tally_supervisor::child::report(&FaultNotice::Clock(clock.now().as_nanos()));

    let faulty_disk = FaultyDisk::listen(config.disk)?;
    let gateway_parts = gateway_parts(&config, clock)?;
    let store = Arc::new(open_store(&config, &faulty_disk.disk, &gateway_parts.handle).await?);
    // Only after the store is open: opening a damaged file may panic, which the store catches.
    exit_on_panic();
    tokio::spawn(faulty_disk.confirm_recoveries(Arc::clone(&store)));

    let context = role_context(&config, clock, &store, &gateway_parts)?;
    context.observe(&Observation::new(clock.now(), Step::RoleStarted).with_node(NodeId::Control));

    let (stream_sender, stream_events) = mpsc::channel(STREAM_EVENT_CAPACITY);
    let streams = Streams::new(
        NodeId::Control,
        stream_sender,
        context.tasks.clone(),
        context.shutdown.clone(),
    )
    .with_secret(config.secret.expose());

    let autoscaler = autoscaler::start(&context);
    let (trigger_sender, triggers) = mpsc::channel(TRIGGER_CAPACITY);
    let hints = scheduler_hints(Arc::clone(&context.depths), autoscaler, admin::start(&context));
    scheduler::start(&context, streams, stream_events, triggers, hints);
    let record_sink = Arc::clone(&gateway_parts.status);
    fleet::start(&context, pod_config_json(&config)?, move |record| {
        record_sink.append_record(record);
    });
    gateway::start(&context, gateway_parts.handle.clone(), gateway_parts.events);
    status::start(&context, &gateway_parts.status);

    let (announcement, gateway_stopped) =
        listen(&context, gateway_parts.handle.clone(), &config, trigger_sender).await?;
    announce(&announcement)?;
    wait_for_exit(&store, &context.shutdown, &gateway_parts.handle, gateway_stopped).await
}

fn gateway_parts(config: &ControlPlaneConfig, clock: SystemClock) -> Result<GatewayParts, Error> {
    let history_path = config.data.join("sets.jsonl");
    let history = History::open(&history_path)
        .map_err(Error::system(format!("cannot keep {}", history_path.display())))?;
    let cluster = cluster_bytes(&config.cluster)?;
    let status = Arc::new(Status::new(config.platform.clone(), cluster, history));
    let now = Arc::new(move || clock.now());
    let (handle, events) = GatewayHandle::new(config.platform.limits, now, Arc::clone(&status) as Arc<_>);
    Ok(GatewayParts {
        handle,
        events,
        status,
    })
}

fn role_context(
    config: &ControlPlaneConfig,
    clock: SystemClock,
    store: &Arc<Embedded>,
    gateway_parts: &GatewayParts,
) -> Result<RoleContext<Local>, Error> {
    let events = config.data.join("events");
    if let Err(error) = std::fs::create_dir_all(&events) {
        tracing::warn!(%error, "cannot store observations");
    }
    let log = ObservationLog::in_file(events.join("control.jsonl"));

    let cluster = ClusterClient::new(&config.supervisor.to_string())
        .map_err(|error| Error::Start(error.to_string()))?;
    let handle = gateway_parts.handle.clone();
    let status = Arc::clone(&gateway_parts.status);
    let ahead_millis = config.clock;

    Ok(RoleContext {
        platform: config.platform.clone(),
        cluster: cluster_bytes(&config.cluster)?,
        ports: Ports {
            queue: Arc::clone(store),
            metadata: Arc::clone(store),
            // Queues and metadata share one database, so one transaction can write to both.
            atomic_put_send: Some(Arc::clone(store) as Arc<_>),
            cluster: Arc::new(cluster),
        },
        depths: Arc::default(),
        clock,
        observer: Arc::new(move |observation| {
            // Remove the injected clock offset, so that the record has true times.
            let corrected = (ahead_millis != 0).then(|| Observation {
                at: remove_offset(observation.at, ahead_millis),
                ..observation.clone()
            });
            let observation = corrected.as_ref().unwrap_or(observation);
            log.record(observation);
            handle.observe(observation);
            status.observe(observation);
        }),
        tasks: TaskTracker::new(),
        shutdown: CancellationToken::new(),
    })
}

/// The true time of an instant read from a clock that is `ahead_millis` milliseconds ahead.
fn remove_offset(at: Instant, ahead_millis: i64) -> Instant {
    Instant::from_nanos(at.as_nanos().saturating_add_signed(-ahead_millis * 1_000_000))
}

/// The scheduler's hints to other roles. They are dropped if an inbox is full: that role is busy and finds out by itself.
fn scheduler_hints(
    depths: Arc<tally_process::LayerDepths>,
    autoscaler: Inbox<tally_roles::autoscaler::Event>,
    admin: Inbox<tally_roles::admin::Event>,
) -> Hints {
    Hints {
        on_enqueued: Box::new(move |layer, count| {
            let _ = autoscaler.try_send(tally_roles::autoscaler::Event::Enqueued { layer, count });
        }),
        on_depth: Box::new(move |layer, depth| depths.set(layer, depth)),
        on_peer_lost: Box::new(move |node| {
            let _ = admin.try_send(tally_roles::admin::Event::PeerLost { node });
        }),
    }
}

/// Opens the store. While the disk fails, clients that know the gateway's address from before get an error that says so.
async fn open_store(
    config: &ControlPlaneConfig,
    disk: &Disk,
    handle: &GatewayHandle,
) -> Result<Embedded, Error> {
    let settings = Settings {
        visibility: config.platform.timing.visibility,
        receives: config.platform.limits.receives,
    };
    let path = config.data.join("tally.redb");
    let open = || Embedded::open_on(disk, &path, settings);
    let start_error = |error| Error::Start(format!("{}: {error}", path.display()));

    let mut refusal = match open() {
        Ok(store) => return Ok(store),
        // With port 0, no client knows the address yet, so there is nobody to tell.
        Err(StoreError::Io { detail, .. }) if config.http.port() != 0 => detail,
        Err(error) => return Err(start_error(error)),
    };
    tracing::warn!(
        refusal,
        "the disk does not work; requests are refused until it does"
    );

    let (listener, _) = bind(config.http).await?;
    let stop = CancellationToken::new();
    let gateway_stopped = tokio::spawn(tally_http::serve(
        listener,
        handle.clone(),
        stop.clone().cancelled_owned(),
    ));

    let store = loop {
        // A closed gateway refuses requests with this message.
        handle.close(store_error_message(&refusal));
        // There is no event for the recovery of a disk, so poll.
        tokio::time::sleep(REOPEN_INTERVAL).await;
        match open() {
            Ok(store) => break store,
            Err(StoreError::Io { detail, .. }) => refusal = detail,
            Err(error) => return Err(start_error(error)),
        }
    };

    stop.cancel();
    // Wait until the port is free, because the real gateway binds it next.
    drop(gateway_stopped.await);
    handle.open();
    Ok(store)
}

/// The error message for clients.
fn store_error_message(detail: &str) -> String {
    format!("nothing can be stored ({detail})")
}

/// Listens on an address; also returns the address that was actually bound.
async fn bind(address: SocketAddr) -> Result<(TcpListener, SocketAddr), Error> {
    let listener = TcpListener::bind(address).await;
    let listener = listener.map_err(Error::system(format!("cannot listen on {address}")))?;
    let address = listener
        .local_addr()
        .map_err(Error::system("cannot read an address"))?;
    Ok((listener, address))
}

fn pod_config_json(config: &ControlPlaneConfig) -> Result<String, Error> {
    let pod = PodConfig {
        platform: config.platform.clone(),
        cluster: config.cluster.clone(),
        secret: config.secret.clone(),
        data: config.data.clone(),
    };
    serde_json::to_string(&pod).map_err(|error| Error::Start(error.to_string()))
}

/// Starts the gateway and the gRPC server. Returns their addresses, and a channel that closes when the gateway has stopped.
async fn listen(
    context: &RoleContext<Local>,
    handle: GatewayHandle,
    config: &ControlPlaneConfig,
    triggers: mpsc::Sender<tally_grpc::TriggerParsing>,
) -> Result<(Announcement, oneshot::Receiver<()>), Error> {
    let (http, http_address) = bind(config.http).await?;
    let (grpc, grpc_address) = bind(config.grpc).await?;

    let (_, health) = tonic_health::server::health_reporter();
    let router = tonic::transport::Server::builder()
        .add_service(health)
        .add_service(ClusterServer::service(Arc::clone(&context.ports.cluster)))
        .add_service(SchedulerServer::service(triggers));
    let server = tally_grpc::serve(router, tally_grpc::incoming_of_owner(grpc), &context.shutdown);
    spawn_critical(&context.tasks, &context.shutdown, "the gRPC server", async move {
        if let Err(error) = server.await {
            tracing::error!(%error, "the gRPC server ended");
        }
    });

    let gateway = tally_http::serve(http, handle, context.shutdown.clone().cancelled_owned());
    let (gateway_stopped_sender, gateway_stopped) = oneshot::channel();
    spawn_critical(
        &context.tasks,
        &context.shutdown,
        "the gateway's server",
        async move {
            gateway.await;
            drop(gateway_stopped_sender);
        },
    );

    let announcement = Announcement {
        grpc: grpc_address,
        http: Some(http_address),
    };
    Ok((announcement, gateway_stopped))
}

/// Waits for SIGTERM, for the end of a role, or for a broken store. With a broken store nothing may be acknowledged any
/// more, so the process ends, and whoever waits for an answer is notified why.
async fn wait_for_exit(
    store: &Embedded,
    shutdown: &CancellationToken,
    handle: &GatewayHandle,
    gateway_stopped: oneshot::Receiver<()>,
) -> Result<(), Error> {
    let error = tokio::select! {
        result = until_terminated_or_failed(shutdown) => {
            shutdown.cancel();
            return result;
        }
        error = store.broken() => error,
    };

    let detail = match &error {
        StoreError::Broken { detail } => detail.clone(),
        other => other.to_string(),
    };
    handle.close(store_error_message(&detail));
    shutdown.cancel();
    // Clients that have not read their response by then get none.
    drop(tokio::time::timeout(SHUTDOWN_GRACE, gateway_stopped).await);
    Err(Error::Start(format!(
        "the store failed, so this process ends: {error}"
    )))
}
