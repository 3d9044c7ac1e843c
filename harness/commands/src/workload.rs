//! Checks permissions for a user's Kubernetes workload (`tally doctor`), and restores it after a killed run
//! (`tally down`). Both cover every arm in the experiment's `[compare]` table.

use std::path::Path;

use serde_json::json;
use tally_config::Experiment;
use tally_kubernetes_target::Permission;
use tally_output::{CommandError, Exit, Output};
use tally_trial::TrialError;

use crate::validate::load;

/// Reads an experiment, which must test a workload, as it stands and with the changes of each arm.
fn read_with_arms(file: &Path, output: &Output) -> Result<Vec<Experiment>, CommandError> {
    let (_, experiment) = load(file, &[], output)?;
    if experiment
        .service()
        .is_none_or(|service| service.kind().environment != tally_config::Environment::Kubernetes)
    {
        let help = "leave it out: only a workload needs permissions, and may be left changed";
        return Err(CommandError::refusal(
            format!("{} tests no workload on Kubernetes", file.display()),
            help,
        ));
    }
    let mut all = vec![experiment.clone()];
    for changes in experiment.compare.iter().flat_map(|compare| &compare.changes) {
        let (_, arm) = load(file, changes, output)?;
        all.push(arm);
    }
    Ok(all)
}

/// The permissions that an experiment and its arms need, each once.
fn permissions_of_all_arms(
    file: &Path,
    in_cluster: bool,
    output: &Output,
) -> Result<Vec<Permission>, CommandError> {
    let mut all = Vec::new();
    for arm in read_with_arms(file, output)? {
        let Some(service) = arm.service() else { continue };
        let faults: Vec<_> = arm
            .faults
            .iter()
            .filter_map(|fault| fault.kind.primitive())
            .collect();
        let permissions = tally_kubernetes_target::permissions(service, &faults, in_cluster);
        let mut permissions = permissions.map_err(on_cluster(CommandError::environment))?;
        permissions.retain(|permission| !all.contains(permission));
        all.extend(permissions);
    }
    Ok(all)
}

/// Prints for everything that the experiment does on its cluster whether the user is permitted to do it.
pub(super) fn check_permissions(
    file: &Path,
    in_cluster: bool,
    output: &Output,
) -> Result<Exit, CommandError> {
    let permissions = permissions_of_all_arms(file, in_cluster, output)?;
    Ok(print(
        &permissions,
        &format!("tally run {}", file.display()),
        output,
    ))
}

/// Like `check_permissions`, but without an experiment, for any Deployment of a namespace.
pub(super) fn check_permissions_in_namespace(
    context: Option<&str>,
    namespace: Option<&str>,
    in_cluster: bool,
    output: &Output,
) -> Result<Exit, CommandError> {
    let (context, permissions) =
        tally_kubernetes_target::permissions_in_namespace(context, namespace, in_cluster)
            .map_err(on_cluster(CommandError::environment))?;
    output.note(&format!("your permissions on {context}:"));
    Ok(print(
        &permissions,
        "tally doctor EXPERIMENT, for what that one needs",
        output,
    ))
}

fn print(permissions: &[Permission], next_command: &str, output: &Output) -> Exit {
    let mut entries = Vec::new();
    for permission in permissions {
        let mark = match (permission.allowed, permission.optional) {
            (true, _) => "ok      ",
            (false, true) => "limited ",
            (false, false) => "MISSING ",
        };
        output.line(&format!("{mark}{permission}"));
        entries.push(json!({ "right": permission.to_string(), "allowed": permission.allowed, "needed": !permission.optional }));
    }
    output.document(&entries);
    if permissions
        .iter()
        .any(|permission| !permission.allowed && !permission.optional)
    {
        output.note("ask for them to be granted: docs/guides/kubernetes.md has a Role to apply");
        return Exit::Environment;
    }
    output.note(&format!("next: {next_command}"));
    Exit::Pass
}

/// Refuses an experiment whose workload cannot be tested as it says. Returns the fewest pods with which it can begin.
pub(super) fn check(
    experiment: &Experiment,
    in_cluster: bool,
    output: &Output,
) -> Result<Option<u64>, CommandError> {
    let Some(service) = experiment.service() else {
        return Ok(None);
    };
    let checked = tally_kubernetes_target::check(service, &experiment.faults, in_cluster);
    let checked = checked.map_err(on_cluster(CommandError::setup))?;
    if let Some(restored) = &checked.restored {
        output.note(restored);
    }
    Ok(checked.fewest_pods)
}

/// Puts back what a killed run of the experiment left changed, in any of its arms.
///
/// # Errors
/// If the file has no workload, or something stays changed.
pub fn restore(file: &Path, output: &Output) -> Result<Exit, CommandError> {
    let arms = read_with_arms(file, output)?;
    let mut restored = Vec::new();
    for service in arms.iter().filter_map(|arm| arm.service()) {
        restored
            .extend(tally_kubernetes_target::clean_up(service).map_err(on_cluster(CommandError::cleanup))?);
    }
    let restored = (!restored.is_empty()).then(|| restored.join("; "));
    output.line(restored.as_deref().unwrap_or("nothing is left changed"));
    output.document(&json!({ "put_back": restored }));
    Ok(Exit::Pass)
}

/// Makes an error of the cluster one of this `kind`, unless the user's input is at fault.
fn on_cluster(kind: fn(TrialError) -> CommandError) -> impl FnOnce(TrialError) -> CommandError {
    move |error| {
        error.refusal_or(|other| kind(other).with_help("`kubectl` with the same context may say more"))
    }
}
