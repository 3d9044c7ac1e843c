//! A platform on a Kubernetes cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tally_agents::{AgentHosts, attach, wall};
use tally_base::Cause;
use tally_config::Experiment;
use tally_core::{Capabilities, FaultError, FaultSpec};
use tally_model::{Layer, Observation, Step};
use tally_platform_cluster::{Agents, LOAD_NAMESPACE, LiveFact, LogGaps, Platform, SYSTEM_NAMESPACE};
use tally_platform_history::HpaLine;

use super::{MemoryUsage, StartedPlatform, World, hpa};
use crate::fault::{PlatformFaults, Site, Timers, require_local_nodes};

/// A platform whose pods an operator watches.
#[derive(Debug)]
pub(crate) struct Cluster(pub(crate) Platform);

impl World for Cluster {
    fn http(&self) -> SocketAddr {
        self.0.gateway()
    }

    fn cluster(&self) -> String {
        self.0.id().to_owned()
    }

    fn deploy_token(&self) -> Option<String> {
        Some(self.0.deploy_token().to_owned())
    }

    fn activate(&self, layers: &[Layer]) -> Result<(), tally_platform_cluster::Error> {
        self.0.activate(layers)
    }

    fn logs(&self) -> String {
        format!("`kubectl -n {SYSTEM_NAMESPACE} logs deployment/scheduler` and the like")
    }

    /// Leaves out the responses of the metrics adapter, which are part of `autoscalers`.
    fn observations(&self) -> Vec<Observation> {
        let mut observations = self.0.operator().observations();
        observations.retain(|observation| observation.step != Step::MetricServed);
        observations
    }

    fn catch_up(&self) {
        self.0.operator().catch_up();
    }

    fn log_gaps(&self) -> LogGaps {
        self.0.operator().log_gaps()
    }

    fn check_start(&self) -> Result<(), tally_platform_cluster::Error> {
        self.0.operator().require_images()
    }

    fn autoscalers(&self, trial_start: u64) -> Vec<HpaLine> {
        let changes = self.0.operator().scaling_changes();
        let has_autoscaler = changes
            .iter()
            .any(|(_, fact)| matches!(fact, LiveFact::Autoscaler(_)));
        if !has_autoscaler {
            return Vec::new();
        }
        // Without the version, decisions cannot be recomputed, and `hpa-replay` says so; the run itself is not affected.
        let version = self.0.operator().server_version().unwrap_or_else(|error| {
            tracing::warn!(%error, "the version of the API server is not known");
            String::new()
        });
        hpa::lines(
            version,
            changes,
            &self.0.operator().observations(),
            trial_start,
            wall(),
        )
    }

    /// The memory of processes on other nodes is not measured.
    fn memory(&self) -> Box<dyn FnMut() -> Option<MemoryUsage> + Send> {
        Box::new(|| None)
    }

    fn agent_hosts(&self, count: u32, time_limit: Duration) -> Result<AgentHosts, Cause> {
        let agents = Agents::start(self.0.operator(), count, time_limit)?;
        let attach_command = |pod: &String| attach(self.0.operator().context(), LOAD_NAMESPACE, pod);
        Ok(AgentHosts {
            commands: agents.pods().iter().map(attach_command).collect(),
            addresses: vec![agents.gateway()],
            remove: Box::new(move || Ok(agents.stop()?)),
        })
    }

    fn check_faults(&self, faults: &[FaultSpec]) -> Result<(), FaultError> {
        require_local_nodes(self.0.operator(), faults)
    }

    fn capabilities<'a>(&'a self, experiment: &'a Experiment) -> Capabilities<'a> {
        let faults = PlatformFaults {
            site: Site::Cluster(Arc::clone(self.0.operator()), Timers::default()),
            gateway: self.0.gateway(),
            experiment,
            observations: Box::new(|| self.observations()),
        };
        faults.capabilities()
    }
}

impl StartedPlatform for Platform {
    /// A cluster repairs itself; that is what is under test.
    fn maintain(&mut self) -> Option<String> {
        None
    }

    fn stop(self: Box<Self>) -> Result<(), Cause> {
        Ok(Platform::stop(*self)?)
    }
}
