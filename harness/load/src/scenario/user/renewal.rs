//! What a user does about a denial. An expired login stays denied, and a new one is served; the user tests both.
//!
//! It first sends a *probe*: the same request with the same login. Only if that is denied too does it log in and repeat the step.

use tally_history::{Completion, Outcome, Status};

use super::User;
use crate::jars::Jars;
use crate::scenario::denials::{excuse, is_served};
use crate::scenario::step::Steps;
use crate::users::LANES;

pub(super) enum Reaction {
    /// The step has ended with this response.
    Accept,
    Probe,
    /// The step is repeated after a new login.
    Repeat,
}

/// The denials of one iteration.
#[derive(Debug, Default)]
pub(in crate::scenario) struct Renewal {
    /// By lane: the cookies that its request was sent with. A denial may clear or replace them.
    cookies: [Jars; LANES],
    /// By lane: the step that it probes.
    probed: [Option<u16>; LANES],
    /// The steps that are yet to be repeated, and the one that is being repeated.
    denied: Vec<usize>,
    repeated: Option<usize>,
    needs_login: bool,
    has_new_login: bool,
}

impl Renewal {
    pub(super) const fn needs_login(&self) -> bool {
        self.needs_login
    }

    pub(super) const fn note_login(&mut self) {
        self.needs_login = false;
        self.has_new_login = true;
    }

    pub(super) fn next_repetition(&mut self) -> Option<usize> {
        self.repeated = self.denied.pop();
        self.repeated
    }

    /// Whether a repetition has yet to end.
    pub(super) const fn is_under_way(&self) -> bool {
        self.repeated.is_some() || !self.denied.is_empty()
    }

    pub(in crate::scenario) const fn is_probing(&self, lane: usize) -> bool {
        self.probed[lane].is_some()
    }

    pub(super) fn sends_again(&self, step: usize) -> bool {
        self.repeated == Some(step) || self.denied.contains(&step) || self.probed.contains(&Some(step as u16))
    }
}

impl User {
    /// Appends the request of `lane`. One that is sent again keeps its values, and a probe also its cookies.
    pub(in crate::scenario) fn write(&mut self, steps: Steps<'_>, lane: usize, out: &mut Vec<u8>) {
        let Self {
            session, iteration, ..
        } = self;
        let step = iteration.step(lane);
        let renewal = &mut iteration.renewal;
        if !renewal.sends_again(step) {
            steps.set(&steps.scenario.steps[step].set, session);
        }
        if iteration.stuck.is_some() {
            return;
        }

        let mut current_cookies = None;
        if renewal.is_probing(lane) {
            current_cookies = Some(std::mem::replace(
                &mut session.cookies,
                renewal.cookies[lane].clone(),
            ));
        } else if steps.scenario.spec.logs_in_again() {
            renewal.cookies[lane].clone_from(&session.cookies);
        }
        iteration.origins[lane] = steps.write(step, session, out);
        if let Some(cookies) = current_cookies {
            session.cookies = cookies;
        }
    }

    /// Decides whether the request of `lane` is sent again, and marks it if it has met an expired login.
    pub(super) fn react(&mut self, steps: Steps<'_>, lane: usize, done: &mut Completion) -> Reaction {
        if self.iteration.login.is_some() {
            return Reaction::Accept;
        }
        let step = self.iteration.step(lane);
        let access = &steps.scenario.steps[step].load.access;
        let renewal = &mut self.iteration.renewal;
        let was_probe = renewal.probed[lane].take().is_some();
        let was_repeated = renewal.repeated.take().is_some();

        if !steps.needs_login(step, done) {
            // Other cookies may be a new login: single sign-on renews one in passing.
            if is_served(done)
                && let Some((_, cookies)) = self.doubted_step.take_if(|(doubted, _)| *doubted == step)
                && cookies
                    .of(None)
                    .values()
                    .eq(renewal.cookies[lane].of(None).values())
            {
                access.note_valid_login_denied();
            }
            return Reaction::Accept;
        }

        if done.outcome == Outcome::Fail && !was_repeated {
            if !was_probe {
                renewal.probed[lane] = Some(step as u16);
                return Reaction::Probe;
            }
            excuse(done);
            renewal.denied.push(step);
            renewal.needs_login = true;
            self.is_logged_in = false;
            return Reaction::Repeat;
        }

        if !renewal.has_new_login {
            self.doubt_login(steps, lane, done);
        } else if done.status.is_some_and(Status::is_forbidden) {
            access.note_forbidden();
            // Only a repetition shows that the login was still valid.
            self.is_logged_in &= was_repeated;
        } else {
            self.is_logged_in = false;
        }
        steps.forget(step, &mut self.session);
        Reaction::Accept
    }

    /// A request that may have had an effect must not be sent again. So the user keeps its login, and the step's next turn tests it.
    fn doubt_login(&mut self, steps: Steps<'_>, lane: usize, done: &mut Completion) {
        let step = self.iteration.step(lane);
        let cookies = std::mem::take(&mut self.iteration.renewal.cookies[lane]);
        let is_still_denied = self.doubted_step.replace((step, cookies.clone())).is_some();
        if is_still_denied {
            self.is_logged_in = false;
        } else {
            self.session.cookies = cookies;
        }
        if is_still_denied || !steps.scenario.steps[step].load.access.denies_valid_logins() {
            excuse(done);
        }
    }
}
