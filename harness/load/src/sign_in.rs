//! Recognises a redirect to the sign-in page. Web frameworks use the same statuses to confirm a form and to turn away a user whose
//! session has expired, so only the destination tells them apart.

use tally_clients::Response;
use tally_history::{Cause, Completion, Outcome, SIGN_IN};
use tally_request::BoundCheck;

use crate::access::{Purpose, is_sign_in_url, path_of, without_query};
use crate::protocol::PreparedRequest;
use crate::requests::{BoundLoad, BoundLoads};

/// A request was sent to a sign-in page.
#[derive(Debug)]
pub(crate) struct SignIn {
    /// The page's URL, without its query.
    page: String,
    /// Whether the request's own response led there, and not a later redirect.
    is_direct: bool,
}

/// Whether a request should have ended at the sign-in page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intent {
    /// The experiment expects the sign-in page.
    Meant,
    /// It passes its checks, which may as well have been written for another page.
    Unclear,
    /// The service denied the request.
    TurnedAway,
}

impl SignIn {
    /// Finds the sign-in page among the redirects of `response`: one with a usual name, a request for single sign-on, or the path that
    /// a scenario posts its login to.
    ///
    /// A provider that still knows the user sends it back at once. A read has then been served, but any other request has not.
    pub(crate) fn of(loads: &BoundLoads, request: &PreparedRequest, response: &Response) -> Option<Self> {
        let is_redirect = (300..400).contains(&response.status());
        if !is_redirect && response.trail().is_empty() {
            return None;
        }
        let mut places: Vec<&str> = response.trail().iter().map(String::as_str).collect();
        if is_redirect {
            places.extend(response.header("location"));
        }

        let is_page = |url: &&str| is_sign_in_url(url) || is_login_form(loads, url);
        let last = places.iter().rposition(is_page)?;
        let has_gone_on = match &places[last + 1..] {
            [] => false,
            _ if request.is_foreign => true,
            later => request.purpose != Purpose::Other && later.iter().any(|place| place.starts_with('/')),
        };
        (!has_gone_on).then(|| Self {
            page: crate::transcript::url_excerpt(without_query(places[last]).trim_end_matches('/')),
            is_direct: is_page(&places[0]),
        })
    }

    /// Whether the experiment means `request` to end there. `is_expected` says that a check expects the status of its response, and
    /// `passes` whether that passes all checks.
    pub(crate) fn intent(
        load: &BoundLoad,
        request: &PreparedRequest,
        is_expected: bool,
        passes: impl FnOnce() -> bool,
    ) -> Intent {
        let access = &load.access;
        let is_relied_on = load.writes() || load.read_value().is_some();
        if !is_relied_on && (access.is_anonymous || request.purpose == Purpose::Session) {
            return Intent::Meant;
        }

        let asks = |about: fn(&BoundCheck) -> bool| load.checks.iter().any(|(_, check)| about(check));
        let checks_page = asks(BoundCheck::asks_content);
        // A registration may end there, which its read-back then confirms.
        let intent = if asks(BoundCheck::asks_destination) || (is_relied_on && checks_page) {
            Intent::Meant
        } else if is_relied_on || access.should_be_signed_in() {
            Intent::TurnedAway
        } else if access.has_captures
            || (is_expected && request.purpose == Purpose::Read)
            || (checks_page && access.follows_sign_out)
        {
            Intent::Meant
        } else if checks_page || is_expected {
            Intent::Unclear
        } else {
            Intent::TurnedAway
        };

        if intent != Intent::TurnedAway && !access.was_served() && passes() {
            intent
        } else {
            Intent::TurnedAway
        }
    }

    pub(crate) fn reason_with_remedy(&self) -> String {
        format!(
            "{}; if it should be, check `response.url` or `header('location')`",
            self.reason()
        )
    }

    pub(crate) fn reason(&self) -> String {
        format!("it was redirected to the sign-in page `{}`", self.page)
    }

    /// Makes `done` a failure. A read has had no effect, and neither has a request that was sent straight there instead of to its
    /// usual place. Any other may have been carried out before its confirmation was turned away.
    pub(crate) fn fail(&self, load: &BoundLoad, request: &PreparedRequest, done: &mut Completion) {
        let is_refused = request.purpose == Purpose::Read || (self.is_direct && load.access.was_served());
        done.outcome = if is_refused {
            Outcome::Fail
        } else {
            Outcome::Unknown
        };
        done.cause = Some(Cause::Status);
        done.code = Some(SIGN_IN.to_owned());
        done.reason = Some(if load.access.was_served() {
            self.reason()
        } else {
            self.reason_with_remedy()
        });
        done.unconfirmed = false;
        done.observed = None;
    }
}

/// Whether a scenario posts its login to the path of `url`.
fn is_login_form(loads: &BoundLoads, url: &str) -> bool {
    let scenarios = loads.loads.iter().filter_map(|load| load.scenario.as_deref());
    let logins = scenarios.flat_map(|scenario| &scenario.steps[scenario.spec.login.clone()]);
    let mut forms = logins.filter_map(|step| step.line().strip_prefix("POST "));
    !path_of(url).is_empty() && forms.any(|form| path_of(form) == path_of(url))
}
