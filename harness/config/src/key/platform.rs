//! Keys of `[platform]` and of the service times in it.

use tally_model::{
    Dispatch, HpaMetric, HpaVersion, LeaderChange, Protocol, Scaler, Suite, WorkDistribution, WorkKind,
};

use super::{DAY, HOUR};
use crate::section::{Kind, Section, optional, required};

const fn wait(min: u64) -> Kind {
    Kind::Duration { min, max: HOUR }
}

/// A hint for users who try other keys for an autoscaler's bounds.
const FEWEST: &str = "`min` is the fewest worker sets of an operation";
const MOST: &str = "`max` is the most worker sets of an operation";

pub(crate) static PLATFORM: Section = Section {
    title: "[platform]",
    keys: &[
        optional(
            "protocol",
            Kind::Choice {
                of: Protocol::WORDS,
                instead: &[],
            },
            "How a replica set agrees; `none` has no replicas. Default pbft.",
        ),
        optional(
            "suite",
            Kind::Choice {
                of: Suite::WORDS,
                instead: &[],
            },
            "Digests and signatures: Ed25519 and BLAKE3, or RSA and MD5. Default modern.",
        ),
        optional(
            "replicas",
            Kind::OneOf(&[3, 4, 5, 7]),
            "Replicas per set, n = 3f+1: 4 or 7; with `vote` 2f+1: 3, 5 or 7. Default f = 1.",
        ),
        optional(
            "count-leader-vote",
            Kind::Flag,
            "`collect`: whether the leader's own vote counts towards the quorum. Default true.",
        ),
        optional(
            "leader",
            Kind::Choice {
                of: LeaderChange::WORDS,
                instead: &[],
            },
            "What happens when a leader is gone: `view-change` with `pbft`; `election`, the default, or `admin-replace` with `collect`.",
        ),
        optional(
            "leader-lock",
            Kind::Flag,
            "`collect`: whether a leader must hold the lock of its set in the metadata store. Default false.",
        ),
        optional(
            "dispatch",
            Kind::Choice {
                of: Dispatch::WORDS,
                instead: &[],
            },
            "When a ready task is sent: at once, or by the report's polling; `whole` splits nothing and has one worker compute each expression, without replicas. Default event.",
        ),
        optional(
            "scaler",
            Kind::Scaler {
                of: Scaler::WORDS,
                instead: &[
                    ("hpa-cpu", "`--against hpa-cpu` compares with a live autoscaler"),
                    (
                        "hpa-queue",
                        "`--against hpa-queue` compares with a live autoscaler",
                    ),
                ],
            },
            "The policy that drives the number of sets; `fixed-N` holds N, and a path such as `./mine.py` is [a program of your own](../guides/custom-autoscaler.md). Default threshold.",
        ),
        optional(
            "shadows",
            Kind::Scalers,
            "Policies whose decisions are recorded but not carried out. Default none.",
        ),
        optional(
            "policies",
            Kind::Policies,
            "Policies that `tally sim` compares on the same arrivals, instead of playing `scaler`; or `all`.",
        ),
        optional(
            "objective",
            wait(1),
            "What 95 % of the tasks may take from ready to answered; policies with a model aim at it. Default 500ms.",
        ),
        optional(
            "scale-interval",
            Kind::Duration {
                min: 100,
                max: 60_000,
            },
            "How often the scheduler reports what the layers did. Default 1s.",
        ),
        optional(
            "start-delay",
            Kind::Duration { min: 10, max: 30_000 },
            "How much longer a process of a set takes to start, as if a machine had to be found for it first. Default 0s, in virtual time 60ms.",
        ),
        optional(
            "processors",
            Kind::Integer { min: 1, max: 1_024 },
            "In virtual time: the processors of one machine that everything shares, pods that start included. Default every process has enough.",
        ),
        optional(
            "drift",
            Kind::Table(&DRIFT),
            "Service times that change in the middle of the measure phase. Default none.",
        ),
        optional("hpa", Kind::Table(&HPA), "Parameters of the policy `hpa`."),
        optional(
            "threshold",
            Kind::Integer { min: 1, max: 100_000 },
            "A layer with more waiting tasks than this is overloaded. Default 4.",
        ),
        optional(
            "min",
            Kind::Integer { min: 0, max: 64 },
            "Fewest sets of an operation; with 0, one that nobody asks for has none. Default 1.",
        ),
        optional(
            "max",
            Kind::Integer { min: 1, max: 64 },
            "Most sets of an operation. Default 8.",
        ),
        optional(
            "work",
            Kind::Table(&WORK),
            "Service time of every operation. Default none.",
        ),
        optional(
            "visibility",
            wait(100),
            "How long a received message stays invisible. Default 30s.",
        ),
        optional(
            "probe-interval",
            wait(10),
            "How often a member is asked whether it is healthy. Default 200ms.",
        ),
        optional(
            "probe-timeout",
            wait(10),
            "How long one probe may take. Default 500ms.",
        ),
        optional(
            "probe-misses",
            Kind::Integer { min: 1, max: 100 },
            "Missed probes in a row after which a member counts as faulty. Default 2.",
        ),
        optional(
            "quorum-timeout",
            wait(10),
            "How long a worker waits for its replicas. Default 500ms.",
        ),
        optional(
            "task-timeout",
            wait(10),
            "How long a dispatched task may take. Default 5s.",
        ),
        optional(
            "scale-tick",
            wait(10),
            "How often the policy is asked. Default 100ms.",
        ),
        optional(
            "scale-down-after",
            wait(0),
            "How long a layer must be quiet before a set is removed. Default 10s.",
        ),
        optional(
            "drain-timeout",
            wait(0),
            "How long a draining set may take. Default 30s.",
        ),
        optional(
            "report-poll",
            wait(1),
            "`dispatch = report`: period of its polling. Default 100ms.",
        ),
        optional(
            "report-sleep",
            wait(0),
            "`dispatch = report`: its sleep after a fault. Default 10s.",
        ),
        optional(
            "retention",
            Kind::Duration { min: 1_000, max: DAY },
            "How long answers stay readable. Default 1h.",
        ),
        optional(
            "start-timeout",
            wait(100),
            "A member not ready by then is replaced. Default 20s.",
        ),
        optional(
            "pending",
            Kind::Integer {
                min: 1,
                max: 1_000_000,
            },
            "Most accepted requests without an outcome. Default 20000.",
        ),
        optional(
            "pending-bytes",
            Kind::Size {
                min: 64 << 10,
                max: 1 << 40,
            },
            "Most bytes of the texts of these requests. Default 256MiB.",
        ),
        optional(
            "body",
            Kind::Size {
                min: 1_024,
                max: 1 << 20,
            },
            "Most bytes of a request body. Default 65KiB.",
        ),
        optional(
            "headers",
            Kind::Size {
                min: 1_024,
                max: 1 << 20,
            },
            "Most bytes of request headers. Default 16KiB.",
        ),
        optional(
            "connections",
            Kind::Integer { min: 1, max: 65_536 },
            "Most open client connections. Default 4096.",
        ),
        optional("head-timeout", wait(10), "Time for a request head. Default 10s."),
        optional("body-timeout", wait(10), "Time for a request body. Default 15s."),
        optional(
            "idle-timeout",
            wait(10),
            "Time a connection may be idle. Default 30s.",
        ),
        optional("wait", wait(0), "Longest `?wait=`. Default 30s."),
        optional(
            "receives",
            Kind::Integer { min: 1, max: 1_000 },
            "Receives after which a message is a dead letter. Default 5.",
        ),
        optional(
            "in-flight",
            Kind::Integer { min: 1, max: 65_536 },
            "Most tasks in flight at one set. Default 64.",
        ),
    ],
    instead: &[
        ("minReplicas", FEWEST),
        ("min_replicas", FEWEST),
        ("maxReplicas", MOST),
        ("max_replicas", MOST),
    ],
};

pub(crate) static DRIFT: Section = Section {
    title: "`drift`",
    keys: &[
        required(
            "at",
            Kind::Duration { min: 0, max: DAY },
            "When it begins, counted from the start of the measure phase; requests due from then on are changed.",
        ),
        required(
            "factor",
            Kind::Number {
                min: 0.01,
                max: 100.0,
            },
            "By what their service times are multiplied.",
        ),
    ],
    instead: &[],
};

pub(crate) static HPA: Section = Section {
    title: "`hpa`",
    keys: &[
        optional(
            "metric",
            Kind::Choice {
                of: HpaMetric::WORDS,
                instead: &[],
            },
            "The depth of the layer per set, or how busy the sets are. Default queue.",
        ),
        optional(
            "target",
            Kind::Number {
                min: 0.001,
                max: 100_000.0,
            },
            "Tasks per set, or percent of a core. Default the threshold, or 80.",
        ),
        optional("period", wait(100), "How often it looks. Default 15s."),
        optional(
            "up-window",
            WINDOW,
            "Stabilisation on the way up; gives it a behavior. Default none.",
        ),
        optional(
            "down-window",
            WINDOW,
            "Stabilisation on the way down; gives it a behavior. Default 5m.",
        ),
        optional(
            "up-tolerance",
            TOLERANCE,
            "How far above the target the metric may be without consequence, as a fraction. Default 0.1.",
        ),
        optional(
            "down-tolerance",
            TOLERANCE,
            "How far below the target the metric may be without consequence, as a fraction. Default 0.1.",
        ),
        optional(
            "version",
            Kind::Choice {
                of: HpaVersion::WORDS,
                instead: &[],
            },
            "Which Kubernetes it follows. Default 1.37.",
        ),
    ],
    instead: &[],
};

const WINDOW: Kind = Kind::Duration { min: 0, max: HOUR };
const TOLERANCE: Kind = Kind::Number { min: 0.0, max: 1.0 };

const WORK_KIND: Kind = Kind::Choice {
    of: WorkKind::WORDS,
    instead: &[],
};
const WORK_DIST: Kind = Kind::Choice {
    of: WorkDistribution::WORDS,
    instead: &[],
};
const WORK_PROCESSOR: Kind = Kind::Integer { min: 0, max: 100 };
const WORK_MEAN: Kind = Kind::Duration { min: 0, max: 600_000 };

pub(crate) static WORK: Section = Section {
    title: "`work`",
    keys: &[
        optional(
            "kind",
            WORK_KIND,
            "`delay` waits, `spin` burns CPU. Default delay.",
        ),
        optional("mean", WORK_MEAN, "Mean service time; more than 0."),
        optional("dist", WORK_DIST, "How it varies. Default exponential."),
        optional(
            "replicas",
            Kind::Flag,
            "Whether replicas repeat it. Default false.",
        ),
        optional(
            "processor",
            WORK_PROCESSOR,
            "Percent of a `delay` that burns CPU. Default 0.",
        ),
        optional("add", Kind::Table(&WORK_OF), "Other values for additions."),
        optional("sub", Kind::Table(&WORK_OF), "Other values for subtractions."),
        optional("mul", Kind::Table(&WORK_OF), "Other values for multiplications."),
        optional("div", Kind::Table(&WORK_OF), "Other values for divisions."),
    ],
    instead: &[],
};

pub(crate) static WORK_OF: Section = Section {
    title: "`work` of one operation",
    keys: &[
        optional("kind", WORK_KIND, "`delay` waits, `spin` burns CPU."),
        optional("mean", WORK_MEAN, "Mean service time; more than 0."),
        optional("dist", WORK_DIST, "How it varies."),
        optional("replicas", Kind::Flag, "Whether replicas repeat it."),
        optional(
            "processor",
            WORK_PROCESSOR,
            "Percent of a `delay` that burns CPU.",
        ),
    ],
    instead: &[],
};
