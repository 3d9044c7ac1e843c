//! The load patterns that an experiment file can name.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Rate, Stage};

/// How requests of one load arrive. All but `closed` and `users` are open loop: fixed before the run, whatever the target does.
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
    /// As recorded: in each bucket exactly as many as were counted, at random moments. During the warm-up, at the rate of the first.
    Trace {
        /// The number of requests in each bucket.
        counts: Vec<u32>,
        /// The duration of a bucket. Nothing is sent after the last one.
        bucket: Duration,
    },
    /// Virtual users that each wait for a response, think, and send the next request.
    Closed {
        /// Number of users.
        users: u32,
        /// Between a response and the next request of the same user.
        think: Duration,
    },
    /// Evenly spaced, at a rate that follows stages.
    Stages {
        /// At least one.
        stages: Vec<Stage<Rate>>,
    },
    /// Virtual users whose number follows stages.
    Users {
        /// At least one.
        stages: Vec<Stage<u32>>,
    },
}

impl Pattern {
    /// The largest number of users; none for an open loop.
    pub fn max_users(&self) -> Option<u32> {
        match self {
            Self::Closed { users, .. } => Some(*users),
            Self::Users { stages } => stages.iter().map(|stage| stage.target).max(),
            _ => None,
        }
    }

    /// Describes the pattern; `format_duration` writes its durations.
    pub fn describe(&self, format_duration: fn(Duration) -> String) -> String {
        match self {
            Self::Constant { rate } => format!("evenly {rate}"),
            Self::Poisson { rate } => format!("at random, {rate} on average"),
            Self::Ramp { from, to } => format!("rising or falling from {from} to {to}"),
            Self::Burst {
                base, peak, length, ..
            } => format!("{base} with {peak} for {}", format_duration(*length)),
            Self::Step { from, to, at } => {
                format!(
                    "at random, {from} on average, {to} after {} of the measure phase",
                    format_duration(*at)
                )
            }
            Self::Hill { base, peak } => format!("at random, a hill from {base} up to {peak}"),
            Self::Square { base, peak, period } => {
                format!(
                    "at random, {base} and {peak} in turn, {} for both",
                    format_duration(*period)
                )
            }
            Self::Mmpp {
                base,
                peak,
                calm,
                storm,
            } => {
                let (calm, storm) = (format_duration(*calm), format_duration(*storm));
                format!("at random, {base} for {calm} and {peak} for {storm} on average")
            }
            Self::Trace { counts, bucket } => {
                format!(
                    "a trace of {} buckets of {}",
                    counts.len(),
                    format_duration(*bucket)
                )
            }
            Self::Stages { stages } => format!("up to {} in {} stage(s)", self.peak_rate(), stages.len()),
            Self::Users { stages } => format!(
                "up to {} users in {} stage(s)",
                self.max_users().unwrap_or(0),
                stages.len()
            ),
            Self::Closed { users, think } if think.is_zero() => format!("{users} users"),
            Self::Closed { users, think } => {
                format!("{users} users that think for {}", format_duration(*think))
            }
        }
    }

    /// True if it never sends anything.
    pub fn is_silent(&self) -> bool {
        match self {
            Self::Closed { .. } | Self::Users { .. } => self.max_users() == Some(0),
            Self::Burst { base, length, .. } if length.is_zero() => *base == Rate::default(),
            other => other.peak_rate() == Rate::default(),
        }
    }
}
