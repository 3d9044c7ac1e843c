//! `tally manual FOLDER`: writes the man pages.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;

use tally_output::{Exit, Output};

use crate::overwrite::{self, Kind};

/// The flags of `tally manual`.
#[derive(Debug, Args)]
pub(crate) struct Manual {
    /// Where to write; created if missing.
    pub(crate) folder: PathBuf,
}

/// Writes a page for `tally` and one for each command.
pub(crate) fn run(args: &Manual, cli: clap::Command, output: &Output) -> Exit {
    if let Err(exit) = check_overwrites(&cli, "tally", &args.folder, output) {
        return exit;
    }
    match write(cli, &args.folder) {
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

/// Refuses if the page `name` of `command`, or the page of a subcommand, would replace a file that Tally did not write.
fn check_overwrites(command: &clap::Command, name: &str, folder: &Path, output: &Output) -> Result<(), Exit> {
    overwrite::check(&folder.join(format!("{name}.1")), Kind::Manual, output)?;
    command.get_subcommands().try_for_each(|subcommand| {
        check_overwrites(
            subcommand,
            &format!("{name}-{}", subcommand.get_name()),
            folder,
            output,
        )
    })
}

fn write(cli: clap::Command, folder: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(folder)?;
    clap_mangen::generate_to(cli, folder)
}
