//! The user's own scaling program, resolved against the working directory.

use std::path::Path;

use tally_model::PlatformConfig;
use tally_supervisor::{Script, ScriptError};

/// The program that drives the number of sets; none if a policy of Tally's does.
///
/// # Errors
/// If it does not exist or is not executable.
pub fn program(platform: &PlatformConfig) -> Result<Option<Script>, ScriptError> {
    let line = platform.scaling.program.as_deref();
    line.map(|line| Script::find(line, Path::new("."))).transpose()
}

/// The same settings with an absolute program path, for processes with another working directory.
///
/// # Errors
/// As for [`program`].
pub fn with_absolute_path(mut platform: PlatformConfig) -> Result<PlatformConfig, ScriptError> {
    platform.scaling.program = program(&platform)?.map(|program| program.command_line());
    Ok(platform)
}
