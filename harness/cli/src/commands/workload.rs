//! What `doctor` and `down` do for an experiment with a workload on Kubernetes.

use std::path::Path;

use serde_json::json;
use tally_output::{Exit, Output};
use tally_plan::{Experiment, FaultKind, Service};
use tally_workload::{Problem, Right};

use super::validate::load;
use crate::args::Doctor;

/// Reads an experiment and its service, which must be a workload.
fn read(file: &Path, output: &Output) -> Result<(Experiment, Service), Exit> {
    let (_, experiment) = load(file, &[], output)?;
    let service = experiment
        .service
        .clone()
        .filter(|service| service.workload.is_some());
    let Some(service) = service else {
        let help = "leave it out: only a workload needs rights, and may be left changed";
        output.error(
            &format!("{} tests no workload on Kubernetes", file.display()),
            Some(help),
        );
        return Err(Exit::BadInput);
    };
    Ok((experiment, service))
}

/// The rights that an experiment and its arms need, each once.
fn of_all_arms(file: &Path, own: &Experiment, in_cluster: bool, output: &Output) -> Result<Vec<Right>, Exit> {
    let arms = own.compare.iter().flat_map(|compare| &compare.changes);
    let mut all = Vec::new();
    for changes in [&Vec::new()].into_iter().chain(arms) {
        let (_, arm) = load(file, changes, output)?;
        let Some(service) = &arm.service else { continue };
        let faults: Vec<FaultKind> = arm.faults.iter().map(|fault| fault.kind.clone()).collect();
        let rights = tally_workload::rights(service, &faults, in_cluster);
        let mut rights = rights.map_err(|problem| complain(&problem, Exit::Environment, output))?;
        rights.retain(|right| !all.contains(right));
        all.extend(rights);
    }
    Ok(all)
}

/// Prints for everything that the experiment does on its cluster whether the user has the right to do it.
pub(super) fn rights(file: &Path, in_cluster: bool, output: &Output) -> Exit {
    let (experiment, _) = match read(file, output) {
        Ok(read) => read,
        Err(exit) => return exit,
    };
    match of_all_arms(file, &experiment, in_cluster, output) {
        Ok(rights) => print(&rights, &format!("tally run {}", file.display()), output),
        Err(exit) => exit,
    }
}

/// Like `rights`, but without an experiment, for any Deployment of a namespace.
pub(super) fn rights_in_namespace(args: &Doctor, output: &Output) -> Exit {
    match tally_workload::rights_in_namespace(
        args.context.as_deref(),
        args.namespace.as_deref(),
        args.in_cluster,
    ) {
        Ok((context, rights)) => {
            output.note(&format!("your rights on {context}:"));
            print(
                &rights,
                "tally doctor EXPERIMENT, for what that one needs",
                output,
            )
        }
        Err(problem) => complain(&problem, Exit::Environment, output),
    }
}

fn print(rights: &[Right], next: &str, output: &Output) -> Exit {
    let mut told = Vec::new();
    for right in rights {
        let mark = match (right.allowed, right.optional) {
            (true, _) => "ok      ",
            (false, true) => "limited ",
            (false, false) => "MISSING ",
        };
        output.line(&format!("{mark}{right}"));
        told.push(json!({ "right": right.to_string(), "allowed": right.allowed, "needed": !right.optional }));
    }
    output.document(&told);
    if rights.iter().any(|right| !right.allowed && !right.optional) {
        output.note("have them granted: docs/your-workload.md has a Role to apply");
        return Exit::Environment;
    }
    output.note(&format!("next: {next}"));
    Exit::Pass
}

/// Refuses an experiment whose workload cannot be tested as it says.
pub(super) fn check(experiment: &Experiment, in_cluster: bool, output: &Output) -> Result<(), Exit> {
    let Some(service) = &experiment.service else {
        return Ok(());
    };
    let faults: Vec<FaultKind> = experiment.faults.iter().map(|fault| fault.kind.clone()).collect();
    let checked = tally_workload::check(service, &faults, in_cluster);
    if let Some(put_back) = checked.map_err(|problem| complain(&problem, Exit::Setup, output))? {
        output.note(&put_back);
    }
    Ok(())
}

/// Puts back what a killed run of the experiment left changed.
pub(super) fn put_back(file: &Path, output: &Output) -> Exit {
    let (_, service) = match read(file, output) {
        Ok(read) => read,
        Err(exit) => return exit,
    };
    match tally_workload::clean_up(&service) {
        Ok(put) => {
            output.line(put.as_deref().unwrap_or("nothing is left changed"));
            output.document(&json!({ "put_back": put }));
            Exit::Pass
        }
        Err(problem) => complain(&problem, Exit::Cleanup, output),
    }
}

fn complain(problem: &Problem, exit: Exit, output: &Output) -> Exit {
    match problem {
        Problem::Input { what, help } => {
            output.error(what, Some(help));
            Exit::BadInput
        }
        other => {
            output.error(
                &other.to_string(),
                Some("`kubectl` with the same context may say more"),
            );
            exit
        }
    }
}
