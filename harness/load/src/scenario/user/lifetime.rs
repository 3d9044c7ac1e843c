//! When a login may end: after a fault, or once it has outlived what the service or the experiment has stated.
//!
//! Times are nanoseconds since the start of the trial.

use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use tally_base::nanos;
use tally_clients::{Exchange, Response};

use crate::requests::Session;
use crate::scenario::step::Steps;

/// Services state and check lifetimes in whole seconds, so a login may end this much earlier.
const ROUNDING: Duration = Duration::from_secs(1);

/// What a lifetime was stated for.
#[derive(Debug, PartialEq, Eq)]
enum Credential {
    /// The response to this step of the login, which captures nothing.
    Response(usize),
    /// The variable with this index.
    Variable(usize),
    /// The index of a cookie's jar, and its name.
    Cookie(usize, String),
}

/// The lifetime of one login.
#[derive(Debug, Default)]
pub(super) struct Lifetime {
    /// When its first request was sent.
    began: Option<u64>,
    /// What the login has left its user with, and from when on each may be refused.
    credentials: Vec<(Credential, Option<u64>)>,
}

impl Lifetime {
    /// Notes what the response to `step` states; `session` has its cookies and captures. After the login, a response can only
    /// prolong or shorten the life of a credential.
    pub(super) fn note(&mut self, steps: Steps<'_>, step: usize, session: &Session, exchange: &Exchange) {
        let (Some(sent), Some(response)) = (exchange.sent.sent_ns, &exchange.response) else {
            return;
        };
        let is_login = steps.scenario.spec.login.contains(&step);
        self.began.get_or_insert(sent);
        // The service began to count at some time after the request was sent.
        let end = |left: Duration| sent.saturating_add(nanos(left.saturating_sub(ROUNDING)));

        let captures = &steps.scenario.steps[step].captures;
        if is_login && captures.is_empty() {
            self.set(Credential::Response(step), true, || {
                expires_in(steps, step, response).map(end)
            });
        }
        for (variable, _) in captures {
            self.set(Credential::Variable(*variable), is_login, || {
                let of_token = token_time_left(session.variables[*variable].text());
                earlier(of_token, expires_in(steps, step, response)).map(end)
            });
        }

        if is_login {
            // A cookie that the login has deleted again, such as the state of a single sign-on, is no credential.
            self.credentials
                .retain(|(credential, _)| !matches!(credential, Credential::Cookie(..)));
        } else if response.trail().is_empty() && response.set_cookies().next().is_none() {
            return;
        }
        for (jar, (name, value, left)) in session.cookies.with_time_left() {
            self.set(Credential::Cookie(jar, name.to_owned()), is_login, || {
                earlier(left, token_time_left(value)).map(end)
            });
        }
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

    /// Whether the service may have ended the login by `now`.
    pub(super) fn may_have_ended(&self, steps: Steps<'_>, now: u64) -> bool {
        let Some(began) = self.began else {
            return false;
        };
        let has_met_fault = steps
            .loads
            .fault_spans
            .iter()
            .any(|fault| began <= fault.end && fault.start <= now);
        let is_past_session = (steps.scenario.spec.session)
            .is_some_and(|session| self.age(now) + ROUNDING.min(session / 2) >= session);
        let mut ends = self.credentials.iter().filter_map(|(_, end)| *end);
        has_met_fault || is_past_session || ends.any(|end| end <= now)
    }
}

fn earlier(one: Option<Duration>, other: Option<Duration>) -> Option<Duration> {
    one.into_iter().chain(other).min()
}

/// A positive number of seconds, which some services write as a string.
fn seconds(value: &Value) -> Option<Duration> {
    let seconds = value.as_f64().or_else(|| value.as_str()?.parse().ok())?;
    Duration::try_from_secs_f64(seconds)
        .ok()
        .filter(|time| !time.is_zero())
}

/// The `expires_in` of a JSON `response` (RFC 6749, section 5.1).
fn expires_in(steps: Steps<'_>, step: usize, response: &Response) -> Option<Duration> {
    let request = steps.scenario.steps[step].request();
    let body = request.decode(response, Duration::ZERO, |view| {
        serde_json::from_str::<Value>(&view.text()).ok()
    });
    find_expires_in(&body.ok()??)
}

/// Many services wrap their token in an envelope, or write names in camel case.
fn find_expires_in(value: &Value) -> Option<Duration> {
    let fields = value.as_object()?.iter();
    let stated = fields.filter_map(|(name, value)| match name.as_str() {
        "expires_in" | "expiresIn" | "ExpiresIn" => seconds(value),
        _ => find_expires_in(value),
    });
    stated.min()
}

/// For how much longer a JSON Web Token is valid (RFC 7519, section 4.1.4). None for any other text.
fn token_time_left(token: &str) -> Option<Duration> {
    let payload = URL_SAFE_NO_PAD
        .decode(token.split('.').nth(1)?.trim_end_matches('='))
        .ok()?;
    let claims: Value = serde_json::from_slice(&payload).ok()?;
    let expiry = seconds(claims.get("exp")?)?;
    let by_own_clock = SystemTime::UNIX_EPOCH
        .elapsed()
        .ok()
        .and_then(|now| expiry.checked_sub(now));
    // The issuer's clock may be ahead of this one.
    let by_issuer = claims
        .get("iat")
        .and_then(seconds)
        .and_then(|issued| expiry.checked_sub(issued));
    earlier(by_own_clock, by_issuer)
}
