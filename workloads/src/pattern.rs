//! The load patterns that an experiment file can name, each with its words and keys. `course.rs` says when their requests come.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Rate;
use crate::pattern_keys::{Keys, ValueType};

/// How requests of one load arrive. All but `closed` are open loop: fixed before the run, whatever the platform does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "pattern", rename_all = "lowercase")]
pub enum Pattern {
    /// Evenly spaced.
    Constant {
        /// Requests per unit of time.
        rate: Rate,
    },
    /// `from` during the warm-up, then a straight line to `to` over the measure phase.
    Ramp {
        /// Rate at the start of the measure phase.
        from: Rate,
        /// Rate at its end.
        to: Rate,
    },
    /// `base` always, `peak` during one window.
    Burst {
        /// Rate outside the window.
        base: Rate,
        /// Rate inside the window.
        peak: Rate,
        /// Start of the window, from the start of the measure phase.
        at: Duration,
        /// Length of the window.
        length: Duration,
    },
    /// Independent arrivals: exponential gaps.
    Poisson {
        /// The mean rate.
        rate: Rate,
    },
    /// At random: `from` up to one moment, `to` from there on.
    Step {
        /// Mean rate before.
        from: Rate,
        /// Mean rate after.
        to: Rate,
        /// The moment, from the start of the measure phase.
        at: Duration,
    },
    /// At random: `base` during the warm-up, then a parabola over the measure phase that reaches `peak` in its middle.
    Hill {
        /// Mean rate at both ends.
        base: Rate,
        /// Mean rate in the middle.
        peak: Rate,
    },
    /// At random: `base` and `peak` take turns in the measure phase, `base` first.
    Square {
        /// Mean rate of the first half of each period.
        base: Rate,
        /// Mean rate of the second half.
        peak: Rate,
        /// Length of a period.
        period: Duration,
    },
    /// A Markov-modulated Poisson process of two states: random arrivals whose mean rate changes at random moments.
    Mmpp {
        /// Mean rate of the state at the start.
        base: Rate,
        /// Mean rate of the other state.
        peak: Rate,
        /// Mean length of a stay in the first state.
        calm: Duration,
        /// Mean length of a stay in the other.
        storm: Duration,
    },
    /// As recorded: in each stretch exactly as many as were counted, at random moments. During the warm-up, at the rate of the first.
    Trace {
        /// Requests of each stretch of the trace.
        counts: Vec<u32>,
        /// How long a stretch is played; what is left of the measure phase after the last one is silent.
        bucket: Duration,
    },
    /// A number of users, each waits for its answer, thinks, and asks again.
    Closed {
        /// Number of users.
        users: u32,
        /// Between an answer and the next request of the same user.
        think: Duration,
    },
}

/// The keys of all patterns, each with what it takes and means, in the order of the manual.
pub const PATTERN_KEYS: &[(&str, ValueType, &str)] = &[
    ("rate", ValueType::Rate, "constant, poisson: requests per time."),
    (
        "from",
        ValueType::Rate,
        "ramp: rate at the start of the measure phase. step: rate before.",
    ),
    ("to", ValueType::Rate, "ramp: rate at its end. step: rate after."),
    (
        "base",
        ValueType::Rate,
        "burst: rate outside the window. hill, square, mmpp: the lower rate.",
    ),
    (
        "peak",
        ValueType::Rate,
        "burst: rate inside the window. hill, square, mmpp: the higher rate.",
    ),
    (
        "at",
        ValueType::Time(0),
        "burst, step: when, from the start of the measure phase.",
    ),
    (
        "period",
        ValueType::Time(10),
        "square: length of a period, half of it at each rate.",
    ),
    (
        "calm",
        ValueType::Time(10),
        "mmpp: mean length of a stay at `base`.",
    ),
    (
        "storm",
        ValueType::Time(10),
        "mmpp: mean length of a stay at `peak`.",
    ),
    (
        "counts",
        ValueType::Counts,
        "trace: requests of each stretch, sent exactly as counted, at random moments; `tally import` writes them.",
    ),
    (
        "bucket",
        ValueType::Time(10),
        "trace: how long a stretch is played.",
    ),
    ("for", ValueType::Time(1), "burst: length of the window."),
    (
        "users",
        ValueType::Number(1, 10_000),
        "closed: how many wait, think and ask again.",
    ),
    (
        "think",
        ValueType::Time(0),
        "closed: between an answer and the next request. Default 0s.",
    ),
];

/// The description of a pattern in experiment files.
#[derive(Clone, Copy, Debug)]
pub struct PatternKind {
    /// Its name.
    pub name: &'static str,
    /// What it means.
    pub help: &'static str,
    /// Its keys.
    pub required: &'static [&'static str],
    /// Keys that it has and that may be left out.
    pub optional: &'static [&'static str],
    /// Makes it from its keys.
    pub read: fn(&dyn Keys) -> Pattern,
}

const fn kind(
    name: &'static str,
    help: &'static str,
    required: &'static [&'static str],
    read: fn(&dyn Keys) -> Pattern,
) -> PatternKind {
    PatternKind {
        name,
        help,
        required,
        optional: &[],
        read,
    }
}

impl PatternKind {
    /// Every pattern, in the order of the manual.
    pub const ALL: &'static [Self] = &[
        kind("constant", "Evenly, `rate` of them.", &["rate"], |keys| {
            Pattern::Constant {
                rate: keys.rate("rate"),
            }
        }),
        kind(
            "ramp",
            "Evenly, with a rate that goes from `from` to `to` over the measure phase.",
            &["from", "to"],
            |keys| Pattern::Ramp {
                from: keys.rate("from"),
                to: keys.rate("to"),
            },
        ),
        kind(
            "burst",
            "Evenly, at `base`, and at `peak` for a while.",
            &["base", "peak", "at", "for"],
            |keys| Pattern::Burst {
                base: keys.rate("base"),
                peak: keys.rate("peak"),
                at: keys.time("at"),
                length: keys.time("for"),
            },
        ),
        kind(
            "poisson",
            "At random, `rate` on average: what many independent clients send.",
            &["rate"],
            |keys| Pattern::Poisson {
                rate: keys.rate("rate"),
            },
        ),
        kind(
            "step",
            "At random, `from` on average, and `to` from one moment on.",
            &["from", "to", "at"],
            |keys| Pattern::Step {
                from: keys.rate("from"),
                to: keys.rate("to"),
                at: keys.time("at"),
            },
        ),
        kind(
            "hill",
            "At random, from `base` up to `peak` in the middle of the measure phase and down again.",
            &["base", "peak"],
            |keys| Pattern::Hill {
                base: keys.rate("base"),
                peak: keys.rate("peak"),
            },
        ),
        kind(
            "square",
            "At random, `base` and `peak` in turn, each for half a `period`.",
            &["base", "peak", "period"],
            |keys| Pattern::Square {
                base: keys.rate("base"),
                peak: keys.rate("peak"),
                period: keys.time("period"),
            },
        ),
        kind(
            "mmpp",
            "At random: calm at `base` and storms at `peak` take turns at random moments (a Markov-modulated Poisson process).",
            &["base", "peak", "calm", "storm"],
            |keys| Pattern::Mmpp {
                base: keys.rate("base"),
                peak: keys.rate("peak"),
                calm: keys.time("calm"),
                storm: keys.time("storm"),
            },
        ),
        kind(
            "trace",
            "As recorded: `counts` of requests, one after the other, each for a `bucket` of time.",
            &["counts", "bucket"],
            |keys| Pattern::Trace {
                counts: keys.counts("counts"),
                bucket: keys.time("bucket"),
            },
        ),
        Self {
            optional: &["think"],
            ..kind(
                "closed",
                "`users` who ask, wait for the answer, think, and ask again: a slow platform is asked less.",
                &["users"],
                |keys| Pattern::Closed {
                    users: keys.number("users"),
                    think: keys.time("think"),
                },
            )
        },
    ];

    /// Their names, each with what it means.
    pub const WORDS: [(&'static str, &'static str); Self::ALL.len()] = {
        let mut words = [("", ""); Self::ALL.len()];
        let mut place = 0;
        while place < words.len() {
            words[place] = (Self::ALL[place].name, Self::ALL[place].help);
            place += 1;
        }
        words
    };

    /// The pattern of that name.
    pub fn named(name: &str) -> Option<&'static Self> {
        Self::ALL.iter().find(|kind| kind.name == name)
    }
}

impl Pattern {
    /// Describes the pattern; `time` formats durations.
    pub fn says(&self, time: fn(Duration) -> String) -> String {
        match self {
            Self::Constant { rate } => format!("evenly {rate}"),
            Self::Poisson { rate } => format!("at random, {rate} on average"),
            Self::Ramp { from, to } => format!("rising or falling from {from} to {to}"),
            Self::Burst {
                base, peak, length, ..
            } => format!("{base} with {peak} for {}", time(*length)),
            Self::Step { from, to, at } => {
                format!(
                    "at random, {from} on average, {to} after {} of the measure phase",
                    time(*at)
                )
            }
            Self::Hill { base, peak } => format!("at random, a hill from {base} up to {peak}"),
            Self::Square { base, peak, period } => {
                format!("at random, {base} and {peak} in turn, {} for both", time(*period))
            }
            Self::Mmpp {
                base,
                peak,
                calm,
                storm,
            } => {
                let (calm, storm) = (time(*calm), time(*storm));
                format!("at random, {base} for {calm} and {peak} for {storm} on average")
            }
            Self::Trace { counts, bucket } => {
                format!("a trace of {} stretches of {}", counts.len(), time(*bucket))
            }
            Self::Closed { users, think } => format!("{users} users that think for {}", time(*think)),
        }
    }

    /// True if it never sends anything.
    pub fn is_silent(&self) -> bool {
        match self {
            Self::Closed { users, .. } => *users == 0,
            Self::Burst { base, length, .. } if length.is_zero() => *base == Rate::default(),
            other => other.peak() == Rate::default(),
        }
    }
}
