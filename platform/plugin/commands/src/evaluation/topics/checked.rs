//! Six pods whose answers are checked against six plain ones: what replication gains under faults, and what it costs.

use tally_platform_reports::FurtherWait;

use super::{PROTOCOL, SCALER, TRIALS};
use crate::evaluation::topic::{ArmSpec, Arms, Question, SPARES, Topic};

/// Three followers are two of one set, which loses its quorum, and one of the other: the worst that three kills can do.
const TWO_SETS: ArmSpec = (
    "direct",
    &[
        (PROTOCOL, "direct"),
        (SCALER, "fixed-2"),
        ("fault.0.role", "follower"),
        ("fault.1.role", "follower"),
        ("fault.2.role", "follower"),
        ("fault.3.role", "follower"),
    ],
);
const PBFT_AND_SPARE: ArmSpec = (
    "pbft+spare",
    &[
        (PROTOCOL, "pbft"),
        (SCALER, "fixed-1"),
        (SPARES, "1"),
        ("fault.1.role", "follower"),
        ("fault.2.role", "leader"),
    ],
);

pub(super) const CHECKED: Topic = Topic {
    name: "checked",
    title: "Six checked pods",
    question: Question::Masking,
    source: || include_str!("../checked.toml").to_owned(),
    situation: "When one of six pods was killed",
    baseline: "six plain pods",
    other_baselines: &[],
    further_waits: &[FurtherWait {
        arm: 2,
        name: "PBFT with a spare",
        window: "three killed",
    }],
    description: "Under 70 requests/s of 100 ms each, a trial has a window of 12 s without a fault, the control, and then \
        one for each fault: one pod is killed, three are killed, one hangs for 8 s, and one lies for 8 s. Every arm has six \
        pods with 16 slots. Each of the baseline's answers alone. The platform has two sets of three replicas of the \
        protocol direct, of which two must sign the same answer; the three kills cost one set its quorum. The arm \
        pbft+spare, which local processes lack, has one PBFT set and a warm spare: it loses its worker and three followers, its \
        leader hangs, and its worker lies. All arms have Tally's scheduler, which sends a task elsewhere when a connection \
        breaks or after 500 ms. A Service would do neither.",
    cluster_arms: Some(Arms {
        all: &[("kubelet", &[]), TWO_SETS, PBFT_AND_SPARE],
        description: "The baseline is a Deployment, whose containers the kubelet restarts. Its hang ends before that.",
    }),
    modelled_arms: Some(Arms {
        all: &[("plain pods", &[]), TWO_SETS, PBFT_AND_SPARE],
        description: "There is no model of the kubelet: the platform replaces the baseline's pods too, and diverts their \
            tasks once a probe is 250 ms late.",
    }),
    default_trials: TRIALS,
    metric_keys: &[
        "latency_p50",
        "latency_p99",
        "pod_seconds",
        "cpu_seconds",
        "success_rate",
    ],
    metrics_in_summary: 1,
};

const TWO_BUSY_SETS: ArmSpec = ("direct", &[(PROTOCOL, "direct"), (SCALER, "fixed-2")]);

pub(super) const CAPACITY: Topic = Topic {
    name: "capacity",
    title: "The price of checking",
    question: Question::Latency,
    source: || include_str!("../capacity.toml").to_owned(),
    situation: "When six checked pods were fully loaded",
    baseline: "six plain pods",
    other_baselines: &[],
    further_waits: &[],
    description: "For 10 s, 24 users each send their next task of 50 ms as soon as the last is answered. Both arms have six \
        pods with one slot. The platform has two sets of three replicas of the protocol direct, so three pods compute each \
        task. The pod time for an answer is the pod-seconds divided by the answers: three times the pod time is a third of \
        the capacity.",
    cluster_arms: Some(Arms {
        all: &[("kubelet", &[]), TWO_BUSY_SETS],
        description: "The baseline is a Deployment.",
    }),
    modelled_arms: Some(Arms {
        all: &[("plain pods", &[]), TWO_BUSY_SETS],
        description: "The baseline is the platform without replicas.",
    }),
    default_trials: TRIALS,
    metric_keys: &[
        "pod_time_per_answer",
        "latency_p50",
        "cpu_seconds",
        "success_rate",
    ],
    metrics_in_summary: 1,
};

#[cfg(test)]
mod tests {
    use tally_model::Scaler;
    use tally_platform_cluster::timing_for_pods;
    use tally_platform_config::PlatformExperiment as _;
    use tally_platform_reports::Venue;

    use super::*;

    #[test]
    fn the_simulation_has_the_timeouts_of_a_cluster() {
        let [simulated, on_cluster] =
            [Venue::Simulation, Venue::Cluster].map(|venue| CHECKED.plan(venue, Some(1)).unwrap());
        for (simulated, on_cluster) in simulated.experiments.iter().zip(&on_cluster.experiments) {
            let platform = on_cluster[0].platform();
            let (timing, _) = timing_for_pods(platform.timing, &platform.stated_timeouts);
            assert_eq!(simulated[0].platform().timing, timing);
        }
    }

    #[test]
    fn every_arm_has_six_pods() {
        for (topic, venue, arms) in [
            (CHECKED, Venue::Cluster, 3),
            (CHECKED, Venue::Simulation, 3),
            (CHECKED, Venue::Processes, 2),
            (CAPACITY, Venue::Cluster, 2),
        ] {
            let plan = topic.plan(venue, Some(1)).unwrap();
            let pods = plan.experiments.iter().map(|pairs| {
                let platform = pairs[0].platform();
                let Scaler::Fixed(sets) = platform.scaler else {
                    return 0;
                };
                sets * platform.members_per_set() + platform.scaling.spares.unwrap_or(0)
            });
            assert_eq!(pods.collect::<Vec<_>>(), vec![6; arms], "{}", topic.name);
        }
    }
}
