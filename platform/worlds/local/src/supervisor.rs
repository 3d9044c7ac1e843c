//! The supervisor: starts, signals and reaps processes, restarts the control plane, injects faults that heal themselves.

mod calls;
mod control_plane;
mod faults;
mod processes;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use tally_grpc::{ClusterServer, incoming_of_owner};
use tally_log::{LOG_BYTES, RotatingFile};
use tally_process::{Error, exit_on_panic};
use tally_supervisor::child::{self, AsyncChild};
use tally_wire::services::supervisor_server::SupervisorServer;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::announce::{Announcement, announce, read_config};
use crate::config::{ControlPlaneConfig, Secret, SupervisorConfig};
use crate::private::{CONTROL_PLANE_LOG, MEMBERS_LOG, SUPERVISOR_LOG, set_private_umask};
use calls::SupervisorService;
use control_plane::ControlPlane;
use processes::Processes;

/// Runs the supervisor until it is stopped. Must be called on the main thread: its children die with the calling thread.
///
/// # Errors
/// Anything that keeps the platform from starting.
pub fn serve() -> Result<(), Error> {
    let config = read_config(|config: &SupervisorConfig| config.parent)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Error::system("cannot start a runtime"))?;
    exit_on_panic();
    set_private_umask();
    runtime.block_on(supervise(config))
}

async fn supervise(config: SupervisorConfig) -> Result<(), Error> {
    let logs = config.data.join("logs");
    std::fs::create_dir_all(&logs).map_err(Error::system(format!("cannot create {}", logs.display())))?;
    tally_log::redirect(logs.join(SUPERVISOR_LOG), "");

    let listener = TcpListener::bind(config.grpc)
        .await
        .map_err(Error::system(format!("cannot listen on {}", config.grpc)))?;
    let address = listener
        .local_addr()
        .map_err(Error::system("cannot read an address"))?;

    let shutdown = CancellationToken::new();
    let processes = Processes::new(logs.join(MEMBERS_LOG));
    let log = logs.join(CONTROL_PLANE_LOG);
    let settings = control_plane_config(&config, address)?;
    let secret = settings.secret.clone();
    let control_plane = ControlPlane::start(settings, log, shutdown.clone());

    let service = SupervisorService::new(
        processes.clone(),
        control_plane.clone(),
        config.platform.corruptible,
        secret,
        shutdown.clone(),
    );
    let router = tonic::transport::Server::builder()
        .add_service(ClusterServer::service(Arc::new(processes.clone())))
        .add_service(SupervisorServer::new(service));
    let server = tally_grpc::serve(router, incoming_of_owner(listener), &shutdown);
    let server_task = tokio::spawn(server);
    tokio::spawn(announce_when_ready(
        control_plane.clone(),
        address,
        shutdown.clone(),
    ));

    until_shutdown(&shutdown).await?;
    control_plane.stop().await;
    processes.stop_all().await;
    // Open watches would keep the server alive forever, and nothing important is left.
    server_task.abort();
    Ok(())
}

/// Starts `tally serve ROLE` with `log` as its standard error. If the log cannot be opened, it runs without one.
async fn spawn(role: &str, config: &impl serde::Serialize, log: &Path) -> std::io::Result<AsyncChild> {
    let log = RotatingFile::new(log.to_owned(), LOG_BYTES).into_file();
    let mut command = child::command(role)?;
    command.stderr(log.map_or_else(|_| Stdio::null(), Stdio::from));
    // The C library's allocator, which is hardly used, would reserve 64 MiB of address space for each thread.
    command.env("MALLOC_ARENA_MAX", "1");
    AsyncChild::spawn(command, config).await
}

fn control_plane_config(
    config: &SupervisorConfig,
    supervisor: SocketAddr,
) -> Result<ControlPlaneConfig, Error> {
    // The cluster name is part of everything signed, so it is drawn once and kept across restarts.
    let path = config.data.join("cluster");
    let cluster = match std::fs::read_to_string(&path) {
        Ok(cluster) => cluster.trim().to_owned(),
        Err(_) => {
            let cluster = format!("{:032x}", rand::random::<u128>());
            std::fs::write(&path, &cluster)
                .map_err(Error::system(format!("cannot write {}", path.display())))?;
            cluster
        }
    };

    Ok(ControlPlaneConfig {
        data: config.data.clone(),
        platform: config.platform.clone(),
        http: config.http,
        grpc: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        supervisor,
        cluster,
        secret: Secret::new(),
        parent: std::process::id(),
        disk: None,
        clock: 0,
    })
}

async fn announce_when_ready(control_plane: ControlPlane, address: SocketAddr, shutdown: CancellationToken) {
    let ready = async {
        let http = control_plane.wait_for_announcement().await.http;
        let announcement = Announcement { grpc: address, http };
        if let Err(error) = announce(&announcement) {
            tracing::error!(%error, "cannot report that the platform is up");
        }
    };
    tokio::select! { () = ready => {}, () = shutdown.cancelled() => {} }
}

async fn until_shutdown(shutdown: &CancellationToken) -> Result<(), Error> {
    let mut terminate = signal(SignalKind::terminate()).map_err(Error::system("cannot handle SIGTERM"))?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Error::system("cannot handle SIGINT"))?;
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        () = shutdown.cancelled() => {}
    }
    shutdown.cancel();
    Ok(())
}
