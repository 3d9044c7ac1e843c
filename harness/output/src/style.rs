//! How results, progress and problems are to be shown.

use clap::ValueEnum;

/// The settings for how results, progress and problems are shown.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    /// Results are one JSON document.
    pub json: bool,
    /// Results only.
    pub quiet: bool,
    /// 0 logs warnings, 1 also informational messages, 2 or more everything.
    pub verbose: u8,
    /// When to use colour.
    pub color: Color,
    /// How to show progress.
    pub progress: ProgressForm,
}

/// When to use colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Color {
    /// On a terminal, unless NO_COLOR is set.
    Auto,
    /// Also into files and pipes.
    Always,
    /// Nowhere.
    Never,
}

/// How to show progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ProgressForm {
    /// A bar on a terminal, plain lines elsewhere.
    Auto,
    /// One line per change of phase and per five seconds.
    Plain,
    /// One JSON object per line.
    Json,
    /// None at all.
    None,
}
