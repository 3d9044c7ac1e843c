//! `tally completions SHELL`.

use clap::CommandFactory;
use serde_json::json;

use crate::args::{Cli, Completions};
use tally_output::{Exit, Output};

/// Prints the script.
pub(crate) fn run(args: &Completions, output: &Output) -> Exit {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "tally", &mut script);
    let script = String::from_utf8_lossy(&script);
    if output.is_json() {
        output.document(&json!({ "shell": args.shell.to_string(), "script": script }));
    } else {
        output.raw(script.trim_end());
    }
    Exit::Pass
}
