//! The interface of the harness to a platform on this host or on a cluster.

mod cluster;
mod hpa;
mod local;

use std::net::SocketAddr;
use std::time::Duration;

use tally_agents::AgentHosts;
use tally_base::Cause;
use tally_config::Experiment;
use tally_core::{Capabilities, FaultError, FaultSpec};
use tally_model::{Layer, Observation};
use tally_platform_cluster::LogGaps;
use tally_platform_history::HpaLine;

pub(crate) use cluster::Cluster;
pub use local::Local;
pub(crate) use local::{OwnedPlatform, STORE_FILES};

/// Resident bytes of the platform's processes, and their CPU time.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemoryUsage {
    /// The current resident bytes of the control plane.
    pub control_plane: u64,
    /// The current resident bytes of the largest worker or replica.
    pub largest_member: u64,
    pub control_plane_peak: u64,
    /// The highest memory use of any worker or replica that is running now.
    pub member_peak: u64,
    /// The CPU time of all processes so far, including those that have ended.
    pub cpu_time: Option<Duration>,
}

/// A platform that runs somewhere.
pub trait World: Sync {
    /// The gateway's HTTP address.
    fn http(&self) -> SocketAddr;
    /// The platform's id, which is part of every signature: 32 hexadecimal digits.
    fn cluster(&self) -> String;
    /// The token that deploying a function needs, if any.
    fn deploy_token(&self) -> Option<String>;
    /// Starts the workers of layers that run on demand, where the platform does not do that itself.
    ///
    /// # Errors
    /// If the cluster refuses.
    fn activate(&self, _layers: &[Layer]) -> Result<(), tally_platform_cluster::Error> {
        Ok(())
    }
    /// Where the logs are, as a hint for error messages.
    fn logs(&self) -> String;
    /// The observations of its processes so far, with times of the wall clock, in no order.
    fn observations(&self) -> Vec<Observation>;
    /// Fetches the observations that have not arrived by themselves.
    fn catch_up(&self) {}
    /// What the observations may still lack after that.
    fn log_gaps(&self) -> LogGaps {
        LogGaps::default()
    }
    /// Called while its workers start.
    ///
    /// # Errors
    /// If waiting for them is of no use.
    fn check_start(&self) -> Result<(), tally_platform_cluster::Error> {
        Ok(())
    }
    /// How many workers and replicas run; none if it cannot count them.
    fn running_members(&self) -> Option<u64> {
        None
    }
    /// Inputs and decisions of its live autoscalers, if it has any; `trial_start` is in wall-clock nanoseconds.
    fn autoscalers(&self, _trial_start: u64) -> Vec<HpaLine> {
        Vec::new()
    }
    /// Returns a function that samples memory use; it returns none where that cannot be measured.
    fn memory(&self) -> Box<dyn FnMut() -> Option<MemoryUsage> + Send>;
    /// Pods for agents on the platform's own nodes, which may run for `time_limit`.
    ///
    /// # Errors
    /// If they do not start, or if the platform has no cluster.
    fn agent_hosts(&self, _agents: u32, _time_limit: Duration) -> Result<AgentHosts, Cause> {
        Err("the platform runs on this host: leave out --in-cluster".into())
    }
    /// Called before the load.
    ///
    /// # Errors
    /// If one of `faults` cannot reach the running platform.
    fn check_faults(&self, _faults: &[FaultSpec]) -> Result<(), FaultError> {
        Ok(())
    }
    /// The faults that it supports.
    fn capabilities<'a>(&'a self, experiment: &'a Experiment) -> Capabilities<'a>;
}

/// A platform that was started for a trial and is stopped after it.
pub(crate) trait StartedPlatform: Send {
    /// Restarts parts that are not under test and were lost; returns a message about it.
    fn maintain(&mut self) -> Option<String>;
    /// Stops it and removes what it made.
    fn stop(self: Box<Self>) -> Result<(), Cause>;
}
