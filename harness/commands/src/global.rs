//! Options of every command: where it works, what it prints, and how.

use std::path::PathBuf;

use clap::{ArgAction, Args};
use tally_output::{Color, ProgressForm, Style};

/// The help heading of global options, which lists them after a command's own options.
const HEADING: &str = "Global options";

/// Options of every command. They have no effect on a command that records, colours or shows nothing.
#[derive(Clone, Debug, Args)]
pub struct Global {
    /// Work as if started in this directory.
    #[arg(short = 'C', long = "dir", global = true, value_name = "DIR", help_heading = HEADING)]
    pub dir: Option<PathBuf>,
    /// Where runs are recorded.
    #[arg(
        long,
        global = true,
        value_name = "DIR",
        default_value = "runs",
        env = "TALLY_RUNS_DIR",
        help_heading = HEADING
    )]
    pub runs_dir: PathBuf,
    /// Print results only, and of each experiment one line.
    #[arg(short, long, global = true, help_heading = HEADING)]
    pub quiet: bool,
    /// Print the whole report instead of one screen, and log programs and faults; twice also logs every probe and command.
    #[arg(short, long, global = true, action = ArgAction::Count, help_heading = HEADING)]
    pub verbose: u8,
    /// When to use colour.
    #[arg(long, global = true, value_enum, default_value_t = Color::Auto, value_name = "WHEN", help_heading = HEADING)]
    pub color: Color,
    /// How to show progress on standard error; with json all of it is one object per line.
    #[arg(long, global = true, value_enum, default_value_t = ProgressForm::Auto, value_name = "HOW", help_heading = HEADING)]
    pub progress: ProgressForm,
    /// Print exactly one JSON document on standard output.
    #[arg(long, global = true, help_heading = HEADING)]
    pub json: bool,
    /// Print help; `tally help COMMAND` says more.
    #[arg(short = 'h', long = "help", global = true, action = ArgAction::HelpShort, help_heading = HEADING)]
    pub help: Option<bool>,
}

impl Global {
    /// The options that decide how output is printed.
    pub const fn style(&self) -> Style {
        Style {
            json: self.json,
            quiet: self.quiet,
            verbose: self.verbose,
            color: self.color,
            progress: self.progress,
        }
    }
}
