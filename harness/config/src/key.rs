//! The tables of an experiment file (version 1).

mod fault;
mod load;
mod platform;
mod target;

pub(crate) use fault::FAULT;
pub(crate) use load::LOAD;
pub(crate) use platform::PLATFORM;
pub(crate) use target::{CHECK, PROGRAM, TARGET};

use crate::section::{Kind, Section, optional, required};

pub(crate) const DAY: u64 = 86_400_000;
pub(crate) const HOUR: u64 = 3_600_000;

/// The table of overrides for comparisons with a live autoscaler.
pub(crate) const LIVE: &str = "live";

pub(crate) static TOP: Section = Section {
    title: "the file",
    keys: &[
        required("version", Kind::OneOf(&[1]), "Version of this format: 1."),
        required(
            "name",
            Kind::Folder,
            "Name of the experiment; it becomes a folder.",
        ),
        optional("title", Kind::Text, "One line for people."),
        optional(
            "seed",
            Kind::Integer {
                min: 0,
                max: i64::MAX,
            },
            "Seed of everything that is drawn; default 1.",
        ),
        required("phases", Kind::Table(&PHASES), "How long each phase lasts."),
        optional(
            "trials",
            Kind::Integer { min: 1, max: 1_000 },
            "How often the experiment is played; default 1.",
        ),
        optional(
            "platform",
            Kind::Table(&PLATFORM),
            "What is tested: Tally's own platform.",
        ),
        optional(
            "target",
            Kind::Table(&TARGET),
            "What is tested in its place: a service of your own.",
        ),
        optional(
            "program",
            Kind::Tables(&PROGRAM),
            "Programs that the service needs, started before it.",
        ),
        required("load", Kind::Tables(&LOAD), "Requests; at least one table."),
        optional(
            "check",
            Kind::Tables(&CHECK),
            "What must be true of the answers of your service.",
        ),
        optional("fault", Kind::Tables(&FAULT), "What is broken on purpose."),
        optional("expect", Kind::Tables(&EXPECT), "What must hold."),
        optional(
            "compare",
            Kind::Table(&COMPARE),
            "Arms that `tally run` plays side by side.",
        ),
        optional("safety", Kind::Table(&SAFETY), "What the experiment may not do."),
        optional(
            LIVE,
            Kind::Changes,
            "Values that change, for every arm, beside a live HorizontalPodAutoscaler: `phases.measure = \"75s\"`.",
        ),
    ],
    instead: &[
        (
            "duration",
            "`phases` says how long everything lasts: `phases = { measure = \"30s\" }`",
        ),
        ("scenarios", "requests are `[[load]]` tables"),
        ("thresholds", "what must hold are `[[expect]]` tables"),
    ],
};

pub(crate) static PHASES: Section = Section {
    title: "`phases`",
    keys: &[
        optional(
            "warmup",
            Kind::Duration { min: 0, max: DAY },
            "Load without faults, not measured; default 0s.",
        ),
        required(
            "measure",
            Kind::Duration { min: 100, max: DAY },
            "Load with faults, measured.",
        ),
        optional(
            "drain",
            Kind::Duration { min: 0, max: DAY },
            "No new requests; default 10s.",
        ),
    ],
    instead: &[],
};

pub(crate) static EXPECT: Section = Section {
    title: "[[expect]]",
    keys: &[
        required(
            "that",
            Kind::Condition,
            "A condition such as `p99(latency) < 800ms && lost == 0`.",
        ),
        optional(
            "when",
            Kind::Text,
            "before, during, after, steady, measure, always, during:FAULT, after:FAULT. Default measure. With `before` nothing is injected if it is false when the first fault is due.",
        ),
        optional("name", Kind::Name, "Shown in reports. Default the condition."),
        optional(
            "abort",
            Kind::Flag,
            "Stop the trial, which has then failed, as soon as this does not hold. Default false.",
        ),
        optional(
            "grace",
            Kind::Duration { min: 0, max: HOUR },
            "With `abort`: how long it may fail to hold. Default 0s.",
        ),
    ],
    instead: &[],
};

pub(crate) static COMPARE: Section = Section {
    title: "[compare]",
    keys: &[
        required(
            "arms",
            Kind::Arms,
            "Names as `--against` takes them, or a table of changes for each: `arms.new.target.command = [\"./orders-1.5\"]`.",
        ),
        optional(
            "order",
            Kind::Choice {
                of: &[
                    (
                        "interleaved",
                        "One trial of each arm in turn, with the same seed.",
                    ),
                    ("blocked", "All trials of one arm, then all of the next."),
                ],
                instead: &[],
            },
            "Order of trials. Default interleaved.",
        ),
    ],
    instead: &[],
};

pub(crate) static SAFETY: Section = Section {
    title: "[safety]",
    keys: &[
        optional(
            "max_fault",
            Kind::Duration { min: 1, max: DAY },
            "The longest fault. Default 60s.",
        ),
        optional(
            "hosts",
            Kind::Texts,
            "Hosts beside this machine that a service of your own may be on. Default none.",
        ),
        optional(
            "max_rate",
            Kind::Rate,
            "The most requests that a service of your own may be sent: all loads, retries, redirects and the read-back together. Default 20000/s.",
        ),
        optional(
            "contexts",
            Kind::Texts,
            "Contexts of the kubeconfig whose clusters may be used; a workload on Kubernetes needs one.",
        ),
        optional(
            "min_ready",
            Kind::Integer { min: 0, max: 10_000 },
            "Pods of a workload that a fault leaves ready, or it is not injected. Default 1.",
        ),
        optional(
            "recreate_autoscaler",
            Kind::Flag,
            "Before each trial, delete the workload's autoscaler and create it again, so that it forgets earlier load sooner. Default false.",
        ),
    ],
    instead: &[("rollback", "every fault ends by itself")],
};
