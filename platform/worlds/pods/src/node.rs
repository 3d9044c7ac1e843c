//! A worker or a replica as a pod.

use std::sync::Arc;

use tally_process::node::{Settings, run as run_node};
use tally_process::{Error, until_terminated};
use tally_runtime::ObservationLog;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::serving::{Ready, bind};

/// Runs until SIGTERM.
pub(crate) async fn run(config: Config) -> Result<(), Error> {
    let log = ObservationLog::standard_output();
    let limits = config.platform.limits;
    let start_delay = config.platform.scaling.start_delay.unwrap_or_default();

    let (ready, shutdown) = (Ready::default(), CancellationToken::new());
    ready.serve_probes(config.health, limits, &shutdown).await?;
    tokio::time::sleep(start_delay).await;
    let listener = bind(config.grpc).await?;
    // From here on, the worst case for a call is to wait in the listen backlog.
    ready.mark_ready();
    if let Some((announcement, fleet)) = config.announcement {
        tokio::spawn(announcement.send(fleet));
    }
    let ((node, incarnation), listener) = match config.node {
        Some(identity) => (identity, listener),
        None => tokio::select! {
            assigned = tally_grpc::await_identity(listener) => assigned.map_err(Error::system("cannot wait as a spare"))?,
            ended = until_terminated() => return ended,
        },
    };
    let settings = Settings {
        node,
        incarnation,
        platform: config.platform,
        cluster: config.platform_id,
        secret: None,
        observer: Arc::new(move |observation| log.record(observation)),
    };
    let ended = run_node(settings, listener).await;
    shutdown.cancel();
    ended
}
