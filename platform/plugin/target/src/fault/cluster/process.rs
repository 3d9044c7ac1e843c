//! The containers of the platform's pods. On kind this host sees their processes, so they need no node agent.

use std::process::{Command, Stdio};

use tally_container_target::Container;
use tally_core::FaultError;
use tally_platform_cluster::PodSummary;

pub(super) fn container(pod: &PodSummary) -> Container<'_> {
    Container {
        id: pod.container_id.as_deref().unwrap_or_default(),
        kind_node: pod.host.as_deref(),
    }
}

/// The id of the pod's only process.
pub(super) fn process(pod: &PodSummary) -> Result<u32, FaultError> {
    container(pod).first_process_id().map_err(|_| {
        FaultError(format!(
            "the process of {} is not on this host, so it cannot be signalled",
            pod.name
        ))
    })
}

/// Runs a shell script in a session of its own, so that the fault ends even if the harness is killed.
pub(super) fn spawn_detached(script: &str) -> Result<(), FaultError> {
    let started = Command::new("setsid")
        .args(["--fork", "sh", "-c", script])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    match started {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(FaultError(format!("setsid: {status}"))),
        Err(error) => Err(FaultError(format!("setsid: {error}"))),
    }
}
