//! Keeps the users' logins from the end of the load for its overtime.
//!
//! A service may serve new logins and fail the old ones for ever. So only the users that met an outage can show its end.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tally_config::MAX_OVERTIME_PACE;

use super::user::Login;

/// By the index of the load, and the user's number among those of all threads.
#[derive(Debug, Default)]
pub(crate) struct Logins(Mutex<BTreeMap<(u16, u32), Login>>);

impl Logins {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(u16, u32), Login>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The overtime has no more users than its pace, so further ones are not kept.
    pub(super) fn keep(&self, load: u16, user: u32, login: Login) {
        if user < MAX_OVERTIME_PACE {
            self.lock().insert((load, user), login);
        }
    }

    pub(super) fn take(&self, load: u16, user: u32) -> Option<Login> {
        self.lock().remove(&(load, user))
    }

    /// How many users of `load` are kept. Those of agents are not.
    pub(crate) fn count(&self, load: u16) -> usize {
        self.lock().range((load, 0)..=(load, u32::MAX)).count()
    }
}
