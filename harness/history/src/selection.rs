//! Selects requests by their load, step, node and status.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Some of a trial's requests; the default is all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// A load, or one of its steps: `shopper`, `shopper.read`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<String>,
    /// The node that they were sent to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The status of their response: `503`, `5xx`, or a code such as `UNAVAILABLE`. Requests with another status still count as
    /// offered and sent, so that shares refer to all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
}

impl Selection {
    /// All requests.
    pub const ALL: &Self = &Self {
        load: None,
        node: None,
        status: None,
    };

    /// The name of the step or group that it selects.
    pub fn step(&self) -> Option<&str> {
        let (_load, step) = self.load.as_ref()?.split_once('.')?;
        Some(step)
    }

    /// This selection widened to all steps of its load: `shopper.read` becomes `shopper`.
    #[must_use]
    pub fn whole_load(&self) -> Self {
        let load = self.load.as_ref().and_then(|name| name.split('.').next());
        Self {
            load: load.map(str::to_owned),
            ..self.clone()
        }
    }

    /// Whether it selects all requests.
    pub fn is_all(&self) -> bool {
        self == Self::ALL
    }
}

/// `load shopper.read, node web-1`.
impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = [
            ("load", &self.load),
            ("node", &self.node),
            ("status", &self.status),
        ];
        let parts: Vec<String> = keys
            .iter()
            .filter_map(|(key, value)| Some(format!("{key} {}", value.as_ref()?)))
            .collect();
        f.write_str(&parts.join(", "))
    }
}
