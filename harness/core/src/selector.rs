//! Which instances of a target a fault hits.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// How many of the candidates are hit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Pick {
    /// One, drawn from the seed.
    #[default]
    One,
    /// The largest number that is less than half.
    Minority,
    /// The smallest number that is more than half.
    Majority,
    /// All of them.
    All,
}

impl Pick {
    /// The name used in files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::One => "one",
            Self::Minority => "minority",
            Self::Majority => "majority",
            Self::All => "all",
        }
    }

    /// How many of `candidates` are hit.
    pub const fn victim_count(self, candidates: usize) -> usize {
        match self {
            Self::One => 1,
            Self::Minority => candidates.saturating_sub(1) / 2,
            Self::Majority => candidates / 2 + 1,
            Self::All => candidates,
        }
    }
}

/// Describes the victims of a fault. The target resolves it when the fault fires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector {
    /// How many of the candidates are hit.
    pub pick: Pick,
    /// The candidates' names, joined with commas; none if a plug-in selects them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// The candidates: programs of a service, or the labels of a workload's pods (its name for any of them).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub among: Vec<String>,
    /// The role that victims have when the fault fires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_role: Option<String>,
    /// How long the fault waits for a node to take up that role; none if it hits a present holder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor_within: Option<Duration>,
    /// The fields by which a plug-in selects victims.
    #[serde(flatten)]
    pub plugin: Map<String, Value>,
}

impl Selector {
    /// Selects `pick` of the candidates `among`.
    pub fn among(among: Vec<String>, pick: Pick) -> Self {
        // The stored format has these two plug-in fields for every target, so they get fixed values here.
        let stored = [("role", Value::from("control-plane")), ("operation", Value::Null)];
        Self {
            pick,
            program: (!among.is_empty()).then(|| among.join(", ")),
            among,
            node_role: None,
            successor_within: None,
            plugin: stored
                .map(|(key, value)| (key.to_owned(), value))
                .into_iter()
                .collect(),
        }
    }

    /// The candidates' names, joined with commas; empty if a plug-in selects them.
    pub fn name(&self) -> &str {
        self.program.as_deref().unwrap_or_default()
    }
}
