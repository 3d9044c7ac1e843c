//! The capabilities of a workload: which file injects each fault, which permissions it needs, and how another process undoes it.

mod node_kill;
mod partition;
mod pod_loss;
mod rollout;

use std::sync::Arc;

use kube::core::DynamicObject;
use serde::{Deserialize, Serialize};
use tally_config::WorkloadName;
use tally_core::{
    Built, Capabilities, Injection, Injector, NetworkFailure, NetworkFault, PodFault, Primitive,
};

use crate::deployed::Deployed;
use crate::rights::Need;
use crate::server::Server;
use crate::{docker, machine};

pub(crate) use pod_loss::api;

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

pub(crate) const NODE_KILL: Primitive = Primitive::Pod(PodFault::NodeKill);
pub(crate) const PARTITION: Primitive = Primitive::Network(NetworkFault::PARTITION);

/// Refuses, before anything is changed, a fault that cannot be injected into the workload `object`.
pub(crate) fn check(
    fault: &Primitive,
    server: &Server,
    object: &DynamicObject,
) -> Result<(), tally_service::TrialError> {
    match fault {
        Primitive::Network(_) => machine::can_cut_off(server, object),
        Primitive::Pod(PodFault::Rollout) => rollout::check(&object.data["spec"]),
        _ => Ok(()),
    }
}

/// How to end a fault that would outlive a killed harness. The fault has it stored in the Lease before it changes anything
/// ([`Deployed::remember`]); the next run or `tally down` carries out what is left there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Undo {
    /// Start the machine of this name.
    StartMachine(String),
}

impl Undo {
    /// Ends the fault, and says what was done. It must be harmless if the fault has ended already.
    pub(crate) fn run(&self, _server: &Server, _workload: &WorkloadName) -> Result<String, String> {
        match self {
            Self::StartMachine(name) => match docker::start(name) {
                Ok(()) => Ok(format!("machine `{name}` was started again")),
                Err(why) => Err(format!(
                    "the machine `{name}` is down for a fault and is not started again: {why}"
                )),
            },
        }
    }
}

/// What `faults` do in the namespace of a workload of this `resource`, such as `deployments`.
pub(crate) fn rights(faults: &[Primitive], resource: &'static str) -> impl Iterator<Item = Need> {
    needs(resource)
        .into_iter()
        .filter_map(|(fault, need)| faults.contains(&fault).then_some(need))
}

/// Every kind of fault that needs a right.
pub(crate) fn kinds() -> Vec<Primitive> {
    let in_namespace = needs("").into_iter().map(|(fault, _)| fault);
    in_namespace.chain([NODE_KILL]).collect()
}

fn needs(resource: &'static str) -> Vec<(Primitive, Need)> {
    vec![
        (
            Primitive::Pod(PodFault::PodDelete),
            (&["delete"], "", "pods", "for the fault pod-delete"),
        ),
        (PARTITION, (&["get"], "", "pods", "for the fault partition")),
        (
            Primitive::Pod(PodFault::Evict),
            (&["create"], "", "pods/eviction", "for the fault evict"),
        ),
        (
            Primitive::Pod(PodFault::Rollout),
            (&["patch"], "apps", resource, "for the fault rollout"),
        ),
    ]
}
