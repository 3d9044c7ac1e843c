//! Tracks and reads the item of one rehearsed iteration.
//!
//! Before the load, Tally *rehearses* its read-back checks: it sends a few iterations one request at a time, and
//! reads what each request did. An *item* is the thing that an iteration stores in the service, such as an order that
//! it creates, updates and deletes.

use std::time::Duration;

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::{Completion, Found, Status};
use tally_trial::TrialError;

use crate::read_back::{Reader, Round};
use crate::requests::{BoundLoad, ReadBackCheck, RequestPosition, Session};
use crate::scenario::Steps;
use crate::scenario::walk::Walk;

/// A request that succeeded.
#[derive(Clone, Debug)]
pub(super) struct Action {
    /// The index of the step, or of the request in a load without steps.
    pub(super) step: usize,
    /// The step's `effect` in the experiment. In a load without steps, every request counts as a write.
    pub(super) declared_effect: Option<Effect>,
    /// The values of the iteration after this request.
    pub(super) values: Session,
    /// The response was `202 Accepted`, so the effect may appear later.
    pub(super) may_apply_later: bool,
    /// The request as it was sent, and its status.
    pub(super) evidence: String,
}

/// An item in the service, with the requests that may have changed it.
pub(super) struct Item<'a> {
    pub(super) reader: &'a Reader<'a>,
    pub(super) position: RequestPosition,
    /// The requests of the iteration, starting with the first that declares an effect.
    pub(super) actions: Vec<Action>,
    /// The number of the user that owns the item; `None` if the load has no login.
    user: Option<u32>,
    /// The newest session, if a read made the user log in again.
    login: Option<Session>,
    /// Whether [`Self::take_new_login`] has yet to return that session.
    is_login_new: bool,
    /// How long to retry while the replies are inconclusive, such as a 429.
    pub(super) timeout: Duration,
}

impl<'a> Item<'a> {
    pub(super) const fn new(
        reader: &'a Reader<'a>,
        position: RequestPosition,
        user: Option<u32>,
        timeout: Duration,
    ) -> Self {
        Self {
            reader,
            position,
            actions: Vec::new(),
            user,
            login: None,
            is_login_new: false,
            timeout,
        }
    }

    pub(super) fn load(&self) -> &'a BoundLoad {
        self.reader.loads.load(self.position.load)
    }

    pub(super) const fn has_no_actions(&self) -> bool {
        self.actions.is_empty()
    }

    /// Appends a request that succeeded. `as_sent` is its text, for evidence.
    pub(super) fn add_action(
        &mut self,
        step: usize,
        declared_effect: Option<Effect>,
        values: Session,
        completion: &Completion,
        as_sent: String,
    ) {
        let status = completion.status.map(|status| format!(" -> {status}"));
        self.actions.push(Action {
            step,
            declared_effect,
            values,
            may_apply_later: completion.status == Some(Status::Http(202)),
            evidence: as_sent + &status.unwrap_or_default(),
        });
    }

    pub(super) fn steps(&self) -> Vec<usize> {
        self.actions.iter().map(|action| action.step).collect()
    }

    /// The new session, if a read has made the user log in again since the last call.
    pub(super) fn take_new_login(&mut self) -> Option<&Session> {
        if std::mem::take(&mut self.is_login_new) {
            self.login.as_ref()
        } else {
            None
        }
    }

    /// The values for reading the item: those after the last request that declares an effect, with the newest
    /// credentials. The read-back after the load chooses them in the same way.
    pub(super) fn values_for_read(&self) -> Session {
        let last_with_effect = self
            .actions
            .iter()
            .rfind(|action| action.declared_effect.is_some());
        let mut values = last_with_effect
            .map(|action| action.values.clone())
            .unwrap_or_default();
        if let (Some(scenario), Some(login)) = (&self.load().scenario, &self.login) {
            scenario.adopt_login(&mut values, login);
        }
        values
    }

    /// Runs `read` on the item under the name that it had before the latest request.
    pub(super) fn with_previous_name<T>(&mut self, read: impl FnOnce(&mut Self) -> T) -> T {
        let latest = self.actions.pop();
        let result = read(self);
        self.actions.extend(latest);
        result
    }

    /// Polls the item until the result of `judge` satisfies `is_wanted`, or `max_wait` has passed. Inconclusive
    /// replies are retried for `self.timeout`, if that is longer.
    ///
    /// Returns the last reply; `None` if there was none, or if the session may have expired and a new login failed.
    pub(super) fn read_until(
        &mut self,
        check: &ReadBackCheck,
        max_wait: Duration,
        mut judge: impl FnMut(&Exchange) -> Found,
        is_wanted: impl Fn(Found) -> bool,
    ) -> Result<Option<Exchange>, TrialError> {
        let reader = self.reader;
        let began = reader.transport.now();
        let mut last_reply = None;
        let mut is_first_read = true;
        let mut has_just_logged_in = false;
        let report_progress = || {
            reader
                .cx
                .status(&format!("rehearsing the check `{}`", check.name));
        };

        reader.in_rounds(&report_progress, || {
            let values = self.values_for_read();
            let sent_at = reader.transport.now();
            let Some(exchange) =
                reader.read_extra(check, self.position, &values.values(&self.load().rows))?
            else {
                return Ok(Round::Done);
            };
            let found = judge(&exchange);
            last_reply = Some(exchange);
            // The session is known to be valid if the item is visible, or right after the request that succeeded.
            let is_session_valid = found == Found::Kept || is_first_read;
            is_first_read = false;
            if is_wanted(found) && is_session_valid {
                return Ok(Round::Done);
            }

            let inconclusive_deadline = began + tally_base::nanos(max_wait.max(self.timeout));
            let deadline = match found {
                Found::Unknown => inconclusive_deadline,
                _ => began + tally_base::nanos(max_wait),
            };
            let is_last_read = is_wanted(found) || sent_at >= deadline;

            // A service may refuse an expired session, or hide the item from it. So an inconclusive or final reply
            // counts only if it directly follows a login.
            let is_session_fresh = std::mem::take(&mut has_just_logged_in);
            let may_have_expired = self.user.is_some() && !is_session_fresh;
            if may_have_expired && (is_last_read || found == Found::Unknown) {
                has_just_logged_in = self.log_in_again()?;
                if has_just_logged_in {
                    return Ok(Round::Again);
                }
                // The login failed, so the reply cannot be trusted.
                last_reply = None;
                let has_timed_out = sent_at >= inconclusive_deadline;
                return Ok(if has_timed_out {
                    Round::Done
                } else {
                    Round::Wait {
                        deadline: inconclusive_deadline,
                    }
                });
            }
            Ok(if is_last_read {
                Round::Done
            } else {
                Round::Wait { deadline }
            })
        })?;
        Ok(last_reply)
    }

    /// Returns whether the user has a new session.
    fn log_in_again(&mut self) -> Result<bool, TrialError> {
        let (reader, position) = (self.reader, self.position);
        let Some((user, steps)) = self.user.zip(Steps::of(reader.loads, position.load)) else {
            return Ok(false);
        };
        let record = &mut |request| reader.record_extra(position, request);
        let Some(login) = Walk::log_in(steps, (position.load, user), reader.transport, reader.cx, record)?
        else {
            return Ok(false);
        };
        self.login = Some(login);
        self.is_login_new = true;
        Ok(true)
    }
}
