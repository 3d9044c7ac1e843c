//! Runtimes run a service that Tally does not start itself, such as Docker. `harness/targets/host/src/docker.rs` is the target for Docker.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::diagnose::Diagnostics;
use crate::keys;
use crate::keys::Reader;

macro_rules! runtimes {
    ($($runtime:ident = $noun:literal, { $($(#[doc = $help:literal])+ $key:ident,)+ })+) => {
        /// What runs a service.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Runtime {
            $(#[doc = $noun] $runtime,)+
        }

        keys! {
            #[allow(dead_code, reason = "the keys are read by name, for the runtime that the file chooses")]
            pub(crate) struct RuntimeKeys in "[target]" { $($($(#[doc = $help])+ $key: Option<String>;)+)+ }
        }

        const ALL: &[(Runtime, &[&str])] = &[$((Runtime::$runtime, &[$(stringify!($key)),+])),+];

        impl Runtime {
            /// The runtime's term for a service.
            pub(crate) const fn noun(self) -> &'static str {
                match self { $(Self::$runtime => $noun,)+ }
            }
        }
    };
}

// Every runtime: what it calls a service, and its keys of `[target]`. The first key names the service.
runtimes! {
    Docker = "Docker container", {
        /// The name or id of a running [Docker container](../guides/containers.md) on this machine.
        container,
        /// container: the port inside the container, if it publishes several: `"8080"`.
        container_port,
    }
}

/// A service in a runtime.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Managed {
    /// What runs it.
    pub runtime: Runtime,
    /// Its name there: the value of the runtime's first key.
    pub name: String,
    /// The runtime's other keys, as far as the file has them.
    pub options: BTreeMap<String, String>,
}

/// Reads the keys of the runtime that `[target]` names, and refuses those of all other kinds of target.
pub(crate) fn read(top: &Reader, table: &Reader, diagnostics: &mut Diagnostics) -> Option<Managed> {
    let chosen = ALL.iter().find(|(_, keys)| table.has(keys[0]));
    for (runtime, keys) in ALL.iter().filter(|other| Some(*other) != chosen) {
        let help = format!(
            "it belongs to a {}, which `{}` names: remove it",
            runtime.noun(),
            keys[0]
        );
        table.refuse(keys, &help, diagnostics);
    }
    let &(runtime, keys) = chosen?;
    let help = format!(
        "the target is a {} that is already running: remove it",
        runtime.noun()
    );
    table.refuse(&["workload", "command"], &help, diagnostics);
    if !table.has("driver") {
        table.refuse(&["environment", "working_dir"], &help, diagnostics);
    }
    top.refuse(&["program"], &help, diagnostics);
    let mut options: BTreeMap<String, String> = keys
        .iter()
        .filter_map(|key| Some(((*key).to_owned(), table.node(key)?.text()?.to_owned())))
        .collect();
    Some(Managed {
        runtime,
        name: options.remove(keys[0])?,
        options,
    })
}
