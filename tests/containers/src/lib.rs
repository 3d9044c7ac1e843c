//! Real services and clusters for tests, in the manner of testcontainers: removed when the value is dropped.
//!
//! Single services (`services`, feature `docker`) are run by the `testcontainers` crate: it finds a free port, waits for a line
//! of the log and removes the container on drop and on signals. A cluster ([`Cluster`]) is run by the `kind` program: two nodes
//! that kubeadm joins are more than a container each, and the crate has no module for them. The crate does not clean up after
//! SIGKILL; for the cluster, the [`CleanupGuard`] does.

mod cleanup;
mod cluster;
#[cfg(feature = "docker")]
pub mod services;

pub use cleanup::CleanupGuard;
pub use cluster::{Cluster, Error};

/// Why containers and clusters are not available here; `None` if they are. Tests that need them print the reason and check
/// nothing.
pub fn missing() -> Option<&'static str> {
    let answers = std::process::Command::new("docker").arg("info").output();
    match answers {
        Ok(output) if output.status.success() => None,
        Ok(_) => Some("Docker does not answer here"),
        Err(_) => Some("Docker is not installed here"),
    }
}
