//! The logins of the rehearsal are Tally's own, and count against the service's limits on logins, sessions or accounts.
//!
//! Each of them may take the place of one user, and no response says so: a site may lock a user out with the page for a wrong
//! password. So if the service turns users away before they have completed an iteration, Tally assumes that it has displaced them, up
//! to the number of its own logins. Their refusals are undecided, and those of any further user are errors. After a fault, it assumes
//! that only for a 429: the fault is what the run tests.

use tally_history::{Cause, Completion, Status};

use super::User;
use crate::scenario::step::Steps;

/// Whether the service has let a user in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Admission {
    #[default]
    Pending,
    Displaced,
    /// It has completed an iteration.
    Granted,
}

impl User {
    /// Leaves `done` undecided if it turns a displaced user away.
    pub(super) fn review_admission(
        &mut self,
        steps: Steps<'_>,
        (step, now): (usize, u64),
        done: &mut Completion,
    ) {
        if self.admission == Admission::Granted || done.session_expired {
            return;
        }
        let is_refused_login = steps.scenario.spec.login.contains(&step)
            && matches!(done.cause, Some(Cause::Check | Cause::Status))
            && !done.too_slow
            && !matches!(done.status, Some(Status::Http(500..)));
        let may_be_limit =
            done.status == Some(Status::Http(429)) || !steps.loads.fault_spans.any_between(0, now);
        if (is_refused_login || done.is_denial())
            && (self.admission == Admission::Displaced || (may_be_limit && steps.load.extra_logins.claim()))
        {
            self.admission = Admission::Displaced;
            done.cause = Some(Cause::Undecided);
            done.failed_check = None;
            let how = done.reason.take().map_or_default(|reason| format!(" ({reason})"));
            done.reason = Some(format!(
                "its user was turned away{how}, perhaps because the rehearsal has logged in too; if the service limits logins, \
                 allow more than the load has users"
            ));
        }
    }
}
