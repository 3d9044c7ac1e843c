//! Recognises a redirect to the sign-in page. Web frameworks use the same statuses to confirm a form and to turn away a user whose
//! session has expired, so only the destination tells them apart.

use tally_clients::Response;
use tally_history::{Cause, Completion, Outcome, SIGN_IN};
use tally_request::BoundCheck;

use crate::access::destinations::{destination, is_page, page_of};
use crate::access::{Access, Purpose, is_sign_in_url, path_of, without_query};
use crate::protocol::PreparedRequest;
use crate::requests::{BoundLoad, BoundLoads};

/// A request was sent to a sign-in page.
#[derive(Debug)]
pub(crate) struct SignIn {
    /// The page's URL, without its query.
    page: String,
    /// Whether the request's own response led there, and not a later redirect.
    is_direct: bool,
    /// Whether the page is known only as the path that a login is posted to. Such a page, like `/account`, may show its form to
    /// visitors, and its content to users.
    may_serve_users: bool,
}

/// Whether a request should have ended at the sign-in page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intent {
    /// The experiment expects the sign-in page.
    Meant,
    /// The response passes its checks, but they may have been written for another page.
    Unclear,
    /// The service denied the request.
    TurnedAway,
}

impl SignIn {
    /// Finds the sign-in page in the `response` to a read-back, which may be that of any step.
    pub(crate) fn of(loads: &BoundLoads, request: &PreparedRequest, response: &Response) -> Option<Self> {
        Self::find(loads, request, response, |page| {
            let scenarios = loads.loads.iter().filter_map(|load| load.scenario.as_deref());
            let mut steps = scenarios.flat_map(|scenario| &scenario.steps);
            steps.any(|step| is_page(step.load.access.destinations.sign_in_page(), page))
        })
    }

    /// Finds the sign-in page in the `response` to a load or a step. What other steps have observed does not count: one may
    /// turn visitors away to the same home page that confirms another.
    pub(crate) fn of_step(
        loads: &BoundLoads,
        access: &Access,
        request: &PreparedRequest,
        response: &Response,
    ) -> Option<Self> {
        Self::find(loads, request, response, |page| {
            is_page(access.destinations.sign_in_page(), page)
        })
    }

    /// Finds the sign-in page among the redirects of `response`: one that `was_observed` to be it, one with a usual name, a request
    /// for single sign-on, or the path that a scenario posts its login to.
    ///
    /// A provider that still knows the user sends it back at once. A read has then been served, but any other request has not.
    fn find(
        loads: &BoundLoads,
        request: &PreparedRequest,
        response: &Response,
        was_observed: impl Fn(&str) -> bool,
    ) -> Option<Self> {
        let is_redirect = (300..400).contains(&response.status());
        if !is_redirect && response.trail().is_empty() {
            return None;
        }
        let mut redirect_urls: Vec<&str> = response.trail().iter().map(String::as_str).collect();
        if is_redirect {
            redirect_urls.extend(response.header("location"));
        }

        let is_for_visitors = |url: &&str| is_sign_in_url(url) || was_observed(page_of(url));
        let is_sign_in_page = |url: &&str| is_for_visitors(url) || is_login_form(loads, url);
        let sign_in_index = redirect_urls.iter().rposition(is_sign_in_page)?;
        let has_left_sign_in = match &redirect_urls[sign_in_index + 1..] {
            [] => false,
            // The request went to another server, so any further redirect counts as leaving.
            _ if request.is_foreign => true,
            // A URL that is only a path leads back to the service.
            later => request.purpose != Purpose::Other && later.iter().any(|url| url.starts_with('/')),
        };
        (!has_left_sign_in).then(|| Self {
            page: match without_query(redirect_urls[sign_in_index]).trim_end_matches('/') {
                "" => "/".to_owned(),
                url => crate::transcript::url_excerpt(url),
            },
            is_direct: is_sign_in_page(&redirect_urls[0]),
            may_serve_users: !redirect_urls.iter().any(is_for_visitors),
        })
    }

    /// Whether the experiment expects `request` to end at the sign-in page. `expects_status` says that a check expects the
    /// response's status, and `passes_checks` evaluates all checks on the response.
    pub(crate) fn intent(
        &self,
        load: &BoundLoad,
        request: &PreparedRequest,
        expects_status: bool,
        passes_checks: impl FnOnce() -> bool,
    ) -> Intent {
        let access = &load.access;
        // A checker would take a success as an acknowledged write.
        let feeds_checker = load.has_checked_writes();
        if !feeds_checker && (access.is_anonymous || request.purpose == Purpose::Session) {
            return Intent::Meant;
        }

        let any_check = |about: fn(&BoundCheck) -> bool| load.checks.iter().any(|(_, check)| about(check));
        let checks_content = any_check(BoundCheck::asks_content);
        // The user has said what the right page contains, which outranks a guess from its URL.
        let checks_page = any_check(|check| check.asks_content() && check.asks_body());
        let may_be_served = self.may_serve_users && !load.has_checked_writes();
        // A write such as a registration may rightly end at the sign-in page; reading it back then confirms it.
        let intent =
            if checks_page || any_check(BoundCheck::asks_destination) || (feeds_checker && checks_content) {
                Intent::Meant
            } else if may_be_served && access.should_be_signed_in() {
                Intent::Unclear
            } else if feeds_checker || access.should_be_signed_in() {
                // A checker needs the real response, and a user who is signed in has no reason to be sent there.
                Intent::TurnedAway
            } else if access.has_captures
                || (expects_status && request.purpose == Purpose::Read)
                || (checks_content && access.follows_sign_out)
            {
                // The step takes values from the page, expects this status for a read, or verifies a sign-out.
                Intent::Meant
            } else if checks_content || expects_status {
                Intent::Unclear
            } else {
                Intent::TurnedAway
            };

        // A step that has succeeded without the sign-in page before is not meant to end there, although a word that it checks
        // may be on every page.
        let belongs_elsewhere = access.was_served() && !(may_be_served && checks_page);
        if intent != Intent::TurnedAway && !belongs_elsewhere && passes_checks() {
            intent
        } else {
            Intent::TurnedAway
        }
    }

    pub(crate) fn reason_with_remedy(&self) -> String {
        format!(
            "{}; if it should be, check its `body`, `response.url` or `header('location')`",
            self.reason()
        )
    }

    pub(crate) fn reason(&self) -> String {
        format!("it was redirected to the sign-in page `{}`", self.page)
    }

    /// Marks `done` as failed. The request certainly had no effect if it is a read, or if it was redirected straight to
    /// the sign-in page although its step normally is not. Otherwise it may have been carried out, with only its
    /// confirmation page denied.
    pub(crate) fn fail(&self, load: &BoundLoad, request: &PreparedRequest, done: &mut Completion) {
        let had_no_effect = request.purpose == Purpose::Read || (self.is_direct && load.access.was_served());
        done.outcome = if had_no_effect {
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
    }
}

/// Why nothing shows that `response` served its user, if it ends at a page that may be the sign-in page.
pub(crate) fn ambiguity(load: &BoundLoad, response: &Response) -> Option<String> {
    let page = destination(response).filter(|page| load.access.destinations.is_ambiguous(page))?;
    Some(format!(
        "it was redirected to `{}`, as are visitors and new logins, so that may be a sign-in page; check its `body`, `response.url` or `header('location')`",
        crate::transcript::url_excerpt(if page.is_empty() { "/" } else { page })
    ))
}

/// Whether a scenario posts its login to the path of `url`.
fn is_login_form(loads: &BoundLoads, url: &str) -> bool {
    let scenarios = loads.loads.iter().filter_map(|load| load.scenario.as_deref());
    let logins = scenarios.flat_map(|scenario| &scenario.steps[scenario.spec.login.clone()]);
    let mut forms = logins.filter_map(|step| step.line().strip_prefix("POST "));
    !path_of(url).is_empty() && forms.any(|form| path_of(form) == path_of(url))
}
