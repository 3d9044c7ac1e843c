//! A read may send a credential that a step or the setup has made, and that Tally cannot renew as it renews a `login`.
//!
//! Many services take an expired credential for none, and then hide every item. So an absence proves nothing until a credential that is
//! at least as old is seen to work, unless the credential itself says that it is still valid. A cookie counts once it has expired: one that
//! states no end may be the key of the item, as that of a cart is.

use std::cell::Cell;

use tally_history::Doubt;
use tally_request::Name;
use tally_trial::TrialError;

use super::evidence::Evidence;
use super::{Pass, Reader, Subject, Writes};
use crate::requests::ReadBackCheck;
use crate::scenario::is_valid_token;

/// How many of the oldest writes are read in search of one whose item was not deleted.
const MAX_OLD_WRITES: usize = 1_000;

pub(super) fn expiry_doubt(check: &ReadBackCheck) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` misses items, but its credentials may have expired: none that is as old was seen to work",
            check.name
        ),
        "sign in under `login`, not `steps` or `setup`, so that Tally can do it again",
    )
}

impl Subject<'_> {
    /// The variables that its read sends as credentials, if no login renews them.
    fn credentials(&self) -> Vec<usize> {
        let Some(scenario) = self.scenario.filter(|_| !self.load.has_login()) else {
            return Vec::new();
        };
        let names = scenario.spec.variables();
        let is_credential = |variable: &&usize| {
            let name = &names[**variable];
            let steps = scenario.spec.steps.iter().filter(|step| step.effect.is_none());
            // In a path, only what a step has fetched is one. The rest names the item, even if it is called `token`.
            let is_fetched = (steps.flat_map(|step| &step.captures)).any(|capture| capture.name == *name);
            self.check.sent_variables.contains(variable)
                && (is_fetched
                    || !self
                        .check
                        .item_placeholders
                        .contains(&Name::Variable(name.clone())))
        };
        Vec::from_iter(scenario.secret_variables.iter().filter(is_credential).copied())
    }

    fn has_expired_cookie(&self) -> bool {
        let cookies = &self.item.versions[self.own].session.cookies;
        !self.load.has_login() && cookies.with_time_left().count() < cookies.values().count()
    }

    pub(super) fn may_credentials_have_expired(&self) -> bool {
        let credentials = self.credentials();
        self.has_expired_cookie()
            || self.with_values(|values| {
                (credentials.iter()).any(|variable| !is_valid_token(values.variables[*variable].text()))
            })
    }
}

impl Reader<'_> {
    /// Whether the credentials of the `missed` writes are younger than one that works now. `takes_writes` says that a second
    /// rehearsal has worked.
    pub(super) fn have_credentials_lasted(
        &self,
        pass: &Pass<'_>,
        (found, missed): (&Writes, &Writes),
        takes_writes: bool,
    ) -> Result<bool, TrialError> {
        let Some(oldest_missed) = missed.newest_first().next_back() else {
            return Ok(false);
        };
        let subject = self.subject(pass.check, oldest_missed);
        let is_of_setup = |variable: &usize| {
            (subject.scenario).is_some_and(|scenario| scenario.lasting_variables.contains(variable))
        };
        // All iterations share those of the setup.
        let are_shared = !subject.has_expired_cookie() && subject.credentials().iter().all(is_of_setup);
        if are_shared && takes_writes {
            return Ok(true);
        }

        let older = (found.newest_first().rev()).take_while(|write| are_shared || *write < oldest_missed);
        let older: Vec<u32> = older.take(MAX_OLD_WRITES).collect();
        let has_lapsed = Cell::new(false);
        let is_shown = self.read_once_until(pass, &older, |write, exchange| {
            let subject = self.subject(pass.check, write);
            let evidence = Evidence::new(&subject, exchange, None);
            has_lapsed.set(has_lapsed.get() || evidence.judge().found.is_miss());
            evidence.holds_for_any()
        })?;
        Ok(is_shown && !has_lapsed.get())
    }
}
