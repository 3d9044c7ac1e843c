//! Builds the request of a scenario's step, and evaluates its response: outcome, cookies, captured variables and
//! custom metrics.
//!
//! A [`Session`] has one user's variables and cookies. An origin, such as an identity provider, is given by its index;
//! `None` stands for the service itself. The text of a request and its response for the history is
//! made inside `with_issued`, which masks the given credentials.

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;
use tally_clients::{Exchange, Hop, RedirectCookies as _, Response};
use tally_history::{Cause, Completion, Outcome, Status, Transcript};
use tally_request::{
    BoundCheck, Cell, CellType, HasUrl as _, Headers, MAX_BODY, Name, Random, ResponseView, Values,
    absolute_url,
};
use tally_secrets::{learn_captured, learn_words, quote, with_issued};

use crate::outcome::redirect::Redirect;
use crate::outcome::{completion, describe};
use crate::protocol::PreparedRequest;
use crate::requests::{Assignment, BoundLoad, BoundLoads, BoundScenario, RequestPosition, Session};
use crate::trace::Entry;

/// The most bytes of a captured value.
const MAX_CAPTURE_BYTES: usize = 1 << 20;

/// A captured value, none if the response does not have it, or why Tally cannot tell.
type Captured = Result<Option<Cell>, String>;

/// Whether a request with this completion counts in custom metrics.
pub(super) const fn has_samples(done: &Completion) -> bool {
    done.timing.sent.is_some() && !matches!(done.cause, Some(Cause::Stopped | Cause::Undecided))
}

/// Whether `sample` is the `duration` of a request that timed out. Without such samples, a metric would leave out the
/// slowest requests.
fn is_duration_of_timeout(sample: &BoundCheck, exchange: &Exchange) -> bool {
    sample.is_duration() && exchange.sent.failure == Some(tally_clients::Failure::Timeout)
}

/// A handle to the scenario of one load, with the operations on its steps.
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
            .after_setup
            .get()
            .map_or(&scenario.blank_session, |(session, _)| session);
        Session {
            variables: setup.variables.clone(),
            ..Session::default()
        }
    }

    /// The `{{ id }}` of the setup. An id has only letters, digits and `-`, whatever the load is called.
    pub(super) fn setup_id(self) -> String {
        let escape_char = |c: char| {
            if c.is_ascii_alphanumeric() || c == '-' {
                c.to_string()
            } else {
                format!("{:X}", u32::from(c))
            }
        };
        format!(
            "{}-{}",
            self.loads.tag,
            self.scenario.name.chars().map(escape_char).collect::<String>()
        )
    }

    /// Sets `vu`, `iteration` and `vu_iteration` to `numbers`, in that order. Skips those that the scenario does not
    /// use.
    pub(super) fn set_counters(self, session: &mut Session, numbers: impl IntoIterator<Item = u32>) {
        for (variable, number) in self.scenario.counters.iter().zip(numbers) {
            if let Some(variable) = variable {
                session.variables[*variable] = Cell::new(number.to_string(), CellType::Json);
            }
        }
    }

    /// Sets `iteration` and `vu_iteration` to `number`, and leaves `vu` as it is.
    pub(super) fn set_iteration(self, session: &mut Session, number: u32) {
        for variable in self.scenario.counters[1..].iter().flatten() {
            session.variables[*variable] = Cell::new(number.to_string(), CellType::Json);
        }
    }

    pub(super) fn variable_name(self, variable: usize) -> String {
        self.scenario.spec.variables().swap_remove(variable)
    }

    pub(super) fn describe_unset(self, variable: usize) -> String {
        format!(
            "the next step needs `{}`, which has no value",
            self.variable_name(variable)
        )
    }

    /// Adds a line to the trace, if there is one.
    pub(super) fn trace_note(self, is_failure: bool, text: impl FnOnce() -> String) {
        // A note belongs to no step.
        const NO_STEP: usize = usize::MAX;
        if let Some(trace) = &self.loads.trace {
            trace.add(
                (&self.scenario.name, NO_STEP),
                Entry::note(text(), is_failure),
                Vec::new(),
            );
        }
    }

    /// Sets the values for the login of `user`, which are the same for each of its logins.
    pub(super) fn act_as_user(self, session: &mut Session, user: u32) {
        session.id = format!("{}-{user}", self.setup_id());
        self.set_counters(session, [user + 1]);
        session.n = user.into();
        session.row = user.into();
        session.draw = Random::new(self.scenario.blank_session.draw, user.into()).next_u64();
    }

    /// Gives a step the values of the iteration that began with `first`.
    pub(super) fn act_in_iteration(self, session: &mut Session, first: RequestPosition, draw: u64) {
        session.id.clear();
        self.loads.write_id(first.n.into(), &mut session.id);
        session.n = first.n.into();
        session.draw = draw;
        if self.scenario.spec.login.is_empty() {
            session.row = first.ordinal.into();
        }
    }

    pub(super) fn values(self, session: &'a Session) -> Values<'a> {
        session.values(&self.load.rows)
    }

    /// The values with the cookies of another origin, or of the target.
    fn values_at(self, origin: Option<usize>, session: &'a Session) -> Values<'a> {
        Values {
            cookies: Some(session.cookies.of(origin)),
            ..self.values(session)
        }
    }

    /// The request of step `index` as it is sent with the variables of `session`, and the other origin that it goes to.
    fn request_and_origin(
        self,
        index: usize,
        session: &Session,
    ) -> (Cow<'a, PreparedRequest>, Option<usize>) {
        let step = &self.scenario.steps[index];
        if let Some(foreign) = &step.cross_origin_request
            && let Some(origin) = step.request().foreign_origin(&self.values(session))
            && let Some(origin_index) = self.loads.origin_index(&origin)
        {
            return (Cow::Owned(foreign.readdressed(&origin)), Some(origin_index));
        }
        (Cow::Borrowed(step.request()), step.origin)
    }

    /// Whether the origin of step `index` is known only when it is written.
    pub(super) fn follows_url(self, index: usize) -> bool {
        self.scenario.steps[index].cross_origin_request.is_some()
    }

    pub(super) fn max_redirects(self, index: usize) -> Option<u8> {
        self.scenario.steps[index].load.max_redirects
    }

    /// The other origin of step `index`, given the one that [`Self::write`] last returned for its user.
    pub(super) fn origin(self, index: usize, written: Option<usize>) -> Option<usize> {
        if self.follows_url(index) {
            written
        } else {
            self.scenario.steps[index].origin
        }
    }

    /// Appends the request of step `index`, and returns the other origin that it goes to.
    pub(super) fn write(self, index: usize, session: &Session, out: &mut Vec<u8>) -> Option<usize> {
        let (request, origin) = self.request_and_origin(index, session);
        request.write(&self.values_at(origin, session), out);
        origin
    }

    /// Like [`Self::write`], and also returns the [upload](tally_clients::Source::write_sharing) that it has not appended.
    pub(super) fn write_sharing(
        self,
        index: usize,
        session: &Session,
        out: &mut Vec<u8>,
    ) -> (Option<usize>, Vec<Bytes>) {
        let (request, origin) = self.request_and_origin(index, session);
        (
            origin,
            request.write_sharing(&self.values_at(origin, session), out),
        )
    }

    /// Step `index` as evidence.
    pub(super) fn transcript(self, index: usize, session: &Session) -> String {
        let (request, origin) = self.request_and_origin(index, session);
        request.transcript(&self.values_at(origin, session))
    }

    /// The request of step `index`, and its values with the cookies of the origin at which `exchange` ended.
    fn request_and_final_values(
        self,
        index: usize,
        session: &'a Session,
        exchange: &Exchange,
    ) -> (Cow<'a, PreparedRequest>, Values<'a>) {
        let origin = exchange.sent.origin.map(usize::from);
        (
            self.request_and_origin(index, session).0,
            self.values_at(origin, session),
        )
    }

    /// Evaluates the assignments of a `set`, and stores the results in `session`.
    pub(super) fn assign(self, set: &[Assignment], session: &mut Session) {
        for assignment in set {
            // A variable that is made of itself could otherwise grow without bound.
            let value = assignment.value(&self.values(session));
            let fits = value.text().len() as u64 <= MAX_BODY;
            session.variables[assignment.variable] = if fits { value } else { Cell::empty(CellType::Unset) };
        }
    }

    /// Stores the cookies of a redirect of step `index`, and updates those of the request that follows it.
    pub(super) fn on_redirect(self, index: usize, session: &mut Session, hop: Hop<'_>) {
        if let Some(trace) = &self.loads.trace {
            trace.observe((&self.scenario.name, index), hop.request, Some(hop.response));
        }
        self.learn_tokens(index, hop.response, false);
        session.cookies.follow(hop);
    }

    /// Stores the cookies of the response to step `index`, or of a `partial` one.
    pub(super) fn observe(
        self,
        index: usize,
        session: &mut Session,
        request: &[u8],
        exchange: &Exchange,
        partial: Option<&Response>,
    ) {
        if let Some(trace) = &self.loads.trace {
            trace.observe(
                (&self.scenario.name, index),
                request,
                exchange.response.as_ref().or(partial),
            );
        }
        let is_secure_at = |origin| self.loads.is_secure_at(origin);
        session.cookies.store(
            self.loads.reachable_origins(),
            is_secure_at,
            request,
            exchange,
            partial,
        );
    }

    /// Calls `inspect` on the response to the `latest` step. Without one, it sees the status 0 and an empty body.
    pub(super) fn with_response<T>(
        self,
        session: &Session,
        latest: Option<(usize, &Exchange)>,
        inspect: impl Fn(&ResponseView<'_>, &Values<'_>) -> T,
    ) -> Result<T, String> {
        let took = Duration::from_nanos(latest.map_or(0, |(_, Exchange { sent, .. })| {
            sent.last_byte_ns.saturating_sub(sent.intended_ns)
        }));
        if let Some((index, exchange)) = latest
            && let Some(response) = &exchange.response
        {
            let (request, values) = self.request_and_final_values(index, session, exchange);
            return request
                .decode(response, took, |view| inspect(view, &values))
                .map_err(|why| why.0);
        }
        let headers: &Headers<'_> = &|_| None;
        Ok(inspect(
            &ResponseView::new(0, headers, &[], took),
            &self.values(session),
        ))
    }

    /// Completes step `index`, and stores its captures. Also returns whether it succeeded with all of them.
    pub(super) fn complete(
        self,
        index: usize,
        session: &mut Session,
        exchange: &Exchange,
    ) -> (Completion, bool) {
        let step = &self.scenario.steps[index];
        let (mut done, captured) = self.evaluate(index, session, exchange);
        let is_ok = done.outcome == Outcome::Ok;
        if let Some(response) = &exchange.response {
            self.learn_tokens(index, response, !is_ok);
        }
        for ((variable, _), value) in step.captures.iter().zip(&captured) {
            let Ok(Some(value)) = value else { continue };
            if self.scenario.secret_variables.contains(variable) {
                // It may stand beyond the part of a page that is searched.
                learn_words(value.text(), &self.loads.tag);
                learn_captured(value.text(), &self.loads.tag);
                for secret in self.scenario.secrets_inside(*variable, value) {
                    learn_captured(&secret, &self.loads.tag);
                }
            }
        }
        if !is_ok {
            // Evidence is truncated as it is made, so it is made again once the response's own secrets are known.
            done = with_issued(self.secrets(index, session, &captured), || {
                let (mut done, _) = self.evaluate(index, session, exchange);
                self.add_evidence(index, session, exchange, &mut done);
                done
            });
        }

        // The entry is made now, before the captures replace the values that the request was sent with.
        let traced = self.loads.trace.as_ref().map(|trace| {
            (
                trace,
                Box::new(self.trace_entry(index, session, exchange, &captured)),
            )
        });

        let mut is_complete = is_ok;
        let mut captured = captured.into_iter();
        for (variable, _) in &step.captures {
            let value = captured.next().and_then(Result::ok).flatten();
            is_complete &= value.is_some();
            // A step that is repeated after a new login, or that is read back, needs the values that it was sent with.
            let replaces_on_failure = || {
                self.scenario.spec.steps[index].continues
                    && !self.scenario.lasting_variables.contains(variable)
                    && !self.may_repeat(&done)
            };
            if (is_ok && value.is_some()) || replaces_on_failure() {
                session.variables[*variable] = value.unwrap_or_else(|| Cell::empty(CellType::Unset));
            }
        }

        if !step.metrics.is_empty() {
            self.sample(index, session, exchange, &mut done);
        }
        if let Some((trace, details)) = traced {
            let (entry, secrets) = *details;
            trace.add((&self.scenario.name, index), entry.with_outcome(&done), secrets);
        }
        (done, is_complete)
    }

    /// Forgets what step `index` should have captured, unless that outlasts the iteration.
    pub(super) fn forget_captures(self, index: usize, session: &mut Session) {
        for (variable, _) in &self.scenario.steps[index].captures {
            if !self.scenario.lasting_variables.contains(variable) {
                session.variables[*variable] = Cell::empty(CellType::Unset);
            }
        }
    }

    /// Whether a user logs in again after `done`. A 403 of another server, as for a presigned URL, is not about its login.
    pub(super) fn needs_login(self, done: &Completion) -> bool {
        let is_forbidden_elsewhere = done.elsewhere && done.status.is_some_and(Status::is_forbidden);
        done.is_denial() && !is_forbidden_elsewhere && self.scenario.spec.logs_in_again()
    }

    /// Whether a step may be sent again after a new login. That is safe only if it certainly had no effect.
    fn may_repeat(self, done: &Completion) -> bool {
        done.outcome == Outcome::Fail && self.needs_login(done)
    }

    /// Takes the samples of step `index`. One that cannot be evaluated leaves the step undecided, but changes neither the
    /// other samples nor what the user does next.
    fn sample(self, index: usize, session: &Session, exchange: &Exchange, done: &mut Completion) {
        if !has_samples(done) {
            return;
        }
        let step = &self.scenario.steps[index];
        let has_failed = done.outcome != Outcome::Ok;
        let spec = &self.scenario.spec.steps[index];
        let is_captured_by_step = |name: &Name| {
            spec.captures
                .iter()
                .any(|capture| name.as_variable() == Some(capture.name.as_str()))
        };
        let evaluate = || {
            self.with_response(session, Some((index, exchange)), |view, values| {
                let mut samples = Vec::new();
                let mut problem = None;
                for ((name, from), metric) in step.metrics.iter().zip(&spec.metrics) {
                    // A failed step has captured nothing, so its variables may be those of an earlier iteration.
                    let is_stale = has_failed && metric.from.names().iter().any(is_captured_by_step);
                    let lacks_response = exchange.response.is_none()
                        && metric.from.asks_response()
                        && !is_duration_of_timeout(from, exchange);
                    if is_stale || (lacks_response && !from.is_condition()) {
                        continue;
                    }
                    match from.sample(view, values) {
                        Ok(value) => {
                            let number = value.and_then(serde_json::Number::from_f64);
                            samples.extend(number.map(|number| (name.clone(), number)));
                        }
                        Err(why) => problem = problem.or(Some(format!("`metric.{name}`: {why}"))),
                    }
                }
                (samples, problem)
            })
            .unwrap_or_else(|why| (Vec::new(), Some(why)))
        };

        let (samples, problem) = evaluate();
        done.samples.extend(samples);
        if problem.is_some() && !has_failed {
            done.outcome = Outcome::Unknown;
            done.cause = Some(Cause::Undecided);
            done.unconfirmed = false;
            // Evaluated again, so that the user's credentials are masked in the reason.
            let (_, masked_problem) = with_issued(self.secrets(index, session, &[]), evaluate);
            done.reason = masked_problem;
        }
    }

    /// Takes a sample between two requests. Fails if it cannot be evaluated although the `latest` request succeeded.
    pub(super) fn sample_latest(
        self,
        name: &str,
        from: &BoundCheck,
        session: &mut Session,
        latest: Option<(usize, &Exchange)>,
    ) -> Result<(), String> {
        let Some((index, exchange)) = latest else {
            return Ok(());
        };
        let request = self.scenario.steps[index].request();
        let status = exchange
            .response
            .as_ref()
            .map(|response| request.status(response));
        let lacks_response =
            status.is_none() && !is_duration_of_timeout(from, exchange) && from.asks_response();
        if lacks_response && !from.is_condition() {
            return Ok(());
        }

        let evaluate = || {
            self.with_response(session, latest, |view, values| from.sample(view, values))?
                .map_err(|error| error.to_string())
        };
        let value = match evaluate() {
            // Evaluated again, so that the user's credentials are masked in the error.
            Err(_) if status.is_some_and(|status| !status.is_error()) => {
                with_issued(self.secrets(index, session, &[]), evaluate)
                    .map_err(|why| format!("`metric.{name}`: {why}"))?
            }
            taken => taken.unwrap_or_default(),
        };
        if let Some(number) = value.and_then(serde_json::Number::from_f64) {
            self.trace_note(false, || format!("metric.{name} = {number}"));
            session.samples.push((name.to_owned(), number));
        }
        Ok(())
    }

    /// Turns a success of step `index` into a failed check, because its loop ran out.
    pub(super) fn fail_exhausted_loop(
        self,
        index: usize,
        session: &Session,
        exchange: &Exchange,
        done: &mut Completion,
        why: String,
    ) {
        self.trace_note(true, || why.clone());
        if done.outcome == Outcome::Ok {
            done.outcome = Outcome::Unknown;
            done.cause = Some(Cause::Check);
            done.unconfirmed = false;
            done.reason = Some(why);
            with_issued(self.secrets(index, session, &[]), || {
                self.add_evidence(index, session, exchange, done);
            });
        }
        if matches!(done.cause, Some(Cause::Check | Cause::Status)) {
            done.failed_check.get_or_insert_with(|| {
                format!("{}.{}", self.scenario.name, self.scenario.spec.steps[index].name)
            });
        }
    }

    /// The credentials of a user, with those that step `index` has just `captured`.
    fn secrets(self, index: usize, session: &Session, captured: &[Captured]) -> Vec<String> {
        let mut secrets = self.scenario.secrets(&self.values(session));
        secrets.extend(session.cookies.values().map(str::to_owned));
        for ((variable, _), value) in self.scenario.steps[index].captures.iter().zip(captured) {
            let Ok(Some(value)) = value else { continue };
            secrets.extend(self.scenario.secrets_inside(*variable, value));
            if self.scenario.secret_variables.contains(variable) {
                secrets.push(value.text().to_owned());
            }
        }
        secrets
    }

    /// Whether a response to step `index` may have credentials that nothing captures.
    fn issues_secrets(self, index: usize) -> bool {
        let mut captures = self.scenario.steps[index].captures.iter();
        self.scenario.spec.login.contains(&index)
            || captures.any(|(variable, _)| self.scenario.secret_variables.contains(variable))
    }

    /// Learns the tokens in a `response` to step `index`, if that issues any.
    fn learn_tokens(self, index: usize, response: &Response, has_failed: bool) {
        if self.issues_secrets(index) {
            let is_quoted = has_failed || self.loads.trace.is_some();
            crate::secrets::learn_response(
                self.scenario.steps[index].request(),
                response,
                is_quoted,
                &self.loads.tag,
            );
        }
    }

    fn add_evidence(self, index: usize, session: &Session, exchange: &Exchange, done: &mut Completion) {
        let request = self.scenario.steps[index].request();
        let response = if let Some(status) = done
            .status
            .filter(|status| self.issues_secrets(index) && !status.is_error())
        {
            format!("{status} (the body is not recorded, because it may contain credentials)")
        } else {
            describe(exchange, request)
        };
        done.reason = done
            .reason
            .take()
            .map(|reason| quote(&reason, usize::MAX).into_owned());
        done.transcript = done.timing.sent.map(|_| Transcript {
            request: self.transcript(index, session),
            response,
        });
    }

    /// Step `index` for the trace, and the credentials in it.
    fn trace_entry(
        self,
        index: usize,
        session: &Session,
        exchange: &Exchange,
        captured: &[Captured],
    ) -> (Entry, Vec<String>) {
        let step = &self.scenario.steps[index];
        let spec = &self.scenario.spec.steps[index];
        let secrets = self.secrets(index, session, captured);
        let mut entry = with_issued(secrets.clone(), || {
            let (request, values) = self.request_and_final_values(index, session, exchange);
            Entry::of(&request, &step.load.checks, &values, exchange)
        });
        entry.step = Some(spec.name.clone());
        for ((capture, (variable, _)), value) in spec.captures.iter().zip(&step.captures).zip(captured) {
            let shown = match value {
                Ok(Some(value)) if value.kind() == CellType::Null => "null",
                Ok(Some(_)) if self.scenario.secret_variables.contains(variable) => "***",
                Ok(Some(value)) => value.text(),
                _ => "(nothing)",
            };
            entry.captures.push((capture.name.clone(), shown.to_owned()));
        }
        (entry, secrets)
    }

    /// Completes the relative URLs that step `index` has `captured` at `base`, which is on an origin that a response led to.
    fn resolve_urls(self, index: usize, base: &str, captured: &mut [Captured]) {
        for ((variable, _), value) in self.scenario.steps[index].captures.iter().zip(captured) {
            if let Ok(Some(value)) = value
                && self.scenario.url_variables.contains(variable)
                && matches!(value.kind(), CellType::String | CellType::Untyped)
                && let Some(url) = absolute_url(base, value.text())
            {
                *value = Cell::new(url, value.kind());
            }
        }
    }

    /// The outcome of a step, and its captures. A missing one fails it, unless a check expects the response's error status.
    fn evaluate(self, index: usize, session: &Session, exchange: &Exchange) -> (Completion, Vec<Captured>) {
        let step = &self.scenario.steps[index];
        let spec = &self.scenario.spec.steps[index];
        let (request, values) = &self.request_and_final_values(index, session, exchange);
        let mut done = completion(self.loads, &step.load, request, values, exchange);
        // If these values make no valid request, that is the reason to report.
        if done.cause == Some(Cause::Undecided)
            && let Err(error) = request.bound.check(values)
        {
            done.reason = Some(match request.foreign_origin(values) {
                Some(origin) => format!(
                    "the captured URL is not followed, because {}",
                    crate::origins::refusal(&origin)
                ),
                None => error.message,
            });
        }

        if done.cause == Some(Cause::Timeout)
            && let (Some(wait), Some(reason)) = (&step.wait, &mut done.reason)
        {
            *reason += &format!("; no message met `{}`", wait.text());
        }

        if step.captures.is_empty() {
            return (done, Vec::new());
        }
        let Some(response) = exchange.response.as_ref() else {
            return (done, Vec::new());
        };
        let captured = request.decode(
            response,
            Duration::from_nanos(exchange.sent.response_ns()),
            |view| {
                let capture = |(_, from): &(usize, BoundCheck)| match from
                    .capture(view, values)
                    .map_err(|error| error.to_string())?
                {
                    Some(value) if value.text().len() > MAX_CAPTURE_BYTES => {
                        Err("the value is larger than 1 MiB".to_owned())
                    }
                    value => Ok(value),
                };
                step.captures.iter().map(capture).collect()
            },
        );
        let mut captured: Vec<Captured> = captured.unwrap_or_else(|why| vec![Err(why.0)]);
        let origin = exchange.sent.origin.map(usize::from);
        let was_led_elsewhere = origin.is_some() && origin != step.origin;
        if was_led_elsewhere && let Some(base) = request.bound.url(values, response.redirect_target()) {
            self.resolve_urls(index, &base, &mut captured);
        }

        let missing = spec
            .captures
            .iter()
            .zip(&captured)
            .find(|(_, value)| !matches!(value, Ok(Some(_))));
        if done.outcome == Outcome::Ok
            && let Some((capture, value)) = missing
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
            done.outcome = Outcome::Unknown;
            done.cause = Some(cause);
            done.unconfirmed = false;
            done.reason = Some(format!("`{}` cannot be captured: {why}", capture.name));
            done.failed_check =
                (cause == Cause::Check).then(|| format!("{}.{}", self.scenario.name, spec.name));
            if cause != Cause::Undecided && Redirect::of(&step.load, response).is_some() {
                Redirect::deny(&step.load, request, &mut done);
            }
        }
        (done, captured)
    }
}
