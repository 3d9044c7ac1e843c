//! Builds the faults that can be injected from this host: into programs and their disks, into network links, and by the
//! user's own commands. A target's `Capabilities` hold one injector for each kind of fault that it supports.

mod network;
mod packets;
mod requests;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tally_config::{Plan, Service};
use tally_core::Unready;
use tally_core::{Built, Capabilities, Injection, Injector, NetworkFault, Primitive};
use tally_load::{
    ServiceClient,
    scope::{of_program, render_words},
};
use tally_programs::{Action, CommandFault, Commands, ProgramFault, Programs, State};
use tally_request::{Scope, Template};
use tally_trial::TrialError;

use crate::cluster::Cluster;
use crate::peers::PeerNetwork;
use crate::routes::ProxiedRoutes;
pub use packets::packet_action;
pub use requests::{ActiveHttpFault, HttpLinks, RequestFault};

/// The commands of a `command` fault, with their templates expanded for one possible victim.
#[derive(Debug)]
pub(crate) struct PreparedCommands {
    pub(crate) fault: String,
    pub(crate) victim: String,
    pub(crate) commands: Commands,
}

/// The parts of a running service that faults use.
#[derive(Clone, Copy)]
pub(crate) struct ServiceFaults<'a> {
    /// The programs that Tally started on this host, if any.
    pub(crate) cluster: Option<&'a Cluster>,
    pub(crate) routes: &'a ProxiedRoutes,
    /// The network between the nodes, if Tally can affect its packets.
    pub(crate) peers: Option<&'a dyn PeerNetwork>,
    /// See [`prepare_commands`].
    pub(crate) commands: &'a [PreparedCommands],
    pub(crate) client: &'a ServiceClient<'a>,
    /// How long a program may take to be ready after a fault.
    pub(crate) restart_limit: Duration,
}

impl<'a> ServiceFaults<'a> {
    pub(crate) fn capabilities(self) -> Capabilities<'a> {
        let service = Arc::new(self);
        let mut capabilities = Capabilities {
            network: Some(service.clone()),
            commands: Some(service),
            shares_host_cpus: true,
            ..Capabilities::default()
        };
        if let Some(cluster) = self.cluster {
            capabilities.role_source = Some(cluster.roles.clone());
            let injector = Arc::new(OwnPrograms {
                programs: &cluster.programs,
                is_ready: move |state: &State| cluster.check_ready(state, self.client, self.routes),
                restart_limit: self.restart_limit,
            });
            capabilities.processes = Some(injector.clone());
            capabilities.disk = Some(injector);
        }
        capabilities
    }

    /// The fault made of the commands that were prepared for it.
    fn command_fault<'f>(&'f self, injection: Injection<'f>) -> Built<'f> {
        let victims = injection.victims();
        let is_for_injection =
            |prepared: &&PreparedCommands| prepared.fault == injection.name && victims == [&prepared.victim];
        let PreparedCommands { commands, .. } = self
            .commands
            .iter()
            .find(is_for_injection)
            .ok_or_else(|| injection.unsupported())?;
        Ok(Box::new(CommandFault::new(
            commands,
            injection,
            &self.client.logs,
        )))
    }
}

impl Injector<tally_core::CommandFault> for ServiceFaults<'_> {
    fn fault<'a>(&'a self, _: &tally_core::CommandFault, injection: Injection<'a>) -> Built<'a> {
        self.command_fault(injection)
    }
}

impl Injector<NetworkFault> for ServiceFaults<'_> {
    fn fault<'a>(&'a self, fault: &NetworkFault, injection: Injection<'a>) -> Built<'a> {
        if fault.is_http() {
            return RequestFault::build(self.routes, fault, injection);
        }
        let fault = network::LinkFault::new(*self, fault.clone(), injection)?;
        Ok(Box::new(fault))
    }
}

/// The faults of the kind `command`, for a target without nodes.
#[derive(Debug)]
pub struct OwnCommands {
    prepared_commands: Vec<PreparedCommands>,
    logs: PathBuf,
}

impl OwnCommands {
    /// Prepares the commands without running them.
    ///
    /// # Errors
    /// If a command cannot be built, or its program is not there.
    pub fn new(client: &ServiceClient<'_>) -> Result<Self, TrialError> {
        let trial = client.trial;
        let prepared_commands = prepare_commands(
            &client.service,
            trial.plan,
            &client.scope,
            &trial.run.data_directory(trial.number),
        )?;
        require_executables(&prepared_commands)?;

        Ok(Self {
            prepared_commands,
            logs: client.logs.clone(),
        })
    }
}

impl Injector<tally_core::CommandFault> for OwnCommands {
    fn fault<'a>(&'a self, _: &tally_core::CommandFault, injection: Injection<'a>) -> Built<'a> {
        let prepared = self
            .prepared_commands
            .iter()
            .find(|prepared| prepared.fault == injection.name);
        let commands = &prepared.ok_or_else(|| injection.unsupported())?.commands;
        Ok(Box::new(CommandFault::new(commands, injection, &self.logs)))
    }
}

/// The programs that Tally started. They take process faults and disk faults.
struct OwnPrograms<'a, R> {
    programs: &'a Programs,
    is_ready: R,
    restart_limit: Duration,
}

impl<F, R> Injector<F> for OwnPrograms<'_, R>
where
    F: Clone + Into<Action>,
    R: Fn(&State) -> Result<(), Unready> + Send + Sync,
{
    fn fault<'a>(&'a self, fault: &F, injection: Injection<'a>) -> Built<'a> {
        let fault = ProgramFault::new(self.programs, fault.clone(), injection, &self.is_ready);
        Ok(Box::new(fault.ready_within(self.restart_limit)))
    }
}

/// Expands the commands of every `command` fault of `plan`, for each possible victim. Runs nothing.
pub(crate) fn prepare_commands(
    service: &Service,
    plan: &Plan,
    scope: &Scope,
    data_directory: &Path,
) -> Result<Vec<PreparedCommands>, TrialError> {
    let mut prepared = Vec::new();
    for fault in &plan.faults {
        let Some(Primitive::Command(declared)) = fault.kind.primitive() else {
            continue;
        };
        for victim in &fault.selector.among {
            let templates = declared.by_node.get(victim).unwrap_or(&declared);
            let scope = if service.programs.iter().any(|program| program.name == *victim) {
                of_program(victim, scope, data_directory)?
            } else {
                scope.clone()
            };
            let expand = |key: &str, templates: &[Template]| {
                let place = format!("`{key}` of the fault `{}`", fault.name);
                render_words(templates, &scope, &place)
            };
            let commands = Commands {
                begin: expand("do", &templates.begin)?,
                undo: expand("undo", &templates.undo)?,
                proof: expand("proof", &templates.proof)?,
                environment: Vec::new(),
                folder: (!service.folder.as_os_str().is_empty()).then(|| service.folder.clone()),
            };
            prepared.push(PreparedCommands {
                fault: fault.name.clone(),
                victim: victim.clone(),
                commands,
            });
        }
    }
    Ok(prepared)
}

/// Refuses commands whose programs are not there.
pub(crate) fn require_executables(prepared_commands: &[PreparedCommands]) -> Result<(), TrialError> {
    for PreparedCommands { fault, commands, .. } in prepared_commands {
        commands.check().map_err(|error| {
            let help = "a fault's commands are looked for like those of programs";
            TrialError::input(format!("fault `{fault}`: {error}"), help)
        })?;
    }
    Ok(())
}
