//! The capabilities of a workload: which file injects each fault.

mod node_kill;
mod partition;
mod pod_loss;
mod rollout;

use std::sync::Arc;

use tally_core::{Built, Capabilities, Injection, Injector, NetworkFailure, NetworkFault, PodFault};

use crate::deployed::Deployed;

impl Deployed {
    /// What it lets faults do.
    pub(crate) fn capabilities(&self) -> Capabilities<'_> {
        let pods = Arc::new(Pods(self));
        Capabilities {
            network: Some(pods.clone()),
            pods: Some(pods),
            ..Capabilities::default()
        }
    }
}

struct Pods<'a>(&'a Deployed);

impl Injector<PodFault> for Pods<'_> {
    fn fault<'a>(&'a self, fault: &PodFault, injection: Injection<'a>) -> Built<'a> {
        Ok(match fault {
            PodFault::PodDelete => Box::new(pod_loss::PodLoss::new(self.0, false, injection)),
            PodFault::Evict => Box::new(pod_loss::PodLoss::new(self.0, true, injection)),
            PodFault::Rollout => Box::new(rollout::Rollout::new(self.0, injection)),
            PodFault::NodeKill => Box::new(node_kill::NodeKill::new(self.0, injection)),
        })
    }
}

impl Injector<NetworkFault> for Pods<'_> {
    fn fault<'a>(&'a self, fault: &NetworkFault, injection: Injection<'a>) -> Built<'a> {
        match fault.failure {
            NetworkFailure::Partition => Ok(Box::new(partition::Partition::new(self.0, injection))),
            _ => Err(injection.unsupported()),
        }
    }
}
