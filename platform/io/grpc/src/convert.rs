//! Pods and services between the ports' types and the wire's.

use tally_model::{Layer, Pod, PodPhase, Service};
use tally_wire::services as wire;

const fn phase_name(phase: PodPhase) -> &'static str {
    match phase {
        PodPhase::Starting => "starting",
        PodPhase::Running => "running",
        PodPhase::Gone => "gone",
    }
}

/// A pod as the wire carries it; `ended` is a readable description of how its process ended.
pub fn pod_to_wire(pod: &Pod, ended: String) -> wire::Pod {
    wire::Pod {
        name: pod.name.clone(),
        node: pod.node.to_string(),
        incarnation: pod.incarnation,
        phase: phase_name(pod.phase).into(),
        address: pod.address.clone().unwrap_or_default(),
        process: pod.process.unwrap_or(0),
        ended,
    }
}

/// A pod of the gRPC API that this build cannot read.
#[derive(Debug, thiserror::Error)]
pub enum BadPod {
    /// Its phase has this unknown name.
    #[error("a pod with phase `{0}`")]
    Phase(String),
    /// Its node is no id.
    #[error("a pod with node `{0}`: {1}")]
    Node(String, #[source] tally_model::ParseIdError),
}

/// A pod from the wire.
///
/// # Errors
/// Names the invalid field.
pub fn pod_from_wire(pod: wire::Pod) -> Result<Pod, BadPod> {
    let phase = [PodPhase::Starting, PodPhase::Running, PodPhase::Gone]
        .into_iter()
        .find(|phase| phase_name(*phase) == pod.phase)
        .ok_or_else(|| BadPod::Phase(pod.phase.clone()))?;
    Ok(Pod {
        node: pod
            .node
            .parse()
            .map_err(|error| BadPod::Node(pod.node.clone(), error))?,
        name: pod.name,
        incarnation: pod.incarnation,
        phase,
        // On the wire, an empty address and process 0 stand for none.
        address: Some(pod.address).filter(|address| !address.is_empty()),
        process: Some(pod.process).filter(|process| *process != 0),
    })
}

pub(crate) fn service_to_wire(service: &Service) -> wire::Service {
    wire::Service {
        name: service.name.clone(),
        operation: service.operation.to_string(),
        endpoints: service.endpoints.clone(),
    }
}

pub(crate) fn service_from_wire(service: wire::Service) -> Result<Service, String> {
    Ok(Service {
        operation: Layer::from_name(&service.operation)
            .ok_or_else(|| format!("a service for operation `{}`", service.operation))?,
        name: service.name,
        endpoints: service.endpoints,
    })
}
