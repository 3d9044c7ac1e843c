//! A worker or a replica as a child process.

use std::net::Ipv4Addr;
use std::sync::Arc;

use tally_process::node::{Settings, run};
use tally_process::{Error, exit_on_panic};
use tally_runtime::ObservationLog;
use tokio::net::TcpListener;

use crate::announce::{Announcement, announce, read_config};
use crate::config::{NodeConfig, cluster_bytes};
use crate::private::MEMBERS_LOG;

/// Runs a worker or a replica until it is stopped or its parent ends.
///
/// # Errors
/// Anything that keeps it from starting.
pub fn serve() -> Result<(), Error> {
    let config = read_config(|config: &NodeConfig| Some(config.parent))?;
    exit_on_panic();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Error::system("cannot start a runtime"))?;
    runtime.block_on(start(config))
}

async fn start(config: NodeConfig) -> Result<(), Error> {
    let name = config.node.to_string().replace('/', "-");
    tally_log::redirect(
        config.pod.data.join("logs").join(MEMBERS_LOG),
        &format!("{name}-{}: ", config.incarnation),
    );
    let log = ObservationLog::in_file(config.pod.data.join("events/members.jsonl"));

    let start_delay = config.pod.platform.scaling.start_delay.unwrap_or_default();
    let settings = Settings {
        node: config.node,
        incarnation: config.incarnation,
        cluster: cluster_bytes(&config.pod.cluster)?,
        platform: config.pod.platform,
        secret: Some(config.pod.secret.expose().to_owned()),
        observer: Arc::new(move |observation| log.record(observation)),
    };

    // Imitates a slow start: the platform counts the node as starting until it announces its address.
    tokio::time::sleep(start_delay).await;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
        .await
        .map_err(Error::system("cannot listen on loopback"))?;
    let grpc = listener
        .local_addr()
        .map_err(Error::system("cannot read an address"))?;
    announce(&Announcement { grpc, http: None })?;
    run(settings, listener).await
}
