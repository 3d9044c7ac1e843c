//! The local world: a supervisor with real processes on loopback, so that a kill is a real kill. `tally up` and trials
//! on this host use it. The roles inside the processes are run by `tally-process`.
//!
//! ```text
//! `tally` ------------> supervisor --> control plane      (restarted by the supervisor)
//!                                 |--> workers, replicas  (asked for by the control plane, outlive it)
//! ```
//!
//! Each process gets its configuration as one JSON line on standard input, and reports where it listens as one JSON
//! line on standard output. Children end with their parent.
//!
//! # Terms
//!
//! The terms of `tally-model` and `tally-process` apply.
//!
//! - The *supervisor* is the process that runs a local platform. It is not part of the platform under test: it does
//!   what kubelet and operator do on a cluster.
//! - A *pod* is a child process of the supervisor: a worker, a replica or, as the victim of a fault, the control plane.
//! - An *announcement* is the line in which a child reports where it listens.
//!
//! # Example
//!
//! `Platform::start` starts a process that runs `serve_supervisor`, which starts another that runs
//! `serve_control_plane`. Once the gateway listens, the supervisor's `Announcement` gives the addresses for the
//! `State`. The fleet asks the supervisor for each member, which runs `serve_node`.
//!
//! To pause a worker for two seconds, a trial connects an `Operator` to the supervisor and calls `Operator::inject`.
//! The supervisor sends SIGSTOP, and two seconds later SIGCONT, without being asked again. `Platform::stop` waits until
//! every process is gone.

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
pub use operator::{InjectError, LocalStatus, Operator, OperatorError, PodStatus, inject_into_member};
pub use platform::{Error, MadeWith, Options, Platform, is_foreign_data};
pub use private::create_folder;
pub use state::{State, StateFile};
pub use supervisor::serve as serve_supervisor;
pub use tally_embedded::DiskFault;
pub use tally_process::Error as ChildError;
pub use tally_process::compiler::serve as serve_compiler;
pub use tally_wire::services::harm::What;
pub use tally_wire::services::{Harm as MemberHarm, HarmCount, Vitals};
