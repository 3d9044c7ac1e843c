//! Computes metrics from a stored summary and from scaling data.

use super::{Function, Metric, Source};
use crate::aftermath::Shutdown;
use crate::cluster::Failover;
use crate::record::FaultRecord;
use crate::scaling::Scaling;
use crate::summary::{FaultTimes, Summary, WindowSummary};
use crate::validity::has_enough_samples;
use crate::window::{Window, without_occurrence};
use crate::window_name;

/// As the name of a window, selects `always`.
const DEFAULT_WINDOW: &str = "";
/// As the name of a fault, selects all faults.
const ALL_FAULTS: &str = "";

impl Summary {
    /// The window of that name; an empty name is `always`.
    pub fn window(&self, name: &str) -> Option<&WindowSummary> {
        let name = if name.is_empty() {
            window_name::ALWAYS
        } else {
            name
        };
        self.windows.iter().find(|window| window.name == name)
    }

    /// A function of a metric over one window of the summary. Like [`Analysis::number`](crate::Analysis::number), but only for stored percentiles and
    /// without scaling metrics.
    pub fn number(&self, function: Function, metric: Metric, window: &str) -> Option<f64> {
        let window = self.window(window)?;
        match metric.source() {
            Source::Requests(_, stored) => function.of_quantiles(stored(window)),
            Source::PluginTimes => function.of_quantiles(&window.extra.get(metric.name())),
            Source::Faults(_) | Source::Failovers(_) => self.of_fault(function, metric, ALL_FAULTS),
            _ => of_single_value(window.value(metric)?, function, window),
        }
    }

    /// A function of a per-fault metric over the occurrences of the fault `name`, or over all faults if that is empty.
    pub fn of_fault(&self, function: Function, metric: Metric, name: &str) -> Option<f64> {
        match metric.source() {
            Source::Faults(extract) => of_faults(&self.faults, extract, function, name),
            Source::Failovers(extract) => {
                of_failovers(&self.cluster.as_ref()?.failovers, extract, function, name)
            }
            _ => None,
        }
    }

    /// Like [`Summary::reliable_number`], for one load or step.
    pub fn reliable_number_of_load(&self, load: &str, function: Function, metric: Metric) -> Option<f64> {
        let breakdown = self.breakdown.as_ref()?;
        let always = self.window(DEFAULT_WINDOW)?;
        let group = breakdown
            .loads
            .iter()
            .chain(&breakdown.endpoints)
            .find(|group| group.name == load)?;
        let window = WindowSummary {
            name: always.name.clone(),
            length: group.length.unwrap_or(always.length),
            counts: group.counts.clone(),
            latency: group.latency,
            ..WindowSummary::default()
        };
        let group_summary = Self {
            windows: vec![window],
            ..Self::default()
        };
        group_summary.reliable_number(function, metric)
    }

    /// A function of a metric over the whole measure phase, for headlines and comparisons; none for a percentile of too few
    /// values.
    pub fn reliable_number(&self, function: Function, metric: Metric) -> Option<f64> {
        let value = self.number(function, metric, DEFAULT_WINDOW)?;
        let count = self.number(Function::Count, metric, DEFAULT_WINDOW);
        let has_enough_values = function
            .share()
            .zip(count)
            .is_none_or(|(share, count)| has_enough_samples(count as u64, share));
        has_enough_values.then_some(value)
    }
}

impl Scaling {
    /// A function of a scaling metric over some windows, in nanoseconds if it is a duration. None if nothing was measured, if one
    /// of the durations is unknown, and for other metrics.
    pub fn number(&self, function: Function, metric: Metric, spans: &[Window]) -> Option<f64> {
        match metric.source() {
            Source::Reactions(event) => {
                function.of_values(self.delays(spans, event).into_iter().collect::<Option<_>>()?)
            }
            Source::Scaling(extract) => extract(self, spans),
            _ => None,
        }
    }

    /// Every duration of a metric that has one for each scale-up, in nanoseconds; none where its end was not seen.
    pub fn durations(&self, metric: Metric, spans: &[Window]) -> Vec<Option<u64>> {
        match metric.source() {
            Source::Reactions(event) => self.delays(spans, event),
            _ => Vec::new(),
        }
    }
}

impl WindowSummary {
    /// A count, share or rate that the summary holds.
    pub(crate) fn value(&self, metric: Metric) -> Option<f64> {
        match metric.source() {
            Source::Requested(extract) => Some(extract(&self.counts) as f64),
            Source::Counted(extract) => Some(extract(self) as f64),
            Source::Share(extract) => extract(&self.counts),
            Source::Pace(extract) => extract(self),
            _ => None,
        }
    }
}

/// A function of a single-valued metric: the value itself, or its ratio to the requests that were due.
pub(crate) fn of_single_value(value: f64, function: Function, window: &WindowSummary) -> Option<f64> {
    match function {
        Function::Value | Function::Count => Some(value),
        Function::Rate => (window.counts.offered > 0).then(|| value / window.counts.offered as f64),
        _ => None,
    }
}

/// Whether `name` selects this occurrence of a fault. An empty name selects all.
fn selects_fault(name: &str, occurrence: &str) -> bool {
    name.is_empty() || without_occurrence(occurrence) == name
}

/// A function of one time over the faults called `name`, or over all faults if `name` is empty. None if any of them lacks that
/// time: the maximum is then unknown, and so is every other function.
pub(crate) fn of_faults(
    faults: &[FaultTimes],
    time: fn(&FaultTimes) -> Option<u64>,
    function: Function,
    name: &str,
) -> Option<f64> {
    let chosen = faults.iter().filter(|fault| selects_fault(name, &fault.name));
    let times: Option<Vec<u64>> = chosen.map(time).collect();
    function.of_values(times?)
}

/// Like [`of_faults`], over the faults that hit a leader.
pub(crate) fn of_failovers(
    failovers: &[Failover],
    time: fn(&Failover) -> Option<u64>,
    function: Function,
    name: &str,
) -> Option<f64> {
    let chosen = failovers
        .iter()
        .filter(|failover| selects_fault(name, &failover.fault));
    function.of_values(chosen.map(time).collect::<Option<_>>()?)
}

/// A sum over the shutdowns of the faults called `name`, or of all. None if no request was in flight, so that nothing was tested.
pub(crate) fn of_shutdowns(faults: &[FaultRecord], count: fn(&Shutdown) -> u64, name: &str) -> Option<f64> {
    let chosen = faults.iter().filter(|fault| selects_fault(name, &fault.name));
    let tested = chosen
        .flat_map(|fault| &fault.aftermath.shutdowns)
        .filter(|shutdown| shutdown.in_flight > 0);
    tested
        .map(|shutdown| count(shutdown) as f64)
        .reduce(|sum, next| sum + next)
}
