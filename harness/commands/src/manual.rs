//! `tally manual FOLDER`: writes the man pages.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;

use tally_output::{CommandError, Exit, Output};

use crate::overwrite::{self, Kind};

/// The flags of `tally manual`.
#[derive(Debug, Args)]
pub(crate) struct Manual {
    /// Where to write; created if missing.
    pub(crate) folder: PathBuf,
}

/// Writes a page for `tally` and one for each command.
pub(crate) fn run(args: &Manual, cli: clap::Command, output: &Output) -> Result<Exit, CommandError> {
    check_overwrites(&cli, "tally", &args.folder)?;
    write(cli, &args.folder).map_err(|error| {
        let error = match error.kind() {
            // The argument names a file.
            ErrorKind::AlreadyExists | ErrorKind::NotADirectory => CommandError::bad_input(error),
            _ => CommandError::environment(error),
        };
        error.context(format!("cannot write into {}", args.folder.display()))
    })?;
    output.line(&format!(
        "written; read: man {}",
        args.folder.join("tally.1").display()
    ));
    output.document(&json!({ "folder": args.folder }));
    Ok(Exit::Pass)
}

/// Refuses if the page `name` of `command`, or the page of a subcommand, would replace a file that Tally did not write.
fn check_overwrites(command: &clap::Command, name: &str, folder: &Path) -> Result<(), CommandError> {
    overwrite::check(&folder.join(format!("{name}.1")), Kind::Manual)?;
    command.get_subcommands().try_for_each(|subcommand| {
        check_overwrites(subcommand, &format!("{name}-{}", subcommand.get_name()), folder)
    })
}

fn write(cli: clap::Command, folder: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(folder)?;
    clap_mangen::generate_to(cli, folder)
}
