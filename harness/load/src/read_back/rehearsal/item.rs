//! Tracks and reads the item of one rehearsed iteration.

use std::time::Duration;

use tally_clients::Exchange;
use tally_history::{Completion, Found, Status};
use tally_trial::TrialError;

use crate::read_back::{Reader, Round};
use crate::requests::{BoundLoad, ReadBackCheck, RequestPosition, Session, Version};
use crate::scenario::Steps;
use crate::scenario::walk::Walk;

/// What a rehearsed iteration has stored in the service.
pub(super) struct Item<'a> {
    pub(super) reader: &'a Reader<'a>,
    pub(super) position: RequestPosition,
    /// The requests that succeeded, starting with the first that declares an effect.
    pub(super) versions: Vec<Version>,
    /// The latest of them as it was sent, and its status.
    pub(super) evidence: String,
    /// Its response was `202 Accepted`, so its effect may appear later.
    pub(super) may_apply_later: bool,
    /// Whether a read has found it without a redirect.
    was_found_directly: bool,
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
            versions: Vec::new(),
            evidence: String::new(),
            may_apply_later: false,
            was_found_directly: false,
            user,
            login: None,
            is_login_new: false,
            timeout,
        }
    }

    pub(super) fn load(&self) -> &'a BoundLoad {
        self.reader.loads.load(self.position.load)
    }

    /// Appends a request that succeeded. `as_sent` is its text, for evidence.
    pub(super) fn add(&mut self, version: Version, completion: &Completion, as_sent: String) {
        let status = completion.status.map(|status| format!(" -> {status}"));
        self.versions.push(version);
        self.evidence = as_sent + &status.unwrap_or_default();
        self.may_apply_later = completion.status == Some(Status::Http(202));
    }

    /// The new session, if a read has made the user log in again since the last call.
    pub(super) fn take_new_login(&mut self) -> Option<&Session> {
        if std::mem::take(&mut self.is_login_new) {
            self.login.as_ref()
        } else {
            None
        }
    }

    /// The values for reading the item of `version`, with the newest credentials.
    pub(super) fn values_for_read(&self, version: usize) -> Session {
        let mut values = self.versions[version].session.clone();
        if let Some(scenario) = &self.load().scenario {
            let latest = self.versions.iter().rfind(|version| version.effect.is_some());
            for login in latest
                .map(|latest| &latest.session)
                .into_iter()
                .chain(&self.login)
            {
                scenario.adopt_login(&mut values, login);
            }
        }
        values
    }

    /// Polls the item of `version` until `judge` says that the reply is the wanted one, or `max_wait` has passed. `judge` also
    /// returns what it found; inconclusive replies are retried for `self.timeout`, if that is longer.
    ///
    /// Returns the last reply; `None` if there was none, or if the session may have expired and a new login failed.
    pub(super) fn read_until(
        &mut self,
        (check, version): (&ReadBackCheck, usize),
        max_wait: Duration,
        mut judge: impl FnMut(&Exchange) -> (Found, bool),
    ) -> Result<Option<Exchange>, TrialError> {
        let reader = self.reader;
        let began = reader.transport.now();
        let mut last_reply = None;
        let (mut is_first_read, mut was_missed) = (true, false);
        let mut has_just_logged_in = false;
        let report_progress = || {
            reader
                .cx
                .status(&format!("rehearsing the check `{}`", check.name));
        };

        reader.in_rounds(&report_progress, || {
            let values = self.values_for_read(version);
            let sent_at = reader.transport.now();
            let Some(exchange) =
                reader.read_extra(check, self.position, &values.values(&self.load().rows))?
            else {
                return Ok(Round::Done);
            };
            // A redirect may have led to a sign-in page, which can pass for the item or for its absence.
            let is_redirected = exchange.response.iter().any(|reply| !reply.trail().is_empty());
            let may_be_denied =
                is_redirected && self.was_found_directly && self.user.is_some() && !has_just_logged_in;
            let (found, is_wanted) = if may_be_denied {
                (Found::Unknown, false)
            } else {
                judge(&exchange)
            };
            self.was_found_directly |= found == Found::Kept && !is_redirected;
            last_reply = Some(exchange);
            if is_wanted && std::mem::take(&mut was_missed) {
                check.note_delay(Duration::from_nanos(sent_at - began));
            }
            was_missed |= !is_wanted && found != Found::Unknown;
            // The session is known to be valid if the item is visible, or right after the request that succeeded.
            let is_session_valid = found == Found::Kept || is_first_read;
            is_first_read = false;
            if is_wanted && is_session_valid {
                return Ok(Round::Done);
            }

            let inconclusive_deadline = began + tally_base::nanos(max_wait.max(self.timeout));
            let deadline = match found {
                Found::Unknown => inconclusive_deadline,
                _ => began + tally_base::nanos(max_wait),
            };
            let is_last_read = is_wanted || sent_at >= deadline;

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
