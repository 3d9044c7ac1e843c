//! The supervisor's gRPC service: injects faults into pods, reports their state, and shuts down.

use std::time::{Duration, Instant};

use tally_embedded::DiskFault;
use tally_grpc::{pod_to_wire, send_faults};
use tally_model::PodPhase;
use tally_ports::Cluster;
use tally_supervisor::Poller;
use tally_wire::services::supervisor_server::Supervisor;
use tally_wire::services::{
    Empty, HarmOrder, HarmReply, InjectReply, InjectRequest, ListRequest, SupervisorStatus,
};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use super::control_plane::ControlPlane;
use super::faults::{DURATION_MAX, Faults, Kind, is_corrupt};
use super::processes::Processes;
use crate::config::Secret;
use crate::disk_and_clock::DiskOrClockFault;

/// How long a process may take to react to a signal.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(2);
/// The pod name by which requests refer to the control plane.
const CONTROL_PLANE_POD: &str = "control-plane";
/// How often a process is checked for its reaction to a signal.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(super) struct SupervisorService {
    processes: Processes,
    control_plane: ControlPlane,
    faults: Faults,
    /// Whether workers and replicas handle the signals that make them answer wrongly.
    corruptible: bool,
    /// Authenticates the supervisor to workers and replicas.
    secret: Secret,
    shutdown: CancellationToken,
}

impl SupervisorService {
    pub(super) fn new(
        processes: Processes,
        control_plane: ControlPlane,
        corruptible: bool,
        secret: Secret,
        shutdown: CancellationToken,
    ) -> Self {
        Self {
            processes,
            control_plane,
            faults: Faults::default(),
            corruptible,
            secret,
            shutdown,
        }
    }

    /// Waits until the process reports that it answers wrongly. It does so by changing its name, which must be polled.
    async fn until_corrupt(&self, process: u32) -> Result<(), Status> {
        let poller = Poller::new(SIGNAL_TIMEOUT, POLL_INTERVAL);
        while !is_corrupt(process) {
            if !poller.again_async().await {
                return Err(Status::deadline_exceeded(format!(
                    "process {process} did not switch to wrong answers"
                )));
            }
        }
        Ok(())
    }

    /// Injects a fault into the control plane's disk or clock.
    fn inject_disk_or_clock(
        &self,
        request: &InjectRequest,
        fault: DiskOrClockFault,
        process: u32,
        until: Instant,
    ) -> Result<(), Status> {
        if request.pod != CONTROL_PLANE_POD {
            return Err(Status::failed_precondition(
                "only the control plane stores something and can be started with another clock",
            ));
        }

        match fault {
            DiskOrClockFault::Disk(fault) => {
                // A power loss kills the process, which must stay down until the fault ends.
                if matches!(fault, DiskFault::PowerLoss { .. }) {
                    self.control_plane.delay_restart(until);
                }
                self.control_plane.inject_disk_fault(fault, until);
            }
            DiskOrClockFault::Clock(millis) => self.control_plane.inject_clock_offset(millis, until),
        }
        self.faults
            .mark_active(&request.kind, &request.pod, process, until);
        Ok(())
    }

    async fn pid_of(&self, pod: &str) -> Result<u32, Status> {
        let not_running =
            || Status::failed_precondition(format!("`{pod}` does not run, so nothing can be done to it"));
        if pod == CONTROL_PLANE_POD {
            return self.control_plane.process_id().ok_or_else(not_running);
        }
        let found = self
            .processes
            .get_pod(pod)
            .await
            .map_err(|error| Status::internal(error.to_string()))?;
        let found = found.ok_or_else(|| Status::not_found(format!("there is no pod `{pod}`")))?;
        if found.phase == PodPhase::Gone {
            return Err(not_running());
        }
        found.process.ok_or_else(not_running)
    }
}

#[tonic::async_trait]
impl Supervisor for SupervisorService {
    async fn inject(&self, request: Request<InjectRequest>) -> Result<Response<InjectReply>, Status> {
        let request = request.into_inner();
        let duration = Duration::from_millis(request.for_millis);
        if duration.is_zero() || duration > DURATION_MAX {
            return Err(Status::invalid_argument(
                "a fault lasts more than 0 and at most 10 minutes",
            ));
        }

        let process = self.pid_of(&request.pod).await?;
        // Only disk and clock faults have settings. All other faults are signals.
        if !request.settings.is_empty() {
            let fault = serde_json::from_str(&request.settings)
                .map_err(|error| Status::invalid_argument(format!("`{}`: {error}", request.settings)))?;
            self.inject_disk_or_clock(&request, fault, process, Instant::now() + duration)?;
            return Ok(Response::new(InjectReply { process }));
        }

        let kind = Kind::from_name(&request.kind).ok_or_else(|| {
            Status::invalid_argument(format!(
                "`{}` is not a fault; there are kill, pause and corrupt",
                request.kind
            ))
        })?;
        // Otherwise the supervisor would restart the control plane before the fault ends.
        if kind == Kind::Kill && request.pod == CONTROL_PLANE_POD {
            self.control_plane.delay_restart(Instant::now() + duration);
        }
        if kind == Kind::Corrupt && (!self.corruptible || request.pod == CONTROL_PLANE_POD) {
            return Err(Status::failed_precondition("it was not started as corruptible"));
        }

        self.faults
            .inject(kind, &request.pod, process, duration)
            .map_err(|held| Status::failed_precondition(format!("`{}` {held}", request.pod)))?;
        if kind == Kind::Corrupt {
            self.until_corrupt(process).await?;
        }
        Ok(Response::new(InjectReply { process }))
    }

    /// Forwards faults that a worker or replica applies to its own messages.
    async fn harm(&self, order: Request<HarmOrder>) -> Result<Response<HarmReply>, Status> {
        let HarmOrder { pod, request } = order.into_inner();
        let found = self.processes.get_pod(&pod).await;
        let found = found.map_err(|error| Status::internal(error.to_string()))?;
        let address = found
            .and_then(|pod| pod.address)
            .ok_or_else(|| Status::not_found(format!("`{pod}` does not run")))?;
        let secret = Some(self.secret.expose());
        send_faults(&address, secret, request.unwrap_or_default())
            .await
            .map(Response::new)
    }

    async fn status(&self, _: Request<ListRequest>) -> Result<Response<SupervisorStatus>, Status> {
        let pods = self
            .processes
            .pods_with_exit_reasons()
            .into_iter()
            .map(|(pod, exit_reason)| pod_to_wire(&pod, exit_reason))
            .collect();
        let (control_plane, exit_reason) = self.control_plane.pod_with_exit_reason();
        Ok(Response::new(SupervisorStatus {
            pods,
            control_plane: Some(pod_to_wire(&control_plane, exit_reason)),
            faults: self.faults.list(),
            vitals: Some(self.control_plane.vitals()),
        }))
    }

    async fn shutdown(&self, _: Request<Empty>) -> Result<Response<Empty>, Status> {
        self.shutdown.cancel();
        Ok(Response::new(Empty {}))
    }
}
