//! The shared state of a trial's containers: the engine that runs them, their node agents, and what faults have done to
//! each.
//!
//! Nodes are indices into `names`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use tally_cluster::ExecError;
use tally_cluster::{CommandOutput, Nodes};
use tally_core::{HoldKind, Holds};
use tokio::runtime::Handle;

use crate::agent::Agent;
use crate::command::{last_lines, run};
use crate::engine::{Engine, Instance};
use crate::lock;
use crate::restarts::Restarts;

/// What Tally knows of a node beyond what the engine says.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeNotes {
    /// A fault has ended it, and the engine has not started it again. That is not the service's doing.
    pub(crate) awaits_start: bool,
    /// The incarnation that a fault has ended, which the engine reports only later.
    pub(crate) ended_incarnation: Option<String>,
    /// The incarnation that a fault has asked to shut down.
    pub(crate) stopping_incarnation: Option<String>,
    /// A fault has killed it for good, so Tally does not wait for it to be ready.
    pub(crate) is_retired: bool,
    /// How a `stop` had to kill it, if one did.
    pub(crate) forced_stop: Option<String>,
    /// The longest that the engine took to start it after a fault.
    pub(crate) start_delay: Duration,
    pub(crate) restarts: Restarts,
    /// The last start that Tally knows of; none if it did not run when the load began.
    pub(crate) incarnation: Option<String>,
}

/// The result of starting one machine's agent. Callers wait on the slot, without locking the map of all agents.
type AgentSlot = Arc<OnceLock<Result<Arc<Agent>, String>>>;

#[derive(Debug)]
pub(crate) struct Fleet {
    pub(crate) engine: Box<dyn Engine>,
    pub(crate) names: Vec<String>,
    /// Why Tally itself could not reach a node.
    pub(crate) access_error: OnceLock<String>,
    /// Packets that agents dropped although no fault asked for it.
    pub(crate) overflows: AtomicU64,
    pub(crate) runtime: Handle,
    notes: Mutex<Vec<NodeNotes>>,
    holds: Mutex<Holds<usize>>,
    /// The node agents, by the name of their machine.
    agents: Arc<Mutex<BTreeMap<String, AgentSlot>>>,
    id_counter: Arc<AtomicU64>,
}

impl Fleet {
    pub(crate) fn new(engine: Box<dyn Engine>, names: Vec<String>, runtime: Handle) -> Self {
        Self {
            notes: Mutex::new(vec![NodeNotes::default(); names.len()]),
            engine,
            names,
            runtime,
            access_error: OnceLock::new(),
            overflows: AtomicU64::new(0),
            holds: Mutex::default(),
            agents: Arc::default(),
            id_counter: Arc::default(),
        }
    }

    /// A fleet of other nodes that shares this fleet's agents.
    pub(crate) fn sibling(&self, engine: Box<dyn Engine>, names: Vec<String>) -> Self {
        Self {
            agents: Arc::clone(&self.agents),
            id_counter: Arc::clone(&self.id_counter),
            ..Self::new(engine, names, self.runtime.clone())
        }
    }

    /// Stops the agent of a machine. The next call for one starts another.
    pub(crate) fn stop_agent(&self, machine: &str) {
        let slot = lock(&self.agents).get(machine).cloned().unwrap_or_default();
        if let Some(Ok(agent)) = slot.get() {
            agent.stop();
        }
        lock(&self.agents).remove(machine);
    }

    pub(crate) fn notes(&self) -> MutexGuard<'_, Vec<NodeNotes>> {
        lock(&self.notes)
    }

    /// Which nodes are held by which faults.
    pub(crate) fn holds(&self) -> MutexGuard<'_, Holds<usize>> {
        lock(&self.holds)
    }

    pub(crate) fn index(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|known| known == name)
    }

    pub(crate) fn instances(&self) -> Vec<Instance> {
        (0..self.names.len())
            .map(|node| self.engine.instance(node))
            .collect()
    }

    /// The instance of a node, if its addresses may be dialled.
    pub(crate) fn live_instance(&self, node: usize) -> Option<Instance> {
        let instance = self.engine.instance(node);
        let is_ended = self.notes()[node].ended_incarnation.as_ref() == Some(&instance.incarnation);

        (instance.is_live() && !is_ended && self.engine.lost().is_none()).then_some(instance)
    }

    /// Calls `terminate` to end an instance. The instance is marked as ended first, so that it gets no new connections; the mark is
    /// removed if `terminate` fails.
    pub(crate) fn end_instance<T, E>(
        &self,
        node: usize,
        instance: &Instance,
        terminate: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        self.notes()[node].ended_incarnation = Some(instance.incarnation.clone());
        terminate().inspect_err(|_| self.notes()[node].ended_incarnation = None)
    }

    /// Counts the restarts since the last call that no fault asked for.
    pub(crate) fn note_restarts(&self) {
        for (node, notes) in self
            .notes()
            .iter_mut()
            .enumerate()
            .filter(|(_, notes)| !notes.awaits_start)
        {
            let current = self.engine.instance(node).incarnation;
            if let Some(known) = notes.incarnation.as_mut()
                && *known != current
                && !current.is_empty()
            {
                *known = current;
                notes.restarts.add(Instant::now());
            }
        }
    }

    /// An id for a fault in an agent.
    pub(crate) fn next_id(&self) -> u64 {
        self.id_counter.fetch_add(1, Ordering::Relaxed)
    }

    /// The agent that serves `instance`. The first call for a machine starts it.
    pub(crate) fn agent(
        &self,
        instance: &Instance,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Arc<Agent>, String> {
        let machine = instance.machine.as_ref().ok_or("the node is on no machine")?;
        let slot = Arc::clone(lock(&self.agents).entry(machine.clone()).or_default());
        let start = || {
            let started = self
                .engine
                .agent(machine, is_cancelled)
                .map_err(|error| error.to_string())
                .and_then(|command| Agent::start(command, &self.runtime));
            started.map_err(|why| format!("the node agent does not start: {why}"))
        };
        slot.get_or_init(start).clone()
    }

    /// A further agent beside `instance`, to clean up after one that is lost. The caller stops it.
    pub(crate) fn spare_agent(&self, instance: &Instance) -> Result<Arc<Agent>, String> {
        let machine = instance.machine.as_ref().ok_or("the node is on no machine")?;
        let command = self.engine.agent(machine, &|| false);
        Agent::start(command.map_err(|error| error.to_string())?, &self.runtime)
    }

    /// The agents that have been started.
    pub(crate) fn agents(&self) -> Vec<Arc<Agent>> {
        lock(&self.agents)
            .values()
            .filter_map(|slot| slot.get()?.clone().ok())
            .collect()
    }

    /// Adds the new lines of a node's log to its file in `logs`, and returns the file's path.
    pub(crate) fn save_log(&self, node: usize, logs: &Path) -> Option<PathBuf> {
        crate::logs::save(
            &*self.engine,
            &self.engine.instance(node),
            &self.names[node],
            logs,
        )
    }
}

impl Nodes for Fleet {
    fn is_running(&self, node: usize) -> bool {
        self.holds().on(&node).all(|hold| hold.kind == HoldKind::Claim)
    }

    fn retire(&self, node: usize) {
        self.notes()[node].is_retired = true;
    }

    fn has_label(&self, node: usize, label: &str) -> bool {
        let labels = self.engine.instance(node).labels;
        label
            .split_once('=')
            .is_some_and(|(key, value)| labels.get(key).is_some_and(|found| found == value))
    }

    fn exec(
        &self,
        node: usize,
        command: &[String],
        timeout: Duration,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<CommandOutput, ExecError> {
        let begun = Instant::now();
        let mut exec = self.engine.exec(&self.engine.instance(node));
        let output = run(exec.args(command), &|| {
            begun.elapsed() > timeout || is_cancelled()
        })?;
        if output.status.success() {
            return Ok(CommandOutput::Success(
                String::from_utf8_lossy(&output.stdout).into_owned(),
            ));
        }
        let lines = last_lines(&[&output.stdout[..], &output.stderr].concat());
        let why = format!(
            "the command ended with {}: {lines}",
            tally_supervisor::describe_exit(output.status)
        );
        if self.engine.has_run(&output) {
            Ok(CommandOutput::Failure(why))
        } else {
            Err(why.into())
        }
    }
}
