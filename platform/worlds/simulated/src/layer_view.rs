//! A snapshot of a layer.

use tally_model::Layer;

/// A layer at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LayerView {
    /// Which layer it is.
    pub layer: Layer,
    /// Tasks that wait.
    pub visible: u64,
    /// Tasks that are leased, or at a set.
    pub in_flight: u64,
    /// Sets that take tasks.
    pub ready: u32,
    /// Sets that are being created or repaired.
    pub starting: u32,
}
