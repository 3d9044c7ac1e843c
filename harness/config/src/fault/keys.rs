//! Keys of `[[fault]]`.

use crate::fault;
use crate::keys::{DAY, Key, Kind, Section, Word, join, optional, required};

/// Kinds that users may try but that do not exist, with what to use instead.
const OTHER_KINDS: &[(&str, &str)] = &[
    ("net", "`slow` has delay, bandwidth and loss"),
    (
        "disk",
        "there are `disk-full`, `disk-slow`, `disk-fail` and `power-loss`",
    ),
    ("power", "`power-loss` is what you look for"),
    ("byzantine", "`corrupt` has a member lie, `how` says in which way"),
    (
        "queue",
        "`tally sim --seeds 100` loses and repeats messages, in virtual time",
    ),
    ("restart", "`kill` starts again what it killed"),
    ("crash", "`kill` is `kill -9`, and starts again what it killed"),
    ("latency", "`slow` has delay, jitter, bandwidth and loss"),
    ("delay", "`slow` has delay, jitter, bandwidth and loss"),
    ("cpu", "`busy` keeps processors busy"),
];
/// The values of `role`.
const ROLES: &[Word] = &[
    ("worker", "A process that computes tasks."),
    ("leader", "The replica that leads its set."),
    ("follower", "A replica that does not lead."),
    (
        "control-plane",
        "Gateway, scheduler, queues and the rest that every request passes.",
    ),
];
/// The values of `pick`.
const PICKS: &[Word] = &[
    ("one", "One, drawn by the seed."),
    (
        "minority",
        "As many as can fail without harm: f replicas of a set, fewer than half of the workers of an operation, or of a list of programs.",
    ),
    (
        "majority",
        "Just more than half of a list of programs, or of the replicas of a set, which then cannot agree.",
    ),
    (
        "all",
        "All of a list of programs; with `kill`, `pause` and `slow` all members of a role.",
    ),
];
/// How an operation is written: by its name or its symbol.
const OPERATIONS: &[Word] = &[
    ("add", "Additions."),
    ("sub", "Subtractions."),
    ("mul", "Multiplications."),
    ("div", "Divisions."),
    ("+", "Additions."),
    ("-", "Subtractions."),
    ("*", "Multiplications."),
    ("/", "Divisions."),
];
/// Roles of the control plane.
const PARTS: &[Word] = &[
    ("gateway", "Takes requests and gives answers."),
    ("scheduler", "Splits expressions and hands out tasks."),
    ("fleet", "Starts and replaces sets of workers and replicas."),
    (
        "admin",
        "Asks all members whether they are healthy, and reports faults.",
    ),
    ("autoscaler", "Decides how many sets each operation has."),
];

pub(crate) static FAULT: Section = Section {
    title: "[[fault]]",
    keys: &KEYS,
    instead: &[
        ("does", "what is done is said by `kind`; leave it out"),
        ("type", "`kind` says what is broken: `kind = \"kill\"`"),
        ("target", "`program` says which program is hit"),
        ("start", "`at` says when it begins: `at = \"5s\"`"),
        ("duration", "`for` says how long it lasts: `for = \"1s\"`"),
    ],
};

const KEYS: [Key; OF_ALL.len() + fault::KEYS.len()] = join(&[OF_ALL, &fault::KEYS]);

/// Keys that do not depend on the kind.
const OF_ALL: &[Key] = &[
    required("name", Kind::Name, "Name of the fault; expectations refer to it."),
    required(
        "kind",
        Kind::Choice {
            of: &fault::KINDS,
            aliases: &[],
            instead: OTHER_KINDS,
        },
        "What is broken, and how.",
    ),
    optional(
        "role",
        Kind::Choice {
            of: ROLES,
            aliases: &[],
            instead: &[(
                "node",
                "`kind = \"node-kill\"` kills the machine of whoever is hit",
            )],
        },
        "Which members of Tally's own platform are hit; needed there unless `member` names one.",
    ),
    optional(
        "member",
        Kind::Text,
        "One member of Tally's own platform by name, in place of `role`: `add-1/worker`, `add-1/replica-2`.",
    ),
    optional(
        "program",
        Kind::Names,
        "Which program of a service of your own is hit, or a list, of which `pick` says how many. Default the one that gets the load.",
    ),
    optional(
        "selector",
        Kind::Text,
        "Which pods of a workload on Kubernetes are hit, by their labels: `app=checkout`. Default any of them.",
    ),
    optional(
        "pick",
        Kind::Choice {
            of: PICKS,
            aliases: &[],
            instead: &[
                ("minority-third", "`minority` is what can fail without harm"),
                ("primaries", "`role = \"leader\"` hits one that leads"),
            ],
        },
        "How many are hit. Default one.",
    ),
    optional(
        "operation",
        Kind::Choice {
            of: OPERATIONS,
            aliases: &[],
            instead: &[],
        },
        "Only sets of this operation, by its name or its symbol.",
    ),
    optional(
        "part",
        Kind::Choice {
            of: PARTS,
            aliases: &[],
            instead: &[],
        },
        "Which role of the control plane, on a cluster. Default all of them.",
    ),
    required(
        "at",
        Kind::Duration { min: 0, max: DAY },
        "Start, from the start of the measure phase.",
    ),
    required(
        "for",
        Kind::Duration { min: 1, max: DAY },
        "How long it lasts. Always needed, so that every fault ends.",
    ),
    optional(
        "every",
        Kind::Duration { min: 1, max: DAY },
        "Repeats the fault until the measure phase ends; this is the time from start to start. Default once.",
    ),
    optional(
        "schedule",
        Kind::Name,
        "Faults with the same schedule, `at` and `every` take turns: each time the seed draws one of them.",
    ),
];
