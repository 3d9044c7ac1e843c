//! What a user does after a denial: a 401, a 403, a redirect that no check accepts, or what the load's `denied` describes.
//!
//! It logs in again, and repeats the request if that certainly had no effect. The denial is an error, unless the login
//! [may have ended](super::lifetime).
//!
//! Services have many other ways to turn away a login that has ended. So the first refusal after a fault is a denial too, or the user
//! would keep its old login and seem to meet an outage. A stated lifetime ends too often for that, and would excuse the service's other
//! errors. After it a refusal is undecided unless the load has `denied`, and so is a failed check in both cases.
//!
//! Parallel requests that were denied are repeated one by one.
//!
//! What the old login has left behind is Tally's doing:
//!
//! - A login that fails with the old cookies starts over without them. Many sites show no form to a user whom they still know.
//! - A denial of the repetition is an error, unless it has sent what the iteration captured under the old login, such as the token of
//!   a form. It then counts as the denial before it does.
//!
//! So the end of one login excuses a step at most twice. The checker of responses requires a success for every two such excuses.

use std::time::Duration;

use bytes::Bytes;
use tally_clients::Exchange;
use tally_history::{Cause, Completion, Outcome, Status};

use super::User;
use crate::early_expiry::ExpirySign;
use crate::jars::Jars;
use crate::protocol::BODY_ERROR;
use crate::scenario::step::Steps;

/// After so many refusals in a row, Tally suggests that they may be denials.
const SUSPICIOUS_REFUSALS: u8 = 3;

/// The denials of one iteration.
#[derive(Debug, Default)]
pub(super) struct Renewal {
    /// The steps to repeat after the new login.
    steps_to_repeat: Vec<usize>,
    repeated_step: Option<usize>,
}

impl Renewal {
    pub(super) fn next_repetition(&mut self) -> Option<usize> {
        self.repeated_step = self.steps_to_repeat.pop();
        self.repeated_step
    }

    /// Whether a repetition has yet to end.
    pub(super) const fn is_under_way(&self) -> bool {
        self.repeated_step.is_some() || !self.steps_to_repeat.is_empty()
    }

    pub(super) fn sends_again(&self, step: usize) -> bool {
        self.repeated_step == Some(step) || self.steps_to_repeat.contains(&step)
    }
}

impl User {
    /// Appends the request of `strand` to `out`, and returns its upload. A repeated request keeps its values.
    pub(in crate::scenario) fn write(
        &mut self,
        steps: Steps<'_>,
        strand: usize,
        out: &mut Vec<u8>,
    ) -> Vec<Bytes> {
        let Self {
            session, iteration, ..
        } = self;
        let step = iteration.step(strand);
        if !iteration.renewal.sends_again(step) {
            steps.assign(&steps.scenario.steps[step].set, session);
        }
        steps.prepare_websocket(step, session);
        let mut upload = Vec::new();
        if iteration.stuck_reason.is_none() {
            (iteration.origins[strand], upload) = steps.write_sharing(step, session, out);
        }
        upload
    }

    /// If `done` suggests that a login has ended for no stated reason: how, and the age of that login.
    pub(in crate::scenario) fn note_early_expiry(
        &mut self,
        steps: Steps<'_>,
        (step, now): (usize, u64),
        done: &Completion,
    ) -> Option<(ExpirySign, Duration)> {
        let spec = &steps.scenario.spec;
        let is_about_content = matches!(done.status, Some(Status::Http(409 | 412 | 422)));
        if !self.is_logged_in || !spec.logs_in_again() {
            self.refusals_since_success = None;
        } else if done.outcome == Outcome::Ok {
            self.refusals_since_success = Some(0);
            let (_, age) = self.unexcused_denial.take_if(|(denied, _)| *denied == step)?;
            return Some((ExpirySign::CuredDenial, age));
        } else if is_refusal(done) && !done.is_denial() && !is_about_content && spec.denied.is_none() {
            let count = self.refusals_since_success.as_mut()?;
            *count = count.saturating_add(1);
            return (*count == SUSPICIOUS_REFUSALS).then(|| (ExpirySign::Refusals, self.lifetime.age(now)));
        }
        None
    }

    /// If `done` is a step of a new login that the cookies of the old one may have spoiled: excuses it, and drops both.
    fn starts_login_over(&mut self, done: &mut Completion) -> bool {
        let is_spoiled = matches!(done.cause, Some(Cause::Check | Cause::Status))
            && !done.too_slow
            && matches!(done.status, Some(Status::Http(..=404)))
            && self.has_cookies_of_login
            && self.session.cookies.values().next().is_some();
        if is_spoiled {
            excuse(done);
            self.has_cookies_of_login = false;
            self.session.cookies = Jars::default();
            self.iteration.login = None;
            self.iteration.waiting = 0..0;
        }
        is_spoiled
    }

    /// Excuses `done` if it has met the end of a login. Returns whether `step` is repeated after a new one.
    pub(super) fn react_to_denial(
        &mut self,
        steps: Steps<'_>,
        step: usize,
        exchange: &Exchange,
        done: &mut Completion,
    ) -> bool {
        if !steps.scenario.spec.logs_in_again() {
            return false;
        }
        let is_login = self.iteration.login.is_some();
        if is_login && self.starts_login_over(done) {
            return true;
        }
        let renewal = &mut self.iteration.renewal;
        let was_repeated = !is_login && renewal.repeated_step.take().is_some();
        let now = exchange.sent.last_byte_ns;
        let has_met_change = || !done.elsewhere && self.lifetime.has_met_fault_change(steps, now);
        let is_over = || !done.elsewhere && self.lifetime.is_over(steps, step, now);
        let may_be_stale = was_repeated && sends_captured_value(steps, step);
        if is_login || !(steps.needs_login(done) || (is_refusal(done) && (may_be_stale || has_met_change())))
        {
            let fails_check = done.cause == Some(Cause::Check) && !done.too_slow;
            let may_be_denial = (fails_check || is_refusal(done)) && steps.scenario.spec.denied.is_none();
            if done.outcome == Outcome::Ok {
                self.lifetime.note(steps, step, &self.session, exchange);
            } else if !is_login && may_be_denial && (has_met_change() || is_over()) {
                leave_undecided(
                    done,
                    "if this response says so, describe it with `denied` in the load",
                );
                self.is_logged_in = false;
            }
            return false;
        }

        if may_be_stale {
            if self.unexcused_denial.is_none_or(|(denied, _)| denied != step) {
                excuse(done);
            }
        } else if was_repeated {
            // The new login did not help, so the login was not the cause.
            self.unexcused_denial = None;
        } else if self.lifetime.may_have_ended(steps, step, now) {
            excuse(done);
        } else if self.lifetime.is_nearly_over(steps, step, now) {
            leave_undecided(
                done,
                "its stated lifetime is too short to tell, so let logins last longer",
            );
        } else {
            self.unexcused_denial = Some((step, self.lifetime.age(now)));
        }
        self.is_logged_in &= was_repeated;

        // `Fail` means that the request certainly had no effect.
        let repeats = done.outcome == Outcome::Fail && !was_repeated;
        if repeats {
            renewal.steps_to_repeat.push(step);
        } else {
            steps.forget_captures(step, &mut self.session);
        }
        repeats
    }
}

fn excuse(done: &mut Completion) {
    done.session_expired = true;
    done.cause = Some(Cause::Status);
    done.failed_check = None;
}

/// Whether `step` may send a value that an earlier step of its iteration has captured, or that is made of one.
fn sends_captured_value(steps: Steps<'_>, step: usize) -> bool {
    let scenario = steps.scenario;
    let earlier = &scenario.steps[scenario.spec.login.end..step];
    let mut sent = scenario.steps[step].sent_variables.iter();
    earlier.iter().any(|earlier| !earlier.captures.is_empty())
        && sent.any(|variable| !scenario.lasting_variables.contains(variable))
}

/// Whether the service has refused a request, and not just for the moment.
fn is_refusal(done: &Completion) -> bool {
    let refuses = |status: Status| {
        matches!(status, Status::Http(400..500) | BODY_ERROR) && !matches!(status, Status::Http(408 | 429))
    };
    done.cause == Some(Cause::Status) && done.status.is_some_and(refuses)
}

/// Counts `done` neither for the service nor against it.
fn leave_undecided(done: &mut Completion, remedy: &str) {
    done.cause = Some(Cause::Undecided);
    done.failed_check = None;
    done.checks.fill(None);
    let reason = (done.reason.take()).unwrap_or_else(|| "it was refused".to_owned());
    done.reason = Some(format!("{reason}; its login may have ended: {remedy}"));
}
