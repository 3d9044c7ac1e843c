//! Finds out by trying whether one more set helps, where the queueing model cannot tell: on a saturated host, and when sets are idle
//! beside waiting tasks.

use std::time::Duration;

use tally_base::Instant;

use crate::{Interval, Signal};

/// Watches the ready sets work on a backlog, and compares what they answer with what one set fewer did.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Shortfall {
    trial: Option<Trial>,
    /// The sets that last fell short, and the tasks that they answered per second.
    short: Option<(u32, f64)>,
}

/// The present sets at work, while none starts.
#[derive(Clone, Copy, Debug)]
struct Trial {
    since: Instant,
    /// The backlog when it began.
    backlog: u64,
    answered: u64,
    reported: Duration,
}

impl Shortfall {
    /// How long the sets get to reduce a backlog,
    const TRIAL: Duration = Duration::from_secs(4);
    /// and the share of it that may be left then.
    const LEFT: f64 = 0.9;
    /// A further set has helped if it added this share of what each of the others answered.
    const GAIN: f64 = 0.25;

    pub(crate) fn observe(&mut self, signal: &Signal, backlog: u64, interval: Option<&Interval>) {
        if !signal.is_crowded(backlog) {
            *self = Self::default();
            return;
        }
        let next = Trial {
            since: signal.now,
            backlog,
            answered: 0,
            reported: Duration::ZERO,
        };
        let Some(trial) = self.trial.as_mut().filter(|_| signal.starting == 0) else {
            self.trial = Some(next);
            return;
        };
        let Some(interval) = interval else { return };
        trial.answered = trial.answered.saturating_add(interval.completions);
        trial.reported = trial.reported.saturating_add(interval.length);
        if signal.now.since(trial.since) < Self::TRIAL || trial.reported.is_zero() {
            return;
        }
        let pace = trial.answered as f64 / trial.reported.as_secs_f64();
        let is_short = backlog as f64 > Self::LEFT * trial.backlog as f64;
        self.trial = Some(next);
        if is_short && self.has_helped(signal.ready, pace) {
            self.short = Some((signal.ready, pace));
        }
    }

    /// Whether the sets that were added since the last shortfall answer enough, or none were added.
    fn has_helped(&self, ready: u32, pace: f64) -> bool {
        self.short.is_none_or(|(fewer, before)| {
            let added = f64::from(ready.saturating_sub(fewer));
            ready <= fewer || pace >= before * (1.0 + Self::GAIN * added / f64::from(fewer.max(1)))
        })
    }

    /// One set more than those that last fell short; 0 if none have.
    pub(crate) fn worth_trying(&self) -> u32 {
        self.short.map_or(0, |(sets, _)| sets.saturating_add(1))
    }
}
