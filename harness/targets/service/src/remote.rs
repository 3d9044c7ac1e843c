//! The interface to a service that does not run on this machine.

use std::fmt::Debug;
use std::path::Path;
use std::time::{Duration, Instant};

use tally_agents::AgentHosts;
use tally_core::{Fault, Order};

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

    /// Creates the fault for `order`; `now` returns nanoseconds since the trial began. It ends early once `called_off` returns
    /// true.
    ///
    /// # Errors
    /// If there is no such fault.
    fn fault<'a>(
        &'a self,
        kind: &tally_config::FaultKind,
        order: Order,
        now: &'a (dyn Fn() -> u64 + Sync),
        called_off: &'a (dyn Fn() -> bool + Sync),
    ) -> Result<Box<dyn Fault + 'a>, tally_core::FaultError>;
}
