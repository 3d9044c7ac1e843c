//! The depth of each layer, as the scheduler last reported.

use std::sync::{Mutex, PoisonError};

use tally_model::{ByLayer, Depth, Layer};

/// The newest depth of each layer, shared by the roles of one process.
#[derive(Debug, Default)]
pub struct LayerDepths(Mutex<ByLayer<Depth>>);

impl LayerDepths {
    /// The depth of a layer; zero until the scheduler has reported it.
    pub fn get(&self, layer: Layer) -> Depth {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)[layer]
    }

    /// Sets all depths to zero.
    pub fn clear(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = ByLayer::default();
    }

    /// Replaces the depth of a layer.
    pub fn set(&self, layer: Layer, depth: Depth) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)[layer] = depth;
    }
}
