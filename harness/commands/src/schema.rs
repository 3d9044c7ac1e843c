//! `tally schema`.

use tally_output::{Exit, Output};

/// Prints the JSON schema of experiment files.
pub(crate) fn run(output: &Output) -> Exit {
    match serde_json::to_string_pretty(&tally_config::schema(&tally_runner::registry().format)) {
        Ok(text) => {
            output.raw(&text);
            Exit::Pass
        }
        Err(error) => {
            output.error(&format!("the schema cannot be written: {error}"), None);
            Exit::Bug
        }
    }
}
