//! The item of one rehearsed iteration: the requests that it has been through, and how to read it.

use std::time::Duration;

use tally_clients::Exchange;
use tally_config::Effect;
use tally_history::{Completion, Found, Status};
use tally_request::Values;
use tally_trial::TrialError;

use crate::read_back::{Reader, Round};
use crate::requests::{BoundLoad, BoundLoads, ReadBackCheck, RequestPosition, Session};
use crate::scenario::Steps;
use crate::scenario::walk::Walk;

/// The values of an iteration at one moment.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot {
    pub(super) session: Session,
    pub(super) captured: String,
}

impl Snapshot {
    pub(super) fn of_session(session: &Session) -> Self {
        Self {
            session: session.clone(),
            captured: String::new(),
        }
    }

    /// For a request of a load without steps.
    pub(super) fn of_request(loads: &BoundLoads, position: RequestPosition) -> Self {
        loads.values(position, |values| {
            Self::of_session(&Session {
                id: values.id.to_owned(),
                n: values.n,
                row: position.ordinal.into(),
                draw: values.draw,
                ..Session::default()
            })
        })
    }

    pub(super) fn values<'a>(&'a self, load: &'a BoundLoad) -> Values<'a> {
        let values = self.session.values(&load.rows);
        Values {
            captured: &self.captured,
            cookies: if load.scenario.is_some() {
                values.cookies
            } else {
                None
            },
            ..values
        }
    }
}

/// A request that succeeded.
#[derive(Clone, Debug)]
pub(super) struct Action {
    pub(super) step: usize,
    pub(super) declares: Option<Effect>,
    /// The values of the iteration after this request.
    pub(super) values: Snapshot,
    /// Its status says that the work is still to be done.
    pub(super) is_pending: bool,
    /// The request as it was sent, and its status.
    pub(super) evidence: String,
}

pub(super) struct Item<'a> {
    pub(super) reader: &'a Reader<'a>,
    pub(super) position: RequestPosition,
    /// The requests of the iteration, starting with the first that declares an effect.
    pub(super) actions: Vec<Action>,
    /// The user, if it can log in again, and its session once it has done so.
    user: Option<u32>,
    login: Option<Session>,
    is_login_new: bool,
    /// How long to read again while no reply says anything about the item.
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

    pub(super) const fn is_new(&self) -> bool {
        self.actions.is_empty()
    }

    pub(super) fn add(
        &mut self,
        step: usize,
        declares: Option<Effect>,
        values: Snapshot,
        done: &Completion,
        as_sent: String,
    ) {
        let status = done.status.map(|status| format!(" -> {status}"));
        self.actions.push(Action {
            step,
            declares,
            values,
            is_pending: done.status == Some(Status::Http(202)),
            evidence: as_sent + &status.unwrap_or_default(),
        });
    }

    pub(super) fn steps(&self) -> Vec<usize> {
        self.actions.iter().map(|action| action.step).collect()
    }

    /// The session of a login that a read has needed since the last call.
    pub(super) fn new_login(&mut self) -> Option<&Session> {
        if std::mem::take(&mut self.is_login_new) {
            self.login.as_ref()
        } else {
            None
        }
    }

    /// The values to read with. As after the load, they are those of the last declared effect, with the newest credentials.
    pub(super) fn read_values(&self) -> Snapshot {
        let declared = self.actions.iter().rfind(|action| action.declares.is_some());
        let mut values = declared.map(|action| action.values.clone()).unwrap_or_default();
        if let (Some(scenario), Some(login)) = (&self.load().scenario, &self.login) {
            scenario.adopt_login(&mut values.session, login);
        }
        values
    }

    /// Reads until `judge` finds what is `wanted`, or `wait` is over. Returns the last reply; none if there is none to trust.
    pub(super) fn read_until(
        &mut self,
        check: &ReadBackCheck,
        wait: Duration,
        mut judge: impl FnMut(&Exchange) -> Found,
        wanted: impl Fn(Found) -> bool,
    ) -> Result<Option<Exchange>, TrialError> {
        let reader = self.reader;
        let began = reader.transport.now();
        let mut last_reply = None;
        let mut is_first = true;
        let mut has_just_logged_in = false;
        let report_progress = || {
            reader
                .cx
                .status(&format!("rehearsing the check `{}`", check.name));
        };

        reader.in_rounds(&report_progress, || {
            let values = self.read_values();
            let sent = reader.transport.now();
            let Some(exchange) = reader.read_extra(check, self.position, &values.values(self.load()))? else {
                return Ok(Round::Done);
            };
            let found = judge(&exchange);
            last_reply = Some(exchange);
            // The request before the first read has shown that the session is valid.
            let is_first = std::mem::take(&mut is_first);
            if wanted(found) && (found == Found::Kept || is_first) {
                return Ok(Round::Done);
            }

            let latest_deadline = began + tally_base::nanos(wait.max(self.timeout));
            let deadline = match found {
                Found::Unknown => latest_deadline,
                _ => began + tally_base::nanos(wait),
            };
            let is_last = wanted(found) || sent >= deadline;

            // A service may refuse an expired session, or hide the item from it.
            let is_session_fresh = std::mem::take(&mut has_just_logged_in);
            if self.user.is_some() && !is_session_fresh && (is_last || found == Found::Unknown) {
                has_just_logged_in = self.log_in_again()?;
                if has_just_logged_in {
                    return Ok(Round::Again);
                }
                last_reply = None;
                let is_over = sent >= latest_deadline;
                return Ok(if is_over {
                    Round::Done
                } else {
                    Round::Wait {
                        deadline: latest_deadline,
                    }
                });
            }
            Ok(if is_last {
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
