//! The queues and sets in the response to `GET /v1/status`.

use serde::Deserialize;
use tally_model::Layer;

use super::client::Client;

/// No field has a default, so one that the gateway renames cannot be read as zero.
#[derive(Debug, Deserialize)]
pub(crate) struct Status {
    /// Accepted requests without an outcome.
    pub(crate) pending: u64,
    pub(crate) layers: Vec<LayerStatus>,
}

/// The tasks and sets of one layer.
#[derive(Debug, Deserialize)]
pub(crate) struct LayerStatus {
    /// Which layer.
    pub(crate) operation: Layer,
    /// Tasks that wait.
    pub(crate) visible: u64,
    /// Tasks that were received and are not done.
    pub(crate) in_flight: u64,
    /// Sets that take tasks.
    pub(crate) ready: u32,
    /// Sets that are starting.
    pub(crate) starting: u32,
}

impl Status {
    /// None if the gateway does not respond with its status.
    pub(crate) fn fetch(client: &mut Client) -> Option<Self> {
        let reply = client.status().ok()?;
        serde_json::from_slice(&reply.body).ok()
    }
}
