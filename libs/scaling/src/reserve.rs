//! Remembers how much capacity recurring surges kept busy.
//!
//! A surge is served late for as long as new sets take to start, so only sets that are already running help. One surge
//! is no evidence of another: the reserve is the work that two of them needed, in busy slots. For example, 100 tasks a
//! second of 50 ms each keep 5 slots busy.

use std::time::Duration;

use tally_base::Instant;

use crate::Interval;
use crate::peak::SlidingMax;

/// The recent surges.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reserve {
    current: Option<CurrentSurge>,
    /// The work of the surges that have ended.
    ended: SlidingMax<f64>,
    /// For each of them, the part that an earlier one had needed too.
    recurred: SlidingMax<f64>,
}

#[derive(Clone, Copy, Debug, Default)]
struct CurrentSurge {
    /// Its mean rate, in tasks per second.
    rate: f64,
    /// The number of reports averaged in `rate`.
    reports: u32,
    work: f64,
    /// The most work of the surges that were remembered when it began.
    earlier_work: f64,
}

impl CurrentSurge {
    const fn recurring_work(self) -> f64 {
        self.work.min(self.earlier_work)
    }
}

impl Reserve {
    /// A surge has ended when a report has less than this share of its rate.
    const END_RATIO: f64 = 0.5;

    /// Updates the surge's rate from the signal's report, if it has one. A surge expires `retention` after its end.
    pub(crate) fn observe(
        &mut self,
        now: Instant,
        surge_detected: bool,
        interval: Option<&Interval>,
        service_seconds: f64,
        retention: Duration,
    ) {
        // Adding nothing moves the windows.
        let earlier_work = self.ended.add(now, 0.0, retention);
        self.recurred.add(now, 0.0, retention);

        if surge_detected {
            let surge = self.current.get_or_insert_default();
            surge.earlier_work = earlier_work;
            // The average restarts with the next report, because one that contains the jump partly covers the time before it.
            surge.reports = 0;
        } else if let (Some(surge), Some(interval)) = (&mut self.current, interval) {
            let rate = interval.arrivals as f64 / interval.length.as_secs_f64();
            if surge.reports > 0 && rate <= Self::END_RATIO * surge.rate {
                self.ended.add(now, surge.work, retention);
                self.recurred.add(now, surge.recurring_work(), retention);
                self.current = None;
            } else {
                surge.reports = surge.reports.saturating_add(1);
                surge.rate += (rate - surge.rate) / f64::from(surge.reports);
                surge.work = surge.rate * service_seconds;
            }
        }
    }

    /// The most work, in busy slots, that has recurred; 0 if none has.
    pub(crate) fn busy_slots(&self) -> f64 {
        let current = self.current.map_or(0.0, CurrentSurge::recurring_work);
        self.recurred.largest().unwrap_or(0.0).max(current)
    }
}
