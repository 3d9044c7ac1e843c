//! The topics that show what Tally is for: request bursts, dependent expressions, and killed workers
//! and followers, with latency, scaling reaction and quorum recovery beside Kubernetes.

use tally_platform_reports::{FurtherWait, OtherBaseline};

use super::{
    BURST_FIXED, DOWN_WINDOW, HPA_MODEL, HPA_TARGET, HPA_UP_PODS, PROTOCOL, SCALER, THRESHOLD_KEY, TRIALS,
};
use crate::evaluation::topic::{ArmSpec, Arms, Question, Topic};

// The results of tests/benchmarks/tune.py. Every arm has one shared pool.
const TARGET: (&str, &str) = (HPA_TARGET, "1");
const UP_PODS: (&str, &str) = (HPA_UP_PODS, "12");
const WINDOW: (&str, &str) = (DOWN_WINDOW, "0s");
const KALMAN: ArmSpec = (
    "kalman",
    &[(SCALER, "kalman"), ("platform.scale_down_after", "1s")],
);
const THRESHOLD: ArmSpec = (
    "threshold",
    &[
        (SCALER, "threshold"),
        (THRESHOLD_KEY, "4"),
        ("platform.scale_down_after", "1s"),
    ],
);

pub(super) const SURGE: Topic = Topic {
    name: "surge",
    title: "A burst on warm pods",
    question: Question::Reaction,
    source: || include_str!("../surge.toml").to_owned(),
    situation: "When the load on four warm pods without replicas jumped from 4 to 70 requests/s",
    baseline: "a tuned HorizontalPodAutoscaler (HPA), which decides every 15 s",
    other_baselines: &[
        OtherBaseline {
            arm: 3,
            name: "an HPA on CPU",
            metric_keys: &["latency_p99", "pod_seconds"],
            is_in_summary: false,
        },
        OtherBaseline {
            arm: 4,
            name: "fixed capacity",
            metric_keys: &["latency_p99", "pod_seconds"],
            is_in_summary: true,
        },
    ],
    further_waits: &[],
    description: "The load rises from 4 to 70 requests/s for 30 s, and is then quiet for 28 s. A task takes 140 ms, of \
        which 4 % compute. Every pod has one slot, and no arm has replicas. Each autoscaler begins with four pods and may \
        grow to twelve; the fixed capacity has twelve throughout. The platform has two policies: kalman, which the \
        summary shows, estimates the load, and threshold adds pods when tasks wait. They and the HPA on queue depth \
        were tuned alike on another burst, so that HPA may add all eight pods at once. The HPA on CPU has a target of 50 % and Kubernetes' \
        defaults, so it keeps its pods for five minutes, of which only the measured part counts as cost. Ordering and \
        serving are timed from the rise of the load. The release is timed from its fall until four pods are left, and \
        is not observed if the trial ends first. Both HPAs sync every 15 s, which is most of their reaction.",
    cluster_arms: Some(Arms {
        // Beside a live autoscaler, `fixed-N` only makes the trial wait for that many pods.
        all: &[
            ("hpa-queue+tuned", &[(SCALER, "fixed-4"), TARGET, UP_PODS, WINDOW]),
            KALMAN,
            THRESHOLD,
            ("hpa-cpu+sized", &[(SCALER, "fixed-4")]),
            BURST_FIXED,
        ],
        description: "Kubernetes itself runs both. Under the one on CPU, a pod requests the 40m that its tasks use when it is busy.",
    }),
    modelled_arms: Some(Arms {
        all: &[
            ("hpa+tuned", &[HPA_MODEL, TARGET, UP_PODS, WINDOW]),
            KALMAN,
            THRESHOLD,
            (
                "hpa+cpu",
                &[HPA_MODEL, ("platform.hpa.metric", "cpu"), (HPA_TARGET, "50")],
            ),
            BURST_FIXED,
        ],
        description: "They are models.",
    }),
    default_trials: TRIALS,
    metric_keys: &[
        "latency_p99",
        "pod_seconds",
        "until_serving",
        "latency_p50",
        "until_ordered",
        "until_released",
        "warm_pods",
        "final_pods",
        "cpu_seconds",
        "success_rate",
    ],
    metrics_in_summary: 3,
};

const WHOLE_AND_SPLIT: Arms = Arms {
    all: &[("whole", &[("platform.dispatch", "whole")]), ("split", &[])],
    description: "Both arms are Tally's platform, and neither scales. In the baseline one pod computes a whole expression, \
        one operation after another, as a plain service behind a Kubernetes Service would.",
};

pub(super) const DEPENDENT: Topic = Topic {
    name: "dependent",
    title: "Dependent expressions",
    question: Question::Latency,
    source: || include_str!("../dependent.toml").to_owned(),
    situation: "With expressions whose parts depend on each other",
    baseline: "the same platform when one worker computes each expression whole",
    other_baselines: &[],
    further_waits: &[],
    description: "Five trees and two chains a second, of operations that take 30 ms each, on four workers for each \
        operation. The platform splits an expression into tasks and runs the independent ones in parallel, which \
        shortens a tree, but not a chain. The critical path is the service \
        time of the longest chain of dependent operations, which no arm can beat.",
    cluster_arms: Some(WHOLE_AND_SPLIT),
    modelled_arms: Some(WHOLE_AND_SPLIT),
    default_trials: TRIALS,
    metric_keys: &[
        "latency_p99",
        "critical_path_p99",
        "beyond_critical_path_p99",
        "latency_p50",
        "pod_seconds",
        "cpu_seconds",
        "success_rate",
    ],
    metrics_in_summary: 1,
};

/// One set, whose five pods are as many as the baseline has.
const PBFT: ArmSpec = (
    "pbft",
    &[
        (PROTOCOL, "pbft"),
        (SCALER, "fixed-1"),
        ("fault.1.role", "follower"),
        ("fault.2.role", "leader"),
        ("fault.3.role", "follower"),
    ],
);

/// The same without the fallback, so that every answer is ordered.
const PBFT_ALONE: ArmSpec = (
    "pbft alone",
    &[
        (PROTOCOL, "pbft"),
        (SCALER, "fixed-1"),
        ("platform.fallback", "false"),
        ("fault.1.role", "follower"),
        ("fault.2.role", "leader"),
        ("fault.3.role", "follower"),
    ],
);

pub(super) const QUORUM: Topic = Topic {
    name: "quorum",
    title: "Quorum recovery",
    question: Question::Repair,
    source: || include_str!("../quorum.toml").to_owned(),
    situation: "When the worker of the only PBFT set was killed",
    baseline: "five plain pods that lost as many",
    other_baselines: &[],
    further_waits: &[
        FurtherWait {
            arm: 2,
            name: "PBFT alone",
            window: "worker killed",
        },
        FurtherWait {
            arm: 2,
            name: "PBFT alone",
            window: "quorum lost",
        },
    ],
    description: "Under 30 requests/s of 50 ms each, a trial has a window of 10 s without a fault, the control, and then \
        one for each kill. The platform has one set of a worker and four replicas, which agree on each answer by the \
        protocol PBFT. One replica leads, three follow, and any three are a quorum. The set loses the worker, a follower, \
        the leader, and then three followers at once, and so its quorum. While the set cannot order, the scheduler asks \
        the replicas itself, except in the arm pbft alone. The baseline has five plain pods, and loses \
        one, one, one and three. Any of them can answer alone, and nothing checks its answers. All arms have Tally's \
        gateway, queues and scheduler, default timeouts and no spares.",
    cluster_arms: Some(Arms {
        all: &[("kubelet", &[]), PBFT, PBFT_ALONE],
        description: "The baseline is a Deployment, whose containers the kubelet restarts. The last fault hits one of them \
            for the second time. The kubelet delays that restart, so it is left out of the time to full redundancy.",
    }),
    modelled_arms: Some(Arms {
        all: &[("plain pods", &[]), PBFT, PBFT_ALONE],
        description: "There is no model of the kubelet: the platform replaces the baseline's pods too.",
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

#[cfg(test)]
mod tests {
    use tally_model::Timing;
    use tally_platform_cluster::Sets;
    use tally_platform_config::PlatformExperiment as _;
    use tally_platform_reports::Venue;
    use tally_platform_target::deploy::Arm;

    use super::*;

    #[test]
    fn every_autoscaler_has_four_warm_pods_and_room_for_twelve() {
        for venue in [Venue::Simulation, Venue::Cluster] {
            for pairs in &SURGE.plan(venue, Some(1)).unwrap().experiments[..4] {
                let platform = pairs[0].platform();
                let layers = platform.initial_layers().len() as u32;
                assert_eq!(
                    [platform.bounds.min * layers, platform.bounds.max * layers],
                    [4, 12]
                );
            }
        }
    }

    #[test]
    fn the_tuned_hpa_may_add_all_its_pods_at_once() {
        for venue in [Venue::Simulation, Venue::Cluster] {
            let plan = SURGE.plan(venue, Some(1)).unwrap();
            let platform = plan.experiments[0][0].platform();
            assert!(platform.scaling.hpa.up_pods >= Some(platform.bounds.max - platform.bounds.min));
        }
    }

    #[test]
    fn a_busy_pod_is_above_the_target_of_the_hpa_on_cpu() {
        let plan = SURGE.plan(Venue::Cluster, Some(1)).unwrap();
        let sets = Arm::of_label(&plan.arms[3].label).sets(plan.experiments[3][0].platform());
        assert_eq!(
            sets,
            Sets::ScaledByCpu {
                percent: 50,
                request_millis: Some(40)
            }
        );
    }

    #[test]
    fn only_simulated_pods_get_the_start_delay_of_kind() {
        for topic in [SURGE, QUORUM] {
            for (venue, seconds) in [
                (Venue::Simulation, Some(2)),
                (Venue::Processes, None),
                (Venue::Cluster, None),
            ] {
                for pairs in topic.plan(venue, Some(1)).unwrap().experiments {
                    let delay = pairs[0].platform().scaling.start_delay;
                    assert_eq!(delay.map(|delay| delay.as_secs()), seconds, "{}", topic.name);
                }
            }
        }
    }

    #[test]
    fn the_kills_meet_default_timeouts() {
        for pairs in QUORUM.plan(Venue::Cluster, Some(1)).unwrap().experiments {
            assert_eq!(pairs[0].platform().timing, Timing::default());
        }
    }
}
