//! What a request records for the check of deliveries. `delivery.rs` says how messages and sockets are known.

use serde::{Deserialize, Serialize};

use crate::time::TrialTime;

/// What a request of a sender or a listener records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Messages {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<u32>,
    /// The socket that it opened or used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub socket: Option<u32>,
    /// Whether its success shows that the server served the socket at that time.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_answered: bool,
    /// The messages that arrived there since the last request, and when.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub heard: Vec<(u32, TrialTime)>,
    /// Whether more arrived than were noted.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_cut: bool,
}
