//! `tally init --deploy DIR`.

use std::path::Path;

use serde_json::json;
use tally_output::{CommandError, Exit, Output};
use tally_platform_target::deploy::Bundle;

/// Writes the copy of deploy/ embedded in this binary.
pub(crate) fn write_deploy(
    bundle: Bundle,
    dir: &Path,
    force: bool,
    output: &Output,
) -> Result<Exit, CommandError> {
    let names: Vec<&str> = bundle.files.iter().map(|(name, _)| *name).collect();
    let existing: Vec<_> = names.iter().filter(|name| dir.join(name).exists()).collect();
    // In any other directory, a file such as README.md is the user's own.
    let is_earlier_copy = existing.len() > names.len() / 2;
    if let Some(first) = existing.first()
        && !(force && is_earlier_copy)
    {
        let help = if is_earlier_copy {
            "use --force to overwrite this copy of the manifests"
        } else {
            "name a directory of their own for the manifests"
        };
        return Err(CommandError::refusal(
            format!("{} exists already", dir.join(first).display()),
            help,
        ));
    }
    let dir_name = dir.display();
    bundle
        .write(dir)
        .map_err(|error| CommandError::unwritable(dir, error))?;
    output.line(&format!("wrote {} files to {dir_name}", names.len()));
    output.document(&json!({ "written": names }));
    output.note(&format!(
        "next: read {}; with TALLY_DEPLOY_DIR={dir_name}, tally applies these manifests",
        dir.join("README.md").display()
    ));
    Ok(Exit::Pass)
}
