//! Limits on a search.

use std::fmt;
use std::time::Duration;

/// The default time for checking one history.
pub const DEFAULT_TIME: Duration = Duration::from_mins(1);
/// The default of [`Budget::memory`].
pub const DEFAULT_MEMORY: usize = 1 << 30;

/// What a search may use. Beyond it, the result is "cannot tell".
#[derive(Clone, Copy)]
pub struct Budget<'a> {
    /// Whether the time is up. It is polled several times a second.
    pub is_expired: &'a dyn Fn() -> bool,
    /// Bytes for the states or dependencies of a search, in addition to the history itself.
    pub memory: usize,
}

impl Default for Budget<'_> {
    /// No time limit.
    fn default() -> Self {
        Self {
            is_expired: &|| false,
            memory: DEFAULT_MEMORY,
        }
    }
}

impl fmt::Debug for Budget<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Budget")
            .field("memory", &self.memory)
            .finish_non_exhaustive()
    }
}
