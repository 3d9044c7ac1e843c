//! The tally command line: one binary for the platform and the harness.
//!
//! `args/` has the flags and `commands/` a file per command; `tally_runner` plays experiments.

mod args;
mod built;
mod commands;

use std::process::ExitCode;

pub use built::build;
pub use tally_agents::AGENTS_MAX;
pub use tally_output::Exit;
use tally_output::refuse;
#[doc(hidden)]
pub use tally_platform_target::{Rehearsed, rehearse};
pub use tally_runner::Played;

/// Messages make many small allocations; with the C library's allocator these took a tenth of the processor time of
/// consensus.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs the command line of this process.
///
/// A program that calls this first can be started as any role of the platform (`serve ROLE`): the supervisor starts the
/// roles from its own executable.
pub fn main() -> ExitCode {
    build().register();
    let exit = match args::read(std::env::args_os()) {
        // The panic was already printed; only the exit code is left to set.
        Ok(cli) => std::panic::catch_unwind(|| commands::dispatch(cli)).unwrap_or(Exit::Bug),
        Err(error) => refuse(&error),
    };
    tally_output::with_write_errors(exit).into()
}

/// Runs an experiment inside another program, such as a benchmark; see [`tally_runner::run_experiment`].
///
/// # Errors
/// Everything that is wrong with the experiment.
pub fn run_experiment(
    source: &str,
    runs_dir: &std::path::Path,
) -> Result<Played, Vec<tally_base::Diagnostic>> {
    build().register();
    tally_runner::run_experiment(source, runs_dir)
}

/// Reads a command line without running it, so that the manual's commands can be tested.
///
/// # Errors
/// The program would refuse these arguments.
pub fn check_arguments(words: &[String]) -> Result<(), clap::Error> {
    args::read(words.iter().map(Into::into)).map(drop)
}

/// True if this process was started as a role of the platform; then [`main`] must be called.
pub fn is_role() -> bool {
    std::env::args_os()
        .nth(1)
        .is_some_and(|argument| argument == "serve")
}
