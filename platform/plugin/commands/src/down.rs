//! `tally down`.

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;
use tally_base::Cause;
use tally_local::{Operator, StateFile};
use tally_supervisor::poll_until;

use crate::args::Down;
use crate::status::read_state;
use crate::up::is_alive;
use tally_output::{CommandError, Exit, Output};

/// How long the platform may take to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// Removes what dead runs have left, and stops the platform.
pub(crate) fn run(args: &Down, output: &Output) -> Result<Exit, CommandError> {
    match tally_commands::remove_leftovers(args.dry_run, output) {
        Ok(leftover_projects) => stop_platform(args, &leftover_projects, output),
        // The platform is stopped even if Docker could not be cleaned up.
        Err(error) => {
            let exit = output.report(error);
            let stopped = stop_platform(args, &[], output).unwrap_or_else(|error| output.report(error));
            Ok(exit.worse(stopped))
        }
    }
}

/// Stops the daemon, and removes its files if asked to. The result also names the `leftover_projects`.
fn stop_platform(args: &Down, leftover_projects: &[String], output: &Output) -> Result<Exit, CommandError> {
    let state_file = StateFile::locate();
    let Some(state) = read_state(&state_file)? else {
        return remove_stale_data(&state_file, args, leftover_projects, output);
    };

    if args.dry_run {
        let (verb, removed) = if args.delete_data {
            ("remove", Some(&state.data))
        } else {
            ("keep", None)
        };
        output.line(&format!(
            "would stop process {} and {verb} {}",
            state.process,
            state.data.display()
        ));
        output.document(
            &json!({ "would_stop": state.process, "would_remove": removed, "left_over_projects": leftover_projects }),
        );
        return Ok(Exit::Pass);
    }

    // The port of a supervisor that has died may belong to another platform by now.
    if crate::status::is_running(state.process) && is_alive(state.supervisor) {
        stop_supervisor(&state).map_err(|cause| {
            CommandError::cleanup(cause).with_help("`tally status --leaks` shows what is left")
        })?;
    }

    if args.delete_data {
        remove_directory(&state.data)?;
    }
    state_file
        .remove()
        .map_err(|error| not_removed(state_file.path(), error))?;

    output.line("stopped");
    if args.delete_data {
        output.note("its functions and answers are deleted");
    } else {
        output.note(&format!(
            "`tally up` continues with {}, and `tally down --delete-data` removes it",
            state.data.display()
        ));
    }
    output.document(&json!({ "stopped": true, "left_over_projects": leftover_projects }));
    Ok(Exit::Pass)
}

/// If asked to, removes the files of a platform without a state file, unless a process still uses them.
fn remove_stale_data(
    state_file: &StateFile,
    args: &Down,
    leftover_projects: &[String],
    output: &Output,
) -> Result<Exit, CommandError> {
    let data_dir = state_file.data_dir();
    if data_dir.exists() && !args.dry_run && args.delete_data && !tally_local::is_foreign_data(&data_dir) {
        // The canonical path, which is how the kernel reports open files.
        let dir = data_dir.canonicalize().unwrap_or_else(|_| data_dir.clone());
        let mut members = crate::status::platform_processes().into_iter();
        if members.any(|member| crate::status::has_open_file_in(member.pid, &dir)) {
            let help = "`tally status --leaks` names it; end it, then come back";
            return Err(CommandError::cleanup(format!(
                "a platform without a state file may still use {}",
                data_dir.display()
            ))
            .with_help(help));
        }
        remove_directory(&data_dir)?;
        output.line(&format!(
            "removed {}, which an earlier platform had left",
            data_dir.display()
        ));
    }
    output.line(if leftover_projects.is_empty() {
        "nothing runs"
    } else {
        "no platform runs"
    });
    output.document(&json!({ "stopped": false, "left_over_projects": leftover_projects }));
    Ok(Exit::Pass)
}

/// Removes a directory; succeeds if it does not exist.
fn remove_directory(data_dir: &Path) -> Result<(), CommandError> {
    match std::fs::remove_dir_all(data_dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(not_removed(data_dir, error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn not_removed(path: &Path, error: std::io::Error) -> CommandError {
    CommandError::cleanup(error).context(format!("{} was not removed", path.display()))
}

fn stop_supervisor(state: &tally_local::State) -> Result<(), Cause> {
    let mut operator = Operator::new(state.supervisor)?;
    operator.shutdown()?;

    let deadline = Instant::now() + STOP_TIMEOUT;
    let has_timed_out = || Instant::now() > deadline;
    poll_until(Duration::from_millis(10), has_timed_out, || {
        if is_alive(state.supervisor) || crate::status::is_running(state.process) {
            return Err(format!("the supervisor (process {}) does not stop", state.process).into());
        }
        Ok(())
    })
}
