//! The lines of `faults.jsonl` and `series.jsonl`.
//!
//! All times are by the harness's monotonic clock.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::aftermath::Aftermath;
use crate::cluster::FaultScope;
use crate::extra::Extra;
use crate::recorded_kind::RecordedKind;
use crate::time::TrialTime;

/// Version of all files in a run directory. Within a version, fields are only added.
pub const SCHEMA_VERSION: u32 = 1;

/// An observed effect, with its time and evidence.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Effect {
    /// When it was seen.
    pub at: TrialTime,
    /// What was seen: "process 4711 is gone (exit signal 9)".
    pub evidence: String,
}

/// One line of `faults.jsonl`: the log entry of one fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// Its name in the experiment.
    pub name: String,
    /// Its kind: `kill`, `pause`.
    pub kind: String,
    /// The role it was aimed at: `worker`, `leader`, `follower`, `control-plane`.
    pub role: String,
    /// The place it hit: `add-0/replica-2`.
    pub target: String,
    /// The nodes and links that it hit.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub scope: FaultScope,
    /// When it was planned.
    pub planned: TrialTime,
    /// How long it was to last.
    #[serde(with = "crate::time::nanoseconds")]
    pub duration: Duration,
    /// When the injection was requested.
    pub requested: Option<TrialTime>,
    /// When it was seen to have taken effect.
    pub effective: Option<Effect>,
    /// First failed or late request that it explains.
    pub symptom: Option<Effect>,
    /// When the system under test reported it.
    pub detected: Option<Effect>,
    /// When the service had recovered: a replacement serves, or responses succeed again.
    pub recovered: Option<Effect>,
    /// For a service: when each load, and each `LOAD.STEP`, had recovered. Those that did not are missing.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub recovered_by_load: BTreeMap<String, TrialTime>,
    /// For those that never recovered: when the last request that failed in their outage was sent.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub failing_by_load: BTreeMap<String, TrialTime>,
    /// When the fault itself had ended (process resumed, restarted or replaced).
    pub healed: Option<Effect>,
    /// What it did to files and requests.
    #[serde(flatten)]
    pub aftermath: Aftermath,
    /// Why a step is missing.
    pub problem: Option<String>,
}

/// Whether one of `faults` has killed the node with this index among `nodes` for good.
pub fn is_retired(faults: &[FaultRecord], nodes: &[String], node: u16) -> bool {
    let name = nodes.get(usize::from(node));
    faults
        .iter()
        .flat_map(|fault| &fault.aftermath.retired)
        .any(|retired| Some(retired) == name)
}

impl FaultRecord {
    /// The kind that `kind` names.
    pub fn recorded_kind(&self) -> RecordedKind {
        RecordedKind::from_name(&self.kind)
    }

    /// When it was to end.
    pub fn planned_end(&self) -> TrialTime {
        self.planned + self.duration
    }

    /// When it was over; none if it may still be active. A disk fault or a memory limit without an effect still ends by itself.
    pub fn end(&self) -> Option<TrialTime> {
        if let Some(healed) = &self.healed {
            Some(healed.at)
        } else if self.recorded_kind().expires_without_effect() && self.effective.is_none() {
            self.requested.map(|requested| requested + self.duration)
        } else {
            None
        }
    }

    /// Whether it is an operator's action, which need not harm the node that it runs on.
    pub const fn is_operator_action(&self) -> bool {
        self.aftermath.one_way && self.aftermath.retired.is_empty()
    }

    /// A planned fault that has not begun.
    pub fn planned(
        name: &str,
        kind: &str,
        role: impl Into<String>,
        at: TrialTime,
        duration: Duration,
    ) -> Self {
        Self {
            name: name.to_owned(),
            kind: kind.to_owned(),
            role: role.into(),
            target: String::new(),
            scope: FaultScope::default(),
            planned: at,
            duration,
            requested: None,
            effective: None,
            symptom: None,
            detected: None,
            recovered: None,
            recovered_by_load: BTreeMap::new(),
            failing_by_load: BTreeMap::new(),
            healed: None,
            aftermath: Aftermath::default(),
            problem: None,
        }
    }
}

/// One line of `series.jsonl`: the state of the system under test at one moment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// When the sample was taken.
    pub at: TrialTime,
    /// The fields of plug-ins.
    #[serde(flatten)]
    pub extra: Extra,
    /// Resident memory in bytes, or 0 if unknown: [`Self::primary_rss`], [`Self::member_rss`], and that of Tally itself.
    pub rss: [u64; 3],
}

impl Sample {
    /// The label of a service's peak [`Self::primary_rss`]. Stored results identify that entry only by this text, so it must
    /// not change.
    pub const LARGEST_PROGRAM_LABEL: &str = "largest program";

    /// Resident bytes of a service's largest program, or of a platform's control plane.
    pub const fn primary_rss(&self) -> u64 {
        self.rss[0]
    }

    /// Sets [`Self::primary_rss`].
    pub const fn set_primary_rss(&mut self, bytes: u64) {
        self.rss[0] = bytes;
    }

    /// Resident bytes of a platform's largest worker or replica; 0 for a service.
    pub const fn member_rss(&self) -> u64 {
        self.rss[1]
    }

    /// Resident bytes of the largest process under test; none if memory could not be measured.
    pub(crate) fn largest_rss(&self) -> Option<u64> {
        Some(self.primary_rss().max(self.member_rss())).filter(|bytes| *bytes > 0)
    }
}
