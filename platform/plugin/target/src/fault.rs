//! Faults of the platform: their victims, their actions, and the evidence that they took effect.
//!
//! They last a given time and end even if the harness is gone, because the platform ends them itself. This side chooses the victims, orders
//! the fault, and watches it.

mod cluster;
mod control_plane;
mod ledger;
mod local;
mod member;
mod planned;
mod victims;

use tally_local::DiskOrClockFault;
use tally_model::{FaultType, NodeId, Operation};

pub(crate) use cluster::{ClusterFault, ClusterField};
pub(crate) use control_plane::ControlPlaneFault;
pub use ledger::{Answered, explain};
pub(crate) use local::{LocalFault, LocalField};
pub(crate) use member::MemberFault;
pub use member::{MessageFault, evidence, harm_to};
pub use planned::order;
pub use victims::{Victim, choose};

/// An order for a fault of the platform.
pub type Order = tally_core::Order<Aim>;
/// An order with its start time.
pub type Planned = tally_core::Planned<Aim>;

/// The victims of a fault, and what happens to them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Aim {
    /// Their role.
    pub role: FaultType,
    /// Only in sets of this operation.
    pub operation: Option<Operation>,
    /// Only this member, whether it leads or not.
    pub member: Option<NodeId>,
    /// Only this role of the control plane, where its roles are pods of their own.
    pub part: Option<String>,
    /// What happens to them.
    pub does: FaultAction,
}

/// What a fault does to its victims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultAction {
    /// The fault's kind names the action: the victim's process, pod or machine is killed, paused or replaced.
    AsNamed,
    /// The victims' messages are disturbed or falsified.
    Messages(MessageFault),
    /// The disk or the clock of the control plane fails.
    Ground(DiskOrClockFault),
    /// A neighbour uses processors of their machine.
    Neighbour {
        /// What the ledger calls the machine.
        machine: String,
        /// Number of cores that it keeps busy.
        cores: u32,
    },
}

impl Aim {
    /// What is wrong with the messages of the victims, if that is the fault.
    pub const fn ill(&self) -> Option<&MessageFault> {
        match &self.does {
            FaultAction::Messages(ill) => Some(ill),
            _ => None,
        }
    }
}

impl tally_core::Aim for Aim {
    fn name(&self) -> String {
        match &self.does {
            FaultAction::Neighbour { machine, .. } => machine.clone(),
            _ if matches!(self.member, Some(NodeId::Replica(..))) => "replica".to_owned(),
            _ => tally_config::role_name(self.role).to_owned(),
        }
    }
}
