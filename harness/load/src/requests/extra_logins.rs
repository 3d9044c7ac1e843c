//! Counts the logins that Tally sends for its own purposes, each of which may take the place of a user.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// The logins of one load that were sent outside its schedule.
#[derive(Debug, Default)]
pub(crate) struct ExtraLogins {
    /// Those that are not yet held against a user. A limit may count a failed one too.
    unclaimed: AtomicU32,
    /// Whether one has led to a whole iteration. Otherwise the flow was refused before they could use anything up.
    has_one_worked: AtomicBool,
}

impl ExtraLogins {
    pub(crate) fn add(&self, count: u32, has_worked: bool) {
        self.unclaimed.fetch_add(count, Ordering::Relaxed);
        self.has_one_worked.fetch_or(has_worked, Ordering::Relaxed);
    }

    /// How many more users they may have displaced.
    pub(crate) fn count(&self) -> u32 {
        u32::from(self.has_one_worked.load(Ordering::Relaxed)) * self.unclaimed.load(Ordering::Relaxed)
    }

    /// Holds one of them against a user, if one is left.
    pub(crate) fn claim(&self) -> bool {
        let one_less = |count: u32| count.checked_sub(1);
        self.count() > 0
            && (self.unclaimed)
                .try_update(Ordering::Relaxed, Ordering::Relaxed, one_less)
                .is_ok()
    }
}
