//! Process and network faults for the pods of a workload that scales. Such pods are not fixed nodes of the experiment, so each
//! victim gets a `Fleet` of its own with one node.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tally_cluster::in_parallel;
use tally_core::{Built, Context, Injection, Pick, Primitive, ProcessFault, Selector};
use tally_trial::{Trial, TrialError};

use crate::engine::{Engine, Instance, State};
use crate::fault::interface::InterfaceFault;
use crate::fault::process::{ContainerFault, Disruption, FaultSubject};
use crate::fleet::Fleet;

/// How long a container may take to be ready after its restart.
const RESTART_LIMIT: Duration = Duration::from_mins(2);

/// The node agents of a trial, and the pods that its faults have hit.
#[derive(Debug)]
pub struct Replicas<'a> {
    trial: &'a Trial<'a>,
    /// A fleet without nodes, which owns the agents that the victims' fleets share.
    fleet: Fleet,
    /// One slot for each fault of the plan, allocated up front so that a fault can borrow its victim from `&self`.
    victims: Vec<OnceLock<Replica<'a>>>,
    next_slot: AtomicUsize,
}

/// The pod that one fault hits. It is node 0 of its own fleet.
#[derive(Debug)]
struct Replica<'a> {
    trial: &'a Trial<'a>,
    fleet: Fleet,
    selector: Selector,
}

impl<'a> Replicas<'a> {
    /// Starts no agent yet. `runtime` serves the connections to them.
    pub fn new(trial: &'a Trial<'a>, engine: Box<dyn Engine>, runtime: tokio::runtime::Handle) -> Self {
        Self {
            trial,
            fleet: Fleet::new(engine, Vec::new(), runtime),
            victims: trial.plan.faults.iter().map(|_| OnceLock::new()).collect(),
            next_slot: AtomicUsize::new(0),
        }
    }

    /// Starts the agents on the machines of `pods`, and replaces those that were lost with their machine.
    ///
    /// # Errors
    /// If one does not start.
    pub fn start_agents(&self, mut pods: Vec<Instance>) -> Result<(), TrialError> {
        pods.sort_by(|one, other| one.machine.cmp(&other.machine));
        pods.dedup_by(|one, other| one.machine == other.machine);

        let is_cancelled = || self.trial.is_cancelled();
        let started = in_parallel(pods, |pod| {
            // `agent` starts the machine's agent if it has none, so the second call replaces a lost one.
            let is_agent_lost = self.fleet.agent(&pod, &is_cancelled)?.lost_reason.get().is_some();
            if is_agent_lost {
                self.fleet.stop_agent(pod.machine.as_deref().unwrap_or_default());
            }
            self.fleet.agent(&pod, &is_cancelled).map(drop)
        });
        started
            .into_iter()
            .collect::<Result<_, _>>()
            .map_err(TrialError::Environment)
    }

    /// Builds a fault for the only node of `engine`, which serves on `port`.
    ///
    /// # Errors
    /// If its agent does not start.
    pub fn fault<'f>(
        &'f self,
        engine: Box<dyn Engine>,
        port: u16,
        fault: &Primitive,
        mut injection: Injection<'f>,
    ) -> Built<'f> {
        let pod = engine.instance(0);
        let names = vec![pod.name.clone()];
        self.start_agents(vec![pod]).map_err(tally_core::FaultError::of)?;

        let slot = self.victims.get(self.next_slot.fetch_add(1, Ordering::Relaxed));
        let victim = slot
            .ok_or("the fault is not in the plan")?
            .get_or_init(|| Replica {
                trial: self.trial,
                fleet: self.fleet.sibling(engine, names.clone()),
                selector: Selector::among(names, Pick::One),
            });
        injection.selector = &victim.selector;
        injection.cx = victim;

        let disruption = match fault {
            Primitive::Process(ProcessFault::Kill) => Disruption::Kill,
            Primitive::Process(ProcessFault::Pause) => Disruption::Pause,
            Primitive::Process(ProcessFault::Stop(stop)) => Disruption::Stop(*stop),
            Primitive::Network(network) => {
                return Ok(Box::new(InterfaceFault {
                    fleet: &victim.fleet,
                    network: network.clone(),
                    port,
                    injection,
                    tap: None,
                }));
            }
            _ => return Err(injection.unsupported()),
        };
        Ok(Box::new(ContainerFault::new(victim, disruption, injection)))
    }

    fn victim_fleets(&self) -> impl Iterator<Item = &Fleet> {
        self.victims.iter().filter_map(|slot| Some(&slot.get()?.fleet))
    }

    /// How many packets the agents dropped although no fault asked for it.
    pub fn dropped_packets(&self) -> u64 {
        self.victim_fleets()
            .map(|fleet| fleet.overflows.load(Ordering::Relaxed))
            .sum()
    }

    /// What happened to the victims that users should know, each with its remedy.
    pub fn warnings(&self) -> Vec<(String, String)> {
        let mut warnings = Vec::new();
        for fleet in self.victim_fleets() {
            // Stop tracking restarts: one after this fault may have been caused by another fault.
            fleet.notes()[0].incarnation = None;
            let is_on_kubernetes = true;
            warnings.extend(crate::warnings::of_nodes(fleet, is_on_kubernetes));
        }
        warnings
    }

    /// Returns when the agents have ended their faults.
    pub fn stop(&self) {
        in_parallel(self.fleet.agents(), |agent| agent.stop());
    }
}

impl Context for Replica<'_> {
    fn now(&self) -> u64 {
        self.trial.now()
    }

    /// A fault ends with its pod, which an autoscaler may remove at any time.
    fn is_cancelled(&self) -> bool {
        let is_pod_gone = || self.fleet.engine.instance(0).sandbox.is_empty();
        self.trial.is_cancelled() || is_pod_gone()
    }
}

impl FaultSubject for Replica<'_> {
    fn fleet(&self) -> &Fleet {
        &self.fleet
    }

    fn serves(&self, node: usize) -> Result<(), String> {
        match self.fleet.engine.instance(node) {
            pod if pod.state == State::Healthy => Ok(()),
            pod => Err(format!("it is {}", pod.status)),
        }
    }

    fn restart_limit(&self) -> Duration {
        RESTART_LIMIT
    }

    fn is_load_running(&self) -> bool {
        let phases = &self.trial.plan.phases;
        !self.trial.is_cancelled() && Duration::from_nanos(self.now()) < phases.warmup + phases.measure
    }

    /// Does nothing: a log is lost only when its pod is deleted, which none of these faults does.
    fn save_log(&self, _: usize) {}
}
