//! A blocking client for the supervisor: injects faults, reads the status and shuts it down.

use std::net::SocketAddr;
use std::time::Duration;

use tally_grpc::{pod_from_wire, send_faults};
use tally_model::Pod;
use tally_wire::services::supervisor_client::SupervisorClient;
use tally_wire::services::{
    Empty, Harm, HarmCount, HarmOrder, HarmRequest, InjectRequest, ListRequest, Vitals,
};
use tonic::transport::{Channel, Endpoint};

use crate::DiskOrClockFault;

const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a call to the supervisor failed.
#[derive(Debug, thiserror::Error)]
pub enum OperatorError {
    /// It cannot be reached.
    #[error("the supervisor at {address} cannot be reached: {reason}")]
    Unreachable {
        /// The address that was tried.
        address: SocketAddr,
        /// The cause.
        reason: String,
    },
    /// It refused the call.
    #[error("the supervisor refused: {0}")]
    Refused(String),
    /// It is of another build.
    #[error("the supervisor has {0}")]
    BadPod(#[source] tally_grpc::BadPod),
}

/// Why a member did not take its harms.
#[derive(Debug, thiserror::Error)]
pub enum InjectError {
    /// This process cannot make the call.
    #[error(transparent)]
    Runtime(#[from] std::io::Error),
    /// The member refused it, or cannot be reached.
    #[error("{}", .0.message())]
    Call(#[source] Box<tonic::Status>),
}

/// A pod, and how its process ended if it did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodStatus {
    pub pod: Pod,
    /// How its process ended, such as `signal 9` or `exit code 1`; empty while it runs.
    pub exit_reason: String,
}

/// The processes of a local platform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalStatus {
    /// Workers and replicas, those that ended and were not deleted included.
    pub pods: Vec<PodStatus>,
    /// The control plane; its incarnation counts its starts.
    pub control_plane: PodStatus,
    /// Active faults, as `kind pod`.
    pub faults: Vec<String>,
    /// What the control plane has reported about its disk and clock.
    pub vitals: Vitals,
}

/// Injects faults into the messages of the member that serves gRPC at `address`, as [`Operator::inject_member_faults`]
/// does. Only for platforms whose members have no secret.
///
/// # Errors
/// If it cannot be reached, or refuses.
pub fn inject_into_member(address: &str, harms: Vec<Harm>) -> Result<Vec<HarmCount>, InjectError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let reply = runtime.block_on(send_faults(address, None, HarmRequest { harms }));
    reply
        .map(|reply| reply.counts)
        .map_err(|status| InjectError::Call(Box::new(status)))
}

/// A connection to a supervisor.
#[derive(Debug)]
pub struct Operator {
    address: SocketAddr,
    runtime: tokio::runtime::Runtime,
    client: SupervisorClient<Channel>,
}

impl Operator {
    /// For the supervisor at `address`; connects with the first call.
    ///
    /// # Errors
    /// If no async runtime can be created.
    pub fn new(address: SocketAddr) -> Result<Self, OperatorError> {
        let unreachable_error = |reason: String| OperatorError::Unreachable { address, reason };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| unreachable_error(error.to_string()))?;
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| unreachable_error(error.to_string()))?
            .connect_timeout(Duration::from_secs(1))
            .timeout(CALL_TIMEOUT);
        let client = {
            // Even a lazy connection spawns a task, which needs a current runtime.
            let _guard = runtime.enter();
            SupervisorClient::new(endpoint.connect_lazy())
        };
        Ok(Self {
            address,
            runtime,
            client,
        })
    }

    fn status_error(&self, status: &tonic::Status) -> OperatorError {
        match status.code() {
            tonic::Code::Unavailable | tonic::Code::DeadlineExceeded | tonic::Code::Unknown => {
                OperatorError::Unreachable {
                    address: self.address,
                    reason: status.message().to_owned(),
                }
            }
            _ => OperatorError::Refused(status.message().to_owned()),
        }
    }

    /// Kills or pauses the process of a pod (or `control-plane`) for a time; returns its process id.
    ///
    /// # Errors
    /// If it does not run, or the supervisor is gone.
    pub fn inject(&mut self, kind: &str, pod: &str, duration: Duration) -> Result<u32, OperatorError> {
        self.send_inject(kind, pod, duration, String::new())
    }

    /// Makes the disk or the clock of the control plane fail for a time; returns its process id before the fault. `kind` is what the
    /// fault is called in [`LocalStatus::faults`].
    ///
    /// # Errors
    /// As for [`Operator::inject`].
    pub fn inject_disk_or_clock(
        &mut self,
        kind: &str,
        fault: DiskOrClockFault,
        duration: Duration,
    ) -> Result<u32, OperatorError> {
        let settings =
            serde_json::to_string(&fault).map_err(|error| OperatorError::Refused(error.to_string()))?;
        self.send_inject(kind, "control-plane", duration, settings)
    }

    /// `settings` is a disk or clock fault as JSON, and empty for a fault that is a signal.
    fn send_inject(
        &mut self,
        kind: &str,
        pod: &str,
        duration: Duration,
        settings: String,
    ) -> Result<u32, OperatorError> {
        let request = InjectRequest {
            kind: kind.to_owned(),
            pod: pod.to_owned(),
            for_millis: duration.as_millis() as u64,
            settings,
        };
        let reply = self.runtime.block_on(self.client.inject(request));
        reply
            .map(|reply| reply.into_inner().process)
            .map_err(|status| self.status_error(&status))
    }

    /// Injects faults into a worker or a replica, and returns the effects of each fault so far; with no `harms` it only
    /// queries.
    ///
    /// # Errors
    /// If it does not run or refuses, or the supervisor is gone.
    pub fn inject_member_faults(
        &mut self,
        pod: &str,
        harms: Vec<Harm>,
    ) -> Result<Vec<HarmCount>, OperatorError> {
        let order = HarmOrder {
            pod: pod.to_owned(),
            request: Some(HarmRequest { harms }),
        };
        let reply = self.runtime.block_on(self.client.harm(order));
        reply
            .map(|reply| reply.into_inner().counts)
            .map_err(|status| self.status_error(&status))
    }

    /// The processes and active faults.
    ///
    /// # Errors
    /// If the supervisor is gone, or its answer is invalid.
    pub fn status(&mut self) -> Result<LocalStatus, OperatorError> {
        let reply = self.runtime.block_on(self.client.status(ListRequest {}));
        let reply = reply.map_err(|status| self.status_error(&status))?.into_inner();

        let pod_status = |pod: tally_wire::services::Pod| {
            let ended = pod.ended.clone();
            pod_from_wire(pod)
                .map(|pod| PodStatus {
                    pod,
                    exit_reason: ended,
                })
                .map_err(OperatorError::BadPod)
        };
        let control_plane = reply
            .control_plane
            .ok_or_else(|| OperatorError::Refused("no control plane was named".into()))?;
        Ok(LocalStatus {
            pods: reply.pods.into_iter().map(pod_status).collect::<Result<_, _>>()?,
            control_plane: pod_status(control_plane)?,
            faults: reply
                .faults
                .into_iter()
                .map(|fault| format!("{} {}", fault.kind, fault.pod))
                .collect(),
            vitals: reply.vitals.unwrap_or_default(),
        })
    }

    /// Asks it to stop everything and end.
    ///
    /// # Errors
    /// If it is gone.
    pub fn shutdown(&mut self) -> Result<(), OperatorError> {
        let reply = self.runtime.block_on(self.client.shutdown(Empty {}));
        reply.map(|_| ()).map_err(|status| self.status_error(&status))
    }
}
