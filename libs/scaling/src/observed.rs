//! Estimates the arrival rate and service time of a layer, for model-based policies.

use std::time::Duration;

use tally_base::Instant;

use crate::filter::LoadFilter;
use crate::peak::SlidingMax;
use crate::service::{Completions, ServiceFilter};
use crate::station::Station;
use crate::{Interval, Rules, Signal, SignalError};

/// The filters for the arrival rate and the service time, fed from the reports in the signals.
#[derive(Clone, Debug)]
pub(crate) struct Estimator {
    pub(crate) load: LoadFilter,
    pub(crate) service: ServiceFilter,
    interval: Duration,
    /// Rates of the intervals of the last minute, in tasks per second.
    peaks: SlidingMax<f64>,
    last_report: Option<Instant>,
}

impl Estimator {
    /// How long the largest rate limits the forecast.
    const PEAK_WINDOW: Duration = Duration::from_mins(1);
    /// The forecast is at most this many times the largest rate in that time.
    const PEAK_FACTOR: f64 = 4.0;
    /// The number of tasks in a layer fluctuates: its mean may be this many times a reading.
    const TASKS_MARGIN: f64 = 2.0;
    /// The estimates are stale after this many intervals without a report.
    const MAX_MISSED_REPORTS: u32 = 5;

    pub(crate) fn new(rules: &Rules) -> Self {
        Self {
            load: LoadFilter::new(),
            service: ServiceFilter::new(),
            interval: rules.interval,
            peaks: SlidingMax::default(),
            last_report: None,
        }
    }

    /// Learns from a signal. Returns the interval, if it had one.
    ///
    /// # Errors
    /// Why no decision is possible: the report is unusable, or there has been none for too long.
    pub(crate) fn learn(&mut self, signal: &Signal) -> Result<Option<Interval>, SignalError> {
        if let Some(interval) = signal.usable_interval()? {
            self.record(signal, &interval);
            return Ok(Some(interval));
        }
        // Before the first report, the age counts from the first signal.
        let last = *self.last_report.get_or_insert(signal.now);
        let age = signal.now.since(last);
        if age > self.interval * Self::MAX_MISSED_REPORTS {
            return Err(SignalError::NoReport(age));
        }
        Ok(None)
    }

    fn record(&mut self, signal: &Signal, interval: &Interval) {
        let now = signal.now;
        let length = interval.length.as_secs_f64();
        self.load.observe(interval.arrivals, length);
        let correction = self.service_time_correction(signal, interval);
        self.service.observe(&Completions {
            count: interval.completions,
            busy: correction * interval.busy.as_secs_f64(),
            busy_squares: correction * correction * interval.busy_squares,
            response_without_waiting: correction
                * interval.response.saturating_sub(interval.waiting).as_secs_f64(),
        });
        let rate = interval.arrivals as f64 / length;
        self.peaks.add(now, rate, Self::PEAK_WINDOW);
        self.last_report = Some(now);
    }

    /// The factor by which to scale down an interval's service times, so that a rare long task does not distort the
    /// estimate; usually 1.
    ///
    /// By Little's law, rate times service time is at most the number of tasks in the layer. So if a task that took
    /// minutes ends and few tasks are left, it was an exception among brief ones.
    fn service_time_correction(&self, signal: &Signal, interval: &Interval) -> f64 {
        let Some(reading) = signal.reading else {
            return 1.0;
        };
        let completions = interval.completions as f64;
        let tasks = reading.visible as f64 + reading.in_flight as f64 + completions;
        // The current estimates, without look-ahead or safety margin.
        let rate = self.load.rate(0, 0.0);
        let service_time = self.service.service(0.0);
        let max_mean_service = (Self::TASKS_MARGIN * tasks / rate).max(service_time);
        let (busy, max_busy) = (interval.busy.as_secs_f64(), max_mean_service * completions);
        if busy > max_busy { max_busy / busy } else { 1.0 }
    }

    /// Expected tasks per second after `steps` intervals, limited by the rates of the last minute.
    /// `deviations` is the safety margin, in standard deviations.
    pub(crate) fn rate(&self, steps: u32, deviations: f64) -> f64 {
        let peak = self.peaks.largest().unwrap_or(0.0);
        if peak == 0.0 {
            // Nothing arrived for a minute. The filter works with logarithms, so it cannot estimate zero.
            return 0.0;
        }
        let cap = (Self::PEAK_FACTOR * peak).max(1.0);
        self.load.rate(steps, deviations).min(cap)
    }

    /// The queueing model of the layer at this rate, with this many standard deviations added to its service time.
    pub(crate) fn station(&self, rate: f64, deviations: f64) -> Station {
        Station {
            rate,
            service: self.service.service(deviations),
            overhead: self.service.overhead(),
            arrival_variation: self.load.dispersion(),
            service_variation: self.service.variation(),
        }
    }
}
