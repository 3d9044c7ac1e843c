//! A read may send a credential that a step or the setup has made, and that Tally cannot renew as it renews a `login`.
//!
//! Many services take a credential that has ended for none, and then hide every item. So an absence, even that of a deleted item,
//! proves nothing until the credential is known to have lasted. It has if it says so itself, if it still shows another item, or if
//! one works that is as old and has lived through the same faults.
//!
//! Any cookie may be such a credential. If no step precedes the write, none has signed in: the cookie then belongs to the item, as
//! that of a cart does, and a fault that ends it has lost the write.

use std::cell::Cell;
use std::time::Duration;

use tally_history::Doubt;
use tally_request::{Name, Values};
use tally_trial::TrialError;

use super::evidence::Evidence;
use super::{Pass, Reader, Subject, Writes, blame};
use crate::requests::ReadBackCheck;
use crate::scenario::is_valid_token;
use crate::transport::Pace;

/// How many of the oldest writes are read in search of one whose item was not deleted.
const MAX_OLD_WRITES: usize = 1_000;
/// Services count lifetimes in whole seconds.
const ROUNDING: Duration = Duration::from_secs(1);
/// The longest wait for a credential to grow older.
const MAX_WAIT: Duration = Duration::from_secs(30);

pub(super) fn expiry_doubt(check: &ReadBackCheck) -> Doubt {
    Doubt::new(
        format!(
            "the check `{}` finds items absent, but its credentials may have expired, or ended with a fault: none that is as old was seen to work",
            check.name
        ),
        "sign in under `login`, not `steps` or `setup`, so that Tally can do it again",
    )
}

impl Subject<'_> {
    /// The variables that its read sends as credentials, if no login renews them.
    fn credentials(&self) -> Vec<usize> {
        let Some(scenario) = self
            .scenario
            .filter(|it| !self.load.has_login() && !it.secret_variables.is_empty())
        else {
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

    fn has_cookies(&self) -> bool {
        let cookies = &self.item.versions[self.own].session.cookies;
        !self.load.has_login() && cookies.values().next().is_some()
    }

    pub(super) fn may_credentials_have_expired(&self) -> bool {
        let credentials = self.credentials();
        self.has_cookies()
            || self.with_values(|values| {
                (credentials.iter()).any(|variable| !is_valid_token(values.variables[*variable].text()))
            })
    }

    /// Appends the read of its item with the credentials of the `lender`.
    fn write_read_as(&self, lender: &Self, bytes: &mut Vec<u8>) {
        self.with_values(|own| {
            lender.with_values(|lent| {
                let mut variables = own.variables.to_vec();
                for index in lender.credentials() {
                    variables[index] = lent.variables[index].clone();
                }
                let values = Values {
                    variables: &variables,
                    cookies: lent.cookies,
                    ..*own
                };
                self.check.request.write(&values, bytes);
            });
        });
    }
}

impl Reader<'_> {
    /// Whether the credentials of the write `oldest` still worked when its item was absent. It may wait for those of a younger write
    /// that was `found` to reach their age. `takes_writes` says that a second rehearsal has worked.
    pub(super) fn have_credentials_lasted(
        &self,
        pass: &Pass<'_>,
        (found, oldest): (&Writes, u32),
        takes_writes: bool,
    ) -> Result<bool, TrialError> {
        let subject = self.subject(pass.check, oldest);
        let is_of_setup = |variable: &usize| {
            (subject.scenario).is_some_and(|scenario| scenario.lasting_variables.contains(variable))
        };
        // All iterations share those of the setup.
        let are_shared = !subject.has_cookies() && subject.credentials().iter().all(is_of_setup);
        if are_shared && takes_writes {
            return Ok(true);
        }

        let oldest_found: Vec<u32> = found.newest_first().rev().take(MAX_OLD_WRITES).collect();
        let Some(witness) = self.first_shown(pass, &oldest_found)? else {
            return Ok(false);
        };
        let younger = self.subject(pass.check, witness);
        if are_shared || witness < oldest || self.is_shown_to(&younger, &subject)? {
            return Ok(true);
        }
        let (from, to) = (subject.write.acked_at, younger.write.acked_at);
        let may_have_signed_in = subject.item.versions[0].step > 0;
        let wait = Duration::from_nanos(to.saturating_sub(from)) + ROUNDING;
        if wait > MAX_WAIT || (may_have_signed_in && blame::any_between(self.faults, from, to)) {
            return Ok(false);
        }
        self.transport.sleep(wait, &|| self.cx.is_cancelled());
        Ok(self.first_shown(pass, &[witness])?.is_some())
    }

    /// Whether the item of `owner` can be read with the credentials of `reader`.
    fn is_shown_to(&self, owner: &Subject<'_>, reader: &Subject<'_>) -> Result<bool, TrialError> {
        let mut is_shown = false;
        self.transport.send(
            1,
            &|_, bytes| owner.write_read_as(reader, bytes),
            Pace::ALONE,
            &mut |exchange| is_shown = Evidence::new(owner, exchange, None).holds_for_any(),
            &|| self.cx.is_cancelled(),
        )?;
        Ok(is_shown)
    }

    /// The first of `writes`, all of which were found before, whose item is still shown. None if one is now missed.
    fn first_shown(&self, pass: &Pass<'_>, writes: &[u32]) -> Result<Option<u32>, TrialError> {
        let (first, has_lapsed) = (Cell::new(None), Cell::new(false));
        self.read_once_until(pass, writes, |write, exchange| {
            let subject = self.subject(pass.check, write);
            let evidence = Evidence::new(&subject, exchange, None);
            has_lapsed.set(has_lapsed.get() || evidence.judge().found.is_miss());
            if evidence.holds_for_any() {
                first.set(Some(write.min(first.get().unwrap_or(write))));
            }
            first.get().is_some()
        })?;
        Ok(first.get().filter(|_| !has_lapsed.get()))
    }
}
