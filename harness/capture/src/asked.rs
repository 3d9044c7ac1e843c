//! History lines for a user's service: its requests, and the results of reading them back.

use serde::{Deserialize, Serialize};

use crate::record::Fate;

/// One request to a service, from its due time to its end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Asked {
    /// Its number in the trial, from 0.
    pub n: u64,
    /// Which `[[load]]` it belongs to, from 0.
    pub load: u16,
    /// Method and path as in the experiment, with placeholders.
    pub request: String,
    /// When it was due.
    pub intended: u64,
    /// When its first byte was written to the socket; none if it was never sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<u64>,
    /// When the first byte of the answer arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_byte: Option<u64>,
    /// When its last byte arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done: Option<u64>,
    /// `ok`: answered, and the answer passed its checks. `fail`: certainly refused. `info`: unknown, so the service need
    /// not have kept it.
    pub fate: Fate,
    /// HTTP status; 0 if there was no answer. For a gRPC call, the HTTP status that `google/rpc/code.proto` maps its code to.
    pub status: u16,
    /// How often it was sent.
    pub attempts: u32,
    /// Whether the request was acknowledged and is to be read back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub owed: bool,
    /// The failed check, if the answer was neither a refusal nor a failure and should have passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unmet: Option<String>,
    /// The request's read or write of a key, if its load declares one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// A human-readable description of what went wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// A request's read or write of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// The key.
    pub key: String,
    /// The value written or read; none if a read found nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// True for a write, false for a read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub write: bool,
}

/// The result of reading back an acknowledged request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Found {
    /// It is there, as it was acknowledged.
    #[default]
    Kept,
    /// It is gone.
    Gone,
    /// Something else is there.
    Changed,
    /// It is there more than once.
    Doubled,
    /// No attempt to read it back got an answer.
    Unknown,
}

/// The read-back of an acknowledged request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Kept {
    /// The number of the request.
    pub n: u64,
    /// When the answer arrived.
    pub at: u64,
    /// What the read-back found.
    #[serde(default, skip_serializing_if = "is_kept")]
    pub found: Found,
    /// Human-readable detail: which check failed, when the request was acknowledged, and near which fault. Empty if it was kept.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The fault that the request is attributed to, if it was not kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
    /// True if it was read back right after a fault, during the load; the result that counts is the one after the load.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub early: bool,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde hands over a reference")]
fn is_kept(found: &Found) -> bool {
    *found == Found::Kept
}
