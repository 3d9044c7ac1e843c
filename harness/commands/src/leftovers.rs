//! Removes what dead runs have left: processes, and Compose projects in Docker.

use serde_json::json;
use tally_container_target::find_leftovers;
use tally_output::{CommandError, Exit, Output};

/// Removes the processes and projects whose run has ended, and returns the projects' names. A dry run only names them.
///
/// # Errors
/// If one cannot be removed.
pub fn remove_leftovers(is_dry_run: bool, output: &Output) -> Result<Vec<String>, CommandError> {
    for (id, command) in tally_programs::end_leftovers(is_dry_run) {
        let verb = if is_dry_run { "would end" } else { "ended" };
        output.line(&format!(
            "{verb} process {id}, which a dead run had left: {command}"
        ));
    }

    let help = "`docker compose ls --all` shows what is left";
    let mut removed = Vec::new();
    let mut failure = None;
    for leftover in find_leftovers().map_err(|error| CommandError::cleanup(error).with_help(help))? {
        let project = &leftover.project;
        if !leftover.is_abandoned {
            output.note(&format!(
                "kept the project {project}, because its run cannot be seen from here; \
                 if that has ended: docker compose -p {project} down --volumes"
            ));
            continue;
        }
        if !is_dry_run && let Err(why) = leftover.remove() {
            let error =
                CommandError::cleanup(why).context(format!("parts of the project {project} are left"));
            failure = Some(CommandError::Reported(output.report(error.with_help(help))));
            continue;
        }
        let verb = if is_dry_run { "would remove" } else { "removed" };
        output.line(&format!(
            "{verb} the project {project}, which a dead run had left in Docker"
        ));
        removed.push(leftover.project);
    }
    failure.map_or(Ok(removed), Err)
}

/// `tally down` without the platform.
pub(crate) fn down(output: &Output) -> Result<Exit, CommandError> {
    let projects = remove_leftovers(false, output)?;
    if projects.is_empty() {
        output.line("nothing to remove");
    }
    output.document(&json!({ "left_over_projects": projects }));
    Ok(Exit::Pass)
}
