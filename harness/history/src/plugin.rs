//! What a plug-in can add to the history and its analysis.

use std::any::Any;
use std::fmt::Debug;

use crate::error::Result;
use crate::metric::{Function, Metric};
use crate::row::Row;
use crate::summary::{Summary, WindowSummary};
use crate::time::TrialTime;
use crate::trial::{TrialReader, TrialWriter};
use crate::window::Window;

/// Adds kinds of history lines, files, metrics and summary fields.
pub trait Plugin: Debug + Sync {
    /// Its metrics, each a [`Metric::Plugin`].
    fn metrics(&self) -> &'static [Metric];

    /// The keys of its history lines.
    fn line_kinds(&self) -> &'static [&'static str];

    /// Parses a line of one of its kinds.
    ///
    /// # Errors
    /// If the line is malformed.
    fn parse(&self, line: &[u8]) -> serde_json::Result<Box<dyn PluginLine>>;

    /// Called for every new trial, whatever it tests, before anything is recorded.
    ///
    /// # Errors
    /// If a file cannot be created.
    fn prepare(&self, trial: &mut TrialWriter) -> Result<()>;

    /// Reads its own files of a trial, on at most `threads` threads.
    ///
    /// # Errors
    /// If one of them is damaged.
    fn measure(&self, trial: &TrialReader, threads: usize) -> Result<Box<dyn Measurements>>;
}

/// A parsed history line of a plug-in.
pub trait PluginLine: Any + Debug {
    /// The request that it records, for the harness's metrics; none if it records something else.
    fn row(&self) -> Option<Row>;

    /// The index of the `[[load]]` that this request belongs to.
    fn load(&self) -> u16;
}

/// What a plug-in has measured in one trial. Durations are in nanoseconds.
pub trait Measurements: Debug {
    /// Adds its fields to the summary of a window; `rows` are the requests with a [`Row::tag`] that were due in it.
    fn extend_window(&self, window: &mut WindowSummary, rows: &[&[Row]]);

    /// Adds its fields to the summary of the trial.
    fn extend_summary(&self, summary: &mut Summary);

    /// The values of a [`Source::PluginTimes`](crate::Source::PluginTimes) metric for the requests that were due in `spans`, in an
    /// order that is the same for all such metrics. None if the metric is not one of its own.
    fn request_times(&self, metric: Metric, spans: &[Window]) -> Option<Vec<u64>>;

    /// A function of one of its own metrics, or of a scaling metric; none if it has no data. The trial lasted until `end`.
    fn number(&self, function: Function, metric: Metric, spans: &[Window], end: TrialTime) -> Option<f64>;

    /// What the user should know about the trial, each with its remedy.
    fn warnings(&self) -> Vec<(String, String)>;
}
