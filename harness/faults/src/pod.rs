//! Faults that Kubernetes carries out.

use serde::{Deserialize, Serialize};
use tally_config::{Diagnostics, FaultFamily, FaultTable};
use tally_core::{Capability, FaultAction, KindInfo, PodFault, Primitive};

const DELETE: KindInfo = KindInfo::new(
    "pod-delete",
    Capability::Pods,
    "The pod is deleted; needs a cluster.",
);
const EVICT: KindInfo = KindInfo::new(
    "evict",
    Capability::Workload,
    "The pod of a workload is evicted, as when its node is drained; a PodDisruptionBudget may forbid it.",
);
const ROLLOUT: KindInfo = KindInfo::new(
    "rollout",
    Capability::Workload,
    "All pods of a workload are replaced in turn, as for a new version.",
);
const NODE_KILL: KindInfo = KindInfo::new(
    "node-kill",
    Capability::Machines,
    "The victim's node is killed, and restarted at the end; needs a kind cluster.",
);

#[derive(Serialize, Deserialize)]
pub(crate) struct Pod(PodFault);

impl FaultFamily for Pod {
    const KINDS: &[KindInfo] = &[DELETE, EVICT, ROLLOUT, NODE_KILL];
    const STORED_AS: Option<&str> = None;

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        // If each pod is a node of the service, `program`, `role` and `pick` choose the victims instead of `selector`.
        let pods_are_nodes = fault.service.is_some() && fault.capabilities.contains(&Capability::Machines);
        if fault.kind == ROLLOUT {
            let victim_keys: &[&str] = if pods_are_nodes {
                &["program", "role", "pick"]
            } else {
                &["selector"]
            };
            fault.refuse(
                victim_keys,
                "this fault hits the whole workload: remove it",
                diagnostics,
            );
        }
        if fault.kind == NODE_KILL && pods_are_nodes {
            fault.refuse(&["pick"], "it kills one machine: remove it", diagnostics);
        }

        let obstacle = fault.service.and_then(|service| match fault.kind {
            ROLLOUT => service.obstacle_to(PodFault::Rollout),
            NODE_KILL => service.obstacle_to(PodFault::NodeKill),
            _ => None,
        });
        if let Some((message, help)) = obstacle {
            fault
                .invalid("kind", "F0210", message, diagnostics)
                .label("not for this target")
                .help(help);
        }

        let all = [
            PodFault::PodDelete,
            PodFault::Evict,
            PodFault::Rollout,
            PodFault::NodeKill,
        ];
        all.into_iter().map(Self).find(|pod| pod.info() == fault.kind)
    }
}

impl FaultAction for Pod {
    fn info(&self) -> KindInfo {
        match self.0 {
            PodFault::PodDelete => DELETE,
            PodFault::Evict => EVICT,
            PodFault::Rollout => ROLLOUT,
            PodFault::NodeKill => NODE_KILL,
        }
    }

    fn primitive(&self) -> Option<Primitive> {
        Some(Primitive::Pod(self.0))
    }
}
