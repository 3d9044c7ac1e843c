//! What a fault did to its victims' files and requests.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::time::TrialTime;

/// The file among a trial's logs that says how Tally's disk or network interfered with a program, if it did. It holds a `Doubt`.
pub const INTERFERENCE: &str = "interference.json";
/// `NODE.EXTENSION` exists among a trial's logs if nothing shows that this node kept its data in the folder that lost
/// power. It says why, except in older trials.
pub const MISSED_DATA_EXTENSION: &str = "missed-data";
/// `NODE.EXTENSION` exists among a trial's logs if this container kept what the load wrote outside its volumes. It has
/// the path.
pub const NO_VOLUME_EXTENSION: &str = "no-volume";

/// The file of a trial that lists the nodes which were dead during the read-back, although no fault held them.
pub const DEAD_NODES: &str = "dead-nodes.json";

/// The details of a fault that are known once it is over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aftermath {
    /// What each file lost in a power loss.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<FileLoss>,
    /// What each victim last did to its disk.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub traces: Vec<CrashTrace>,
    /// How each victim of a `stop` shut down.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shutdowns: Vec<Shutdown>,
    /// Whether the `proof` of a `command` fault still held although its `undo` succeeded.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub outlasted_undo: bool,
    /// Whether the fault changed the system for the rest of the trial.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub one_way: bool,
    /// Whether it is a step without `proof`: its command succeeded, and nothing shows what that changed.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub unproven: bool,
    /// The nodes that it killed for good.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub retired: Vec<String>,
    /// The programs that kept running while their disk returned errors. What they serve afterwards may be only in memory.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub survivors: Vec<String>,
    /// The programs that were started again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restarted: Vec<String>,
    /// Until when errors are attributed to the fault.
    /// None if the service may stay down, and in older trials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<TrialTime>,
    /// For each load and step with an outage: the time until which the outage certainly lasted, or the start of the
    /// trial if all its errors may be due to chance.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub proven_by_load: BTreeMap<String, TrialTime>,
}

/// What a power loss did to one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLoss {
    pub node: String,
    /// The path within its data directory.
    pub path: String,
    /// Written bytes that are lost.
    pub bytes: u64,
    /// What is lost, in words.
    pub detail: String,
}

/// The disk calls that led up to one crash of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashTrace {
    pub node: String,
    /// Its last calls, oldest first, each with a text that says whether it was durable.
    pub calls: Vec<(String, String)>,
    /// Why ext4 with its default options avoids this crash state; empty unless it is known to.
    pub beyond_ext4: Vec<String>,
    /// Whether ext4 has been seen to leave such a state. None in older trials, whose `beyond_ext4` was not checked against it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen_on_ext4: Option<bool>,
    /// Whether the node lost something on a host where Tally cannot see `sync` and `syncfs`.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub may_have_missed_syncs: bool,
}

impl CrashTrace {
    /// Says where its crash state can occur, as far as that is known.
    pub fn plausibility(&self) -> String {
        if self.may_have_missed_syncs {
            return "POSIX allows this state unless the program called sync or syncfs, which Tally cannot see on this host"
                .to_owned();
        }
        match self.seen_on_ext4 {
            Some(true) => "ext4 can leave this state".to_owned(),
            Some(false) if !self.beyond_ext4.is_empty() => {
                let reasons = self.beyond_ext4.join("; ");
                format!("POSIX allows this state, but ext4 by default avoids it: {reasons}")
            }
            Some(false) | None => "POSIX allows this state".to_owned(),
        }
    }
}

/// The shutdown of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shutdown {
    pub node: String,
    /// When it was asked to stop.
    pub signalled: TrialTime,
    /// When its last process was gone.
    pub exited: TrialTime,
    /// Whether it outlasted its grace period and was killed.
    pub killed: bool,
    /// The requests that were in flight between `signalled` and `exited`.
    pub in_flight: u64,
    /// Those of them that ended in a reset, a timeout or a server error.
    pub dropped: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_names_ext4_only_if_its_state_was_compared_with_it() {
        for (fields, expected) in [
            (
                r#""beyond_ext4": [], "seen_on_ext4": true"#,
                "ext4 can leave this state",
            ),
            (
                r#""beyond_ext4": [], "seen_on_ext4": false"#,
                "POSIX allows this state",
            ),
            (
                r#""beyond_ext4": ["why"], "seen_on_ext4": false"#,
                "POSIX allows this state, but ext4 by default avoids it: why",
            ),
            // Older trials.
            (r#""beyond_ext4": []"#, "POSIX allows this state"),
            (r#""beyond_ext4": ["why"]"#, "POSIX allows this state"),
        ] {
            let stored = format!(r#"{{"node": "a", "calls": [], {fields}}}"#);
            let trace: CrashTrace = serde_json::from_str(&stored).unwrap();
            assert_eq!(trace.plausibility(), expected);
        }
    }
}
