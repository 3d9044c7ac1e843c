//! One node, with the templates in its command, environment and files expanded, and the preparation of its data
//! directory.

use std::fs::File;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tally_cluster::ExecError;
use tally_cluster::{CommandOutput, Member, Nodes};
use tally_config::{Experiment, Service};
use tally_load::scope::{self, of_program, render_word};
use tally_network::Namespace;
use tally_programs::{Phases, Program, Sandbox, User, run_once};
use tally_request::Scope;
use tally_trial::TrialError;

use crate::disks;
use crate::routes::ProxiedRoutes;

#[derive(Debug)]
pub(crate) struct Node {
    /// The node as the experiment declares it.
    pub(super) spec: tally_config::Program,
    /// The process to start, with all templates expanded.
    pub(super) program: Program,
    /// Whether it receives the load.
    pub(super) is_target: bool,
    /// Where probes reach the port that receives the load, or else its first port.
    pub(super) address: Option<SocketAddr>,
    /// The path within the data directory and the content of each file to write.
    files: Vec<(PathBuf, String)>,
    /// The commands to run before the first start, each as a list of arguments.
    pub(super) init: Vec<Vec<String>>,
}

impl Node {
    /// Expands the templates of `spec` with the values in `scope`, and creates the data directory in `data`. Starts
    /// nothing. Also returns the `Member` through which the node is probed.
    pub(crate) fn bind(
        spec: &tally_config::Program,
        experiment: &Experiment,
        service: &Service,
        routes: &ProxiedRoutes,
        scope: &Scope,
        data: &Path,
    ) -> Result<(Self, Member), TrialError> {
        let name = &spec.name;
        let mut scope = of_program(name, scope, data)?;
        routes.redirect(name, &mut scope.ports);
        let place = |what: &str| format!("{what} of `{}`", spec.group());
        let folder = match &spec.folder {
            Some(own) => service
                .folder
                .join(render_word(own, &scope, &place("`working_dir`"))?),
            None => service.folder.clone(),
        };

        // `any_environment` is set when an experiment is only validated. The user need not exist then.
        let user = match spec.user.as_deref() {
            Some(user) if !scope.allows_unset_environment => User::if_root(user),
            _ => Ok(None),
        };
        let user = user.map_err(|error| {
            TrialError::input(
                format!("{}: {error}", place("`user`")),
                "name an existing user, such as `nobody`",
            )
        })?;

        let environment = spec
            .environment
            .iter()
            .map(|(name, value)| Ok((name.clone(), render_word(value, &scope, &place("the command"))?)));
        let mut program = Program {
            name: name.clone(),
            data: scope.folder.as_ref().map(PathBuf::from),
            breakable_disk: disks::may_be_hit(experiment, name),
            power: Default::default(),
            restart: spec.restart.map(|policy| match policy {
                tally_config::RestartPolicy::OnFailure => tally_programs::Restart::OnFailure,
                tally_config::RestartPolicy::Always => tally_programs::Restart::Always,
            }),
            command: scope::render_words(&spec.command, &scope, &place("the command"))?,
            environment: environment.collect::<Result<_, TrialError>>()?,
            folder: (!folder.as_os_str().is_empty()).then_some(folder),
            port: scope::port(&scope, name),
            sandbox: Sandbox {
                user,
                namespace: routes.namespace(name).map(Namespace::id),
                names: routes.host_names(name),
            },
        };
        tally_load::driver::wrap_in_host(&mut program)?;

        let is_target = service.targets().iter().any(|target| target.name == *name);
        let load_port = if is_target {
            service.topology.port.as_deref()
        } else {
            None
        };
        let address =
            |port: Option<&str>| routes.fault_free_address(spec.port_key(port.or(load_port)), &scope);
        let init = spec
            .init
            .iter()
            .map(|words| scope::render_words(words, &scope, &place("`init`")));
        let files = spec.files.iter().map(|file| {
            Ok((
                file.path.clone(),
                render_word(&file.text, &scope, &place("`files`"))?,
            ))
        });
        let node = Self {
            spec: spec.clone(),
            is_target,
            address: address(None),
            files: files.collect::<Result<_, TrialError>>()?,
            init: init.collect::<Result<_, _>>()?,
            program,
        };
        Ok((node, Member::bind(spec, experiment, service, &scope, &address)?))
    }

    /// See [`Nodes::exec`].
    pub(super) fn exec(
        &self,
        command: &[String],
        timeout: Duration,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<CommandOutput, ExecError> {
        let program = Program {
            command: command.to_vec(),
            ..self.program.clone()
        };
        run(&program, timeout, is_cancelled)
    }

    /// Hands the data directory to its user, and writes its files. They may hold passwords, so only that user can read them.
    pub(super) fn write_files(&self) -> io::Result<()> {
        let Some(data) = &self.program.data else {
            return Ok(());
        };
        let chown = |path: &Path| {
            self.program
                .sandbox
                .user
                .as_ref()
                .map_or(Ok(()), |user| user.take_ownership(path))
        };
        chown(data)?;

        for (relative_path, text) in &self.files {
            let mut path = data.clone();
            // Create the parents one by one, because the user must own each of them.
            for directory in relative_path.parent().into_iter().flatten() {
                path.push(directory);
                std::fs::create_dir_all(&path)?;
                chown(&path)?;
            }
            let path = data.join(relative_path);
            File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&path)?
                .write_all(text.as_bytes())?;
            chown(&path)?;
        }
        Ok(())
    }
}

/// Runs a command to its end.
pub(crate) fn run(
    program: &Program,
    timeout: Duration,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<CommandOutput, ExecError> {
    let exited = run_once(program, timeout, is_cancelled)?;
    Ok(match &exited.failure {
        Some(how) => CommandOutput::Failure(format!("the command ended with {how}{}", exited.last_lines())),
        None => CommandOutput::Success(exited.stdout),
    })
}

/// Nodes that are processes of this host.
#[derive(Debug)]
pub(super) struct Processes {
    pub(super) nodes: Arc<[Node]>,
    /// Tells whether each process is currently running.
    pub(super) phases: Phases,
}

impl Nodes for Processes {
    fn is_running(&self, node: usize) -> bool {
        self.phases.is_running(node)
    }

    fn retire(&self, node: usize) {
        self.phases.retire(node);
    }

    fn exec(
        &self,
        node: usize,
        command: &[String],
        timeout: Duration,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<CommandOutput, ExecError> {
        self.nodes[node].exec(command, timeout, is_cancelled)
    }
}
