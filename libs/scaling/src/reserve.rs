//! Remembers how much capacity the last *surge*, a sudden jump of the arrival rate, kept busy.
//!
//! A surge is served late for as long as new *sets* (units of scaling, such as pods) take to start. Load that jumped
//! once is likely to jump again, and only sets that are already running help then. *Work* is measured in busy slots,
//! each of which runs one task at a time: 100 tasks a second of 50 ms each are a work of 5.

use std::time::Duration;

use tally_base::Instant;

use crate::Interval;

/// The last surge.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reserve {
    /// Its mean rate, in tasks per second.
    rate: f64,
    /// The slots that it kept busy. Fixed when it ends, so that noise in later service times removes no sets.
    work: f64,
    /// The number of reports averaged in `rate`; none once the surge has ended.
    reports: Option<u32>,
    /// When its last report came; none if there was no surge, or it has expired.
    last_seen: Option<Instant>,
    /// The work and the end of an earlier surge, which a smaller one must not displace.
    earlier: Option<PastSurge>,
}

#[derive(Clone, Copy, Debug)]
struct PastSurge {
    work: f64,
    last_seen: Instant,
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
        self.earlier
            .take_if(|earlier| now.since(earlier.last_seen) >= retention);
        self.last_seen
            .take_if(|last_seen| now.since(*last_seen) >= retention);

        if surge_detected {
            if let Some(last_seen) = self.last_seen
                && self.earlier.is_none_or(|earlier| earlier.work <= self.work)
            {
                self.earlier = Some(PastSurge {
                    work: self.work,
                    last_seen,
                });
            }
            // The average restarts with the next report, because one that contains the jump partly covers the time before it.
            self.reports = Some(0);
        } else if let (Some(reports), Some(interval)) = (self.reports, interval) {
            let rate = interval.arrivals as f64 / interval.length.as_secs_f64();
            if reports > 0 && rate <= Self::END_RATIO * self.rate {
                self.reports = None;
            } else {
                let reports = reports.saturating_add(1);
                self.rate += (rate - self.rate) / f64::from(reports);
                self.work = self.rate * service_seconds;
                self.reports = Some(reports);
                self.last_seen = Some(now);
            }
        }
    }

    /// The most work, in busy slots, of the surges that are remembered; 0 if there is none.
    pub(crate) fn busy_slots(&self) -> f64 {
        let last = if self.last_seen.is_some() { self.work } else { 0.0 };
        self.earlier.map_or(last, |earlier| earlier.work.max(last))
    }
}
