//! `tally completions SHELL`.

use clap::Args;
use serde_json::json;

use tally_output::{Exit, Output};

/// The flags of `tally completions`.
#[derive(Debug, Args)]
pub(crate) struct Completions {
    /// Which shell.
    pub(crate) shell: clap_complete::Shell,
}

/// Prints the script.
pub(crate) fn run(args: &Completions, mut cli: clap::Command, output: &Output) -> Exit {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut cli, "tally", &mut script);
    let script = String::from_utf8_lossy(&script);
    if output.is_json() {
        output.document(&json!({ "shell": args.shell.to_string(), "script": script }));
    } else {
        output.raw(script.trim_end());
    }
    Exit::Pass
}
