//! The interface to a service that does not run on this machine.

use std::fmt::Debug;
use std::path::Path;
use std::time::{Duration, Instant};

use tally_agents::AgentHosts;
use tally_chaos::{Fault, Order};

use tally_trial::Problem;

/// A place where somebody else runs the service, and where it can be watched and hurt.
pub trait RemoteTarget: Debug + Send + Sync {
    /// A trial begins at `start`, some moments from now; its files are in the folder `trial`.
    ///
    /// # Errors
    /// If it cannot be recorded.
    fn begin(&self, start: Instant, trial: &Path) -> Result<(), Problem>;

    /// Places for so many agents beside the service, which may run for `longest`.
    ///
    /// # Errors
    /// If they do not start.
    fn hosts(
        &self,
        agents: u32,
        longest: Duration,
        called_off: &dyn Fn() -> bool,
    ) -> Result<Box<dyn AgentHosts>, String>;

    /// A fault as ordered; `now` tells nanoseconds since the trial began. It ends early once `called_off` says so.
    ///
    /// # Errors
    /// If there is no such fault.
    fn fault<'a>(
        &'a self,
        kind: &tally_plan::FaultKind,
        order: Order,
        now: &'a (dyn Fn() -> u64 + Sync),
        called_off: &'a (dyn Fn() -> bool + Sync),
    ) -> Result<Box<dyn Fault + 'a>, tally_chaos::Problem>;
}
