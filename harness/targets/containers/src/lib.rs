//! Nodes in containers, whether Docker or Kubernetes runs them.
//!
//! An [`Engine`] says where each node is. Everything else is shared: `deploy` turns any engine into the `Deployment` of
//! a trial. `DockerTarget` brings the engine for Docker, and `tally-kubernetes-target` the one for pods. The terms of
//! `tally-core`, `tally-host` and `tally-network` apply. A node keeps its index when its container is replaced.
//!
//! # Terms
//!
//! - The *engine* is the system that runs the containers: Docker or Kubernetes.
//! - A *machine* is a host on which containers run. Kubernetes calls it a node.
//! - An *instance* is the container that a node is in now, or was in last. Its `incarnation` identifies one start of
//!   that container.
//! - A *sandbox* is the container or pod that owns a network namespace.
//! - A *node agent* is Tally's process on a machine. It enters the containers there, to reach them and to inject the
//!   faults that the engine cannot, such as network faults.
//! - A *relay* gives a port of a node a local port that outlives the node's restarts. If this host cannot dial the node
//!   directly, the connection takes a *tunnel* through the node agent.
//! - An *interceptor* is an HTTP proxy that a node agent runs in the network namespace of a node.
//! - The *guard* is a separate process that cleans up in Docker, even if Tally is killed.
//!
//! # Example
//!
//! A Compose file has a database, which a fault kills.
//!
//! 1. `DockerTarget::start` calls `compose::start`, which runs the file apart from the user's own containers and data,
//!    and returns the engine, a `Docker`.
//! 2. `deploy` puts the engine into a `Fleet`, the state that relays and faults share, and opens a relay for each port
//!    of each node.
//! 3. A `ContainerFault` calls `Engine::signal`, which runs `docker kill`. The fault waits until `Engine::instance`
//!    shows that the container is down. Meanwhile the relay refuses connections.
//! 4. When its time is up, the fault calls `Engine::start` and waits until the node is ready. The container may have a
//!    new address by then, but clients reach it at the same local port.

mod agent;
mod cgroup;
mod command;
mod compose;
mod container;
mod deployment;
mod docker;
mod engine;
mod error;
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
pub use error::EngineError;
pub use logs::Lifecycles;
pub use replicas::Replicas;
pub use secrets::pods::{PodSource, SourceData, pod_sources, register_pod_secrets};
pub use target::DockerTarget;
pub use usage::ContainerUsage;

fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
