//! Nodes in containers, whether Docker or Kubernetes runs them.
//!
//! An [`Engine`] says where each node is. Everything else is shared: `relay.rs` gives each port of a node a local one that outlives
//! its restarts, and one *node agent* on each machine enters the containers to reach them and to inject faults.

mod agent;
mod cgroup;
mod command;
mod compose;
mod container;
mod deployment;
mod docker;
mod engine;
mod fault;
mod fleet;
mod json;
mod logs;
mod owner;
mod relay;
mod replicas;
mod restarts;
mod secrets;
mod shared_network;
mod target;
#[cfg(test)]
mod tests;
mod usage;
mod warnings;

pub use agent::{Container, POD_VARIABLE, build_image, in_docker, serve};
pub use command::{docker, output};
pub use compose::{
    compose_footprint, compose_overrides, compose_services, compose_version, describe_compose,
    register_compose_secrets,
};
pub use deployment::deploy;
pub use docker::{Leftover, find_leftovers};
pub use engine::{Engine, Exit, Instance, State, enters_containers};
pub use logs::Lifecycles;
pub use replicas::Replicas;
pub use secrets::pods::{PodSource, SourceData, pod_sources, register_pod_secrets};
pub use target::DockerTarget;
pub use usage::ContainerUsage;

fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
