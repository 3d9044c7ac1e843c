//! Charts as SVG. Each panel is drawn for wide and for narrow windows, so that text keeps its size on a phone.

mod arms;
mod axis;
mod cluster;
mod columns;
mod cost;
mod curve;
mod differences;
mod faults;
mod incident;
mod latency;
mod line;
mod overview;
mod palette;
mod per_second;
mod plot;
mod rate;
mod readout;
mod resources;
mod rows;
mod throughput;
mod timeline;
mod violation;
mod workload;

use serde::Serialize;

pub(crate) use arms::latency as latency_of_arms;
pub use arms::{longest_trial_seconds, median_over_time, median_per_second, per_arm};
pub use axis::Axis;
pub(crate) use cluster::tracks;
pub use columns::{Column, Measure, side_by_side};
pub use cost::latency_against_cost;
pub(crate) use curve::{lag, percentiles};
pub(crate) use differences::forest;
use faults::Band;
pub(crate) use incident::incident;
pub(crate) use latency::{latency, supports_p99};
pub use line::{Line, Mark, Point, items_per_row, thin, values};
pub(crate) use overview::overview;
pub use palette::Style;
pub(crate) use per_second::{cpu, errors, latency_by_group, memory, users};
pub use plot::small_panel;
use plot::{Plot, Size};
pub(crate) use rate::{latency_against_rate, rate_curve};
use readout::{Period, Readout};
pub(crate) use resources::AgainstRate;
pub use rows::{Row, Rows};
pub(crate) use throughput::throughput;
pub(crate) use timeline::timeline;
pub use violation::Clock;
pub(crate) use violation::violation;
pub(crate) use workload::pods;

use crate::error::Error;
use crate::run_report::TrialReport;
use crate::table::Table;

/// The most rows in the data table of a chart.
pub const MAX_DATA_ROWS: usize = 120;
/// The most faults drawn behind a chart; more would hide it.
const MAX_BANDS: usize = 24;
/// The most faults or roles that the pointer names in one panel.
const MAX_PERIODS: usize = 500;

/// A chart, ready for a page.
#[derive(Debug, Serialize)]
pub struct Chart {
    title: String,
    description: String,
    pub(crate) arrangement: Arrangement,
    pub(crate) panels: Vec<Panel>,
    pub(crate) legend: Vec<LegendEntry>,
    data: Option<Table>,
    data_note: String,
}

/// How the panels of a chart are laid out.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Arrangement {
    /// One above the other, below a caption.
    Stacked,
    /// The same at the top of a page: the legend comes first, and there is no caption.
    Opening,
    /// Small panels side by side.
    Multiples,
    /// Tall panels side by side, which share the whole width.
    Columns,
}

impl Chart {
    /// `description` says what it shows and what stands out, also for those who cannot see it.
    pub fn new(
        title: impl Into<String>,
        description: impl Into<String>,
        panels: Vec<Panel>,
        legend: Vec<LegendEntry>,
    ) -> Self {
        Self {
            title: title.into(),
            description: description.into(),
            arrangement: Arrangement::Stacked,
            panels,
            legend,
            data: None,
            data_note: String::new(),
        }
    }

    /// Adds its data as a table, with a note on what a row covers.
    pub fn with_data(mut self, table: Table, note: Option<String>) -> Self {
        (self.data, self.data_note) = (Some(table), note.unwrap_or_default());
        self
    }

    /// Changes the arrangement.
    pub fn arranged(self, arrangement: Arrangement) -> Self {
        Self { arrangement, ..self }
    }
}

/// One plot of a chart.
#[derive(Debug, Serialize)]
pub struct Panel {
    label: String,
    /// For wide and for narrow windows, or one for both.
    pub(crate) drawings: Vec<Drawing>,
}

impl Panel {
    /// Calls `draw` twice: `heights` are the pixels for a wide and for a narrow window.
    fn new(
        label: &str,
        heights: [u32; 2],
        draw: impl Fn(Size) -> Result<Drawing, Error>,
    ) -> Result<Self, Error> {
        Ok(Self {
            label: label.to_owned(),
            drawings: vec![draw(Size::wide(heights[0]))?, draw(Size::narrow(heights[1]))?],
        })
    }

    /// Adds the clock time and `periods` to what the pointer shows. If there are too many periods, none is added,
    /// since a partial list would mislead.
    fn with_pointer_notes(mut self, started: Option<u64>, periods: Vec<Period>) -> Self {
        if let Some(readout) = self
            .drawings
            .iter_mut()
            .find_map(|drawing| drawing.readout.as_mut())
        {
            readout.started = started;
            if periods.len() <= MAX_PERIODS {
                readout.periods = periods;
            }
        }
        self
    }
}

/// The size and the content of an `<svg>` element.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Drawing {
    pub(crate) width: u32,
    pub(crate) height: u32,
    body: String,
    /// The left and the right edge of the plot.
    edges: [i32; 2],
    /// The values under the mouse pointer. They are stored once per panel, with its narrow drawing.
    readout: Option<Readout>,
}

#[derive(Debug, Serialize)]
pub struct LegendEntry {
    class: String,
    shape: &'static str,
    pub(crate) text: String,
}

impl LegendEntry {
    pub fn line(style: Style, text: &str) -> Self {
        Self {
            class: style.stroke_class(),
            ..Self::filled(style, "line", text)
        }
    }

    /// The entry for an `area`, a `dot` or a `triangle`.
    pub fn filled(style: Style, shape: &'static str, text: &str) -> Self {
        Self {
            class: style.fill_class(),
            shape,
            text: text.to_owned(),
        }
    }
}

/// The time axis and the background that all charts of a trial share.
#[derive(Debug, Default)]
pub struct Timeline {
    /// Its length in seconds, at least 1.
    pub end: f64,
    /// Warm-up and drain, in seconds.
    unmeasured_spans: Vec<(f64, f64)>,
    /// The periods of the faults.
    bands: Vec<Band>,
    /// The clock time of its start, in nanoseconds since the Unix epoch.
    started: Option<u64>,
}

impl Timeline {
    /// The timeline of a trial, up to its last request or sample.
    pub fn of(trial: &TrialReport) -> Self {
        let last_sample_at = trial.samples.last().map_or(0.0, |sample| sample.at.as_secs_f64());
        Self {
            started: trial.started,
            ..Self::until(
                Some(trial),
                last_sample_at.max(trial.summary.seconds.len().max(trial.summary.errors_seen.len()) as f64),
            )
        }
    }

    /// A timeline of `end` seconds, at most a day, with the phases and faults of `trial` as its background.
    fn until(trial: Option<&TrialReport>, end: f64) -> Self {
        let end = end.clamp(1.0, 86_400.0);
        let unmeasured = trial
            .and_then(TrialReport::measure_phase)
            .into_iter()
            .flat_map(|span| {
                let (from, to) = (span.from.as_secs_f64(), span.to.as_secs_f64());
                [(0.0, from.min(end)), (to.min(end), end)]
            });
        let faults = trial.into_iter().flat_map(|trial| &trial.faults).take(MAX_BANDS);
        Self {
            started: None,
            end,
            // A trial without a warm-up or a drain leaves an empty span.
            unmeasured_spans: unmeasured.filter(|(from, to)| to - from > 0.001).collect(),
            bands: faults
                .enumerate()
                .map(|(index, fault)| Band::of(index, fault, end))
                .collect(),
        }
    }

    /// Draws a panel over this time axis, with its `heights` in a wide and in a narrow window.
    ///
    /// # Errors
    /// If it cannot be drawn, which is a bug.
    pub fn panel(
        &self,
        label: &str,
        heights: [u32; 2],
        y: &Axis,
        lines: &[Line],
        marks: &[Mark],
    ) -> Result<Panel, Error> {
        let panel = Panel::new(label, heights, |size| {
            let x = Axis::time(self.end, size.time_ticks());
            Plot {
                shaded: &self.unmeasured_spans,
                bands: &self.bands,
                marks,
                ..Plot::new(size, &x, y, lines)
            }
            .draw()
        })?;
        Ok(panel.with_pointer_notes(self.started, self.bands.iter().filter_map(Band::period).collect()))
    }

    /// A legend of `lines` and of the background.
    pub fn legend(&self, lines: impl IntoIterator<Item = LegendEntry>) -> Vec<LegendEntry> {
        let entries = lines.into_iter().chain(faults::legend(&self.bands));
        entries.chain(self.unmeasured_legend_entry()).collect()
    }

    fn unmeasured_legend_entry(&self) -> Option<LegendEntry> {
        (!self.unmeasured_spans.is_empty())
            .then(|| LegendEntry::filled(Style::Shaded, "area", "not measured (warm-up, drain)"))
    }
}
