//! Plugs the platform into the harness.

use std::path::Path;
use std::sync::OnceLock;

use tally_base::Diagnostic;
use tally_output::{Color, Output, ProgressForm, Style};
use tally_platform_commands::{PlatformCommands, local_settings};
use tally_platform_target::deploy::Bundle;
use tally_runner::Registry;
use tally_runner::run::{Finished, Interrupt, execute};

pub(crate) const COMMANDS: PlatformCommands = PlatformCommands {
    bundle: Bundle {
        files: include!(concat!(env!("OUT_DIR"), "/deploy.rs")),
        has_roles: cfg!(feature = "cluster"),
    },
};

/// Adds the platform's part of each layer.
pub(crate) fn plug_into(mut registry: Registry) -> Registry {
    tally_platform_history::register(&mut registry.history);
    registry.format = registry.format.with_plugin(&tally_platform_config::Platform);
    registry.reports.push(&tally_platform_reports::Platform);
    registry.check_files = Some(|experiment| Ok(tally_platform_target::check_function_files(experiment)?));
    registry
}

/// True if this process was started as a role of the platform; then [`crate::main`] must be called.
pub fn is_role() -> bool {
    std::env::args_os()
        .nth(1)
        .is_some_and(|argument| argument == "serve")
}

/// Runs one experiment inside another program, such as a benchmark, as `tally run` does, but prints only errors. Call it on the
/// main thread: the platform ends with the thread that started it.
///
/// The program must begin with `if tally::is_role() { return tally::main(); }`, because the platform starts its processes from
/// the same executable. After the first call, Ctrl-C stops the load, and a second one the process.
///
/// # Errors
/// All problems of the file.
pub fn run_experiment(source: &str, runs_dir: &Path) -> Result<Finished, Vec<Diagnostic>> {
    const SILENT: Style = Style {
        json: false,
        quiet: true,
        verbose: 0,
        color: Color::Never,
        progress: ProgressForm::None,
    };
    static OUTPUT_AND_INTERRUPT: OnceLock<(Output, Interrupt)> = OnceLock::new();

    crate::install();
    let experiment = tally_config::parse_with(source, &[], &tally_runner::registry().format)?;
    let (output, interrupt) = OUTPUT_AND_INTERRUPT.get_or_init(|| (Output::new(SILENT), Interrupt::listen()));
    Ok(execute(
        source,
        &experiment,
        &local_settings(runs_dir),
        *interrupt,
        output,
    ))
}
