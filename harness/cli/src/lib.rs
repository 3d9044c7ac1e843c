//! The `tally` program: the harness, with the platform plugged in if the feature `platform` is on.
//!
//! This is the only crate that names both. The commands themselves are in `tally-commands`.
//!
//! # Example
//!
//! For `tally run orders.toml`, `main` first installs what `registry` returns: the URL schemes of `tally-load`, the
//! kinds of fault of `tally-faults`, and the platform's plug-in. That is how the parser comes to know `kind = "kill"`.
//! It then calls `tally_commands::main`, and turns its `Exit` into the exit code.

#[cfg(feature = "platform")]
mod platform;

use std::process::ExitCode;

#[cfg(feature = "platform")]
pub use platform::{is_role, run_experiment};
pub use tally_agents::AGENTS_MAX;
use tally_commands::CommandPlugin;
use tally_history::Build;
pub use tally_output::Exit;
use tally_runner::Registry;
pub use tally_runner::run::Finished;

/// Messages make many small allocations; with the C library's allocator these took a tenth of the CPU time of consensus.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(feature = "platform")]
const COMMANDS: Option<&dyn CommandPlugin> = Some(&platform::COMMANDS);
#[cfg(not(feature = "platform"))]
const COMMANDS: Option<&dyn CommandPlugin> = None;

/// The URL schemes, fault kinds and plug-ins of this build.
pub fn registry() -> Registry {
    let mut registry = Registry::default();
    registry.format = registry
        .format
        .with_schemes(tally_load::schemes())
        .with_environment(|name| std::env::var(name).ok())
        .with_faults(tally_faults::KINDS);
    #[cfg(feature = "platform")]
    let registry = platform::plug_into(registry);
    registry
}

/// The compiler and the commit that this binary was built from.
pub fn build() -> Build {
    Build {
        rustc: option_env!("TALLY_BUILD_RUSTC"),
        commit: option_env!("TALLY_BUILD_COMMIT"),
        modified: option_env!("TALLY_BUILD_MODIFIED").map(|modified| modified == "true"),
    }
}

/// Makes the build information and the registry available to the whole process.
fn install() {
    build().register();
    registry().install();
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    install();
    tally_commands::main(COMMANDS).into()
}

/// Parses a command line without running it, so that the manual's commands can be tested.
///
/// # Errors
/// The program would refuse these arguments.
pub fn check_arguments(words: &[String]) -> Result<(), clap::Error> {
    tally_commands::parse(words.iter().map(Into::into), COMMANDS).map(drop)
}

/// The commands of this build, from which the manual's reference is generated.
pub fn command_line() -> clap::Command {
    tally_commands::definition(COMMANDS)
}
