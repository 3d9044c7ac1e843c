//! A process that cleans up after a trial, also if Tally is killed.
//!
//! It runs `guard.sh`, which acts when its standard input closes: it removes Tally's Compose project, or undoes the
//! faults on the user's containers. Each line that Tally sends replaces the list of faults to undo.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use crate::command::{failure, read_from_start};
use crate::error::EngineError;
use crate::lock;

/// What ends a fault on a container.
#[derive(Clone, Copy, Debug)]
pub(super) enum Undo {
    Restart,
    Unpause,
}

#[derive(Debug)]
pub(crate) struct Guard {
    child: Mutex<Child>,
    stderr_file: File,
    /// The faults that the guard must undo at the end, by container id.
    pending_undos: Mutex<BTreeMap<String, Undo>>,
}

impl Guard {
    /// `project` is removed at the end, so it must be Tally's own.
    pub(super) fn start(project: Option<&str>) -> io::Result<Self> {
        let stderr_file = tempfile::tempfile()?;
        let mut command = Command::new("sh");
        command
            .args(["-c", include_str!("guard.sh"), "tally-guard"])
            .args(project)
            .process_group(0);
        let child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(stderr_file.try_clone()?)
            .spawn()?;
        Ok(Self {
            child: Mutex::new(child),
            stderr_file,
            pending_undos: Mutex::default(),
        })
    }

    /// Puts `command` into the guard's process group, so that the guard ends it before cleaning up.
    pub(crate) fn adopt<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.process_group(lock(&self.child).id().cast_signed())
    }

    fn send_line(&self, line: &str) -> io::Result<()> {
        lock(&self.child)
            .stdin
            .as_mut()
            .map_or(Ok(()), |input| input.write_all(format!("{line}\n").as_bytes()))
    }

    /// Sets what is done to a container at the end.
    pub(super) fn set_undo(&self, container: &str, undo: Option<Undo>) -> Result<(), EngineError> {
        let mut pending_undos = lock(&self.pending_undos);
        match undo {
            Some(undo) => pending_undos.insert(container.to_owned(), undo),
            None => pending_undos.remove(container),
        };

        let words = pending_undos.iter().map(|(id, undo)| match undo {
            Undo::Restart => format!("restart:{id}"),
            Undo::Unpause => format!("unpause:{id}"),
        });
        self.send_line(&words.collect::<Vec<_>>().join(" "))
            .map_err(EngineError::GuardGone)
    }

    /// Makes the guard clean up now, and waits for it.
    pub(super) fn finish(&self) -> Result<(), EngineError> {
        // `done` tells the script that Tally was not killed, so it skips its pause. `wait` then closes its input.
        match self.send_line("done").and_then(|()| lock(&self.child).wait()) {
            Ok(status) if status.success() => Ok(()),
            Ok(_) => Err(failure(&read_from_start(&self.stderr_file).unwrap_or_default())),
            Err(error) => Err(error.into()),
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // Callers that need the result call `finish` themselves.
        let _ = self.finish();
    }
}
