//! Which kind of target a service is, and what follows from that.

use super::Service;
use crate::targets::{Environment, TargetKind};

impl Service {
    /// The kind of target that its file describes.
    pub const fn kind(&self) -> &'static TargetKind {
        if let Some(compose) = &self.compose {
            if compose.project.is_some() {
                &TargetKind::PROJECT
            } else {
                &TargetKind::COMPOSE
            }
        } else if self.has_containers() {
            // Without Compose, the containers are the pods of a workload.
            &TargetKind::PODS
        } else if self.managed.is_some() {
            &TargetKind::CONTAINER
        } else if self.workload.is_some() {
            &TargetKind::WORKLOAD
        } else if self.programs.is_empty() {
            &TargetKind::URL
        } else {
            &TargetKind::PROGRAMS
        }
    }

    /// Whether it is known to compete with Tally for CPUs, whatever its address.
    pub const fn shares_host(&self) -> bool {
        matches!(self.kind().environment, Environment::Host | Environment::Docker)
    }

    /// Whether the load reaches it through a balancer of connections, such as a Kubernetes Service or a port-forward.
    pub const fn is_balanced(&self) -> bool {
        let Some(workload) = &self.workload else {
            return false;
        };
        // Pods that are nodes are reached directly, unless the file names a Service.
        let are_pods_nodes = !self.running.is_empty();
        !are_pods_nodes || workload.service.is_some()
    }

    /// Why its pods cannot get this fault, and the remedy.
    pub fn obstacle_to(&self, fault: tally_core::PodFault) -> Option<(&'static str, &'static str)> {
        use tally_core::PodFault::{NodeKill, Rollout};
        let workload = self.workload.as_ref()?;
        match fault {
            Rollout if workload.object.kind == crate::WorkloadKind::Pods => Some((
                "pods that are selected by labels have no template to roll out",
                "name their Deployment or StatefulSet in `workload`, or use `pod-delete`",
            )),
            NodeKill if workload.service.is_some() => Some((
                "`node-kill` could kill the agent through which Tally reaches `service`",
                "remove `service` or `pods` from [target]",
            )),
            _ => None,
        }
    }

    /// Whether faults name their victims and links by node, as opposed to by label.
    pub(crate) const fn has_named_victims(&self) -> bool {
        self.workload.is_none() || self.has_containers()
    }
}
