//! `container`: a single Docker container that already runs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Service;
use crate::diagnose::Diagnostics;
use crate::keys;
use crate::keys::Reader;

keys! {
    pub(crate) struct RuntimeKeys in "[target]" {
        /// The name or id of a running [Docker container](../guides/compose.md#a-single-container) on this machine.
        container: Option<String>;
        /// container: the port inside the container, if it publishes several: `"8080"`.
        container_port: Option<String>;
    }
}

/// What runs a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Runtime {
    /// Docker.
    Docker,
}

/// A service that a container runtime already runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Managed {
    /// What runs it.
    pub runtime: Runtime,
    /// The name or id of its container.
    pub name: String,
    /// The runtime's other keys that the file sets. For Docker, that is only `container_port`.
    pub options: BTreeMap<String, String>,
}

impl Service {
    /// Whether its nodes are containers, which can declare the signal that stops them.
    pub const fn has_own_stop_signal(&self) -> bool {
        self.managed.is_some() || self.has_containers()
    }
}

/// Reads the container that `[target]` names, and refuses the keys of all other kinds of target.
pub(crate) fn read(
    keys: &RuntimeKeys,
    file: &Reader,
    target: &Reader,
    diagnostics: &mut Diagnostics,
) -> Option<Managed> {
    if !target.has("container") {
        let help = "it belongs to a Docker container, which `container` names: remove it";
        target.refuse(&["container_port"], help, diagnostics);
        return None;
    }

    let help = "the target is a Docker container that is already running: remove it";
    target.refuse(&["workload", "command"], help, diagnostics);
    // With a driver, these keys configure the process of the driver.
    if !target.has("driver") {
        target.refuse(&["environment", "working_dir"], help, diagnostics);
    }
    file.refuse(&["program"], help, diagnostics);

    let options = keys
        .container_port
        .iter()
        .map(|port| ("container_port".to_owned(), port.clone()));
    Some(Managed {
        runtime: Runtime::Docker,
        name: keys.container.clone()?,
        options: options.collect(),
    })
}
