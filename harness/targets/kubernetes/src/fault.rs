//! The faults of a workload: which file does each, which rights it needs, and how another process undoes it.

mod node_kill;
mod partition;
mod pod_loss;
mod rollout;

use kube::core::DynamicObject;
use serde::{Deserialize, Serialize};
use tally_config::{FaultKind, WorkloadName};
use tally_core::{Fault, FaultError, Order};

use crate::deployed::Deployed;
use crate::rights::Need;
use crate::server::Server;
use crate::{docker, machine};

pub(crate) use pod_loss::api;

/// Creates the fault for an order.
pub(crate) fn make<'a>(
    deployed: &'a Deployed,
    kind: &FaultKind,
    order: Order,
    now: &'a (dyn Fn() -> u64 + Sync),
    called_off: &'a (dyn Fn() -> bool + Sync),
) -> Result<Box<dyn Fault + 'a>, FaultError> {
    Ok(match kind {
        FaultKind::PodDelete | FaultKind::Evict => Box::new(pod_loss::PodLoss::new(deployed, order, now)),
        FaultKind::Rollout => Box::new(rollout::Rollout::new(deployed, order, now)),
        FaultKind::NodeKill => Box::new(node_kill::NodeKill::new(deployed, order, now, called_off)),
        FaultKind::Network(_) => Box::new(partition::Partition::new(deployed, order, now, called_off)),
        other => {
            return Err(FaultError(format!(
                "`{}` cannot be done to a workload",
                other.name()
            )));
        }
    })
}

/// Refuses, before anything is changed, a fault that cannot be done to the workload `object`.
pub(crate) fn check(
    kind: &FaultKind,
    server: &Server,
    object: &DynamicObject,
) -> Result<(), tally_service::TrialError> {
    match kind {
        FaultKind::Network(_) => machine::can_cut_off(server, object),
        FaultKind::Rollout => rollout::check(&object.data["spec"]),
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
pub(crate) fn rights(faults: &[FaultKind], resource: &'static str) -> impl Iterator<Item = Need> {
    needs(resource)
        .into_iter()
        .filter_map(|(fault, need)| faults.contains(&fault).then_some(need))
}

/// Every kind of fault that needs a right.
pub(crate) fn kinds() -> Vec<FaultKind> {
    let in_namespace = needs("").into_iter().map(|(fault, _)| fault);
    in_namespace.chain([FaultKind::NodeKill]).collect()
}

fn needs(resource: &'static str) -> Vec<(FaultKind, Need)> {
    vec![
        (
            FaultKind::PodDelete,
            (&["delete"], "", "pods", "for the fault pod-delete"),
        ),
        (
            FaultKind::PARTITION,
            (&["get"], "", "pods", "for the fault partition"),
        ),
        (
            FaultKind::Evict,
            (&["create"], "", "pods/eviction", "for the fault evict"),
        ),
        (
            FaultKind::Rollout,
            (&["patch"], "apps", resource, "for the fault rollout"),
        ),
    ]
}
