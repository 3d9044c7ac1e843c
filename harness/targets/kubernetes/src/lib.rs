//! A user's workload on Kubernetes as a target: finds it, watches it, removes its pods and nodes, and restores it.
//!
//! [`KubernetesTarget`] locks the workload, applies the trial's changes, and waits until pods and autoscaler are stable. The load is
//! that of any service.

mod autoscaler;
mod change;
mod controllers;
mod deployed;
mod docker;
mod fault;
mod firewall;
mod forward;
mod found;
mod jobs;
mod keda;
mod lock;
mod machine;
mod manifest;
mod node_port;
mod pods;
mod prepare;
mod pressure;
mod restore;
mod rights;
mod route;
mod scaler;
mod server;
mod target;
mod view;
mod watch;

pub use change::check_files;
pub use deployed::clean_up;
pub use found::{Checked, check};
pub use manifest::{autoscaler_spec, is_of_keda};
pub use rights::{Right, rights, rights_in_namespace};
pub use tally_service::TrialError;
pub use target::KubernetesTarget;
