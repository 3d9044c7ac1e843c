//! `tally schema`.

use tally_output::{CommandError, Exit, Output};

/// Prints the JSON schema of experiment files.
pub(crate) fn run(output: &Output) -> Result<Exit, CommandError> {
    let schema = tally_config::schema(&tally_runner::registry().format);
    let text = serde_json::to_string_pretty(&schema)
        .map_err(|error| CommandError::bug(error).context("the schema cannot be written"))?;
    output.raw(&text);
    Ok(Exit::Pass)
}
