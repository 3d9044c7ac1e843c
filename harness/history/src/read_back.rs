//! The history line for one read-back of a write.

use std::ops::Not;

use serde::{Deserialize, Serialize};

use crate::op::{Cause, Transcript};
use crate::time::TrialTime;

/// What a read-back found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Found {
    /// The write is there, as it was acknowledged.
    #[default]
    Kept,
    /// It is missing.
    Gone,
    /// Something else is there.
    Changed,
    /// It is there more than once.
    Doubled,
    /// No response says whether it is there.
    Unknown,
}

impl Found {
    /// Whether the response shows that the write is not as it was acknowledged.
    pub const fn is_miss(self) -> bool {
        matches!(self, Self::Gone | Self::Changed | Self::Doubled)
    }
}

/// One read-back. A write that is missed at first has several: the first miss, and what became of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadBack {
    /// The id of the write.
    pub n: u64,
    /// The index of the write's load, whose error budget applies to the read.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub load: u16,
    /// The index of the check among the read-back checks of the write's load.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub check: u16,
    /// The index of the node, if the check reads from every node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u16>,
    /// When the read was sent, unless the write was simply found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<TrialTime>,
    /// When the response arrived.
    pub at: TrialTime,
    /// What it shows.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub found: Found,
    /// The cause of an error that is a sign of an outage: no response, or a server error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Cause>,
    /// A miss proves no loss: the check's `within` had not passed yet, or the check has not been seen to find such an item.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub provisional: bool,
    /// Tally gave up on this read: it had worked for such an item, and has since got server errors for the length of a deadline.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub unreadable: bool,
    /// How many server errors the read-back got between its previous conclusive response and this one.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub server_errors: u32,
    /// The line stands for so many further reads of writes that were found, sent one at a time because reads had failed. `server_errors` of them failed in any way.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub streak: u32,
    /// The read was sent right after a fault, while the load went on.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub early: bool,
    /// Which check failed and why, when the write was acknowledged, and near which fault. Empty if the write was found.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The fault that a miss is attributed to, if only one can have caused it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
    /// The faults that may have caused it, if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspects: Vec<String>,
    /// The check would also pass if the write had been lost: a later one has replaced or deleted its item.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub overwritten: bool,
    /// This is the check's negative control: it asked for an item like that of write `n` that was never written. Finding it means that
    /// the check cannot see a loss.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub control: bool,
    /// The write was not acknowledged, so it may be absent.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub interrupted: bool,
    /// The write as it was sent, unless it was simply found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<String>,
    /// The read and its response, unless the write was simply found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transcript: Option<Transcript>,
}
