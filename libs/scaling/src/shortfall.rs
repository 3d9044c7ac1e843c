//! Tests whether one more set helps where the queueing model cannot tell: on a saturated host, and when sets are idle
//! although tasks are waiting.

use std::time::Duration;

use tally_base::Instant;

use crate::{Interval, Signal};

/// Measures the throughput of the ready sets under backlog, and compares it with that of one set fewer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Shortfall {
    trial: Option<Trial>,
    /// The number of sets that last failed to reduce the backlog, and their throughput in tasks per second.
    last_shortfall: Option<(u32, f64)>,
}

/// A measurement of the current sets, during which none is starting.
#[derive(Clone, Copy, Debug)]
struct Trial {
    since: Instant,
    /// The backlog when it began.
    backlog: u64,
    completed: u64,
    reported: Duration,
}

impl Shortfall {
    /// How long the sets have to reduce a backlog.
    const TRIAL_DURATION: Duration = Duration::from_secs(4);
    /// The fraction of the backlog that may remain after a trial.
    const MAX_REMAINING_RATIO: f64 = 0.9;
    /// An extra set has helped if it added this fraction of the previous throughput per set.
    const MIN_GAIN: f64 = 0.25;

    pub(crate) fn observe(&mut self, signal: &Signal, backlog: u64, interval: Option<&Interval>) {
        if !signal.is_backlogged(backlog) {
            *self = Self::default();
            return;
        }

        let next = Trial {
            since: signal.now,
            backlog,
            completed: 0,
            reported: Duration::ZERO,
        };
        let Some(trial) = self.trial.as_mut().filter(|_| signal.starting == 0) else {
            self.trial = Some(next);
            return;
        };

        let Some(interval) = interval else { return };
        trial.completed = trial.completed.saturating_add(interval.completions);
        trial.reported = trial.reported.saturating_add(interval.length);
        if signal.now.since(trial.since) < Self::TRIAL_DURATION || trial.reported.is_zero() {
            return;
        }

        let throughput = trial.completed as f64 / trial.reported.as_secs_f64();
        let backlog_persists = backlog as f64 > Self::MAX_REMAINING_RATIO * trial.backlog as f64;
        self.trial = Some(next);
        if backlog_persists && self.has_helped(signal.ready, throughput) {
            self.last_shortfall = Some((signal.ready, throughput));
        }
    }

    /// Whether the sets that were added since the last shortfall raised throughput enough, or none were added.
    fn has_helped(&self, ready: u32, throughput: f64) -> bool {
        self.last_shortfall
            .is_none_or(|(previous_sets, previous_throughput)| {
                let added = f64::from(ready.saturating_sub(previous_sets));
                ready <= previous_sets
                    || throughput
                        >= previous_throughput
                            * (1.0 + Self::MIN_GAIN * added / f64::from(previous_sets.max(1)))
            })
    }

    /// One set more than those that last fell short; 0 if none have.
    pub(crate) fn trial_size(&self) -> u32 {
        self.last_shortfall.map_or(0, |(sets, _)| sets.saturating_add(1))
    }
}
