//! The local world: a supervisor with real processes on loopback, so that a kill is a real kill.
//!
//! ```text
//! `tally` ------------> supervisor --> control plane      (restarted by the supervisor)
//!                                 |--> workers, replicas  (asked for by the control plane, outlive it)
//! ```
//!
//! Each process gets its configuration as one JSON line on standard input, and reports where it listens as one JSON line on
//! standard output. Children end with their parent.

mod announce;
mod config;
mod control_plane;
mod disk_and_clock;
mod node;
mod operator;
mod owner;
mod platform;
mod private;
mod state;
mod supervisor;

pub use announce::Announcement;
pub use config::{ControlPlaneConfig, NodeConfig, PodConfig, Secret, SupervisorConfig};
pub use control_plane::serve as serve_control_plane;
pub use disk_and_clock::DiskOrClockFault;
pub use node::serve as serve_node;
pub use operator::{LocalStatus, Operator, OperatorError, PodStatus, inject_into_member};
pub use platform::{Error, MadeWith, Options, Platform, is_foreign_data};
pub use private::create_folder;
pub use state::{State, StateFile};
pub use supervisor::serve as serve_supervisor;
pub use tally_embedded::DiskFault;
pub use tally_process::Error as ChildError;
pub use tally_wire::services::harm::What;
pub use tally_wire::services::{Harm as MemberHarm, HarmCount, Vitals};
