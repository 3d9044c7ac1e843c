//! `tally manual FOLDER`.

use std::path::Path;

use clap::CommandFactory;
use serde_json::json;

use crate::args::{Cli, Manual};
use tally_output::{Exit, Output};

/// Writes a page for `tally` and one for each command.
pub(crate) fn run(args: &Manual, output: &Output) -> Exit {
    match write(&args.folder) {
        Ok(()) if output.is_json() => output.document(&json!({ "folder": args.folder })),
        Ok(()) => output.line(&format!(
            "written; read: man {}",
            args.folder.join("tally.1").display()
        )),
        Err(error) => {
            output.error(
                &format!("cannot write into {}: {error}", args.folder.display()),
                None,
            );
            return Exit::BadInput;
        }
    }
    Exit::Pass
}

fn write(folder: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(folder)?;
    clap_mangen::generate_to(Cli::command(), folder)
}
