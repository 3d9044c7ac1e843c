//! A user's workload on Kubernetes as a target: finds it, watches it, removes its pods and nodes, and restores it.
//!
//! [`KubernetesTarget`] has one lock, one watch and one set of agents (`cluster.rs`). The load goes to the workload's Service
//! (`deployed.rs`) or, with `pods`, to each pod (`members.rs`).

mod agents;
mod autoscaler;
mod change;
mod cluster;
mod confirm;
mod controllers;
mod deployed;
mod discovery;
mod docker;
mod engine;
mod fault;
mod forward;
mod injector;
mod keda;
mod lanes;
mod lock;
mod manifest;
mod members;
mod nodes;
mod permissions;
mod pods;
mod pressure;
mod restore;
mod route;
mod scaler;
mod secrets;
mod server;
mod target;
mod view;
mod watch;

pub use agents::start_agents;
pub use change::check_files;
pub use docker::{Ending, Outage};
pub use manifest::{autoscaler_spec, mentions_scaled_object};
pub use permissions::{Permission, permissions, permissions_in_namespace};
pub use target::{Checked, KubernetesTarget, check, clean_up};
