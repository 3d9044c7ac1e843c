//! `rehearsal.json` of a trial: what each read-back check was seen to detect.
//!
//! Tally evaluates such a check before and after a request, to learn whether the check can see the effect of that
//! request at all.

use serde::{Deserialize, Serialize};

use crate::evidence::Doubt;

/// The name of the document. Older trials lack it.
pub const REHEARSAL: &str = "rehearsal.json";

/// What a request did to its item, as one check saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Change {
    /// The check held before and after it.
    Unchanged,
    /// The check held before it, but with the request's own values only after it.
    Update,
    /// The check held only after it.
    Write,
    /// The check held only before it.
    Delete,
}

/// What the read-back checks of a trial were seen to detect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rehearsal {
    /// What the rehearsal showed of each request.
    pub changes: Vec<RehearsedRequest>,
    /// The steps whose `effect` no check can see, each as `load` and `step` of the history. They do not count as read back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unseen_steps: Vec<(u16, u16)>,
    /// Why the checks cannot show that the service keeps its writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<Doubt>,
}

/// One request of a load, seen by one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RehearsedRequest {
    /// The name of the load.
    pub load: String,
    /// The name of the step, if the load has steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// The request as in the experiment, with placeholders.
    pub request: String,
    /// The name of the check.
    pub check: String,
    /// What the check saw.
    pub change: Change,
}
