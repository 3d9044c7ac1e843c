//! Plays experiments for other programs, such as benchmarks, and returns the report.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use tally_base::Diagnostic;
use tally_reports::RunReport;

use crate::run::{Interrupt, Settings, play};
use tally_output::{Color, Exit, Output, ProgressForm, Style};

/// A finished experiment.
#[derive(Clone, Debug)]
pub struct Played {
    /// The verdict.
    pub exit: Exit,
    /// The run directory; none if it could not be made.
    pub directory: Option<PathBuf>,
    /// What was measured; none if nothing was.
    pub report: Option<RunReport>,
}

/// Plays one experiment on a platform of its own and records it under `runs_dir`, as `tally run` does, without printing
/// anything but errors. Call it on the main thread: the platform ends with the thread that started it.
///
/// The program must begin with `if tally::is_role() { return tally::main(); }`, because the platform starts its processes
/// from the same executable. After the first call, Ctrl-C ends the load, and a second one the process.
///
/// # Errors
/// All problems of the file.
pub fn run_experiment(source: &str, runs_dir: &Path) -> Result<Played, Vec<Diagnostic>> {
    static STAGE: OnceLock<(Output, Interrupt)> = OnceLock::new();
    let experiment = tally_config::parse_with(source, &[])?;
    let (output, interrupt) = STAGE.get_or_init(|| (Output::new(SILENT), Interrupt::listen()));
    let settings = Settings::new(runs_dir);
    let finished = play(source, &experiment, &settings, *interrupt, output);
    Ok(Played {
        exit: finished.exit,
        directory: finished.directory,
        report: finished.report,
    })
}

/// Nothing but errors.
const SILENT: Style = Style {
    json: false,
    quiet: true,
    verbose: 0,
    color: Color::Never,
    progress: ProgressForm::None,
};
