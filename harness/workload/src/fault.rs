//! The faults of a workload: which file does each, and which rights it needs.

mod node_kill;
mod partition;
mod pod_loss;
mod rollout;

use tally_chaos::{Fault, Order, Problem};
use tally_plan::FaultKind;

use crate::deployed::Deployed;
use crate::rights::Need;

pub(crate) use pod_loss::api;

/// Creates the fault for an order.
pub(crate) fn make<'a>(
    deployed: &'a Deployed,
    kind: &FaultKind,
    order: Order,
    now: &'a (dyn Fn() -> u64 + Sync),
    called_off: &'a (dyn Fn() -> bool + Sync),
) -> Result<Box<dyn Fault + 'a>, Problem> {
    Ok(match kind {
        FaultKind::PodDelete | FaultKind::Evict => Box::new(pod_loss::PodLoss::new(deployed, order, now)),
        FaultKind::Rollout => Box::new(rollout::Rollout::new(deployed, order, now)),
        FaultKind::NodeKill => Box::new(node_kill::NodeKill::new(deployed, order, now, called_off)),
        FaultKind::Network(_) => Box::new(partition::Partition::new(deployed, order, now, called_off)),
        other => {
            return Err(Problem(format!(
                "`{}` cannot be done to a workload",
                other.name()
            )));
        }
    })
}

/// What `faults` do in the namespace of a workload whose resource is `kind`.
pub(crate) fn rights(faults: &[FaultKind], kind: &'static str) -> impl Iterator<Item = Need> {
    needs(kind)
        .into_iter()
        .filter_map(|(fault, need)| faults.contains(&fault).then_some(need))
}

/// Every kind of fault that needs a right.
pub(crate) fn kinds() -> Vec<FaultKind> {
    let in_namespace = needs("").into_iter().map(|(fault, _)| fault);
    in_namespace.chain([FaultKind::NodeKill]).collect()
}

fn needs(kind: &'static str) -> Vec<(FaultKind, Need)> {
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
            (&["patch"], "apps", kind, "for the fault rollout"),
        ),
    ]
}
