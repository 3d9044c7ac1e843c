//! How many iterations a load has, and how soon one follows another.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_workloads::Pattern;

use crate::diagnose::Diagnostics;
use crate::keys;
use crate::keys::{DAY, Kind, Reader};

keys! {
    /// The limits on the iterations of a load. Without `steps`, each request is one.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Iterations in "[[load]]" {
        /// End after this many iterations or requests, of all users together. `phases.measure` is their time limit.
        total as "iterations": Option<u32> = Kind::integer(1, 1_000_000_000);
        /// With users: each ends after this many iterations.
        per_user as "iterations_per_user": Option<u32> = Kind::integer(1, 1_000_000_000);
        /// With users: the shortest time from the start of one iteration to that of the same user's next.
        pace: Option<Duration> = Kind::duration(1, DAY);
    }
}

impl Iterations {
    /// Whether nothing is limited.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The number of iterations of a load with this pattern, if it is fixed.
    pub fn count(&self, pattern: &Pattern) -> Option<u64> {
        let total_of_all_users = || Some(u64::from(self.per_user?) * u64::from(pattern.max_users()?));
        self.total.map(u64::from).or_else(total_of_all_users)
    }

    /// Reports limits that exclude each other, or that need users in a load that has none.
    pub(crate) fn check(load: &Reader, pattern: &Pattern, diagnostics: &mut Diagnostics) {
        load.refuse_together(
            ["iterations", "iterations_per_user"],
            "the number of iterations is given twice",
            "leave one out",
            diagnostics,
        );
        if pattern.max_users().is_none() {
            load.no_effect(
                &["iterations_per_user", "pace"],
                "at a rate",
                "remove it; it needs `users`",
                diagnostics,
            );
        }
    }
}
