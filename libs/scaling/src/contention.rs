//! Detects CPU contention between starting sets and running ones.
//!
//! Tasks then take longer, which looks like a need for even more sets. Asking for them would slow tasks down further.

use std::time::Duration;

use tally_base::Instant;

use crate::service::ServiceFilter;
use crate::{Interval, Signal};

/// Compares task latency during a scale-up with a baseline from before it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contention {
    /// The service time estimate from before the current scale-up.
    baseline: ServiceFilter,
    /// When a starting set or a surge was last seen.
    last_start: Option<Instant>,
    /// When starts last slowed tasks down.
    last_slowdown: Option<Instant>,
    /// When the current scale-up was first seen.
    first_start: Option<Instant>,
    has_observed_start: bool,
    /// Tasks completed under backlog during the current scale-up, and the number expected from the baseline.
    throughput_window: (f64, f64),
    /// The ready sets at the last report if the layer has been backlogged ever since; otherwise 0.
    backlogged_sets: u32,
}

impl Contention {
    /// Tasks count as slowed down if they take this many times as long, beyond the uncertainty of both estimates.
    const SLOWDOWN_FACTOR: f64 = 1.25;
    /// That uncertainty, in standard deviations. With less, chance alone makes hosts look saturated.
    const MARGIN_STD_DEVS: f64 = 1.5;
    /// Tasks also count as slowed down if the throughput of busy sets falls below this fraction of the baseline.
    const MIN_THROUGHPUT_RATIO: f64 = 0.6;
    /// Throughput is compared once the baseline would have completed this many tasks.
    const MIN_SAMPLES: f64 = 20.0;
    /// How long after a start reports still include tasks that it slowed down.
    const SETTLE_TIME: Duration = Duration::from_secs(3);
    /// How long the host counts as saturated after a slowdown.
    const SATURATION_WINDOW: Duration = Duration::from_mins(1);

    pub(crate) fn observe(
        &mut self,
        signal: &Signal,
        backlog: u64,
        interval: Option<&Interval>,
        service: &ServiceFilter,
        is_surge: bool,
    ) {
        let now = signal.now;
        self.first_start = (signal.starting > 0).then(|| self.first_start.unwrap_or(now));
        // A surge often hits all layers, and others may start their sets first.
        if signal.starting > 0 || is_surge {
            self.last_start = Some(now);
        }

        let is_backlogged = signal.is_backlogged(backlog);
        self.has_observed_start |= is_backlogged && signal.starting > 0 && !self.is_effect_unknown(signal);
        let working = self.busy_sets(signal, is_backlogged, interval.is_some());

        if self.is_starting(now) {
            let usual = self.baseline.service(Self::MARGIN_STD_DEVS) + self.baseline.overhead();
            let current = service.service(-Self::MARGIN_STD_DEVS) + service.overhead();
            if self.baseline.is_measured() && current > Self::SLOWDOWN_FACTOR * usual {
                self.last_slowdown = Some(now);
            }
            if let Some(interval) = interval.filter(|_| is_backlogged) {
                self.check_throughput(now, working, interval);
            }
            return;
        }

        self.throughput_window = (0.0, 0.0);
        // Starts of other layers, and the work on a backlog, slow tasks down as well.
        let is_undisturbed = !is_backlogged || self.baseline_if_saturated(now).is_none();
        if is_undisturbed && (service.is_measured() || !self.baseline.is_measured()) {
            self.baseline = service.clone();
        }
    }

    /// The sets that had work during the whole interval of a report. Those that became ready in it, or were idle until
    /// a surge began in it, complete fewer tasks without being slow.
    fn busy_sets(&mut self, signal: &Signal, is_backlogged: bool, is_report: bool) -> u32 {
        let since_report = self.backlogged_sets.min(signal.ready);
        if !is_backlogged {
            self.backlogged_sets = 0;
        } else if is_report {
            self.backlogged_sets = signal.ready;
        }
        since_report
    }

    /// Compares the throughput of the ready sets with the baseline. This shows a slowdown sooner than service times do,
    /// which exclude the time spent in the queue and the scheduler.
    fn check_throughput(&mut self, now: Instant, sets: u32, interval: &Interval) {
        if sets == 0 || !self.baseline.is_measured() {
            return;
        }

        let usual = f64::from(sets) * interval.length.as_secs_f64() / self.baseline.service(0.0);
        let done = self.throughput_window.0 + interval.completions as f64;
        let expected = self.throughput_window.1 + usual;
        self.throughput_window = (done, expected);
        if expected >= Self::MIN_SAMPLES {
            self.throughput_window = (0.0, 0.0);
            if done < Self::MIN_THROUGHPUT_RATIO * expected {
                self.last_slowdown = Some(now);
            }
        }
    }

    /// Whether sets have only just begun to start, so that their effect on the others is still unknown.
    pub(crate) fn is_effect_unknown(&self, signal: &Signal) -> bool {
        let half = signal.start_delay.unwrap_or_default() / 2;
        self.first_start
            .is_some_and(|first| signal.now.since(first) < half)
    }

    /// Whether the effect of a start on busy sets has ever been observed.
    pub(crate) const fn has_observed_start(&self) -> bool {
        self.has_observed_start
    }

    fn is_starting(&self, now: Instant) -> bool {
        self.last_start
            .is_some_and(|last| now.since(last) < Self::SETTLE_TIME)
    }

    /// If the host is saturated: the newest estimate of service times that no start has disturbed.
    pub(crate) fn baseline_if_saturated(&self, now: Instant) -> Option<&ServiceFilter> {
        self.last_slowdown
            .filter(|last| now.since(*last) < Self::SATURATION_WINDOW)
            .map(|_| &self.baseline)
    }
}
