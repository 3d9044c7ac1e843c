//! Remembers that a request can succeed, so that a later redirect is not its usual response.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether a request has ever succeeded in this process. Its clones share the answer.
#[derive(Clone, Debug, Default)]
pub(crate) struct WasServed(Arc<AtomicBool>);

impl WasServed {
    pub(crate) fn set(&self) {
        // Reading first keeps the cache line shared among the threads that complete requests.
        if !self.get() {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
