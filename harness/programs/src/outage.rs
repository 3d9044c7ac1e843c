//! What the supervisor of a program is told about power losses.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_core::{CrashState, DiskCall, DiskFault, FaultSpec, Moment, PowerLoss, Primitive};

/// One power loss of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outage {
    pub(crate) power: PowerLoss,
    pub(crate) seed: u64,
    /// How long the node stays down.
    pub(crate) down: Duration,
}

/// What must be known about a node's power losses before it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerPlan {
    /// The crash states that the node's disk has to prepare for.
    pub(crate) states: Vec<CrashState>,
    /// The power loss that strikes during the node's first start, if any.
    pub(crate) startup: Option<Outage>,
    /// Whether a fault drops pages before a power loss, by failing their sync.
    pub(crate) has_sync_errors: bool,
}

impl PowerPlan {
    /// Collects those of `faults` that can hit `node`.
    pub fn of(node: &str, faults: &[FaultSpec]) -> Self {
        let mut plan = Self::default();
        for fault in faults {
            let Some(position) = fault.selector.among.iter().position(|name| name == node) else {
                continue;
            };
            let Some(Primitive::Disk(disk_fault)) = fault.kind.primitive() else {
                continue;
            };
            plan.has_sync_errors |= match &disk_fault {
                DiskFault::Fail => true,
                DiskFault::Calls(error) => error.call == DiskCall::Sync,
                _ => false,
            };
            if let DiskFault::Crash(power) = disk_fault {
                plan.states.push(power.state);
                if power.strikes_during(Moment::Startup) {
                    // Each node that the fault can hit gets a seed of its own.
                    let seed = fault.seed ^ position as u64;
                    let down = Duration::from_nanos(fault.end - fault.start);
                    plan.startup = Some(Outage { power, seed, down });
                }
            }
        }
        plan
    }

    /// Whether the power fails during the node's first start.
    pub const fn hits_startup(&self) -> bool {
        self.startup.is_some()
    }
}
