//! The interface to a service that does not run on this machine.

use std::fmt::Debug;
use std::path::Path;
use std::time::{Duration, Instant};

use tally_agents::AgentHosts;
use tally_core::Capabilities;

use tally_trial::TrialError;

/// A remote environment that runs the service, where it can be observed and faults can be injected.
pub trait RemoteTarget: Debug + Send + Sync {
    /// A trial begins at `start`, some moments from now; its files are in the folder `trial`.
    ///
    /// # Errors
    /// If it cannot be recorded.
    fn begin(&self, start: Instant, trial: &Path) -> Result<(), TrialError>;

    /// Starts hosts for `agents` agents next to the service; they may run for `longest`.
    ///
    /// # Errors
    /// If they do not start.
    fn hosts(
        &self,
        agents: u32,
        longest: Duration,
        called_off: &dyn Fn() -> bool,
    ) -> Result<Box<dyn AgentHosts>, String>;

    /// What it lets faults do.
    fn capabilities(&self) -> Capabilities<'_>;
}
