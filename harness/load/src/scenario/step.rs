//! One step of one user: its values, its cookies, its outcome and its captures.

use std::sync::Arc;
use std::time::Duration;

use tally_clients::{Exchange, Response};
use tally_history::{Cause, Completion, Outcome, Transcript};
use tally_request::{BoundTemplate, Cell, Random, Values};
use tally_secrets::{mask, with_issued};

use crate::outcome::{completion, describe};
use crate::requests::{BoundLoad, BoundLoads, BoundScenario, Session};
use crate::users::Turn;

/// The most bytes of a captured value.
const MAX_CAPTURE: usize = 1 << 20;

/// A captured value, none if the response does not have it, or why Tally cannot tell.
type Captured = Result<Option<Cell>, String>;

/// The scenario of a load.
#[derive(Clone, Copy)]
pub(crate) struct Steps<'a> {
    pub(super) loads: &'a BoundLoads,
    pub(super) load: &'a BoundLoad,
    pub(super) scenario: &'a BoundScenario,
}

impl<'a> Steps<'a> {
    /// None if the load has no scenario.
    pub(crate) fn of(loads: &'a BoundLoads, load: u16) -> Option<Self> {
        let load = loads.load(load);
        Some(Self {
            loads,
            load,
            scenario: load.scenario.as_deref()?,
        })
    }

    pub(super) fn all(loads: &'a BoundLoads) -> impl DoubleEndedIterator<Item = Self> {
        (0..loads.loads.len() as u16).filter_map(|load| Self::of(loads, load))
    }

    /// A session with the variables of the setup, and no cookies.
    pub(super) fn new_session(self) -> Session {
        let scenario = self.scenario;
        let setup = scenario
            .prepared
            .get()
            .map_or(&scenario.blank, |(session, _)| session);
        Session {
            variables: setup.variables.clone(),
            cookies: scenario.blank.cookies.clone(),
            ..Session::default()
        }
    }

    /// Gives a login the same values each time that this user takes it.
    pub(super) fn act_as_user(self, session: &mut Session, user: u32) {
        session.id = format!("{}-{}-{user}", self.loads.tag, self.scenario.name);
        (session.n, session.row) = (user.into(), user.into());
        session.draw = Random::new(self.scenario.blank.draw, user.into()).word();
    }

    /// Gives a step the values of the iteration that began with `first`.
    pub(super) fn act_in_iteration(self, session: &mut Session, first: Turn) {
        session.id.clear();
        self.loads.write_id(first.which.n.into(), &mut session.id);
        (session.n, session.draw) = (first.which.n.into(), first.draw);
        if self.scenario.spec.login.is_empty() {
            session.row = first.which.ordinal.into();
        }
    }

    pub(super) fn values(self, session: &'a Session) -> Values<'a> {
        session.values(&self.load.rows)
    }

    pub(super) fn set(self, set: &[(usize, BoundTemplate)], session: &mut Session) {
        for (variable, value) in set {
            session.variables[*variable] = value.cell(&self.values(session));
        }
    }

    /// Stores the cookies of a response, and updates those of the request that follows a redirect.
    pub(super) fn store_cookies(
        self,
        session: &mut Session,
        request: &[u8],
        response: &Response,
        next: Option<&mut Vec<u8>>,
    ) {
        let next = next.map(|next| (next, session.cookies.clone()));
        for cookie in response.set_cookies() {
            Arc::make_mut(&mut session.cookies).store(cookie, request, self.loads.is_secure);
        }
        if let Some((next, before)) = next {
            session.cookies.refresh(&before, next);
        }
    }

    /// Completes step `index`, and stores its captures. Also returns whether later steps can follow.
    pub(super) fn complete(
        self,
        index: usize,
        session: &mut Session,
        exchange: &Exchange,
    ) -> (Completion, bool) {
        let (step, values) = (&self.scenario.steps[index], self.values(session));
        let (done, captured) = self.evaluate(index, &values, exchange);
        if done.outcome == Outcome::Ok {
            let mut is_complete = true;
            for ((variable, _), value) in step.captures.iter().zip(captured) {
                match value {
                    Ok(Some(value)) => session.variables[*variable] = value,
                    _ => is_complete = false,
                }
            }
            return (done, is_complete);
        }
        // Evidence is truncated as it is made, so it is made again once the response's own secrets are known.
        let (mut secrets, mut has_unknown_secrets) = (
            self.scenario.secrets(&values),
            self.scenario.spec.login.contains(&index),
        );
        for ((variable, _), value) in step.captures.iter().zip(captured) {
            if self.scenario.secrets.contains(variable) {
                has_unknown_secrets = true;
                secrets.extend(value.ok().flatten().map(|value| value.text().to_owned()));
            }
        }
        with_issued(secrets, || {
            let (mut done, _) = self.evaluate(index, &values, exchange);
            let response = if let Some(status) = done
                .status
                .filter(|status| has_unknown_secrets && !status.is_error())
            {
                format!("{status} (the body is not recorded, because it may contain credentials)")
            } else {
                describe(exchange, step.request())
            };
            done.reason = done.reason.map(|reason| mask(&reason).into_owned());
            done.transcript = done.timing.sent.map(|_| Transcript {
                request: step.request().transcript(&values),
                response,
            });
            (done, false)
        })
    }

    /// The outcome of a step, and its captures. A missing one fails it, unless a check expects the response's error status.
    fn evaluate(self, index: usize, values: &Values<'_>, exchange: &Exchange) -> (Completion, Vec<Captured>) {
        let (step, spec) = (&self.scenario.steps[index], &self.scenario.spec.steps[index]);
        let (mut done, _) = completion(self.loads, &step.load, step.request(), values, exchange);
        if done.cause == Some(Cause::Undecided)
            && let Err(error) = step.request().bound.check(values)
        {
            done.reason = Some(error.message);
        }
        let Some(response) = exchange.response.as_ref().filter(|_| !step.captures.is_empty()) else {
            return (done, Vec::new());
        };
        let captured = step.request().decode(
            response,
            Duration::from_nanos(exchange.sent.response_ns()),
            |view| {
                let capture =
                    |(_, from): &(usize, tally_request::BoundCheck)| match from.capture(view, values)? {
                        Some(value) if value.text().len() > MAX_CAPTURE => {
                            Err("the value is larger than 1 MiB".to_owned())
                        }
                        value => Ok(value),
                    };
                step.captures.iter().map(capture).collect()
            },
        );
        let captured: Vec<Captured> = captured.unwrap_or_else(|why| vec![Err(why)]);
        let missing = spec
            .captures
            .iter()
            .zip(&captured)
            .find(|(_, value)| !matches!(value, Ok(Some(_))));
        if let Some((capture, value)) = missing.filter(|_| done.outcome == Outcome::Ok)
            && let Some(status) = done.status.filter(|status| !status.is_error())
        {
            let (cause, why) = match value {
                _ if done.unconfirmed => (Cause::Status, format!("the status is {status}")),
                Err(why) => (Cause::Undecided, why.clone()),
                Ok(_) => (
                    Cause::Check,
                    format!("the response has no `{}`", capture.from.text()),
                ),
            };
            (done.outcome, done.cause, done.unconfirmed) = (Outcome::Unknown, Some(cause), false);
            done.reason = Some(format!("`{}` cannot be captured: {why}", capture.name));
            done.failed_check =
                (cause == Cause::Check).then(|| format!("{}.{}", self.scenario.name, spec.name));
        }
        (done, captured)
    }
}
