//! The interface to an engine, and what it reports of each node's container.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};
use std::process::{Command, Output};
use std::time::{Duration, SystemTime};

use tally_config::LOAD;
use tally_core::{Built, Context, Injection, PodFault, Primitive, ProcessFault};
use tally_trial::AgentHosts;

use crate::error::EngineError;

/// The container that a node is in now, or was in last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Instance {
    /// What the engine calls it; empty until there is one.
    pub name: String,
    /// The id of the container. It is part of the cgroup of its processes.
    pub container: String,
    /// The id of the pod or container that owns its network namespace.
    pub sandbox: String,
    /// Identifies one start of the container, so that a change means a restart.
    pub incarnation: String,
    /// The machine whose node agent serves it; `None` if no agent can. On Docker, the name is empty.
    pub machine: Option<String>,
    /// Where its peers reach it.
    pub addresses: Vec<IpAddr>,
    /// Where this host reaches it without an agent.
    pub direct_address: Option<IpAddr>,
    /// Whether it uses the network of its machine or of another container.
    pub shares_network: bool,
    /// Whether it runs.
    pub state: State,
    /// Whether its pod is being deleted or its machine is lost, so that its addresses may lead elsewhere at any moment.
    pub is_leaving: bool,
    /// Its state in the engine's words.
    pub status: String,
    /// Whether its health check has failed, as opposed to not having passed yet.
    pub is_unhealthy: bool,
    /// The code of its latest exit, if one is known. It may be running again.
    pub last_exit_code: Option<i64>,
    /// When it was last started, by the engine's clock.
    pub started: Option<SystemTime>,
    /// Its latest exit, as the engine reports it now.
    pub last_exit: Option<Exit>,
    /// The signal that the engine would stop it with, if it declares one.
    pub stop_signal: Option<String>,
    /// The labels of its pod.
    pub labels: BTreeMap<String, String>,
}

/// The end of one incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exit {
    /// When it exited, by the engine's clock.
    pub at: SystemTime,
    /// By how much the engine may have rounded that down.
    pub precision: Duration,
    /// None if the engine has forgotten it.
    pub code: Option<i64>,
    /// Whether the kernel killed it for lack of memory.
    pub is_out_of_memory: bool,
}

/// Whether a container runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// The engine has yet to start it, or to start it again.
    #[default]
    Waiting,
    /// It runs, but does not pass its health check.
    Running,
    /// It passes its health check, or has none.
    Healthy,
    /// It has exited with this code, and the engine leaves it at that.
    Exited(i64),
}

impl Instance {
    /// The address that new connections may go to.
    pub fn endpoint(&self) -> Option<IpAddr> {
        if self.is_live() {
            self.addresses.first().copied()
        } else {
            None
        }
    }

    /// Whether its addresses are known to be its own. A pod keeps them in its status after it has lost its sandbox.
    pub(crate) const fn is_live(&self) -> bool {
        self.is_running() && !self.is_leaving
    }

    pub(crate) const fn is_running(&self) -> bool {
        matches!(self.state, State::Running | State::Healthy)
    }
}

/// Runs the containers. Nodes are numbered as the service lists them.
#[allow(
    clippy::missing_errors_doc,
    reason = "every error is the engine's own message"
)]
pub trait Engine: Debug + Send + Sync {
    /// The latest that is known of a node. Does not block.
    fn instance(&self, node: usize) -> Instance;

    /// Fails if the containers are not those that the experiment describes.
    fn check(&self) -> Result<(), EngineError>;

    /// Why [`instance`](Self::instance) is no longer kept up to date, if so.
    fn lost(&self) -> Option<String> {
        None
    }

    /// The address of a balancer that takes the load instead of the nodes.
    fn balancer(&self) -> Option<SocketAddr> {
        None
    }

    /// The addresses behind the API server's Service. A network that balances at `connect()` puts these into packets.
    fn api_servers(&self) -> &[IpAddr] {
        &[]
    }

    /// Whether its node agents can enter containers. If not, they connect from their own network.
    fn has_privileged_agents(&self) -> bool {
        true
    }

    /// Prepares a node agent on `machine`, and returns the command whose standard streams are the agent's.
    fn agent(&self, machine: &str, is_cancelled: &dyn Fn() -> bool) -> Result<Command, EngineError>;

    /// Starts `count` load agents beside the nodes, which may run for `limit`. Also returns their addresses.
    fn load_agents(
        &self,
        _count: u32,
        _limit: Duration,
        _cx: &dyn Context,
    ) -> Result<(AgentHosts, Vec<IpAddr>), EngineError> {
        Err(EngineError::NotOnCluster)
    }

    /// The command that runs its further arguments in a container.
    fn exec(&self, instance: &Instance) -> Command;

    /// Whether a failed [`exec`](Self::exec) did run the user's program. False if the engine itself failed.
    fn has_run(&self, output: &Output) -> bool;

    /// The commands that print a node's log with time stamps. The caller appends `--tail`.
    fn logs(&self, instance: &Instance) -> Vec<Command>;

    /// Sends a signal so that the container stays down until [`start`](Self::start). False if it cannot: then the agent sends it,
    /// and the engine restarts the container when it sees fit.
    fn signal(&self, _instance: &Instance, _signal: &str) -> Result<bool, EngineError> {
        Ok(false)
    }

    /// Starts a container that [`signal`](Self::signal) has ended.
    fn start(&self, _instance: &Instance) -> Result<(), EngineError> {
        Ok(())
    }

    /// Whether a container is seen to listen on no port, although it did before a [`signal`](Self::signal).
    fn has_stopped_listening(&self, _instance: &Instance) -> bool {
        false
    }

    /// Freezes a container. False if it leaves that to the agent.
    fn pause(&self, _instance: &Instance) -> Result<bool, EngineError> {
        Ok(false)
    }

    /// Whether something else has ended a [`pause`](Self::pause). False if it leaves pauses to the agent.
    fn is_woken(&self, _instance: &Instance) -> bool {
        false
    }

    /// A path outside a container's volumes that has one of `texts`. None also if no restart keeps such files.
    fn find_outside_volumes(
        &self,
        _instance: &Instance,
        _texts: &[String],
    ) -> Result<Option<String>, EngineError> {
        Ok(None)
    }

    /// Ends a [`pause`](Self::pause). False if it leaves that to the agent.
    fn resume(&self, _instance: &Instance) -> Result<bool, EngineError> {
        Ok(false)
    }

    /// Deletes or evicts a pod, so that its controller replaces it.
    fn delete(&self, _instance: &Instance, _evicts: bool) -> Result<(), EngineError> {
        Err(EngineError::NotAPod)
    }

    /// Builds a `rollout`, or a `node-kill` for the machine of one of `candidates`, whose set-up returns that machine.
    fn cluster_fault<'a>(
        &'a self,
        _fault: PodFault,
        _candidates: &[Instance],
        injection: Injection<'a>,
    ) -> Built<'a> {
        Err(injection.unsupported())
    }

    /// Removes what Tally has created. Also happens when it is dropped.
    fn finish(&self) -> Result<(), EngineError>;
}

/// Whether an agent has to enter a container for this fault, whatever the engine. `in_cluster` says that pods send the load.
pub fn enters_containers(fault: &Primitive, in_cluster: bool) -> bool {
    match fault {
        Primitive::Network(network) => {
            // Load from this host passes through Tally's own proxy, which applies the fault without an agent.
            let affects_only_load = network.links.peers == [LOAD];
            in_cluster || !affects_only_load
        }
        other => *other == Primitive::Process(ProcessFault::Pause),
    }
}
