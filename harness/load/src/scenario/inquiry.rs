//! Finds out what a response means, by sending its request again with another login.
//!
//! The response waits meanwhile, and the user's own session is left alone. Apart from a login, only safe requests are sent.

mod side_login;

use tally_clients::{Exchange, Hop, RedirectCookies as _, Response};
use tally_history::Completion;

use self::side_login::{Progress, SideLogin};
use super::step::Steps;
use super::user::User;
use crate::access::destinations::{destination, is_page, is_same_resource, page_of};
use crate::access::{Purpose, is_sign_in_url};
use crate::jars::Jars;
use crate::outcome::completion;
use crate::requests::{BoundLoad, Session};
use crate::sign_in::SignIn;
use crate::users::Turn;

/// How often a request must end at a page again, after a new login was not sent there. That rules out chance, and an outage
/// that has ended meanwhile.
const CONFIRMATIONS: u8 = 8;

/// The next request of an inquiry.
#[derive(Debug)]
enum Stage {
    /// A new login was served. Is the one that was denied now served too? This question stands alone.
    OldLogin,
    /// The step was served, and a fault may end its login. Where does a visitor end? Finding that out only after the fault
    /// would keep the users waiting, and count as downtime.
    Ahead,
    /// The step was redirected to a page that may be the sign-in page. Is a request without cookies sent there too?
    Visitor,
    /// It is, but the page may also confirm a write. Is the session of that write turned away?
    OwnLogin,
    /// It is, so another session logs in.
    Login(SideLogin),
    /// Is that session spared the page?
    NewLogin,
    /// It is. After this many more requests that end there, the page is the sign-in page.
    Confirmation(u8),
    /// It is not. After this many requests without any login that end there too, the page is ambiguous.
    Ambiguity(u8),
}

/// A response that waits, and the requests that explain it.
#[derive(Debug)]
pub(super) struct Inquiry {
    pub(super) turn: Turn,
    pub(super) exchange: Exchange,
    /// The answer to [`Stage::OldLogin`].
    pub(super) is_old_login_served: Option<bool>,
    step: usize,
    stage: Stage,
    /// The page in question.
    page: String,
    /// The path of the step's latest request.
    path: String,
    /// Whether a redirect has met its requests that was not a permanent one.
    has_met_temporary_redirect: bool,
    /// The session of the next request.
    session: Session,
    /// The other origin of the latest request.
    pub(super) origin: Option<usize>,
}

impl Inquiry {
    /// The inquiry that the `exchange` of `turn` calls for, if any.
    pub(super) fn about(steps: Steps<'_>, user: &User, turn: Turn, exchange: &Exchange) -> Option<Self> {
        let index = user.iteration.step(turn.lane);
        let step = &steps.scenario.steps[index];
        let (access, request) = (&step.load.access, step.request());
        let response = exchange.response.as_ref()?;
        let is_read = request.purpose == Purpose::Read;
        let is_unsafe = request.purpose == Purpose::Session || (is_read && is_read_back(steps, &step.load));
        if !access.should_be_signed_in()
            || !steps.scenario.spec.logs_in_again()
            || is_unsafe
            || user.iteration.origins[turn.lane].is_some()
            || request.protocol.status(response).is_error()
            || SignIn::of_step(steps.loads, access, request, response).is_some()
        {
            return None;
        }

        let page = destination(response);
        let destinations = &access.destinations;
        destinations.note(page);
        // A write that always ends at one page is a form with its confirmation.
        let needs_explaining =
            || destinations.has_varied() || (is_read && !tells_pages_apart(steps, &step.load));
        let (stage, session) = if is_read && let Some(old_login) = user.iteration.renewal.denied_login() {
            (Stage::OldLogin, with_login(steps, &user.session, old_login))
        } else if page.is_some_and(|page| destinations.is_suspect(page)) && needs_explaining() {
            (Stage::Visitor, without_cookies(&user.session))
        } else if is_read
            && steps.loads.has_faults
            && access.has_fixed_url
            && destinations.takes_question_ahead()
        {
            (Stage::Ahead, without_login(steps, &user.session))
        } else {
            return None;
        };
        Some(Self {
            turn,
            exchange: exchange.clone(),
            is_old_login_served: None,
            step: index,
            stage,
            page: page.unwrap_or_default().to_owned(),
            path: String::new(),
            has_met_temporary_redirect: false,
            session,
            origin: None,
        })
    }

    /// The step that it sends now.
    pub(super) const fn current_step(&self) -> usize {
        match &self.stage {
            Stage::Login(login) => login.step(),
            _ => self.step,
        }
    }

    /// Whether a `GET` of the step's URL stands in for the step, which must not be sent twice.
    fn sends_stand_in(&self, steps: Steps<'_>) -> bool {
        !matches!(self.stage, Stage::Login(_))
            && steps.scenario.steps[self.step].request().purpose != Purpose::Read
    }

    pub(super) fn write(&mut self, steps: Steps<'_>, out: &mut Vec<u8>) {
        let start = out.len();
        self.origin = steps.write(self.current_step(), &self.session, out);
        if !matches!(self.stage, Stage::Login(_)) {
            let target = out[start..].split(|byte| *byte == b' ').nth(1);
            page_of(&String::from_utf8_lossy(target.unwrap_or_default())).clone_into(&mut self.path);
        }
        if self.sends_stand_in(steps) {
            let request = out.split_off(start);
            out.extend(as_get(&request).unwrap_or_default().bytes());
        }
    }

    pub(super) fn on_redirect(&mut self, steps: Steps<'_>, hop: Hop<'_>) {
        if let Stage::Login(login) = &self.stage {
            return steps.on_redirect(login.step(), &mut self.session, hop);
        }
        self.has_met_temporary_redirect |= is_temporary_redirect(hop.response);
        self.session.cookies.follow(hop);
    }

    /// Whether the service says that the requested page itself is now the page in question.
    fn has_moved(&self) -> bool {
        !self.has_met_temporary_redirect || is_same_resource(&self.path, &self.page)
    }

    pub(super) fn observe(&mut self, steps: Steps<'_>, request: &[u8], exchange: &Exchange) {
        if let Stage::Login(login) = &self.stage {
            steps.observe(login.step(), &mut self.session, request, exchange, None);
        }
    }

    /// The request line and the completion of its latest request, to which no check applies.
    pub(super) fn describe(&self, steps: Steps<'_>, exchange: &Exchange) -> (String, Completion) {
        let step = &steps.scenario.steps[self.current_step()];
        let line = match step.line().split_once(' ') {
            Some((_, url)) if self.sends_stand_in(steps) => format!("GET {url}"),
            _ => step.line().to_owned(),
        };
        let values = steps.values(&self.session);
        let (mut done, _) = completion(
            steps.loads,
            &BoundLoad::default(),
            step.request(),
            &values,
            exchange,
        );
        // It could quote a credential.
        done.reason = None;
        (line, done)
    }

    /// Takes the `exchange` of its latest request, and returns whether another follows. `own` is the user's session.
    pub(super) fn advance(&mut self, steps: Steps<'_>, own: &Session, exchange: &Exchange) -> bool {
        let waiting = self.exchange.response.as_ref();
        if matches!(self.stage, Stage::OldLogin) {
            let request = steps.scenario.steps[self.step].request();
            let [new, old] = [waiting, exchange.response.as_ref()]
                .map(|response| response.map(|response| (request.status(response), destination(response))));
            self.is_old_login_served = Some(new == old);
            return false;
        }

        let destinations = &steps.scenario.steps[self.step].load.access.destinations;
        let Some(response) = exchange
            .response
            .as_ref()
            .filter(|response| response.status() < 500)
        else {
            destinations.note_broken_inquiry();
            return false;
        };
        if matches!(self.stage, Stage::Ahead) {
            let page = destination(response);
            if response.status() < 400 {
                destinations.note_visitor(page);
            }
            // A page of a usual name needs no confirmation, and one that a user ends at too proves nothing.
            let is_open = |page: &&str| {
                !is_sign_in_url(page)
                    && !is_page(waiting.and_then(destination), page)
                    && !is_same_resource(&self.path, page)
            };
            let Some(page) = page.filter(is_open) else {
                return false;
            };
            page.clone_into(&mut self.page);
        } else if matches!(self.stage, Stage::Visitor) {
            destinations.note_visitor(destination(response));
            self.has_met_temporary_redirect |= is_temporary_redirect(response);
        }
        let ends_at_page = is_page(destination(response), &self.page);
        if self.next_stage(steps, own, exchange, ends_at_page).is_none() {
            destinations.note_failed_inquiry(&self.page);
            return false;
        }
        match self.stage {
            Stage::Confirmation(0) => destinations.note_sign_in_page(&self.page),
            Stage::Ambiguity(0) => {
                destinations.note_ambiguous_page(&self.page);
                return false;
            }
            _ => {}
        }
        // Another user may have found the answer first.
        destinations.sign_in_page().is_none()
    }

    /// Moves on to the next stage. None if `exchange` does not bear out that the page may be the sign-in page.
    fn next_stage(
        &mut self,
        steps: Steps<'_>,
        own: &Session,
        exchange: &Exchange,
        ends_at_page: bool,
    ) -> Option<()> {
        let is_write = self.sends_stand_in(steps);
        let load = &steps.scenario.steps[self.step].load;
        let has_moved = self.has_moved();
        let confirmations_left = match &mut self.stage {
            Stage::Visitor if has_moved && !load.access.destinations.has_varied() => return None,
            Stage::Visitor if ends_at_page && is_write => {
                (self.stage, self.session) = (Stage::OwnLogin, own.clone());
                return Some(());
            }
            Stage::Visitor | Stage::OwnLogin if ends_at_page => {
                let (login, session) = SideLogin::begin(steps, self.turn.global_user)?;
                (self.stage, self.session) = (Stage::Login(login), session);
                return Some(());
            }
            Stage::Login(login) => {
                if login.complete_step(steps, &mut self.session, exchange)? == Progress::LoggedIn {
                    self.session = with_login(steps, own, &self.session);
                    self.stage = Stage::NewLogin;
                }
                return Some(());
            }
            Stage::NewLogin if !ends_at_page => CONFIRMATIONS,
            Stage::Ahead => CONFIRMATIONS,
            Stage::NewLogin if !has_moved && !tells_pages_apart(steps, load) => {
                (self.stage, self.session) = (Stage::Ambiguity(CONFIRMATIONS), without_login(steps, own));
                return Some(());
            }
            Stage::Ambiguity(left) if ends_at_page => {
                *left -= 1;
                self.session = without_login(steps, own);
                return Some(());
            }
            Stage::Confirmation(left) if ends_at_page => *left - 1,
            _ => return None,
        };
        self.stage = Stage::Confirmation(confirmations_left);
        self.session = without_cookies(own);
        Some(())
    }
}

fn is_read_back(steps: Steps<'_>, step: &BoundLoad) -> bool {
    step.has_effect && !steps.load.read_backs.is_empty()
}

/// Whether it would be noticed anyway that `step` has ended at the wrong page.
fn tells_pages_apart(steps: Steps<'_>, step: &BoundLoad) -> bool {
    let mut checks = step.checks.iter().map(|(_, check)| check);
    checks.any(|check| check.asks_body() || check.asks_destination())
        || step.access.has_captures
        || is_read_back(steps, step)
}

fn with_login(steps: Steps<'_>, own: &Session, login: &Session) -> Session {
    let mut session = own.clone();
    steps.scenario.adopt_login(&mut session, login);
    session
}

/// Unlike [`without_cookies`], it also lacks the tokens that the login has captured.
fn without_login(steps: Steps<'_>, own: &Session) -> Session {
    with_login(steps, own, &steps.new_session())
}

fn is_temporary_redirect(response: &Response) -> bool {
    matches!(response.status(), 302 | 303 | 307)
}

fn without_cookies(own: &Session) -> Session {
    Session {
        cookies: Jars::default(),
        ..own.clone()
    }
}

/// A `GET` with the URL and the headers of `request`, except those that describe its body or override its method.
fn as_get(request: &[u8]) -> Option<String> {
    let end = request.windows(4).position(|four| four == b"\r\n\r\n")?;
    let mut lines = str::from_utf8(&request[..end]).ok()?.split("\r\n");
    let (_method, rest) = lines.next()?.split_once(' ')?;
    let mut get = format!("GET {rest}\r\n");
    for line in lines {
        let name = line.split(':').next()?.to_ascii_lowercase();
        if !name.starts_with("content-") && !name.contains("-method") && name != "expect" {
            get.extend([line, "\r\n"]);
        }
    }
    Some(get + "\r\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stand_in_of_a_write_is_a_plain_get() {
        let post = b"POST /a?b HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nX-HTTP-Method-Override: PUT\r\nCookie: s=1\r\n\r\n\xff";
        assert_eq!(
            as_get(post).unwrap(),
            "GET /a?b HTTP/1.1\r\nHost: h\r\nCookie: s=1\r\n\r\n"
        );
    }
}
