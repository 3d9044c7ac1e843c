//! Remembers the rate of the last surge for a while after it ended.
//!
//! A surge that nothing announces is always served late for as long as sets take to start. Load that jumped once is likely to jump
//! again, and only sets that are already there help then.

use std::time::Duration;

use tally_model::Instant;

use crate::Interval;

/// The last surge.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reserve {
    /// Its mean rate, in tasks per second.
    rate: f64,
    /// While it lasts: of how many reports that is the mean.
    reports: Option<u32>,
    /// When its last report came.
    seen: Option<Instant>,
}

impl Reserve {
    /// A surge has ended when a report has less than this share of its rate.
    const ENDED: f64 = 0.5;

    /// Takes whether a jump is being detected, and the report that came with the signal.
    pub(crate) fn observe(&mut self, now: Instant, is_jumping: bool, interval: Option<&Interval>) {
        if is_jumping {
            // Reports that contain the jump are partly about the time before it.
            self.reports = Some(0);
        } else if let (Some(reports), Some(interval)) = (self.reports, interval) {
            let rate = interval.arrivals as f64 / interval.length.as_secs_f64();
            if reports > 0 && rate <= Self::ENDED * self.rate {
                self.reports = None;
            } else {
                let reports = reports.saturating_add(1);
                self.rate += (rate - self.rate) / f64::from(reports);
                (self.reports, self.seen) = (Some(reports), Some(now));
            }
        }
    }

    /// The rate of a surge that lasts, or that ended less than `memory` ago; otherwise 0.
    pub(crate) fn rate(&self, now: Instant, memory: Duration) -> f64 {
        let is_recent = self.seen.is_some_and(|seen| now.since(seen) < memory);
        if is_recent { self.rate } else { 0.0 }
    }
}
