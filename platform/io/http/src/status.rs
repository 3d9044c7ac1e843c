//! The status of the platform, for operators.

use std::pin::Pin;

use serde::Serialize;
use tally_model::{Layer, PlatformConfig, SetRecord};

/// One layer as of now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct LayerStatus {
    /// Which layer.
    pub operation: Layer,
    /// Tasks that wait in the queue.
    pub visible: u64,
    /// Tasks that were received and are not done.
    pub in_flight: u64,
    /// Sets that take tasks.
    pub ready: u32,
    /// Sets that are still starting.
    pub starting: u32,
}

/// The platform as of now.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct PlatformStatus {
    /// The layers, in the order of [`PlatformConfig::layers`]; one that is started on demand is listed only
    /// while it has sets.
    pub layers: Vec<LayerStatus>,
    /// Sets that exist, in any state.
    pub sets: u32,
    /// Faults raised since the start.
    pub faults: u64,
    /// Messages in the dead-letter queue.
    pub dead: u64,
    /// Resident memory of the control plane, bytes.
    pub rss_bytes: Option<u64>,
    /// What the platform was started with.
    pub config: Option<PlatformConfig>,
    /// The cluster id, which every signature covers.
    pub cluster: [u8; 16],
}

/// Source of the status. Called on request handlers' threads, so it must not block.
pub trait StatusSource: Send + Sync + 'static {
    /// Updates the values that have to be polled. Awaited before each call of [`StatusSource::status`].
    fn refresh(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async {})
    }

    /// The platform as of now.
    fn status(&self) -> PlatformStatus;
    /// Every record of every set seen since the start, outdated ones included, oldest first; a bounded history is fine.
    fn sets(&self) -> Vec<SetRecord>;
}
