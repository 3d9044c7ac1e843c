//! The formats of a report. A new one is a file in `format/` and a line in [`FORMATS`].

pub(crate) mod html;
pub(crate) mod junit;
pub(crate) mod markdown;
pub(crate) mod openmetrics;
pub(crate) mod text;

use tally_history::Distribution;

use crate::arm::Arm;
use crate::comparison::Comparison;
use crate::error::Error;
use crate::plugin::Plugins;
use crate::run_report::RunReport;

/// The values of `--format`.
pub const FORMATS: &[Format] = &[
    text::FORMAT,
    html::FORMAT,
    markdown::FORMAT,
    junit::FORMAT,
    openmetrics::FORMAT,
];

/// A way to print runs and comparisons.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    /// The value of `--format`.
    pub name: &'static str,
    /// One line for `--help`.
    pub help: &'static str,
    /// Whether rendering runs needs [`MeasuredRun::histograms`], which takes a pass over each history.
    pub needs_histograms: bool,
    /// Renders runs as one document.
    pub render_runs: fn(&[MeasuredRun], Options<'_>) -> Result<String, Error>,
    /// Renders a comparison, if the format can.
    pub render_comparison: Option<fn(&Comparison, &[Arm], Options<'_>) -> Result<String, Error>>,
}

impl Format {
    /// Finds a format by its name.
    pub fn named(name: &str) -> Option<&'static Self> {
        FORMATS.iter().find(|format| format.name == name)
    }
}

/// A stored run.
#[derive(Clone, Debug)]
pub struct MeasuredRun {
    /// Its results.
    pub report: RunReport,
    /// For each trial, its number and its histograms of latency and send lag.
    pub histograms: Vec<(u32, [Distribution; 2])>,
}

/// How to render.
#[derive(Clone, Copy, Debug)]
pub struct Options<'a> {
    /// What plug-ins add.
    pub plugins: Plugins<'a>,
    /// The columns of a terminal.
    pub width: usize,
    /// Whether to use ANSI colours.
    pub color: bool,
}

impl<'a> Options<'a> {
    /// 110 columns without colours.
    pub const fn new(plugins: Plugins<'a>) -> Self {
        Self {
            plugins,
            width: 110,
            color: false,
        }
    }

    /// Turns colours on or off.
    pub const fn color(self, color: bool) -> Self {
        Self { color, ..self }
    }
}
