//! The kinds of faults, and the event that reports one. The types I to IV are those of the report (section 1.2).

use serde::{Deserialize, Serialize};

use crate::{Instant, NodeId};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultType {
    /// I: a worker is down.
    Worker,
    /// II: a leader replica is down.
    Leader,
    /// III: a follower replica is down.
    Follower,
    /// IV: the control plane is down.
    ControlPlane,
}

impl FaultType {
    /// The report's roman numeral.
    pub const fn numeral(self) -> &'static str {
        match self {
            Self::Worker => "I",
            Self::Leader => "II",
            Self::Follower => "III",
            Self::ControlPlane => "IV",
        }
    }
}

/// A message on the fault bus.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEvent {
    /// What kind of member failed.
    pub kind: FaultType,
    /// Which member.
    pub node: NodeId,
    /// The member's incarnation; an event about an earlier incarnation is ignored.
    pub incarnation: u32,
    /// Who noticed: `admin` (probes) or the worker (votes missing).
    pub source: String,
    /// When it was noticed.
    pub noticed: Instant,
}

impl FaultEvent {
    /// The note that the scheduler stores when it raises this fault.
    pub fn note(&self) -> String {
        format!("type {} by {}", self.kind.numeral(), self.source)
    }
}
