//! Computes metric values from a loaded trial, from a stored summary, and from a trial's scaling data.

use hdrhistogram::Histogram;

use super::function::{of_quantiles, of_values};
use super::{Function, Metric, Source, of_histogram};
use crate::analysis::Analysis;
use crate::scaling::Scaling;
use crate::standing::is_decided;
use crate::summary::{FaultTimes, Summary, WindowSummary, histogram};
use crate::window::{Window, called};

/// Histograms hold whole numbers, so ratios are recorded in millionths.
const RATIO: f64 = 1e6;

impl Analysis {
    /// A function of a metric over a window of the trial. Durations are in nanoseconds; percentiles of requests are exact to three
    /// digits. `fault` names the fault whose times are asked for; an empty name stands for all of them, and without one they have no
    /// value.
    ///
    /// None if nothing was measured, if the function does not fit, and for what only the checker can count.
    pub fn number(
        &self,
        function: Function,
        metric: Metric,
        window: &WindowSummary,
        fault: Option<&str>,
    ) -> Option<f64> {
        let spans = &window.spans;
        match metric.source() {
            Source::Requests(of, _) => of_histogram(&recorded(self.rows_in(spans).filter_map(of)), function),
            Source::Tasks(of, _) => of_histogram(&recorded(self.waits_in(spans).map(of)), function),
            Source::Faults(of) => of_faults(&self.fault_times(), of, function, fault?),
            Source::ScaleUps(_) | Source::Bytes(_) | Source::Levels(_) => {
                self.scaling().number(function, metric, spans)
            }
            _ => {
                let scaling = || self.scaling().number(Function::Value, metric, spans);
                let value = of_window(window, metric).or_else(scaling)?;
                of_one(value, function, window)
            }
        }
    }

    /// A function of one time over another, request by request, over the requests that were due in `spans`. None for metrics that
    /// are not times of tasks, and if no request has both.
    pub fn ratio(&self, function: Function, over: Metric, under: Metric, spans: &[Window]) -> Option<f64> {
        let (Source::Tasks(over, _), Source::Tasks(under, _)) = (over.source(), under.source()) else {
            return None;
        };
        let both = self.waits_in(spans).map(|waits| (over(waits), under(waits)));
        let parts = both.filter(|(_, under)| *under > 0);
        let parts = recorded(parts.map(|(over, under)| (over as f64 / under as f64 * RATIO) as u64));
        let value = of_histogram(&parts, function)?;
        Some(if function == Function::Count {
            value
        } else {
            value / RATIO
        })
    }
}

impl Summary {
    /// The window of that name; an empty name is `always`.
    pub fn window(&self, name: &str) -> Option<&WindowSummary> {
        let name = if name.is_empty() { "always" } else { name };
        self.windows.iter().find(|window| window.name == name)
    }

    /// A function of a metric over one window of the summary. Like [`Analysis::number`], but only for stored percentiles and
    /// without scaling metrics.
    pub fn number(&self, function: Function, metric: Metric, window: &str) -> Option<f64> {
        let window = self.window(window)?;
        match metric.source() {
            Source::Requests(_, stored) | Source::Tasks(_, stored) => of_quantiles(stored(window), function),
            Source::Faults(of) => of_faults(&self.faults, of, function, ""),
            _ => of_one(of_window(window, metric)?, function, window),
        }
    }

    /// A function of a metric over the whole measure phase, for headlines and comparisons; none for a percentile of too few
    /// values.
    pub fn decided(&self, function: Function, metric: Metric) -> Option<f64> {
        let value = self.number(function, metric, "")?;
        let count = self.number(Function::Count, metric, "");
        let enough = function
            .share()
            .zip(count)
            .is_none_or(|(share, count)| is_decided(count as u64, share));
        enough.then_some(value)
    }
}

impl Scaling<'_> {
    /// A function of a metric of scaling over some windows, in nanoseconds if it is a duration. None if nothing was measured, if one
    /// of the durations is not known, and for other metrics.
    pub fn number(&self, function: Function, metric: Metric, spans: &[Window]) -> Option<f64> {
        let samples = || {
            let inside = |at: u64| spans.iter().any(|span| span.contains(at));
            self.samples.iter().filter(move |sample| inside(sample.at))
        };
        match metric.source() {
            Source::ScaleUps(of) => {
                let times: Option<Vec<u64>> = of(self, spans).into_iter().collect();
                of_values(times?, function)
            }
            Source::Bytes(of) => of_values(samples().filter_map(of).collect(), function),
            Source::Levels(of) => of_values(samples().map(of).collect(), function),
            Source::ScalingTime(of) | Source::ScalingCount(of) => of(self, spans),
            _ => None,
        }
    }

    /// Every duration of a metric that has one for each scale-up, in nanoseconds; none where its end was not seen.
    pub fn durations(&self, metric: Metric, spans: &[Window]) -> Vec<Option<u64>> {
        match metric.source() {
            Source::ScaleUps(of) => of(self, spans),
            _ => Vec::new(),
        }
    }
}

fn recorded(values: impl Iterator<Item = u64>) -> Histogram<u64> {
    let mut recorded = histogram();
    values.for_each(|value| recorded.saturating_record(value));
    recorded
}

/// Counts and shares of the requests of a window, in their own unit.
fn of_window(window: &WindowSummary, metric: Metric) -> Option<f64> {
    match metric.source() {
        Source::Requested(of) => Some(of(&window.counts) as f64),
        Source::Counted(of) => Some(of(window) as f64),
        Source::Share(of) => of(&window.counts),
        Source::Pace(of) => of(window),
        _ => None,
    }
}

/// A function of a single-valued metric: the value itself, or its ratio to the requests that were due.
fn of_one(value: f64, function: Function, window: &WindowSummary) -> Option<f64> {
    match function {
        Function::Value | Function::Count => Some(value),
        Function::Rate => (window.counts.offered > 0).then(|| value / window.counts.offered as f64),
        _ => None,
    }
}

/// A function of one time over the faults called `name`, or over all faults if `name` is empty. None if any of them lacks that
/// time: the maximum is then unknown, and so is every other function.
fn of_faults(
    faults: &[FaultTimes],
    time: fn(&FaultTimes) -> Option<u64>,
    function: Function,
    name: &str,
) -> Option<f64> {
    let asked = faults
        .iter()
        .filter(|fault| name.is_empty() || called(&fault.name) == name);
    let times: Option<Vec<u64>> = asked.map(time).collect();
    of_values(times?, function)
}
