//! The load of the layers, as the scheduler reports it: counters under one metadata key. Readers see the same in every world, and
//! a missed report loses nothing.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_model::{ByLayer, Instant, Layer};
use tally_scaling::{Interval, SignalError};

/// The prefix to watch for load reports.
pub const LOAD_PREFIX: &str = "load/";

/// Where the scheduler writes its [`LoadReport`].
pub const LOAD_KEY: &str = "load/scheduler";

/// The value of [`LOAD_KEY`], as JSON: everything since the scheduler started.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LoadReport {
    /// When the scheduler started. After a restart the counters begin at zero.
    pub since: Instant,
    /// When the counters were read.
    pub at: Instant,
    /// The counters of each layer.
    pub layers: ByLayer<Totals>,
}

/// Counters of one layer. They never go down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Totals {
    /// Tasks that became ready.
    pub arrivals: u64,
    /// Tasks that were answered.
    pub completions: u64,
    /// Service times of answered tasks, in nanoseconds.
    pub busy: u64,
    /// Sum of the squared service times, in seconds squared.
    pub busy_squares: f64,
    /// Waiting times of answered tasks, at the scheduler and at their worker, in nanoseconds.
    pub waiting: u64,
    /// Times from ready to answered, in nanoseconds.
    pub response: u64,
}

/// The times of one answered task.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TaskTimes {
    pub(crate) service: Duration,
    /// Its waiting time; at most `response`.
    pub(crate) waiting: Duration,
    /// From ready to answered.
    pub(crate) response: Duration,
}

impl LoadReport {
    /// A report with all counters at zero.
    pub(crate) fn starting_at(since: Instant) -> Self {
        Self {
            since,
            at: since,
            layers: ByLayer::default(),
        }
    }

    pub(crate) fn record_arrivals(&mut self, layer: Layer, count: u64) {
        let arrivals = &mut self.layers[layer].arrivals;
        *arrivals = arrivals.saturating_add(count);
    }

    pub(crate) fn record_completion(&mut self, layer: Layer, times: TaskTimes) {
        let totals = &mut self.layers[layer];
        let add = |sum: &mut u64, time: Duration| {
            *sum = sum.saturating_add(tally_model::nanos(time));
        };
        totals.completions += 1;
        totals.busy_squares += times.service.as_secs_f64().powi(2);
        add(&mut totals.busy, times.service);
        add(&mut totals.waiting, times.waiting.min(times.response));
        add(&mut totals.response, times.response);
    }

    /// What each of `layers` did since `earlier`, or since the scheduler's start if `earlier` is of another scheduler.
    ///
    /// # Errors
    /// Counters or time went backwards, which no scheduler does, so the report is unusable.
    pub fn intervals_since(
        &self,
        earlier: &Self,
        layers: &[Layer],
    ) -> Result<ByLayer<Interval>, SignalError> {
        let zero_report = Self::starting_at(self.since);
        let is_same_scheduler = earlier.since == self.since;
        let earlier = if is_same_scheduler { earlier } else { &zero_report };
        if self.at < earlier.at {
            return Err(SignalError::OutOfOrder);
        }

        let length = self.at.since(earlier.at);
        let mut intervals = ByLayer::default();
        for &layer in layers {
            intervals[layer] = self.layers[layer]
                .minus(&earlier.layers[layer], length)
                .ok_or(SignalError::CountersFell)?;
        }
        Ok(intervals)
    }
}

impl Totals {
    /// The growth of the counters since `before`, over an interval of `length`. None if any of them went down.
    fn minus(&self, before: &Self, length: Duration) -> Option<Interval> {
        let nanos = |now: u64, before: u64| now.checked_sub(before).map(Duration::from_nanos);
        let busy_squares = self.busy_squares - before.busy_squares;
        Some(Interval {
            length,
            arrivals: self.arrivals.checked_sub(before.arrivals)?,
            completions: self.completions.checked_sub(before.completions)?,
            busy: nanos(self.busy, before.busy)?,
            busy_squares: (busy_squares >= 0.0).then_some(busy_squares)?,
            waiting: nanos(self.waiting, before.waiting)?,
            response: nanos(self.response, before.response)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    fn task(millis: u64) -> TaskTimes {
        TaskTimes {
            service: Duration::from_millis(millis),
            waiting: Duration::from_millis(5),
            response: Duration::from_millis(millis + 7),
        }
    }

    /// Two reports differ by what happened between them, and only on the layer where it happened.
    #[test]
    fn a_difference_is_what_happened_between_two_reports() {
        let mut report = LoadReport::starting_at(at(1));
        report.record_arrivals(Layer::Mul, 5);
        report.record_completion(Layer::Mul, task(20));
        let earlier = LoadReport {
            at: at(1_001),
            ..report.clone()
        };
        report.record_arrivals(Layer::Mul, 2);
        report.record_completion(Layer::Mul, task(30));
        report.record_completion(Layer::Mul, task(10));
        let later = LoadReport {
            at: at(2_001),
            ..report
        };
        let intervals = later.intervals_since(&earlier, &Layer::OPERATORS).unwrap();
        let mul = intervals[Layer::Mul];
        assert_eq!((mul.arrivals, mul.completions), (2, 2));
        assert_eq!(
            (mul.length, mul.busy),
            (Duration::from_secs(1), Duration::from_millis(40))
        );
        assert_eq!(
            (mul.waiting, mul.response),
            (Duration::from_millis(10), Duration::from_millis(54))
        );
        assert!((mul.busy_squares - 0.001).abs() < 1e-12, "{}", mul.busy_squares);
        assert_eq!(intervals[Layer::Add].arrivals, 0);
    }

    /// A stored platform has a report in which only the operators' counters are in `layers`.
    #[test]
    fn the_report_of_an_earlier_release_can_be_read() {
        let totals = serde_json::to_string(&Totals {
            arrivals: 7,
            ..Totals::default()
        })
        .unwrap();
        let layers = [totals.as_str(); 4].join(",");
        let stored = format!(r#"{{"since":1,"at":2,"layers":[{layers}],"calls":{totals}}}"#);
        let report: LoadReport = serde_json::from_str(&stored).unwrap();
        assert_eq!(report.layers[Layer::Div].arrivals, 7);
    }

    /// A new scheduler counts from its own start; counters and clocks that go backwards are refused.
    #[test]
    fn a_report_that_goes_backwards_is_rejected() {
        let mut old = LoadReport::starting_at(at(0));
        old.record_arrivals(Layer::Add, 100);
        old.at = at(5_000);
        let mut new = LoadReport::starting_at(at(6_000));
        new.record_arrivals(Layer::Add, 3);
        new.at = at(7_000);
        let intervals = new.intervals_since(&old, &Layer::OPERATORS).unwrap();
        assert_eq!(intervals[Layer::Add].arrivals, 3);
        assert_eq!(intervals[Layer::Add].length, Duration::from_secs(1));
        let late = LoadReport {
            at: at(4_000),
            ..old.clone()
        };
        assert!(late.intervals_since(&old, &Layer::OPERATORS).is_err());
        let mut fewer = LoadReport {
            at: at(6_000),
            ..old.clone()
        };
        fewer.layers[Layer::Add].arrivals = 99;
        assert!(fewer.intervals_since(&old, &Layer::OPERATORS).is_err());
        let mut nan = LoadReport {
            at: at(6_000),
            ..old.clone()
        };
        nan.layers[Layer::Add].busy_squares = f64::NAN;
        assert!(nan.intervals_since(&old, &Layer::OPERATORS).is_err());
    }
}
