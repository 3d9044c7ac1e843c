//! The containers and ports of the platform's pods. On kind this host sees their processes, so they need no node agent.

use tally_container_target::Container;
use tally_core::{Capability, FaultError, FaultSpec};
use tally_kubernetes_target::PodPort;
use tally_platform_cluster::{Operator, PodSummary};
use tally_platform_config::MemberSelector;

use crate::fault::action::{Action, Signal};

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

/// Forwards a local port to the `port` of the pod.
pub(super) fn forward(context: &str, pod: &PodSummary, port: u16) -> Result<PodPort, FaultError> {
    PodPort::open(context, &pod.namespace, &pod.name, port)
        .map_err(|error| FaultError(format!("no way to pod {}: {error}", pod.name)))
}

/// Refuses the faults that need the cluster's nodes on this host, if they are elsewhere.
pub(crate) fn require_local_nodes(operator: &Operator, faults: &[FaultSpec]) -> Result<(), FaultError> {
    for fault in faults {
        let action =
            MemberSelector::of(&fault.selector).and_then(|members| Action::of(&fault.kind, members.role));
        let is_out_of_reach = match action {
            Some(Action::Signal(Signal::Pause | Signal::Corrupt)) => {
                operator.pods().iter().all(|pod| process(pod).is_err())
            }
            _ => fault.kind.info().needs == Capability::Machines && !operator.context().starts_with("kind-"),
        };
        if is_out_of_reach {
            return Err(FaultError(format!(
                "fault `{}` is of kind `{}`, which cannot reach the nodes of `{}` from this machine; use --target kind, or a `kill` or `blackhole` instead",
                fault.name,
                fault.kind.name(),
                operator.context()
            )));
        }
    }
    Ok(())
}
