//! The platform as a plug-in of the history: its lines, summary fields and metric values.

use tally_history::{
    Function, Measurements, Metric, Plugin, PluginLine, Quantiles, Result, Row, Sample, Summary, Tail,
    TrialReader, TrialTime, TrialWriter, Window, WindowSummary, histogram_of, read_history,
};
use tally_model::{Observation, PlatformConfig};

use crate::events;
use crate::files::{CERTIFICATES, EVENTS, PlatformReader as _};
use crate::metric::{self, CRITICAL_PATH, DAG_WAIT, QUEUE_WAIT};
use crate::reaction::{ScaleUp, scale_ups};
use crate::record::{DEAD_LETTERED, HistoryLine, LayerSample};
use crate::scaling::PlatformScaling;
use crate::tasks::{self, LayerTimes, Waits};

/// The times of each layer in a trial's summary, in the order of `tally_model::Layer::NAMED`.
pub fn layers(summary: &Summary) -> Vec<LayerTimes> {
    summary.extra.get("layers")
}

/// How often replica sets changed their view in a window.
pub fn view_changes(window: &WindowSummary) -> u64 {
    window.extra.get("view_changes")
}

/// The plug-in.
#[derive(Clone, Copy, Debug)]
pub struct PlatformHistory;

impl PlatformHistory {
    /// All of the platform's lines in a trial's history, and how the file ended.
    ///
    /// # Errors
    /// If the history is missing or damaged.
    pub fn lines(trial: &TrialReader) -> Result<(Vec<HistoryLine>, Tail)> {
        let mut lines = Vec::new();
        let tail = read_history(&trial.history_path(), &[&Self], |line| {
            lines.extend(line.downcast().cloned());
        })?;
        Ok((lines, tail))
    }
}

impl Plugin for PlatformHistory {
    fn metrics(&self) -> &'static [Metric] {
        metric::ALL
    }

    fn line_kinds(&self) -> &'static [&'static str] {
        &["op", "read", "stray", "call"]
    }

    fn parse(&self, line: &[u8]) -> serde_json::Result<Box<dyn PluginLine>> {
        Ok(serde_json::from_slice::<Box<HistoryLine>>(line)?)
    }

    /// Version 1 of the run directory has these files and fields in every trial.
    fn prepare(&self, trial: &mut TrialWriter) -> Result<()> {
        trial.add_sample_defaults(&Sample::from(LayerSample::default()).extra);
        trial.frames(CERTIFICATES)?;
        trial.lines(EVENTS).map(drop)
    }

    fn measure(&self, trial: &TrialReader, threads: usize) -> Result<Box<dyn Measurements>> {
        let (layers, waits) = tasks::read(&trial.certificates_path(), threads)?;
        let (events, _) = trial.events()?;
        let config = trial.keys()?.map(|keys| keys.config);
        // The samples of a service have the platform's fields only as placeholders.
        let is_service = trial.contract()?.is_some() && trial.http_functions()?.is_none();
        let samples = if is_service { Vec::new() } else { trial.series()?.0 };
        Ok(Box::new(PlatformMeasurements {
            layers,
            waits,
            view_changes: events::view_changes(&events),
            scale_ups: scale_ups(&events),
            samples: samples.iter().map(LayerSample::of).collect(),
            events,
            config,
        }))
    }
}

#[derive(Debug)]
struct PlatformMeasurements {
    layers: Vec<LayerTimes>,
    waits: Vec<Waits>,
    /// The time of each view change, in nanoseconds since the trial began.
    view_changes: Vec<u64>,
    scale_ups: Vec<ScaleUp>,
    samples: Vec<LayerSample>,
    events: Vec<Observation>,
    config: Option<PlatformConfig>,
}

/// Each metric of waiting, and how to read its nanoseconds from a request's waits.
const WAIT_METRICS: [(Metric, fn(&Waits) -> u64); 3] = [
    (QUEUE_WAIT, |waits| waits.queue_wait),
    (DAG_WAIT, |waits| waits.dag_wait),
    (CRITICAL_PATH, |waits| waits.critical_path),
];

impl Measurements for PlatformMeasurements {
    fn extend_window(&self, window: &mut WindowSummary, rows: &[&[Row]]) {
        for (metric, _) in WAIT_METRICS {
            let times = self.request_times(metric, &window.spans).unwrap_or_default();
            window
                .extra
                .set(metric.name(), &Quantiles::of(&histogram_of(times)));
        }
        let changes = self
            .view_changes
            .iter()
            .filter(|at| Window::any_contains(&window.spans, TrialTime(**at)));
        window.extra.set("view_changes", &changes.count());
        let dead_lettered = rows
            .iter()
            .copied()
            .flatten()
            .filter(|row| row.tag == DEAD_LETTERED);
        window.counts.extra.set("dead_lettered", &dead_lettered.count());
    }

    fn extend_summary(&self, summary: &mut Summary) {
        summary.extra.set("layers", &self.layers);
        summary.extra.set("scale_ups", &self.scale_ups);
    }

    fn request_times(&self, metric: Metric, spans: &[Window]) -> Option<Vec<u64>> {
        let (_, time_of) = WAIT_METRICS
            .into_iter()
            .find(|(candidate, _)| *candidate == metric)?;
        let inside = self
            .waits
            .iter()
            .filter(|waits| Window::any_contains(spans, TrialTime(waits.intended)));
        Some(inside.map(time_of).collect())
    }

    fn number(&self, function: Function, metric: Metric, spans: &[Window], end: TrialTime) -> Option<f64> {
        let members_per_set = self.config.as_ref().map(PlatformConfig::members_per_set);
        let scaling = PlatformScaling::new(
            self.samples.clone(),
            self.scale_ups.clone(),
            &self.events,
            members_per_set,
            end,
        );
        scaling.number(function, metric, spans)
    }

    fn warnings(&self) -> Vec<(String, String)> {
        // A built-in policy holds its decision routinely, for example until its first reading.
        let has_custom_autoscaler = self
            .config
            .as_ref()
            .is_some_and(|config| config.scaling.program.is_some());
        if !has_custom_autoscaler {
            return Vec::new();
        }
        let remedy = "the previous decision stayed in effect; docs/guides/autoscalers.md describes the expected output";
        let warning = |reason| {
            (
                format!("your autoscaler did not decide: {reason}"),
                remedy.to_owned(),
            )
        };
        events::reasons_for_holding(&self.events)
            .into_iter()
            .map(warning)
            .collect()
    }
}
