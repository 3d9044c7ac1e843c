//! A process that cleans up after a trial, also if Tally is killed.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use crate::command::{content, last_lines};
use crate::lock;

#[derive(Debug)]
pub(super) struct Guard {
    child: Mutex<Child>,
    errors: File,
    scratch: PathBuf,
}

impl Guard {
    /// `project` is removed at the end, so it must be Tally's own.
    pub(super) fn start(project: &str) -> io::Result<Self> {
        let (errors, scratch) = (tempfile::tempfile()?, tempfile::tempdir()?);
        let mut command = Command::new("sh");
        command
            .args(["-c", include_str!("guard.sh"), "tally-guard", project])
            .arg(scratch.path())
            .process_group(0);
        let child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(errors.try_clone()?)
            .spawn()?;
        Ok(Self {
            child: Mutex::new(child),
            errors,
            scratch: scratch.keep(),
        })
    }

    /// A directory that it removes.
    pub(super) fn scratch(&self) -> &Path {
        &self.scratch
    }

    /// Has `command` ended before the clean-up.
    pub(super) fn adopt<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.process_group(lock(&self.child).id().cast_signed())
    }

    fn tell(&self, line: &str) -> io::Result<()> {
        lock(&self.child)
            .stdin
            .as_mut()
            .map_or(Ok(()), |input| input.write_all(format!("{line}\n").as_bytes()))
    }

    /// Replaces the list of containers that must not stay down.
    pub(super) fn restart_at_end(&self, containers: &BTreeSet<String>) -> Result<(), String> {
        self.tell(
            &containers
                .iter()
                .map(String::as_str)
                .collect::<Vec<_>>()
                .join(" "),
        )
        .map_err(|error| format!("the process that would undo it is gone: {error}"))
    }

    pub(super) fn finish(&self) -> Result<(), String> {
        match self.tell("done").and_then(|()| lock(&self.child).wait()) {
            Ok(status) if status.success() => Ok(()),
            Ok(_) => Err(last_lines(&content(&self.errors).unwrap_or_default())),
            Err(error) => Err(error.to_string()),
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let _another_error_is_reported = self.finish();
    }
}
