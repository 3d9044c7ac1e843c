//! Runtimes: what runs a service that Tally does not start itself, such as Docker. `harness/targets/service/src/docker.rs` is the target for Docker.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::diagnose::Diagnostics;
use crate::read::{Reader, target};
use crate::section::{Key, Kind, join, optional};
use crate::{FaultKind, Service};

macro_rules! runtimes {
    ($($runtime:ident = $noun:literal, [$($fault:literal),*], { $($key:literal: $help:literal,)+ })+) => {
        /// What runs a service.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Runtime {
            $(#[doc = $noun] $runtime,)+
        }

        /// The keys of `[target]` that belong to runtimes.
        pub(crate) const KEYS: [Key; [$($($key),+),+].len()] = join(&[$(&[$(optional($key, Kind::Text, $help)),+]),+]);
        const ALL: &[(Runtime, &[&str])] = &[$((Runtime::$runtime, &[$($key),+])),+];

        impl Runtime {
            /// The runtime's term for a service.
            pub(crate) const fn noun(self) -> &'static str {
                match self { $(Self::$runtime => $noun,)+ }
            }

            /// The kinds of faults that it injects itself.
            pub const fn faults(self) -> &'static [&'static str] {
                match self { $(Self::$runtime => &[$($fault),*],)+ }
            }
        }
    };
}

// Every runtime: what it calls a service, the faults that it injects, and its keys of `[target]`. The first key names the service.
runtimes! {
    Docker = "Docker container", ["kill", "pause"], {
        "container": "Which running [Docker container](../guides/containers.md) on this machine it is: its name or id.",
        "container_port": "container: the port inside it, if it publishes several: `\"8080\"`.",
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

impl Service {
    /// Whether its runtime injects faults of this kind.
    pub fn runtime_injects(&self, kind: &FaultKind) -> bool {
        let managed = self.managed.as_ref();
        managed.is_some_and(|managed| managed.runtime.faults().contains(&kind.name()))
    }
}

/// Reads the keys of the runtime that `[target]` names, and refuses those of all other kinds of target.
pub(crate) fn read(top: &Reader<'_>, table: &Reader<'_>, diagnostics: &mut Diagnostics) -> Option<Managed> {
    let chosen = ALL.iter().find(|(_, keys)| table.has(keys[0]));
    for (runtime, keys) in ALL.iter().filter(|other| Some(*other) != chosen) {
        let help = format!(
            "it belongs to a {}, which `{}` names: leave it out",
            runtime.noun(),
            keys[0]
        );
        target::refuse(table, keys, &help, diagnostics);
    }
    let &(runtime, keys) = chosen?;
    let help = format!(
        "the target is a {} that runs already: leave it out",
        runtime.noun()
    );
    target::refuse(
        table,
        &["workload", "command", "environment", "folder"],
        &help,
        diagnostics,
    );
    target::refuse(top, &["program"], &help, diagnostics);
    let mut options: BTreeMap<String, String> = keys
        .iter()
        .filter_map(|key| Some(((*key).to_owned(), table.text(key, diagnostics)?.to_owned())))
        .collect();
    Some(Managed {
        runtime,
        name: options.remove(keys[0])?,
        options,
    })
}

/// The keys of `[target]` with which a fault of this kind can be injected.
pub(crate) fn keys_for(kind: &str) -> Vec<&'static str> {
    let able = ALL.iter().filter(|(runtime, _)| runtime.faults().contains(&kind));
    std::iter::once("command")
        .chain(able.map(|(_, keys)| keys[0]))
        .collect()
}
