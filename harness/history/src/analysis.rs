//! An index of a trial, from which every metric of every window is computed.
//!
//! Memory does not grow with the number of requests: each takes 56 bytes of a temporary file.
//!
//! An impact window includes requests in flight when the fault hit. `in_flight` finds those that were due more than a second earlier.

mod checks;
mod classes;
mod distribution;
mod failover;
mod gaps;
mod groups;
mod in_flight;
mod interval;
mod observed;
mod pace;
mod parts;
mod recovery;
mod rows;
mod users;
mod values;
mod waiting;

pub use distribution::Distribution;
pub use observed::Observations;
pub use parts::Part;
pub use waiting::BadWait;

use std::time::Duration;

use hdrhistogram::Histogram;

use self::classes::{ClassMatch, Classes};
use self::rows::Rows;
use crate::carriers::{CARRIERS, Carriers};
use crate::cluster::RolePeriod;
use crate::error::Result;
use crate::frame::Tail;
use crate::history::{Line, read_history};
use crate::metric::{Form, Function, Metric, Source, of_failovers, of_faults, of_shutdowns, of_single_value};
use crate::plugin::{Measurements, Plugin};
use crate::record::{FaultRecord, SCHEMA_VERSION, Sample};
use crate::row::{End, Row, with_requests_in_flight};
use crate::scrape::{SCRAPES, Scrapes};
use crate::selection::Selection;
use crate::summary::{Quantiles, Second, Summary, WindowSummary, histogram, histogram_of};
use crate::time::TrialTime;
use crate::trial::TrialReader;
use crate::usage::{self, ProgramUsage};
use crate::visibility::{SampledWrite, VISIBILITY};
use crate::window::{self, Window};
use crate::workload::WorkloadSummary;

const SECOND: Duration = Duration::from_secs(1);
/// Seconds beyond a day count in the last one, so that a wrong time in a history cannot use unlimited memory.
const LAST_SECOND: u64 = 86_399;
/// Histograms hold whole numbers, so ratios are recorded in millionths.
const RATIO_SCALE: f64 = 1e6;

/// A trial loaded for queries.
#[derive(Debug, Default)]
pub struct Analysis {
    rows: Rows,
    classes: Classes,
    users: users::Users,
    carriers: Vec<Carriers>,
    roles: Vec<RolePeriod>,
    programs: Vec<ProgramUsage>,
    scrapes: Scrapes,
    sampled_writes: Vec<SampledWrite>,
    /// Whether the history ends in a partly written frame.
    torn: bool,
    faults: Vec<FaultRecord>,
    stalls: Vec<in_flight::Stall>,
    /// When the last successful response arrived.
    last_arrival: Option<TrialTime>,
    /// The most nanoseconds from due to a response, or until the client gave up.
    longest_duration: u64,
    /// When the load stopped, if [`Analysis::set_load_end`] has stated it.
    load_end: Option<TrialTime>,
    /// When the warm-up ended, if [`Analysis::set_measure_start`] has stated it.
    measure_start: TrialTime,
    /// By load.
    extents: Vec<pace::Extent>,
    samples: Vec<Sample>,
    workload: Option<WorkloadSummary>,
    plugins: Vec<Box<dyn Measurements>>,
}

impl Analysis {
    /// Reads a finished trial. Plug-ins may use `threads` threads for their own files.
    ///
    /// # Errors
    /// If a file is missing or damaged; a torn tail is not an error.
    pub fn read(trial: &TrialReader, plugins: &[&dyn Plugin], threads: usize) -> Result<Self> {
        Self::observe(trial, plugins, threads, trial.faults()?.0, &mut |_| {})
    }

    /// Like [`Analysis::read`], and passes every line of the history to `visit`, so that checkers need no pass of their own. The
    /// faults are an argument because a running trial has not logged them yet.
    ///
    /// # Errors
    /// As for [`Analysis::read`].
    pub fn observe(
        trial: &TrialReader,
        plugins: &[&dyn Plugin],
        threads: usize,
        faults: Vec<FaultRecord>,
        visit: &mut dyn FnMut(Line<'_>),
    ) -> Result<Self> {
        let mut analysis = Self {
            faults,
            rows: Rows::new(trial.directory()),
            classes: Classes::new(trial.contract()?.unwrap_or_default()),
            carriers: trial.document(CARRIERS)?.unwrap_or_default(),
            roles: failover::periods(trial.roles()?.0),
            programs: usage::summarize(trial.directory())?,
            scrapes: Scrapes(trial.lines(SCRAPES)?.0),
            sampled_writes: trial.lines(VISIBILITY)?.0,
            ..Self::default()
        };
        analysis.users = users::Users::new(trial.directory(), &analysis.classes.contract);
        analysis.extents = vec![pace::Extent::default(); analysis.classes.contract.loads.len()];

        let mut caught = Vec::new();
        let tail = read_history(&trial.history_path(), plugins, |line| {
            analysis.add(line, &mut caught);
            visit(line);
        })?;
        analysis.torn = tail != Tail::Clean;
        analysis.add_caught(&caught);
        analysis.rows.close_chunk();
        analysis.users.finish(&analysis.classes.contract);

        analysis.samples = trial.series()?.0;
        for plugin in plugins {
            analysis.plugins.push(plugin.measure(trial, threads)?);
        }
        let workload = trial.workload()?.0;
        if !workload.is_empty() {
            let injected = analysis.faults.iter().filter(|fault| fault.effective.is_some());
            let faults: Vec<Window> = injected.map(|fault| analysis.impact(fault)).collect();
            analysis.workload = WorkloadSummary::of(&workload, &analysis.seconds(), &faults);
        }
        Ok(analysis)
    }

    /// Indexes `line`. A long request that a fault caught goes to `caught` instead.
    fn add(&mut self, line: Line<'_>, caught: &mut Vec<Row>) {
        let mut is_caught = false;
        let row = match line {
            Line::Request(record) => {
                let class = self.classes.classify(record);
                let hit_at = in_flight::hit_at(record, &self.faults);
                let at = hit_at.unwrap_or(record.op.intended);
                self.users.add(record, class, at);
                let row = Row::from_request(record, class).move_to(at);
                is_caught = hit_at.is_some();
                if let Some(extent) = self.extents.get_mut(usize::from(record.op.load)) {
                    extent.add(record, &row);
                }
                Some(row)
            }
            Line::Plugin(line) => line.row().map(|mut row| {
                row.class = self.classes.of_plugin_load(line.load());
                row
            }),
            Line::ReadBack(_) | Line::Extra(_) => None,
        };
        let Some(row) = row else { return };
        self.last_arrival = self.last_arrival.max(row.arrival());
        self.longest_duration = self.longest_duration.max(row.waited().unwrap_or(0));
        if is_caught {
            caught.push(row);
        } else {
            self.rows.push(row);
        }
    }

    /// States until when the load ran, so that rates are per second of that time. The history alone cannot show it: users who wait
    /// for a stalled service, or who think, send nothing.
    pub const fn set_load_end(&mut self, at: TrialTime) {
        self.load_end = Some(at);
    }

    /// States when the warm-up ended.
    pub const fn set_measure_start(&mut self, at: TrialTime) {
        self.measure_start = at;
    }

    /// The earliest due time that counts in `spans`. A request of the warm-up that a fault hit counts for that fault, but not
    /// for the measure phase as a whole.
    fn earliest_due(&self, spans: &[Window]) -> TrialTime {
        match spans {
            [span] if span.from == self.measure_start && span.to >= self.load_window().to => span.from,
            _ => TrialTime::START,
        }
    }

    /// The time in which the load ran. If its end is not stated, it is when the next request would have been due, or the last
    /// success if that is later.
    fn load_window(&self) -> Window {
        let next_due = pace::next_due(self.rows.last_due, self.rows.count);
        let estimate = next_due.max(self.last_arrival.map_or(TrialTime::START, TrialTime::next));
        // Fixed numbers of iterations may be done before their time is up.
        let has_fixed_iterations = self.users.end > TrialTime::START
            && self
                .classes
                .contract
                .loads
                .iter()
                .all(|load| load.iterations.is_some());
        let mut end = self.load_end.unwrap_or(estimate);
        if has_fixed_iterations {
            let ends = (0..self.extents.len()).filter_map(|load| Some(self.early_ends(load)?.0));
            let iterations_end = ends.fold(estimate.max(self.users.end), Ord::max);
            end = end.min(iterations_end);
        }
        Window {
            from: TrialTime::START,
            to: end,
        }
    }

    /// Calls `visit(row, is_due, has_arrived)` for each request that was due in `spans`, or whose successful response arrived in
    /// them while the load ran.
    fn scan_with_arrivals(&self, spans: &[Window], mut visit: impl FnMut(&Row, bool, bool)) {
        let spans = window::merged(spans.iter().copied());
        let (load, earliest_due) = (self.load_window(), self.earliest_due(&spans));
        let is_inside = |at| {
            let next = spans.partition_point(|span| span.to <= at);
            spans.get(next).is_some_and(|span| span.contains(at))
        };
        // Rows are found by their due time, which can precede their response by up to `self.longest_duration`.
        let widen = |span: &Window| Window {
            from: span.from - Duration::from_nanos(self.longest_duration),
            to: span.to,
        };
        self.rows
            .scan(&spans.iter().map(widen).collect::<Vec<_>>(), |row| {
                let is_due = is_inside(row.window_time) && row.due() >= earliest_due;
                let has_arrived = row.arrival().is_some_and(|at| load.contains(at) && is_inside(at));
                if is_due || has_arrived {
                    visit(row, is_due, has_arrived);
                }
            });
    }

    /// For a trial that was stopped early: drops the requests that had not come due, and those that the stop cut off. Neither says
    /// anything about the system under test.
    pub fn cut_at_stop(&mut self) {
        self.rows.cut_at_stop();
        self.classes.ignores_stop = true;
    }

    /// Checks that no query so far has missed any rows.
    ///
    /// # Errors
    /// If the temporary file could not be read, so that they lack requests.
    pub fn verify(&self) -> Result<()> {
        self.rows.verify().and_then(|()| self.users.rows.verify())
    }

    /// The fault log.
    pub fn faults(&self) -> &[FaultRecord] {
        &self.faults
    }

    /// Whether the history ends in a torn frame.
    pub const fn is_torn(&self) -> bool {
        self.torn
    }

    /// The summary of the Kubernetes workload under test; none if the trial tested something else.
    pub const fn workload(&self) -> Option<&WorkloadSummary> {
        self.workload.as_ref()
    }

    /// The warnings of plug-ins, each with its remedy.
    pub fn warnings(&self) -> impl Iterator<Item = (String, String)> {
        self.plugins.iter().flat_map(|plugin| plugin.warnings())
    }

    /// The summary of the whole trial; expectations are evaluated over `measure`, which leaves out the warm-up and the drain.
    pub fn summary(&self, measure: Window) -> Summary {
        let mut windows: Vec<WindowSummary> = Vec::new();
        for (name, spans) in window::named(measure, &self.faults, |fault| self.impact(fault)) {
            // Without faults, `always`, `steady` and `before` are the same.
            windows.push(match windows.iter().find(|known| known.spans == spans) {
                Some(same) => WindowSummary { name, ..same.clone() },
                None => self.window(name, spans),
            });
        }
        let mut summary = Summary {
            schema_version: SCHEMA_VERSION,
            torn: self.torn,
            breakdown: windows.first().and_then(|always| self.breakdown(always)),
            windows,
            seconds: self.seconds(),
            faults: self.fault_times(Selection::ALL),
            cluster: self.cluster(),
            programs: self.programs.clone(),
            scraped: self.scrapes.series(),
            ..Summary::default()
        };
        if summary
            .seconds
            .iter()
            .any(|second| second.refused + second.failed > 0)
        {
            summary.errors_seen = self.errors_seen();
        }
        summary.recovery = self.recovery_coverage(&summary);
        for plugin in &self.plugins {
            plugin.extend_summary(&mut summary);
        }
        summary
    }

    /// Summarizes the requests that were due in `spans`.
    pub fn window(&self, name: String, spans: Vec<Window>) -> WindowSummary {
        self.window_of(Selection::ALL, name, spans)
    }

    /// Like [`Analysis::window`], for some of the requests.
    pub fn window_of(&self, selection: &Selection, name: String, spans: Vec<Window>) -> WindowSummary {
        let mut window = WindowSummary {
            name,
            ..WindowSummary::default()
        };
        let class_matches = self.classes.select(selection);
        let mut requests_by_class = vec![0; class_matches.len()];
        let mut plugin_rows = Vec::new();
        // Latency, service time, lag and time to the first byte.
        let mut times: [Histogram<u64>; 4] = std::array::from_fn(|_| histogram());
        let mut completed = 0;

        self.scan_with_arrivals(&spans, |row, is_due, has_arrived| {
            completed += u64::from(has_arrived && class_matches[row.class as usize] == ClassMatch::Selected);
            if !is_due {
                return;
            }
            let class_match = class_matches[row.class as usize];
            if class_match == ClassMatch::Excluded {
                return;
            }
            // A request with another status than the selected one still counts in the denominator of shares.
            if class_match == ClassMatch::OtherStatus {
                window.counts.offered += 1;
                window.counts.sent += u64::from(row.lag().is_some());
                return;
            }

            requests_by_class[row.class as usize] += 1;
            // Only plug-ins tag their rows.
            if row.tag != 0 {
                plugin_rows.push(*row);
            }
            window.counts.add(row);
            let service_time = row
                .latency()
                .zip(row.lag())
                .map(|(latency, lag)| latency.saturating_sub(lag));
            let durations = [row.latency(), service_time, row.lag(), row.first_byte()];
            for (histogram, nanos) in times.iter_mut().zip(durations) {
                record_if_known(histogram, nanos);
            }
        });

        [window.latency, window.service, window.lag, window.first_byte] = times.each_ref().map(Quantiles::of);
        window.too_few = window.latency.too_few();
        window.counts.completed = Some(completed);
        let mut loads = self.classes.contract.loads.iter();
        let load = selection.whole_load().load;
        let lengths = self.lengths(loads.position(|known| Some(&known.name) == load.as_ref()), &spans);
        window.length = lengths.running;
        window.sending_length = (lengths.sending < lengths.running).then_some(lengths.sending);
        self.classes.add_counts(requests_by_class, &mut window);
        window.spans = spans;
        for plugin in &self.plugins {
            plugin.extend_window(&mut window, &[&plugin_rows]);
        }
        window
    }

    /// A function of a metric over a window of the trial. Durations are in nanoseconds; percentiles of requests are exact to three
    /// digits. `fault` selects the faults whose times count: one by name, all if it is empty, or none.
    ///
    /// None if nothing was measured, if the function does not fit, and for what only checkers count.
    pub fn number(
        &self,
        function: Function,
        metric: Metric,
        window: &WindowSummary,
        fault: Option<&str>,
    ) -> Option<f64> {
        self.number_of(Selection::ALL, function, metric, window, fault)
    }

    /// Like [`Analysis::number`], for a `window` that [`Analysis::window_of`] has made of the same `selection`.
    pub fn number_of(
        &self,
        selection: &Selection,
        function: Function,
        metric: Metric,
        window: &WindowSummary,
        fault: Option<&str>,
    ) -> Option<f64> {
        let spans = &window.spans;

        match metric.source() {
            // The summary has the common percentiles. Any other function needs a pass over the rows.
            Source::Requests(extract, stored) => function
                .of_quantiles(stored(window))
                .or_else(|| function.of_histogram(&self.times(selection, spans, extract))),
            Source::Iterations(Form::Counter) => of_single_value(
                self.sampled_number(selection, Function::Count, metric, spans)?,
                function,
                window,
            ),
            _ if let Some((name, _)) = metric.as_custom().filter(|(name, _)| self.scrapes.has(name)) => {
                self.scrapes.number(function, name, spans)
            }
            // The time by which the writes were certainly visible.
            Source::Visibility => Some(self.observed(selection, function, metric, spans)?.bounds.high)
                .filter(|nanos| nanos.is_finite()),
            Source::Iterations(_) | Source::Custom(_) | Source::Sampled => {
                self.sampled_number(selection, function, metric, spans)
            }
            Source::PluginTimes => function.of_histogram(&histogram_of(self.request_times(metric, spans)?)),
            Source::Faults(extract) => of_faults(&self.fault_times(selection), extract, function, fault?),
            Source::Failovers(extract) => of_failovers(&self.failovers(selection), extract, function, fault?),
            Source::Shutdowns(extract) => {
                of_single_value(of_shutdowns(&self.faults, extract, fault?)?, function, window)
            }
            Source::Bytes(extract) => {
                let inside = self
                    .samples
                    .iter()
                    .filter(|sample| Window::any_contains(spans, sample.at));
                function.of_values(inside.filter_map(extract).collect())
            }
            Source::Reactions(_) | Source::Plugin(Form::Times(_) | Form::Bytes | Form::Levels) => {
                self.workload_or_plugin_number(function, metric, spans)
            }
            Source::Scaling(_) | Source::Plugin(_) => of_single_value(
                self.workload_or_plugin_number(Function::Value, metric, spans)?,
                function,
                window,
            ),
            _ => of_single_value(window.value(metric)?, function, window),
        }
    }

    fn workload_or_plugin_number(&self, function: Function, metric: Metric, spans: &[Window]) -> Option<f64> {
        let last_due = (self.rows.count > 0).then_some(self.rows.last_due);
        let last = last_due.max(self.last_arrival);
        // The end of the last second that has a request or a response.
        let end = last.map_or(TrialTime::START, |last| Window::of_second(last.second()).to);
        match &self.workload {
            Some(workload) if !matches!(metric, Metric::Plugin(_)) => {
                workload.scaling_until(end).number(function, metric, spans)
            }
            _ => self
                .plugins
                .iter()
                .find_map(|plugin| plugin.number(function, metric, spans, end)),
        }
    }

    /// A function of one duration divided by another, request by request, over the requests that were due in `spans`. None unless
    /// both metrics are [divisible](Metric::is_divisible) and some request has both.
    pub fn ratio(
        &self,
        function: Function,
        numerator: Metric,
        denominator: Metric,
        spans: &[Window],
    ) -> Option<f64> {
        let (numerators, denominators) = self.plugins.iter().find_map(|plugin| {
            plugin
                .request_times(numerator, spans)
                .zip(plugin.request_times(denominator, spans))
        })?;
        let pairs = std::iter::zip(numerators, denominators).filter(|(_, denominator)| *denominator > 0);
        let ratios =
            histogram_of(pairs.map(|(numerator, denominator)| {
                (numerator as f64 / denominator as f64 * RATIO_SCALE) as u64
            }));
        let scale = if function == Function::Count {
            1.0
        } else {
            RATIO_SCALE
        };
        Some(function.of_histogram(&ratios)? / scale)
    }

    fn request_times(&self, metric: Metric, spans: &[Window]) -> Option<Vec<u64>> {
        self.plugins
            .iter()
            .find_map(|plugin| plugin.request_times(metric, spans))
    }

    /// The lag (from due to sent) of every request that was sent.
    pub fn lags(&self) -> Histogram<u64> {
        self.times(Selection::ALL, &[Window::ALWAYS], Row::lag)
    }

    fn times(
        &self,
        selection: &Selection,
        spans: &[Window],
        extract: fn(&Row) -> Option<u64>,
    ) -> Histogram<u64> {
        let class_matches = self.classes.select(selection);
        let mut times = histogram();
        let earliest_due = self.earliest_due(spans);
        self.rows.scan(spans, |row| {
            if class_matches[row.class as usize] == ClassMatch::Selected && row.due() >= earliest_due {
                record_if_known(&mut times, extract(row));
            }
        });
        times
    }

    /// Every second from 0 to the last request or response.
    fn seconds(&self) -> Vec<Second> {
        let mut seconds = Vec::new();
        // Clearing and scanning a histogram for every second is slow, so percentiles are selected directly. This empty
        // histogram only rounds them like all other percentiles.
        let precision = histogram();
        let mut latencies: Vec<u64> = Vec::new();
        self.rows.by_second(|second, rows| {
            latencies.clear();
            for row in rows {
                let due = second_at(&mut seconds, row.due());
                due.offered += 1;
                due.answered += u64::from(row.end == End::Answered);
                due.refused += u64::from(row.end == End::Refused);
                due.failed += u64::from(matches!(
                    row.end,
                    End::Failed | End::TooSlow | End::Unanswered | End::Stopped
                ));
                if row.duration().is_some() {
                    second_at(&mut seconds, row.ended_at()).completed += 1;
                }
                latencies.extend(row.latency());
            }
            if !latencies.is_empty()
                && let Some(entry) = seconds.get_mut(second as usize)
            {
                [entry.p50, entry.p99, entry.max] = [0.5_f64, 0.99, 1.0].map(|quantile| {
                    let rank = (quantile * latencies.len() as f64).ceil() as usize;
                    let (_, latency, _) = latencies.select_nth_unstable(rank - 1);
                    precision.highest_equivalent(*latency)
                });
            }
        });
        seconds
    }

    /// For each second, the requests that ended in an error in it. One that timed out was due long before.
    fn errors_seen(&self) -> Vec<u64> {
        let mut seconds = Vec::new();
        self.rows.scan(&[Window::ALWAYS], |row| {
            if matches!(row.end, End::Answered | End::Undecided) {
                return;
            }
            let second = row.ended_at().second().min(LAST_SECOND) as usize;
            seconds.resize(seconds.len().max(second + 1), 0);
            seconds[second] += 1;
        });
        seconds
    }

    /// A fault's impact window: the due times of the requests that it can have harmed.
    fn impact(&self, fault: &FaultRecord) -> Window {
        let mut window = window::of_fault(fault);
        // A fault whose end is unconfirmed may have lasted longer than planned, and explains any later error.
        let has_unconfirmed_end =
            fault.requested.is_some() && fault.healed.is_none() && fault.problem.is_some();
        if has_unconfirmed_end && !self.classes.contract.is_of_plugin() {
            window.to = window.to.max(self.rows.last_due.next());
        }

        let preceding_second = Window {
            from: window.from - SECOND,
            to: window.from,
        };
        let mut recent = Vec::new();
        self.rows.scan(&[preceding_second], |row| recent.push(*row));
        recent.sort_unstable_by_key(|row| row.window_time);
        with_requests_in_flight(window, &recent)
    }
}

fn record_if_known(histogram: &mut Histogram<u64>, nanos: Option<u64>) {
    if let Some(nanos) = nanos {
        histogram.saturating_record(nanos);
    }
}

/// The entry of the second that contains `at`.
fn second_at(seconds: &mut Vec<Second>, at: TrialTime) -> &mut Second {
    let index = at.second().min(LAST_SECOND) as usize;
    while seconds.len() <= index {
        seconds.push(Second {
            second: seconds.len() as u64,
            ..Second::default()
        });
    }
    &mut seconds[index]
}
