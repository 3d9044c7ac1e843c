//! What the evaluation compares. docs/platform/evaluation.md says how the baselines were tuned.
//!
//! Each topic is written as an experiment, and each of its arms as a label and a list of (key, value) overrides, as for
//! `--set`. KPA is Knative's autoscaler, and `kalman` and `threshold` are the platform's own policies.
//!
//! Tuning covers the arms' bounds, number of pools, targets and scale-down delays, how many pods the HPA of a burst may
//! add at once, and whether the shared Deployment of `functions` has an HPA. Its loads have about as much work as those
//! of the topics, but other rates, durations and seeds. `surge` fixes the bounds, and holds `kalman` to one pool,
//! because with four it adds pods before the burst. In `scaling`, `idle` and `trace` all arms share one `max`, and the
//! HPAs have the default limit on scaling up.
//!
//! The faults of a topic share one platform, because starting one takes longer than several of their windows.

mod checked;
mod headline;
mod lost_node;

use tally_platform_reports::OtherBaseline;

use super::functions;
use super::topic::{ArmSpec, Arms, Question, Topic};

/// The fewest trials that give a confidence interval.
const TRIALS: u32 = 6;

const SCALER: &str = "platform.scaler";
const PROTOCOL: &str = "platform.protocol";
const POOLS: &str = "platform.pools";
const MIN_SETS: &str = "platform.min";
const MAX_SETS: &str = "platform.max";
const THRESHOLD_KEY: &str = "platform.threshold";
const HPA_TARGET: &str = "platform.hpa.target";
const HPA_UP_PODS: &str = "platform.hpa.up_pods";
const DOWN_WINDOW: &str = "platform.hpa.down_window";

/// Beside a live autoscaler, the platform's own policy is idle.
const LIVE_HPA: (&str, &str) = (SCALER, "fixed-1");
const HPA_MODEL: (&str, &str) = (SCALER, "hpa");
const SHARED_POOL: (&str, &str) = (POOLS, "shared");
const PER_FUNCTION: (&str, &str) = (POOLS, "per-function");
const QUICK_SYNC: (&str, &str) = ("platform.hpa.period", "1s");
// With these, the HPA of `trace` missed the latency objective least on the catalog's `burst`. To compare targets:
//   tally sim burst --policies hpa --seeds 6 --set platform.protocol=none --set platform.cpus=2
//     --set phases.measure=150s --set load.spike.for=1m --set platform.hpa.down_window=30s
//     --sweep platform.hpa.target=1,2,4,16,32,64
const TUNED_TARGET: (&str, &str) = (HPA_TARGET, "16");
const TUNED_WINDOW: (&str, &str) = (DOWN_WINDOW, "60s");
/// Scales up as soon as a task waits.
const EAGER: (&str, &str) = (HPA_TARGET, "1");

// The results of tests/benchmarks/tune.py.
const PER_FUNCTION_MAX: (&str, &str) = (MAX_SETS, "2");
const PER_FUNCTION_THRESHOLD: (&str, &str) = (THRESHOLD_KEY, "1");
const KPA_PER_FUNCTION: ArmSpec = (
    "kpa+per-function",
    &[
        (SCALER, "kpa"),
        PER_FUNCTION,
        (MIN_SETS, "0"),
        (MAX_SETS, "2"),
        (THRESHOLD_KEY, "1"),
    ],
);
const POOL_FOR_TWENTY_FUNCTIONS: ArmSpec = (
    "kalman+shared",
    &[(SCALER, "kalman"), SHARED_POOL, (MAX_SETS, "3")],
);
const POOL_FOR_HUNDRED_FUNCTIONS: ArmSpec = (
    "kalman+shared",
    &[(SCALER, "kalman"), SHARED_POOL, (MAX_SETS, "15")],
);
const DEPLOYMENT_MIN: (&str, &str) = (MIN_SETS, "2");
const DEPLOYMENT_MAX: (&str, &str) = (MAX_SETS, "3");
const BURST_MAX: (&str, &str) = (MAX_SETS, "12");
const BURST_UP_PODS: (&str, &str) = (HPA_UP_PODS, "24");
const BURST_TARGET: (&str, &str) = (HPA_TARGET, "1");
const BURST_WINDOW: (&str, &str) = (DOWN_WINDOW, "0s");
const BURST_KALMAN: ArmSpec = (
    "kalman",
    &[
        (SCALER, "kalman"),
        SHARED_POOL,
        (MAX_SETS, "12"),
        ("platform.scale_down_after", "1s"),
    ],
);
const BURST_FIXED: ArmSpec = (
    "fixed-12",
    &[
        (SCALER, "fixed-12"),
        SHARED_POOL,
        (MIN_SETS, "12"),
        (MAX_SETS, "12"),
    ],
);
const SLOTS_MAX: (&str, &str) = (MAX_SETS, "2");
const SLOTS_TARGET: (&str, &str) = (HPA_TARGET, "16");
const SLOTS_KALMAN: ArmSpec = ("kalman", &[(SCALER, "kalman"), (MAX_SETS, "1")]);

const HPA_PER_FUNCTION: ArmSpec = (
    "hpa+per-function",
    &[HPA_MODEL, PER_FUNCTION, PER_FUNCTION_MAX, PER_FUNCTION_THRESHOLD],
);
const KALMAN: ArmSpec = ("kalman", &[(SCALER, "kalman")]);
const THRESHOLD: ArmSpec = ("threshold", &[(SCALER, "threshold")]);
const FIXED_THREE: ArmSpec = ("fixed-3", &[(SCALER, "fixed-3")]);
const KNATIVE: ArmSpec = ("kpa", &[(SCALER, "kpa")]);
/// In the replicated arms of the recovery topic, `fault.N.role` chooses the member that each fault hits.
const DIRECT: ArmSpec = (
    "direct",
    &[
        (PROTOCOL, "direct"),
        (SCALER, "fixed-1"),
        ("fault.0.role", "follower"),
        ("fault.1.role", "follower"),
        ("fault.2.role", "follower"),
    ],
);
const PBFT: ArmSpec = (
    "pbft",
    &[
        (PROTOCOL, "pbft"),
        ("fault.0.role", "leader"),
        ("fault.1.role", "leader"),
    ],
);

const LATENCY_AND_COST: &[&str] = &[
    "latency_p99",
    "pod_seconds",
    "requested_cpu",
    "requested_memory",
    "cpu_seconds",
    "latency_p50",
    "success_rate",
];
const FUNCTION_NUMBERS: &[&str] = &[
    "latency_p99",
    "pod_seconds",
    "quiet_p99",
    "requested_cpu",
    "requested_memory",
    "cpu_seconds",
    "latency_p50",
    "success_rate",
];
const BURST_NUMBERS: &[&str] = &[
    "latency_p99",
    "pod_seconds",
    "first_reaction",
    "final_pods",
    "requested_cpu",
    "requested_memory",
    "cpu_seconds",
    "latency_p50",
    "success_rate",
];
const SCALED_TO_ZERO: OtherBaseline = OtherBaseline {
    arm: 2,
    name: "a model of Knative that scales to zero",
    metric_keys: &["quiet_p99", "pod_seconds"],
    is_in_summary: false,
};
const ONE_DEPLOYMENT: OtherBaseline = OtherBaseline {
    arm: 3,
    name: "one shared Deployment",
    metric_keys: &["latency_p99", "pod_seconds"],
    is_in_summary: true,
};

/// The topics whose results the repository publishes. They run if none is named.
const PUBLISHED: [&str; 6] = ["surge", "dependent", "quorum", "checked", "capacity", "functions"];
/// The value of `--only` that selects every topic that can share a cluster with others.
pub(crate) const ALL: &str = "all";

/// The topics that these values of `--only` select.
pub(crate) fn select(only: &[String]) -> Vec<&'static Topic> {
    let is_selected = |topic: &&Topic| {
        let selects = |name: &String| match name.as_str() {
            ALL => !topic.loses_node(),
            name => name == topic.name,
        };
        only.iter().any(selects) || (only.is_empty() && PUBLISHED.contains(&topic.name))
    };
    TOPICS.iter().filter(is_selected).collect()
}

/// All topics, in reading order.
pub(crate) const TOPICS: &[Topic] = &[
    headline::SURGE,
    headline::DEPENDENT,
    headline::QUORUM,
    checked::CHECKED,
    checked::CAPACITY,
    Topic {
        name: "functions",
        title: "Many functions",
        question: Question::Cost,
        source: functions::twenty,
        situation: "With 20 functions, most of them rarely called",
        baseline: "a Deployment for each function",
        other_baselines: &[ONE_DEPLOYMENT, SCALED_TO_ZERO],
        further_waits: &[],
        description: "Twenty functions get 13 calls/s together. The busiest gets 10 a second, and eight get fewer than one a \
            minute. Their mean durations are 20 to 400 ms. The platform has one pool for all of them. One baseline \
            keeps at least one pod for each function, the second scales each to zero by a model of Knative's \
            autoscaler, and the third is one autoscaled Deployment for all. All arms were tuned alike on another load. \
            Every pod has one slot. The second baseline starts with no pod, which lowers its cost and slows its first \
            calls. A call counts as following a quiet minute if it is the first of its function in the trial, or the first \
            for 60 s. A trial has only a few, so their p99 is the slowest of them.",
        cluster_arms: Some(Arms {
            all: &[
                (
                    "hpa-queue+per-function",
                    &[LIVE_HPA, PER_FUNCTION, PER_FUNCTION_MAX, PER_FUNCTION_THRESHOLD],
                ),
                POOL_FOR_TWENTY_FUNCTIONS,
                KPA_PER_FUNCTION,
                (
                    "hpa-queue+shared",
                    &[
                        (SCALER, "fixed-2"),
                        SHARED_POOL,
                        EAGER,
                        DEPLOYMENT_MIN,
                        DEPLOYMENT_MAX,
                    ],
                ),
            ],
            description: "The first baseline has a Deployment and a live HorizontalPodAutoscaler for each function. The \
                pods of the second are created and probed by the platform, which is quicker than a Deployment.",
        }),
        modelled_arms: Some(Arms {
            all: &[
                HPA_PER_FUNCTION,
                POOL_FOR_TWENTY_FUNCTIONS,
                KPA_PER_FUNCTION,
                (
                    "hpa+shared",
                    &[HPA_MODEL, SHARED_POOL, EAGER, DEPLOYMENT_MIN, DEPLOYMENT_MAX],
                ),
            ],
            description: "The first baseline has a model of a HorizontalPodAutoscaler for each function.",
        }),
        default_trials: TRIALS,
        metric_keys: FUNCTION_NUMBERS,
        metrics_in_summary: 2,
    },
    Topic {
        name: "hundred",
        title: "A hundred functions, simulated",
        question: Question::Cost,
        source: functions::hundred,
        situation: "With 100 functions, most of them rarely called",
        baseline: "a Deployment for each function",
        other_baselines: &[ONE_DEPLOYMENT, SCALED_TO_ZERO],
        further_waits: &[],
        description: "Five groups of the same twenty functions get 67 calls/s together, for four minutes after a warm-up of \
            one. The pool and the shared Deployment are five times as large.",
        cluster_arms: None,
        modelled_arms: Some(Arms {
            all: &[
                HPA_PER_FUNCTION,
                POOL_FOR_HUNDRED_FUNCTIONS,
                KPA_PER_FUNCTION,
                (
                    "hpa+shared",
                    &[HPA_MODEL, SHARED_POOL, EAGER, (MIN_SETS, "10"), (MAX_SETS, "15")],
                ),
            ],
            description: "This topic runs in virtual time on every target, against models of both autoscalers.",
        }),
        default_trials: TRIALS,
        metric_keys: FUNCTION_NUMBERS,
        metrics_in_summary: 0,
    },
    Topic {
        name: "burst",
        title: "Bursts",
        question: Question::Scaling,
        source: || include_str!("burst.toml").to_owned(),
        situation: "When the load jumped from 4 to 140 requests/s and each worker held one task",
        baseline: "a tuned Kubernetes autoscaler",
        other_baselines: &[],
        further_waits: &[],
        description: "The load rises from 4 to 140 requests/s for 35 s, over four operations of 70 ms each, and is then quiet \
            for a minute. Every pod has one slot, and no arm has replicas. The kalman policy and the autoscaler were \
            tuned on another burst, the autoscaler also in the number of its Deployments. The fixed capacity \
            knows the peak in advance.",
        cluster_arms: Some(Arms {
            all: &[
                (
                    "hpa-queue+tuned",
                    &[
                        LIVE_HPA,
                        SHARED_POOL,
                        BURST_MAX,
                        BURST_UP_PODS,
                        BURST_TARGET,
                        BURST_WINDOW,
                    ],
                ),
                BURST_KALMAN,
                BURST_FIXED,
            ],
            description: "The baseline has a live HorizontalPodAutoscaler on queue depth.",
        }),
        modelled_arms: Some(Arms {
            all: &[
                (
                    "hpa+tuned",
                    &[
                        HPA_MODEL,
                        SHARED_POOL,
                        BURST_MAX,
                        BURST_UP_PODS,
                        BURST_TARGET,
                        BURST_WINDOW,
                    ],
                ),
                BURST_KALMAN,
                BURST_FIXED,
                (
                    "hpa+tuned+1s",
                    &[
                        HPA_MODEL,
                        SHARED_POOL,
                        BURST_MAX,
                        BURST_UP_PODS,
                        BURST_TARGET,
                        BURST_WINDOW,
                        QUICK_SYNC,
                    ],
                ),
            ],
            description: "The baseline has a model of a HorizontalPodAutoscaler on queue depth. The last arm shows what an \
                operator gains who can shorten its sync period.",
        }),
        default_trials: TRIALS,
        metric_keys: BURST_NUMBERS,
        metrics_in_summary: 2,
    },
    Topic {
        name: "slots",
        title: "Slots",
        question: Question::Scaling,
        source: || include_str!("slots.toml").to_owned(),
        situation: "When each worker held 16 tasks in the same burst",
        baseline: "one Deployment of the same workers",
        other_baselines: &[],
        further_waits: &[],
        description: "The burst of 140 requests/s meets workers with 16 slots. Its tasks only wait, and keep ten slots busy, \
            so one pod can carry it, and tuning left the platform a maximum of one. Tasks that compute would gain nothing from slots.",
        cluster_arms: Some(Arms {
            all: &[
                ("hpa-queue+tuned", &[LIVE_HPA, SLOTS_MAX, SLOTS_TARGET]),
                SLOTS_KALMAN,
            ],
            description: "The baseline is one Deployment under a live HorizontalPodAutoscaler on queue depth.",
        }),
        modelled_arms: Some(Arms {
            all: &[("hpa+tuned", &[HPA_MODEL, SLOTS_MAX, SLOTS_TARGET]), SLOTS_KALMAN],
            description: "The baseline is one pool under a model of a HorizontalPodAutoscaler on queue depth.",
        }),
        default_trials: TRIALS,
        metric_keys: BURST_NUMBERS,
        metrics_in_summary: 1,
    },
    Topic {
        name: "scaling",
        title: "Scaling reaction",
        question: Question::Scaling,
        source: || include_str!("scaling.toml").to_owned(),
        situation: "When the load on one operation jumped from 4 to 45 requests/s",
        baseline: "an eager Kubernetes autoscaler",
        other_baselines: &[],
        further_waits: &[],
        description: "The load on one operation of 50 ms rises from 4 to 45 requests/s. The reaction lasts from the onset of \
            the surge to the first answer of a new worker. The baseline is tuned for it: one waiting task is enough \
            to scale up. Its sync period of 15 s accounts for most of its delay, and the pairs are spread over it.",
        cluster_arms: Some(Arms {
            all: &[("hpa-queue+eager", &[LIVE_HPA, EAGER]), THRESHOLD],
            description: "It is a live HorizontalPodAutoscaler on queue depth. The period is a flag of the whole cluster, \
                which Tally leaves alone; the simulated report has an arm with 1 s.",
        }),
        modelled_arms: Some(Arms {
            all: &[
                ("hpa+eager", &[HPA_MODEL, EAGER]),
                THRESHOLD,
                ("hpa+eager+1s", &[HPA_MODEL, EAGER, QUICK_SYNC]),
            ],
            description: "It is a model of a HorizontalPodAutoscaler on queue depth. The last arm shows what an operator \
                gains who can shorten the period.",
        }),
        // So that one lucky sync does not decide.
        default_trials: 10,
        metric_keys: &[
            "first_reaction",
            "backlog",
            "deepest_queue",
            "latency_p99",
            "pod_seconds",
            "cpu_seconds",
            "success_rate",
        ],
        metrics_in_summary: 1,
    },
    Topic {
        name: "idle",
        title: "From zero, simulated",
        question: Question::Scaling,
        source: || include_str!("idle.toml").to_owned(),
        situation: "With bursts between long silences",
        baseline: "KEDA",
        other_baselines: &[],
        further_waits: &[],
        description: "No worker runs at first. For ten minutes, bursts of 30 requests/s and about 20 s alternate at random \
            with silences of about 100 s. No policy was tuned on this load.",
        cluster_arms: None,
        modelled_arms: Some(Arms {
            all: &[
                ("keda", &[(SCALER, "keda")]),
                KALMAN,
                KNATIVE,
                THRESHOLD,
                ("fixed-1", &[(SCALER, "fixed-1")]),
            ],
            description: "This topic runs in virtual time on every target, against models of KEDA and Knative with their \
                defaults: Tally's live HorizontalPodAutoscaler keeps at least one pod.",
        }),
        default_trials: TRIALS,
        metric_keys: LATENCY_AND_COST,
        metrics_in_summary: 0,
    },
    Topic {
        name: "trace",
        title: "A production trace, simulated",
        question: Question::Scaling,
        source: || include_str!("trace.toml").to_owned(),
        situation: "On a production trace",
        baseline: "a tuned Kubernetes autoscaler",
        other_baselines: &[],
        further_waits: &[],
        description: "Ten hours of requests to a load balancer, from the Numenta Anomaly Benchmark, are replayed 150 times \
            as fast over four operations of 140 ms each. The rate changes every 2 s. No policy was tuned on this load.",
        cluster_arms: None,
        modelled_arms: Some(Arms {
            all: &[
                ("hpa+tuned", &[HPA_MODEL, TUNED_TARGET, TUNED_WINDOW]),
                KALMAN,
                ("hpa", &[HPA_MODEL]),
                FIXED_THREE,
            ],
            description: "This topic runs in virtual time on every target, against models of a HorizontalPodAutoscaler.",
        }),
        default_trials: TRIALS,
        metric_keys: LATENCY_AND_COST,
        metrics_in_summary: 0,
    },
    Topic {
        name: "cold",
        title: "Cold starts",
        question: Question::Latency,
        source: || include_str!("cold.toml").to_owned(),
        situation: "At the first call of a function",
        baseline: "a Deployment that is scaled up from zero",
        other_baselines: &[],
        further_waits: &[],
        description: "No worker runs when a function gets its first call, so the longest wait is the cold start. The function \
            returns its input, and the image is already on the nodes.",
        cluster_arms: Some(Arms {
            all: &[("kubelet", &[]), ("one worker", &[])],
            description: "The baseline is a Deployment of the same worker. It is scaled from zero to one at the moment when \
                the first call is due, which no activator can beat, and has the shortest readiness period, 1 s. The \
                platform has to notice the call, then creates its pod and probes it itself.",
        }),
        modelled_arms: None,
        default_trials: TRIALS,
        metric_keys: &["longest_wait", "cpu_seconds", "success_rate"],
        metrics_in_summary: 0,
    },
    Topic {
        name: "recovery",
        title: "Recovery",
        question: Question::Recovery,
        source: || include_str!("recovery.toml").to_owned(),
        situation: "When a plain pod or a replica of the protocol direct was killed",
        baseline: "two plain pods",
        other_baselines: &[],
        further_waits: &[],
        description: "Under 35 requests/s, each trial has a window of 12 s without a fault, the control, and then one for \
            each fault: a member is killed, hangs for 8 s, and lies for 8 s. Each arm is one shared \
            pool: the baseline has two plain pods, and direct has one set of three \
            replicas. Every replica spends the service time, so direct has half the capacity of the baseline. No arm \
            has a spare. All have Tally's gateway, queues and scheduler, which sends a task elsewhere when a \
            connection breaks or after 500 ms, and then avoids the silent set. That timeout bounds the \
            baseline's wait after a hang; direct waits for no timeout.",
        cluster_arms: Some(Arms {
            all: &[("kubelet", &[]), DIRECT],
            description: "Only the kubelet repairs the baseline's pods. They are unready after three failed probes 1 s \
                apart, where the default is 10 s, and a hang ends before they would be restarted. The platform's own \
                probes are faster, which shortens its repairs.",
        }),
        modelled_arms: Some(Arms {
            all: &[("plain pods", &[]), DIRECT, PBFT],
            description: "There is no model of the kubelet: the platform detects and replaces the baseline's failed pods \
                too, and diverts their tasks once a probe is 125 ms late. So this shows only what replication changes. \
                The arm pbft has two sets of a worker and four replicas.",
        }),
        default_trials: TRIALS,
        metric_keys: &[
            "latency_p50",
            "pod_seconds",
            "requested_cpu",
            "requested_memory",
            "cpu_seconds",
            "latency_p99",
            "success_rate",
        ],
        metrics_in_summary: 2,
    },
    lost_node::LOST_NODE,
];

#[cfg(test)]
mod tests {
    use tally_config::Plan;
    use tally_platform_cluster::Sets;
    use tally_platform_config::PlatformExperiment as _;
    use tally_platform_reports::Venue;
    use tally_platform_target::deploy::Arm as ClusterArm;

    use super::*;

    /// A cluster run takes hours, so what would make its arms incomparable must show here.
    #[test]
    fn the_arms_of_every_topic_are_comparable_on_every_target() {
        for (topic, venue) in TOPICS.iter().flat_map(|topic| {
            [Venue::Simulation, Venue::Processes, Venue::Cluster].map(|venue| (topic, venue))
        }) {
            if topic.arms(venue).is_none() {
                continue;
            }
            let plan = topic.plan(venue, Some(1)).unwrap();
            let first = || plan.experiments.iter().map(|pairs| &pairs[0]);
            let settings: Vec<_> = first().map(|one| serde_json::to_value(one).unwrap()).collect();
            let labelled = plan.arms.iter().zip(&settings);
            let arms: Vec<_> = labelled
                .map(|(arm, one)| (arm.label.as_str(), vec![one]))
                .collect();
            tally_reports::check_comparable(&arms, &[&tally_platform_reports::Platform]).unwrap();
            let plans: Vec<String> = first()
                .map(|one| Plan::expand(one, tally_platform_config::format()).fingerprint)
                .collect();
            assert!(plans.iter().all(|plan| *plan == plans[0]), "{}", topic.name);
        }
    }

    #[test]
    fn baselines_on_a_cluster_are_kubernetes_objects() {
        let objects = TOPICS.iter().map(|topic| {
            let plan = topic.plan(Venue::Cluster, Some(1)).unwrap();
            let baseline = &plan.arms[0];
            (!baseline.is_simulated)
                .then(|| ClusterArm::of_label(&baseline.label).sets(plan.experiments[0][0].platform()))
        });
        let expected = [
            Some(Sets::ScaledByDepth(1)),
            Some(Sets::Managed),
            Some(Sets::Deployed(5)),
            Some(Sets::Deployed(6)),
            Some(Sets::Deployed(6)),
            Some(Sets::ScaledByDepth(1)),
            None,
            Some(Sets::ScaledByDepth(1)),
            Some(Sets::ScaledByDepth(16)),
            Some(Sets::ScaledByDepth(1)),
            None,
            None,
            Some(Sets::Deployed(0)),
            Some(Sets::Deployed(2)),
            Some(Sets::Managed),
        ];
        assert_eq!(objects.collect::<Vec<_>>(), expected);
    }

    /// An upper bound on the rows of the summary.
    fn summary_rows(only: &[String]) -> usize {
        let rows = select(only).into_iter().map(|topic| {
            let faults = topic.plan(Venue::Cluster, Some(1)).unwrap().experiments[0][0]
                .faults
                .len();
            let others = topic
                .other_baselines
                .iter()
                .filter(|other| other.is_in_summary && topic.metrics_in_summary > 0);
            topic.metrics_in_summary
                + others.map(|other| other.metric_keys.len()).sum::<usize>()
                + topic.further_waits.len()
                + faults
                + usize::from(topic.is_recovery())
        });
        rows.sum()
    }

    /// A table of more than forty rows would be cut in Markdown.
    #[test]
    fn the_summary_is_short() {
        assert_eq!(select(&[]).len(), PUBLISHED.len());
        assert!(summary_rows(&[]) <= 26);
        assert!(summary_rows(&[ALL.to_owned()]) <= 40);
    }
}
