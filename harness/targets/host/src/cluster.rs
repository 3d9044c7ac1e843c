//! Brings up the programs of a trial in order: files, `init`, start, readiness, `setup`. Then observes their roles.
//!
//! A program runs as one or more nodes, each a process on this host. `init` commands run before a node starts, and
//! `setup` once the program's nodes are up. A role, such as leader, is found by probing the nodes.

mod empty_folders;
mod node;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use tally_base::Cause;
use tally_cluster::{CommandOutput, Observer, PROBE_TIMEOUT, Roles, Startup, error_with_log, in_parallel};
use tally_core::Unready;
use tally_core::{Context as _, FaultSpec};
use tally_load::ServiceClient;
use tally_programs::{NotReady, PowerPlan, Programs, State};
use tally_trial::{Trial, TrialError};

use crate::routes::ProxiedRoutes;

use empty_folders::EmptyFolders;
use node::Processes;
pub(crate) use node::{Node, run};

/// The nodes of all programs of a trial.
#[derive(Debug)]
pub(crate) struct Cluster {
    /// Records role changes from the start of the load until it is dropped.
    observer: Mutex<Option<Observer>>,
    /// Declared before `programs`, so that what it has started ends first.
    empty_folders: EmptyFolders,
    /// In the order of `nodes`.
    pub(crate) programs: Programs,
    pub(crate) roles: Arc<Roles>,
    nodes: Arc<[Node]>,
}

impl Cluster {
    /// Expands the templates of every node, and starts none. Their disks are prepared for `faults`.
    pub(crate) fn new(
        client: &ServiceClient<'_>,
        routes: &ProxiedRoutes,
        data: &Path,
        faults: &[FaultSpec],
    ) -> Result<Self, TrialError> {
        let bind = |spec| {
            let (mut node, member) = Node::bind(
                spec,
                client.trial.experiment,
                &client.service,
                routes,
                &client.scope,
                data,
            )?;
            node.program.power = PowerPlan::of(&node.spec.name, faults);
            Ok::<_, TrialError>((node, member))
        };
        let (nodes, members): (Vec<Node>, Vec<_>) = client
            .service
            .programs
            .iter()
            .map(bind)
            .collect::<Result<_, _>>()?;

        let programs = Programs::default();
        let nodes = Arc::from(nodes);
        let processes = Processes {
            nodes: Arc::clone(&nodes),
            phases: programs.phases(),
        };
        let roles = Roles::new(members, Arc::new(processes), Arc::clone(&client.nodes));
        Ok(Self {
            observer: Mutex::default(),
            empty_folders: EmptyFolders::new(data, faults),
            programs,
            roles: Arc::new(roles),
            nodes,
        })
    }

    /// Returns when every node is ready and set up, and the roles that the trial needs have holders.
    pub(crate) fn start(
        &mut self,
        client: &ServiceClient<'_>,
        routes: &ProxiedRoutes,
    ) -> Result<(), TrialError> {
        let nodes = Arc::clone(&self.nodes);

        // A stage is the nodes that start together. It ends with a program that the later ones have to wait for.
        for stage in nodes.chunk_by(|node, next| !node.spec.is_awaited || same_program(node, next)) {
            in_parallel(stage, |node| {
                prepare(node, client).and_then(|()| self.save_initial_folder(node))
            })
            .into_iter()
            .collect::<Result<(), _>>()?;
            let programs: Vec<_> = stage.iter().map(|node| node.program.clone()).collect();
            self.programs
                .add(&programs, &client.logs)
                .map_err(|error| TrialError::Setup(error.to_string()))?;
            if let Some(last_program) = stage.chunk_by(same_program).next_back()
                && last_program[0].spec.is_awaited
            {
                self.set_up(last_program, client, routes)?;
            }
        }

        // The programs that no later stage waited for are set up once all have started.
        for program in nodes
            .chunk_by(same_program)
            .filter(|nodes| !nodes[0].spec.is_awaited && !nodes[0].spec.setup.is_empty())
        {
            self.set_up(program, client, routes)?;
        }

        if nodes.iter().any(|node| !node.spec.setup.is_empty()) {
            client.trial.status("waiting for the target's probe");
        }
        self.wait_for_nodes(client, &|state| self.check_ready(state, client, routes))?;
        self.startup(client).await_roles()
    }

    fn startup<'a>(
        &'a self,
        client: &'a ServiceClient<'a>,
    ) -> Startup<'a, impl Fn() -> Result<(), TrialError>> {
        Startup {
            roles: &self.roles,
            client,
            must_be_alive: move || self.require_no_crash(),
        }
    }

    /// A node's own readiness probe, or else the default one.
    fn probe_node(
        &self,
        node: &Node,
        client: &ServiceClient<'_>,
        routes: &ProxiedRoutes,
    ) -> Result<(), Unready> {
        let custom_probe = self.startup(client).probe_readiness(&node.spec.name);
        custom_probe.unwrap_or_else(|| default_probe(node, client, routes))
    }

    /// Waits for the nodes of one program, and runs its `setup`.
    fn set_up(
        &self,
        nodes: &[Node],
        client: &ServiceClient<'_>,
        routes: &ProxiedRoutes,
    ) -> Result<(), TrialError> {
        let first = &nodes[0];
        let trial = client.trial;
        trial.status(&format!("waiting for `{}`", first.spec.group()));
        self.wait_for_nodes(client, &|state| {
            let node = nodes.iter().find(|node| node.spec.name == state.program);
            node.map_or(Ok(()), |node| self.probe_node(node, client, routes))
        })?;
        self.startup(client).set_up(first.spec.group())
    }

    /// Waits until `is_ready` holds for every started node. Fails on a crash or after `ready_timeout`.
    fn wait_for_nodes(
        &self,
        client: &ServiceClient<'_>,
        is_ready: &dyn Fn(&State) -> Result<(), Unready>,
    ) -> Result<(), TrialError> {
        // A node may be waiting for one that has exited.
        let should_give_up =
            || client.trial.is_cancelled() || client.probe.is_futile() || !self.programs.crashed().is_empty();
        let ready = self
            .programs
            .until_ready(client.service.ready_timeout, is_ready, &should_give_up);
        self.require_no_crash()?;
        client.check_driver()?;
        ready.map_err(|error| match error {
            NotReady::Silent {
                program,
                tries,
                reason,
                ..
            } => error_with_log(
                &format!("`{program}` was not ready after {tries} tries: {reason}"),
                &program,
                client,
            ),
            NotReady::Ended(crash) => TrialError::Setup(crash.to_string()),
        })
    }

    /// Waits until the target's programs listen on some port, for when another server answers the target's probe.
    /// A program that needs that server's port exits instead, which is the error.
    pub(crate) fn await_own_ports(&self, client: &ServiceClient<'_>) -> Result<(), TrialError> {
        let has_started = |state: &State| {
            let is_unproven =
                |node: &Node| node.spec.name == state.program && node.is_target && node.spec.ready.is_none();
            if self.nodes.iter().any(is_unproven) && !self.programs.is_listening(&state.program) {
                return Err("it listens on no port".into());
            }
            Ok(())
        };
        let should_give_up = || client.trial.is_cancelled();
        match self
            .programs
            .until_ready(client.service.ready_timeout, &has_started, &should_give_up)
        {
            Err(NotReady::Ended(crash)) => Err(TrialError::Setup(crash.to_string())),
            // A program may have no port at all, such as a worker behind a queue.
            Ok(()) | Err(NotReady::Silent { .. }) => self.require_no_crash(),
        }
    }

    /// Ends the nodes that take the load, for good.
    pub(crate) fn end_targets(&self) {
        // The roles from here on are no part of the trial.
        *self.observer.lock().unwrap_or_else(PoisonError::into_inner) = None;
        let targets = (0..self.nodes.len()).filter(|index| self.nodes[*index].is_target);
        self.programs.end(&targets.collect::<Vec<_>>());
    }

    fn require_no_crash(&self) -> Result<(), TrialError> {
        self.programs
            .crashed()
            .first()
            .map_or(Ok(()), |crash| Err(TrialError::Setup(crash.to_string())))
    }

    /// Checks whether a node is usable; the error says why not.
    pub(crate) fn check_ready(
        &self,
        state: &State,
        client: &ServiceClient<'_>,
        routes: &ProxiedRoutes,
    ) -> Result<(), Unready> {
        let Some(node) = self.nodes.iter().find(|node| node.spec.name == state.program) else {
            return Ok(());
        };
        self.probe_node(node, client, routes)?;
        // The target's probe may need what `setup` creates, so it comes last. Without a `ready` of its own, the
        // node has just had that probe as its default.
        if node.is_target && node.spec.ready.is_some() {
            probe_target(node, client)
        } else {
            Ok(())
        }
    }

    /// Whether the node with this name is killed or paused.
    pub(crate) fn is_down(&self, name: &str) -> bool {
        let index = self.nodes.iter().position(|node| node.spec.name == name);
        index.is_some_and(|index| !self.programs.phases().is_running(index))
    }

    /// Whether a fault has left the node with this name without a process.
    pub(crate) fn is_killed(&self, name: &str) -> bool {
        let index = self.nodes.iter().position(|node| node.spec.name == name);
        index.is_some_and(|index| self.programs.phases().is_killed(index))
    }

    /// Records the roles from now on.
    pub(crate) fn observe(&self, trial: &Trial<'_>) -> Result<(), TrialError> {
        let writer = trial.writer()?.clone();
        let observer = self.roles.observe(writer, trial.start().instant);
        *self.observer.lock().unwrap_or_else(PoisonError::into_inner) = Some(observer);
        Ok(())
    }

    /// Stops the programs in reverse order, because one may need an earlier one to shut down. The nodes of a program stop together.
    pub(crate) fn stop(mut self) -> Result<(), Cause> {
        drop(self.observer);
        let removed = self.empty_folders.remove();
        let begun = Instant::now();
        let mut first_stopped = self.nodes.len();
        for program in self.nodes.chunk_by(same_program).rev() {
            // Each program that ignores SIGTERM takes a grace period. Once one period has passed, the remaining programs
            // are left to `stop` below, which stops them together.
            if begun.elapsed() < tally_programs::GRACE {
                first_stopped -= program.len();
                self.programs.stop_from(first_stopped);
            }
        }
        self.programs.stop()?;
        Ok(removed?)
    }
}

fn same_program(node: &Node, other: &Node) -> bool {
    node.spec.group() == other.spec.group()
}

/// Writes the files of a node, and runs its `init`.
fn prepare(node: &Node, client: &ServiceClient<'_>) -> Result<(), TrialError> {
    let name = &node.spec.name;
    node.write_files().map_err(|error| {
        TrialError::Setup(format!("cannot prepare the data directory of `{name}`: {error}"))
    })?;
    for (number, step) in (1..).zip(&node.init) {
        let place = format!("step {number} of `init` on `{name}`");
        client.trial.status(&place);
        let output = node.exec(step, client.service.ready_timeout, &|| {
            client.trial.is_cancelled()
        });
        if let Ok(CommandOutput::Failure(why)) | Err(why) = output.map_err(|error| error.to_string()) {
            return Err(TrialError::Setup(format!("{place} failed: {why}")));
        }
    }
    Ok(())
}

/// The target's probe, or whether the node's port is open.
fn default_probe(node: &Node, client: &ServiceClient<'_>, routes: &ProxiedRoutes) -> Result<(), Unready> {
    if node.is_target {
        return probe_target(node, client);
    }
    let Some(port) = node.program.port else {
        return Ok(());
    };
    let connected = match routes.namespace(&node.spec.name) {
        Some(namespace) => namespace.check_listening(port, PROBE_TIMEOUT),
        None => {
            // The program may listen on the IPv4 or the IPv6 loopback. If both fail, the IPv4 error is reported.
            let connect =
                |ip: IpAddr| TcpStream::connect_timeout(&(ip, port).into(), PROBE_TIMEOUT).map(drop);
            connect(Ipv4Addr::LOCALHOST.into())
                .or_else(|error| connect(Ipv6Addr::LOCALHOST.into()).or(Err(error)))
        }
    };
    connected.map_err(|error| Unready(format!("port {port}: {error}")))
}

/// Sends the target's probe to this node if the load is routed by node, and otherwise to the service's address.
fn probe_target(node: &Node, client: &ServiceClient<'_>) -> Result<(), Unready> {
    match node.address {
        Some(address) if !client.nodes.targets().is_empty() => client.probe.ask_at(address),
        _ => client.probe.ask(),
    }
}
