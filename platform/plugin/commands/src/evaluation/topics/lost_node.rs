//! The topic `lost-node`: the highly available overlay beside Tally's default manifests, on one kind cluster.

use tally_platform_reports::LOST_NODE_METRICS;
use tally_workloads::catalog_entry;

use super::TRIALS;
use crate::evaluation::topic::{Arms, Question, Topic};

const SCHEDULER: &[(&str, &str)] = &[("fault.0.role", "control-plane"), ("fault.0.part", "scheduler")];

pub(super) const LOST_NODE: Topic = Topic {
    name: "lost-node",
    title: "A lost node",
    question: Question::LostNode,
    source: || {
        catalog_entry("kubernetes-lost-node").map_or_else(String::new, |entry| entry.source.to_owned())
    },
    situation: "The node of the active scheduler was dead for 45 s",
    baseline: "the default manifests",
    other_baselines: &[],
    further_waits: &[],
    description: "Two PBFT sets answer 10 requests/s of 500 ms each, on a kind cluster with four workers. The node of the \
        active scheduler is killed with whatever else runs there, and started again after 45 s. Both arms are Tally's \
        platform. The baseline has the default manifests, with one pod of each role and one member of etcd, which \
        has its volume on the first worker. The highly available overlay has three members of etcd and a standby for each role, \
        and redelivers a request after 3 s. It keeps its gateways and Tally's queue server on the control-plane node, \
        which is never killed.",
    cluster_arms: Some(Arms {
        all: &[("default-manifests", SCHEDULER), ("highly-available", SCHEDULER)],
        description: "An accepted request is one that had been accepted, but not answered, when the node was killed; all \
            later ones are new. One that fails or is refused counts as waiting until a later one is answered. The \
            baseline is expected to miss the experiment's limits on latency and success rate, which does \
            not affect the exit code.",
    }),
    modelled_arms: None,
    default_trials: TRIALS,
    metric_keys: LOST_NODE_METRICS,
    metrics_in_summary: 2,
};

#[cfg(test)]
mod tests {
    use tally_platform_config::MemberSelector;
    use tally_platform_reports::Venue;
    use tally_platform_target::deploy::Arm;

    use super::*;

    #[test]
    fn both_kinds_of_manifests_lose_the_node_of_the_scheduler() {
        let plan = LOST_NODE.plan(Venue::Cluster, None).unwrap();
        let arms: Vec<Arm> = plan.arms.iter().map(|arm| Arm::of_label(&arm.label)).collect();
        assert_eq!(arms, [Arm::DefaultManifests, Arm::HighlyAvailable]);
        for experiment in plan.experiments.iter().flatten() {
            let fault = &experiment.faults[0];
            let part = MemberSelector::of(&fault.selector).unwrap().part;
            assert_eq!(
                (fault.kind.name(), part.as_deref()),
                ("node-kill", Some("scheduler"))
            );
            // The report's text states it.
            assert_eq!(fault.length.as_secs(), 45);
        }
    }
}
