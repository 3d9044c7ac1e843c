//! The history line for a request that is not part of the load.

use serde::{Deserialize, Serialize};

use crate::op::RequestRecord;

/// Why Tally sent a request that the schedule does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Purpose {
    /// To see a read-back check work.
    Rehearsal,
    /// To see whether an outage ends after the load.
    Recovery,
    /// Only in older histories: to see whether a login has expired.
    Expiry,
}

/// A request outside the schedule. It counts in no figure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtraRequest {
    /// Why it was sent.
    pub purpose: Purpose,
    /// The request and its completion, with the fields of `asked`.
    pub request: RequestRecord,
}
