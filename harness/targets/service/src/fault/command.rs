//! Faults made of commands: those of the service's runtime, and the user's own with the values in their braces filled in.

use std::path::Path;

use tally_config::{FaultKind, Plan, Service};
use tally_programs::Commands;
use tally_request::{Scope, Template};

use crate::running::{scope_of, word};
use crate::runtime::Instance;
use tally_trial::TrialError;

/// The commands of every command-based fault, by fault name. Runs nothing, and reports commands that cannot be built.
pub(crate) fn commands(
    service: &Service,
    instance: Option<&dyn Instance>,
    plan: &Plan,
    scope: &Scope,
    scratch: &Path,
) -> Result<Vec<(String, Commands)>, TrialError> {
    let mut all = Vec::new();
    for fault in &plan.faults {
        if let Some(instance) = instance.filter(|_| service.runtime_injects(&fault.kind)) {
            all.push((fault.name.clone(), instance.fault(&fault.kind)?));
        }
        let FaultKind::Command(commands) = &fault.kind else {
            continue;
        };
        let program = fault.among.iter().find(|name| {
            let mut programs = service.programs.iter();
            programs.any(|program| program.name == **name)
        });
        let scope = match program {
            Some(program) => scope_of(program, scope, scratch)?,
            None => scope.clone(),
        };
        let words = |key: &str, templates: &[Template]| {
            let place = format!("`{key}` of the fault `{}`", fault.name);
            let words = templates.iter().map(|template| word(template, &scope, &place));
            words.collect::<Result<Vec<_>, _>>()
        };
        let commands = Commands {
            begin: words("do", &commands.begin)?,
            undo: words("undo", &commands.undo)?,
            proof: words("proof", &commands.proof)?,
            proves: None,
            environment: Vec::new(),
            folder: (!service.folder.as_os_str().is_empty()).then(|| service.folder.clone()),
        };
        all.push((fault.name.clone(), commands));
    }
    Ok(all)
}

/// Refuses commands whose programs are not there.
pub(crate) fn must_be_there(all: &[(String, Commands)]) -> Result<(), TrialError> {
    for (name, commands) in all {
        commands.check().map_err(|error| {
            let help = "a fault's commands are looked for like those of programs";
            TrialError::input(format!("fault `{name}`: {error}"), help)
        })?;
    }
    Ok(())
}
