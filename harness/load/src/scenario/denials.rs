//! Holds the record of a denial back until its probes show whether the login had expired.
//!
//! A *denial* is a response that may mean an expired login, such as a 401. A *probe* is the same request, sent again
//! with the same login.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use tally_history::{Completion, Outcome};

use crate::outcome::Completed;
use crate::users::Turn;

/// Puts a denial down to an expired login. The step's checks apply once its user has logged in again.
pub(super) fn attribute_to_expired_login(done: &mut Completion) {
    done.session_expired = true;
    done.failed_check = None;
}

/// Whether a response shows that its login is valid. An error does not, even if a check allows it.
pub(super) fn is_served(done: &Completion) -> bool {
    !done.is_denial() && done.status.is_some_and(|status| !status.is_error())
}

/// The denials that wait for their probes, by user and lane (the slot of a parallel request).
#[derive(Debug, Default)]
pub(super) struct HeldDenials(BTreeMap<(u32, usize), Completed>);

impl HeldDenials {
    /// Holds the first denial of a request. A later one is that of a probe, and is returned to be recorded as such.
    pub(super) fn hold(&mut self, turn: Turn, denial: Completed) -> Option<Completed> {
        match self.0.entry((turn.user, turn.lane)) {
            Entry::Vacant(place) => {
                place.insert(denial);
                None
            }
            Entry::Occupied(_) => Some(Completed {
                is_denied_probe: true,
                ..denial
            }),
        }
    }

    /// If the request of `turn` was a probe, returns the denial that was held for it, updated with what the probe
    /// showed.
    pub(super) fn settle(&mut self, turn: Turn, probe: &mut Completed) -> Option<Completed> {
        let mut denial = self.0.remove(&(turn.user, turn.lane))?;
        let (denial_result, probe_result) = (&mut denial.record.done, &mut probe.record.done);

        if probe_result.is_denial() && probe_result.outcome == Outcome::Fail {
            // No real user would have asked twice, so only the first counts.
            probe.is_denied_probe = true;
            denial_result.iteration = probe_result.iteration.take();
            denial_result.samples = std::mem::take(&mut probe_result.samples);
            if probe_result.session_expired {
                attribute_to_expired_login(denial_result);
            }
        } else if !is_served(probe_result) {
            // The probe failed in another way, so the login may still have expired. The probe keeps its own error.
            attribute_to_expired_login(denial_result);
        }
        Some(denial)
    }

    /// Returns the denials that were not probed before the trial ended. They count as expired logins.
    pub(super) fn release(&mut self) -> impl Iterator<Item = Completed> {
        std::mem::take(&mut self.0).into_values().map(|mut denial| {
            attribute_to_expired_login(&mut denial.record.done);
            denial
        })
    }
}
