//! Tells a crash loop from a container that has restarted a few times, as one may while its peers are away.

use std::time::Instant;

/// The restarts of a node that no fault asked for.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Restarts {
    pub(crate) count: u32,
    last: Option<Instant>,
    /// When the node counts as stable if it does not restart again; `None` before its second restart.
    stable_from: Option<Instant>,
}

impl Restarts {
    /// Records a restart. Docker and Kubernetes double their back-off after each crash, so a crash loop counts as over
    /// only after three times the interval between the last two restarts.
    pub(crate) fn add(&mut self, now: Instant) {
        self.count += 1;
        let previous = self.last.replace(now);
        self.stable_from = previous.map(|previous| now + (now - previous) * 3);
    }

    pub(crate) fn may_be_crash_looping(self, now: Instant) -> bool {
        self.stable_from.is_some_and(|stable| now < stable)
    }
}
