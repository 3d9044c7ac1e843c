//! Tracks what is needed to tell whether a scenario's request failed because its user's login had expired.
//!
//! A service shows an expired login by a 401, a 403, or a redirect to its sign-in page. But a 403 may also mean that no
//! user is allowed to make the request, and some requests lead to the sign-in page by design. So the decision depends
//! on the request's [`Purpose`], and on the earlier responses to the same step ([`Access`]).

pub(crate) mod destinations;

use std::sync::atomic::{AtomicBool, Ordering};

use tally_config::Scenario;
use tally_history::{Completion, SIGN_IN, Status};
use tally_request::Request;

use self::destinations::Destinations;

/// The last segment of a sign-in page's path, without punctuation and extension.
const SIGN_IN_PAGE_NAMES: [&str; 5] = ["login", "logon", "signin", "wplogin", "authorize"];
/// The same for signing out, which rightly leads to the sign-in page.
const SIGN_OUT_NAMES: [&str; 4] = ["logout", "logoff", "signout", "endsession"];

/// What a request is for, as far as its method and path say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It signs in or out.
    Session,
    /// A `GET` or a `HEAD`.
    Read,
    Other,
}

impl Purpose {
    pub(crate) fn of(request: &Request) -> Self {
        let url = request.path.text();
        if is_sign_in_url(url) || last_segment_is_one_of(path_of(url), &SIGN_OUT_NAMES) {
            Self::Session
        } else if matches!(request.method.name(), "GET" | "HEAD") {
            Self::Read
        } else {
            Self::Other
        }
    }
}

/// What is known of a step's access to the service. The default is that of a load without steps.
#[derive(Debug, Default)]
pub(crate) struct Access {
    /// The step needs no login: it is outside the iteration, or comes before the step that signs in.
    pub(crate) is_anonymous: bool,
    /// The step is part of the iteration, in a scenario whose users run `login` steps first.
    follows_login: bool,
    /// An earlier step of its iteration signs out.
    pub(crate) follows_sign_out: bool,
    /// The step captures values from its response.
    pub(crate) has_captures: bool,
    /// Its URL has no placeholder, so what one of its requests shows holds for the others.
    pub(crate) has_fixed_url: bool,
    pub(crate) destinations: Destinations,
    /// The step has succeeded without reaching the sign-in page, so that page is not its normal destination.
    was_served: AtomicBool,
    /// It has got a 403 right after a login.
    was_forbidden: AtomicBool,
    /// It has been denied, and then served with the same login.
    denies_valid_logins: AtomicBool,
    /// Alternates; see [`Self::probes_for`].
    takes_second_count: AtomicBool,
}

impl Access {
    /// The access of the step with this `index`; `requests` are those of all steps.
    pub(crate) fn of_step(spec: &Scenario, index: usize, requests: &[Request]) -> Self {
        let iteration = spec.login.end..spec.teardown;
        let is_in_iteration = iteration.contains(&index);
        let mut later = requests.iter().take(iteration.end).skip(index + 1);
        let precedes_sign_in =
            spec.login.is_empty() && later.any(|request| is_sign_in_url(request.path.text()));
        let mut earlier = requests.iter().take(index).skip(iteration.start);
        Self {
            is_anonymous: !is_in_iteration || precedes_sign_in,
            follows_login: is_in_iteration && !spec.login.is_empty(),
            follows_sign_out: earlier
                .any(|request| last_segment_is_one_of(path_of(request.path.text()), &SIGN_OUT_NAMES)),
            has_captures: !spec.steps[index].captures.is_empty(),
            has_fixed_url: requests[index].path.names().next().is_none(),
            ..Self::default()
        }
    }

    pub(crate) const fn should_be_signed_in(&self) -> bool {
        self.follows_login && !self.follows_sign_out
    }

    /// Notes a success that has not met the sign-in page.
    pub(crate) fn note_served(&self) {
        if self.follows_login && !self.was_served() {
            self.was_served.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn was_served(&self) -> bool {
        self.was_served.load(Ordering::Relaxed)
    }

    /// Notes that a new login did not help against a 403.
    pub(crate) fn note_forbidden(&self) {
        self.was_forbidden.store(true, Ordering::Relaxed);
    }

    pub(crate) fn note_valid_login_denied(&self) {
        self.denies_valid_logins.store(true, Ordering::Relaxed);
    }

    pub(crate) fn denies_valid_logins(&self) -> bool {
        self.denies_valid_logins.load(Ordering::Relaxed)
    }

    /// How often a request must be denied again with the same login, before `denial` is put down to an expiry.
    ///
    /// A burst of errors that ends with the last probe would seem to confirm an expiry. The number alternates, so that bursts of no
    /// length do so every time. A 401 needs fewer, because it says itself that the login is the cause.
    pub(crate) fn probes_for(&self, denial: &Completion) -> u8 {
        let is_401 = denial.status.is_some_and(Status::is_unauthenticated);
        let counts = if is_401 { [1, 2] } else { [3, 2] };
        counts[usize::from(self.takes_second_count.fetch_not(Ordering::Relaxed))]
    }

    /// Whether an expired login may explain `done`. It does not explain a 403 if the step has never been served, and was
    /// also forbidden right after a login.
    pub(crate) fn may_have_expired(&self, done: &Completion) -> bool {
        if is_merely_forbidden(done) {
            let is_always_forbidden = self.was_forbidden.load(Ordering::Relaxed) && !self.was_served();
            let is_from_target = !done.elsewhere;
            return done.is_denial() && is_from_target && !is_always_forbidden;
        }
        done.is_denial()
    }
}

/// Whether `done` is a 403 that did not come from a sign-in page. Unlike other denials, it does not ask for a login.
pub(crate) fn is_merely_forbidden(done: &Completion) -> bool {
    done.status.is_some_and(Status::is_forbidden) && done.code.as_deref() != Some(SIGN_IN)
}

/// Whether `url` has the usual name of a sign-in page, or asks for a single sign-on by OAuth (RFC 6749, section 4.1.1) or SAML.
pub(crate) fn is_sign_in_url(url: &str) -> bool {
    let (_, query) = url.split_once('?').unwrap_or_default();
    let has_parameter = |name: &str| {
        query
            .split('&')
            .any(|field| field.split('=').next() == Some(name))
    };
    is_sign_in_path(path_of(url))
        || (has_parameter("client_id") && (has_parameter("response_type") || has_parameter("request_uri")))
        || has_parameter("SAMLRequest")
}

pub(crate) fn without_query(url: &str) -> &str {
    url.split(['?', '#']).next().unwrap_or_default()
}

/// The path of a URL, without a slash at its end.
pub(crate) fn path_of(url: &str) -> &str {
    let url = without_query(url);
    let path = match url.split_once("//") {
        Some((_, rest)) => rest.find('/').map_or("", |at| &rest[at..]),
        None => url,
    };
    path.trim_end_matches('/')
}

fn is_sign_in_path(path: &str) -> bool {
    // `/session/new` is the convention of Rails.
    last_segment_is_one_of(path, &SIGN_IN_PAGE_NAMES) || path.ends_with("/session/new")
}

/// Ignores case, `-`, `_` and an extension, so `/users/Sign_In.php` matches `signin`.
fn last_segment_is_one_of(path: &str, names: &[&str]) -> bool {
    let last = path.rsplit('/').next().unwrap_or_default();
    let name = last
        .split(['.', ';'])
        .next()
        .unwrap_or_default()
        .replace(['-', '_'], "");
    names.iter().any(|known| name.eq_ignore_ascii_case(known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sign_in_pages_are_told_from_confirmations() {
        for url in [
            "/accounts/login/?next=/a",
            "https://shop/users/sign_in",
            "/wp-login.php",
            "/session/new",
            "https://id/auth?scope=openid&client_id=a&response_type=code",
            "https://id/sso?SAMLRequest=a",
        ] {
            assert!(is_sign_in_url(url), "{url}");
        }
        for url in [
            "/notes/7/",
            "/logins/7",
            "/?from=/login",
            "http://login",
            "/login/done",
            "/invoices?client_id=7",
        ] {
            assert!(!is_sign_in_url(url), "{url}");
        }
    }
}
