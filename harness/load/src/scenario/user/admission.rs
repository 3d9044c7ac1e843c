//! The logins of the rehearsal are Tally's own, and count against the service's limits on logins, sessions or accounts.
//!
//! Each of them may take the place of one user, and no response says so: a site may lock a user out with the page for a wrong
//! password. So as many users as there were such logins are *displaced* if the service turns them away before they have completed an
//! iteration. Their refusals are undecided, and those of any further user are errors.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use tally_history::{Cause, Completion, Status};

use super::User;
use crate::scenario::step::Steps;

/// The logins of one load that were sent outside its schedule.
#[derive(Debug, Default)]
pub(crate) struct ExtraLogins {
    /// Those that are not yet held against a user. A limit may count a failed one too.
    unclaimed: AtomicU32,
    /// If none has, the login was refused before they could use anything up.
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

    fn claim(&self) -> bool {
        let one_less = |count: u32| count.checked_sub(1);
        self.count() > 0
            && (self.unclaimed)
                .try_update(Ordering::Relaxed, Ordering::Relaxed, one_less)
                .is_ok()
    }
}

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
    pub(super) fn review_admission(&mut self, steps: Steps<'_>, step: usize, done: &mut Completion) {
        if self.admission == Admission::Granted || done.session_expired {
            return;
        }
        let is_refused_login = steps.scenario.spec.login.contains(&step)
            && matches!(done.cause, Some(Cause::Check | Cause::Status))
            && !done.too_slow
            && !matches!(done.status, Some(Status::Http(500..)));
        if (is_refused_login || done.is_denial())
            && (self.admission == Admission::Displaced || steps.load.extra_logins.claim())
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
