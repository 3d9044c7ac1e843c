//! Notices that sets which start take CPU time from those that work.
//!
//! Tasks then take longer, which looks like a need for even more sets. Asking for them would slow tasks down further.

use std::time::Duration;

use tally_base::Instant;

use crate::service::ServiceFilter;
use crate::{Interval, Signal};

/// Compares how long tasks take while sets start with how long they took before.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contention {
    /// What was known of service times before the present starts.
    before: ServiceFilter,
    /// When a set was last seen starting, or a surge.
    starting: Option<Instant>,
    /// When starts last slowed tasks down.
    slowed: Option<Instant>,
    /// When the first of the present starts was seen.
    first_start: Option<Instant>,
    has_watched: bool,
    /// Tasks that were answered during the present starts while enough waited, and how many the ready sets would have answered before.
    answered: (f64, f64),
    /// The ready sets at the last report, if enough has waited ever since; otherwise 0.
    crowded_sets: u32,
}

impl Contention {
    /// Tasks count as slowed down if they take this many times as long, beyond the uncertainty of both estimates.
    const SLOWER: f64 = 1.25;
    /// That uncertainty, in standard deviations. With less, chance alone makes hosts look saturated.
    const DOUBT: f64 = 1.5;
    /// Tasks also count as slowed down if sets that have work answer less than this share of what they did before,
    const PACE: f64 = 0.6;
    /// in a time that would have been enough for this many tasks.
    const ENOUGH: f64 = 20.0;
    /// How long reports after a start still have tasks that it slowed down.
    const SETTLE: Duration = Duration::from_secs(3);
    /// How long the host counts as saturated after a slowdown.
    const MEMORY: Duration = Duration::from_mins(1);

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
        // A surge often comes to all layers, and others may start their sets first.
        if signal.starting > 0 || is_surge {
            self.starting = Some(now);
        }
        let is_crowded = signal.is_crowded(backlog);
        self.has_watched |= is_crowded && signal.starting > 0 && !self.is_unknown(signal);
        let working = self.sets_at_work(signal, is_crowded, interval.is_some());
        if self.is_starting(now) {
            let usual = self.before.service(Self::DOUBT) + self.before.path();
            let present = service.service(-Self::DOUBT) + service.path();
            if self.before.is_measured() && present > Self::SLOWER * usual {
                self.slowed = Some(now);
            }
            if let Some(interval) = interval.filter(|_| is_crowded) {
                self.weigh(now, working, interval);
            }
            return;
        }
        self.answered = (0.0, 0.0);
        // Starts of other layers, and the work on a backlog, slow tasks down as well.
        let is_calm = !is_crowded || self.undisturbed(now).is_none();
        if is_calm && (service.is_measured() || !self.before.is_measured()) {
            self.before = service.clone();
        }
    }

    /// The sets that had work during the whole interval of a report. Those that became ready in it, or were idle until a surge began
    /// in it, answer less without being slow.
    fn sets_at_work(&mut self, signal: &Signal, is_crowded: bool, is_report: bool) -> u32 {
        let since_report = self.crowded_sets.min(signal.ready);
        if !is_crowded {
            self.crowded_sets = 0;
        } else if is_report {
            self.crowded_sets = signal.ready;
        }
        since_report
    }

    /// Compares what the ready sets answer with what they could before. This shows a slowdown sooner than service times do, which
    /// leave out the way of a task through queue and scheduler.
    fn weigh(&mut self, now: Instant, sets: u32, interval: &Interval) {
        if sets == 0 || !self.before.is_measured() {
            return;
        }
        let usual = f64::from(sets) * interval.length.as_secs_f64() / self.before.service(0.0);
        let (done, able) = (
            self.answered.0 + interval.completions as f64,
            self.answered.1 + usual,
        );
        self.answered = (done, able);
        if able >= Self::ENOUGH {
            self.answered = (0.0, 0.0);
            if done < Self::PACE * able {
                self.slowed = Some(now);
            }
        }
    }

    /// Whether sets have only just begun to start, so that their effect on the others is still unknown.
    pub(crate) fn is_unknown(&self, signal: &Signal) -> bool {
        let half = signal.start_delay.unwrap_or_default() / 2;
        self.first_start
            .is_some_and(|first| signal.now.since(first) < half)
    }

    /// Whether a start has ever been watched beside sets that had work.
    pub(crate) const fn has_watched(&self) -> bool {
        self.has_watched
    }

    fn is_starting(&self, now: Instant) -> bool {
        self.starting.is_some_and(|last| now.since(last) < Self::SETTLE)
    }

    /// If the host is saturated: the newest estimate of service times that no start has disturbed.
    pub(crate) fn undisturbed(&self, now: Instant) -> Option<&ServiceFilter> {
        self.slowed
            .filter(|last| now.since(*last) < Self::MEMORY)
            .map(|_| &self.before)
    }
}
