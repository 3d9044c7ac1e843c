//! A trial of a user's workload on Kubernetes: finds it, watches it, takes pods and machines from it, and puts it back as it was.
//!
//! [`Deployed::find`] looks for everything that belongs to the workload. [`Deployed::prepare`] changes what the trial needs, and waits until
//! pods and autoscaler are at rest. The trial sends its load to [`Deployed::reached`], and uses `tally_service::RemoteTarget` to announce its start
//! and to order faults. [`Deployed::finish`] puts everything back.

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
mod system;
mod view;
mod watch;

pub use change::check_files;
pub use deployed::{Deployed, clean_up};
pub use found::{Checked, check};
pub use manifest::{autoscaler_spec, is_of_keda};
pub use rights::{Right, rights, rights_in_namespace};
pub use system::Workload;
pub use tally_service::TrialError;
