//! When a login may end: after a fault, or once it has outlived what the service or the experiment has stated.
//!
//! A login may leave several cookies, most of which only remember a message or a language. One that a step has succeeded
//! without says nothing about a denial of that step.
//!
//! Times are nanoseconds since the start of the trial.

use std::time::{Duration, SystemTime};

use serde_json::Value;
use tally_base::nanos;
use tally_clients::{Exchange, Response};

use super::expiry::{earlier, stated_in_json, token_time_left};
use crate::requests::Session;
use crate::scenario::step::Steps;

/// Services state and check lifetimes in whole seconds, so a login may end this much earlier.
const ROUNDING: Duration = Duration::from_secs(1);
/// A request that is sent this long after a cookie has expired was certainly built without it.
const BUILDING_TIME: Duration = Duration::from_millis(250);

/// What a lifetime was stated for.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Credential {
    /// The response to this step of the login, which captures nothing.
    Response(usize),
    /// The variable with this index.
    Variable(usize),
    /// The index of a cookie's jar, and its name.
    Cookie(usize, String),
}

/// The lifetime of a user's latest login.
#[derive(Debug, Default)]
pub(in crate::scenario) struct Lifetime {
    /// When its first request was sent.
    began: Option<u64>,
    /// What the login has left its user with, and from when on each may be refused.
    credentials: Vec<(Credential, Option<u64>)>,
    /// Those of them that are cookies with an expiry, and from when on each is no longer sent.
    withheld: Vec<(Credential, u64)>,
    /// Each step with a cookie that it has succeeded without, under any login.
    needless: Vec<(usize, Credential)>,
}

impl Lifetime {
    /// Starts over for a new login.
    pub(super) fn restart(&mut self) {
        *self = Self {
            needless: std::mem::take(&mut self.needless),
            ..Self::default()
        };
    }

    /// Notes what the response to `step` states; `session` has its cookies and captures. After the login, a response can only
    /// prolong or shorten the life of a credential.
    pub(in crate::scenario) fn note(
        &mut self,
        steps: Steps<'_>,
        step: usize,
        session: &Session,
        exchange: &Exchange,
    ) {
        let (Some(sent), Some(response)) = (exchange.sent.sent_ns, &exchange.response) else {
            return;
        };
        let is_login = steps.scenario.spec.login.contains(&step);
        self.began.get_or_insert(sent);
        for (cookie, _) in self
            .withheld
            .iter()
            .filter(|(_, from)| !is_login && *from <= sent)
        {
            if !self.is_needless(step, cookie) {
                self.needless.push((step, cookie.clone()));
            }
        }
        // The service began to count at some time after the request was sent.
        let end = |left: Duration| {
            let rounding = if is_login { rounding_of(left) } else { ROUNDING };
            sent.saturating_add(nanos(left.saturating_sub(rounding)))
        };

        let captures = &steps.scenario.steps[step].captures;
        if is_login && captures.is_empty() {
            self.set(Credential::Response(step), true, || {
                expires_in(steps, step, response).map(end)
            });
        }
        for (variable, _) in captures {
            self.set(Credential::Variable(*variable), is_login, || {
                let of_token = token_time_left(session.variables[*variable].text(), unix_time());
                earlier(of_token, expires_in(steps, step, response)).map(end)
            });
        }

        if is_login {
            // A cookie that the login has deleted again, such as the state of a single sign-on, is no credential.
            self.credentials
                .retain(|(credential, _)| !matches!(credential, Credential::Cookie(..)));
            self.withheld.clear();
        } else if response.trail().is_empty() && response.set_cookies().next().is_none() {
            return;
        }
        for (jar, (name, value, left)) in session.cookies.with_time_left() {
            let cookie = Credential::Cookie(jar, name.to_owned());
            self.withheld.retain(|(known, _)| *known != cookie);
            if let Some(left) = left {
                let from = (exchange.sent.last_byte_ns).saturating_add(nanos(left + BUILDING_TIME));
                self.withheld.push((cookie.clone(), from));
            }
            self.set(cookie, is_login, || {
                earlier(left, token_time_left(value, unix_time())).map(end)
            });
        }
        let credentials = &self.credentials;
        self.withheld
            .retain(|(cookie, _)| credentials.iter().any(|(known, _)| known == cookie));
    }

    fn is_needless(&self, step: usize, credential: &Credential) -> bool {
        self.needless
            .iter()
            .any(|(known, cookie)| *known == step && cookie == credential)
    }

    fn set(&mut self, credential: Credential, may_be_new: bool, end: impl FnOnce() -> Option<u64>) {
        match self
            .credentials
            .iter_mut()
            .find(|(known, _)| *known == credential)
        {
            Some((_, known_end)) => *known_end = end(),
            None if may_be_new => self.credentials.push((credential, end())),
            None => {}
        }
    }

    /// The time since the login began.
    pub(super) fn age(&self, now: u64) -> Duration {
        Duration::from_nanos(now.saturating_sub(self.began.unwrap_or(now)))
    }

    /// Whether the service may have ended the login by `now`, when it denied `step`.
    pub(super) fn may_have_ended(&self, steps: Steps<'_>, step: usize, now: u64) -> bool {
        let has_met_fault = |began| steps.loads.fault_spans.any_between(began, now);
        self.began.is_some_and(has_met_fault) || self.is_over(steps, step, now)
    }

    /// Whether a fault has begun or ended since the login. So a long fault is a reason for one new login, and not for many.
    pub(super) fn has_met_fault_change(&self, steps: Steps<'_>, now: u64) -> bool {
        (self.began).is_some_and(|began| steps.loads.fault_spans.any_change_between(began, now))
    }

    /// Whether the login has outlived, by `now`, a stated lifetime of something that `step` needs.
    pub(super) fn is_over(&self, steps: Steps<'_>, step: usize, now: u64) -> bool {
        let end = self.earliest_end(steps, |credential| !self.is_needless(step, credential));
        end.is_some_and(|end| end <= now)
    }

    /// From when on any stated lifetime may be over. Nothing shows which credentials a read-back needs.
    pub(in crate::scenario) fn end(&self, steps: Steps<'_>) -> Option<u64> {
        self.earliest_end(steps, |_| true)
    }

    /// How long after the first request of the login that is.
    pub(in crate::scenario) fn length(&self, steps: Steps<'_>) -> Option<Duration> {
        self.end(steps).map(|end| self.age(end))
    }

    fn earliest_end(&self, steps: Steps<'_>, is_needed: impl Fn(&Credential) -> bool) -> Option<u64> {
        let began = self.began?;
        let of_session = (steps.scenario.spec.session)
            .map(|session| began.saturating_add(nanos(session.saturating_sub(rounding_of(session)))));
        let needed = self
            .credentials
            .iter()
            .filter(|(credential, _)| is_needed(credential));
        needed.filter_map(|(_, end)| *end).chain(of_session).min()
    }

    /// Whether the login is new, and yet so short that rounding may have ended it. A broken service denies it in the same way.
    pub(super) fn is_nearly_over(&self, steps: Steps<'_>, step: usize, now: u64) -> bool {
        self.age(now) < ROUNDING && self.is_over(steps, step, now + nanos(ROUNDING / 2))
    }
}

/// How much earlier a login of this `lifetime` may end. A whole second would let the shortest ones explain every denial.
fn rounding_of(lifetime: Duration) -> Duration {
    ROUNDING.min(lifetime / 2)
}

/// The lifetime that a JSON `response` states.
fn expires_in(steps: Steps<'_>, step: usize, response: &Response) -> Option<Duration> {
    let request = steps.scenario.steps[step].request();
    let body = request.decode(response, Duration::ZERO, |view| {
        serde_json::from_str::<Value>(&view.text()).ok()
    });
    stated_in_json(&body.ok()??, unix_time())
}

/// Whether `text` is a token that says itself that it has not expired.
pub(crate) fn is_valid_token(text: &str) -> bool {
    token_time_left(text, unix_time()).is_some_and(|left| left > ROUNDING)
}

fn unix_time() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}
