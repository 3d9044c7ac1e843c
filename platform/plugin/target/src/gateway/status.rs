//! The queues and sets in the response to `GET /v1/status`.

use serde::Deserialize;
use tally_model::Layer;

use super::client::Client;

/// The platform's backlog and capacity.
///
/// No field has a default, so one that the gateway renames cannot be read as zero.
#[derive(Debug, Deserialize)]
pub struct Status {
    /// Accepted requests without an outcome.
    pub pending: u64,
    /// The layers in use.
    pub layers: Vec<LayerStatus>,
}

/// The tasks and sets of one layer.
#[derive(Debug, Deserialize)]
pub struct LayerStatus {
    /// Which layer.
    pub operation: Layer,
    /// Tasks that wait.
    pub visible: u64,
    /// Tasks that were received and are not done.
    pub in_flight: u64,
    /// Sets that take tasks.
    pub ready: u32,
    /// Sets that are starting.
    pub starting: u32,
}

impl Status {
    /// None if the gateway does not respond with its status.
    pub(crate) fn fetch(client: &mut Client) -> Option<Self> {
        let reply = client.status().ok()?;
        serde_json::from_slice(&reply.body).ok()
    }
}
