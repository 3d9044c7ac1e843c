//! Takes the users of a load through its scenario: the login, then one branch of each choice.

pub(crate) mod iterate;
pub(crate) mod read_back;
mod step;
pub(crate) mod untimed;

use std::ops::Range;

use tally_clients::{Exchange, Response};
use tally_config::{Branch, Think};
use tally_history::{Completion, Meaning, Op, Outcome, RequestRecord, Status};
use tally_request::Random;

use crate::outcome::Completed;
use crate::requests::{RequestPosition, Session, Version};
use crate::users::{Behavior, Next, Turn};
pub(crate) use step::Steps;

/// The users of a scenario.
pub(crate) struct ScenarioUsers<'a> {
    steps: Steps<'a>,
    users: Vec<User>,
}

#[derive(Debug)]
struct User {
    session: Session,
    /// The steps of the login that it has yet to take.
    login: Range<usize>,
    iteration: Option<Iteration>,
}

#[derive(Debug)]
struct Iteration {
    first: Turn,
    /// The remaining steps of the current branch, and the index of the next choice.
    branch: Range<usize>,
    choice: usize,
    /// Whether the load's `set` has been applied.
    has_begun: bool,
    /// Whether the current step is being repeated after a 401.
    is_repeated: bool,
    versions: Vec<Version>,
}

impl Iteration {
    /// Moves on to a branch with steps left. Returns false if there is none.
    fn advance(&mut self, flow: &[Vec<Branch>]) -> bool {
        while self.branch.is_empty()
            && let Some(choice) = flow.get(self.choice)
        {
            let total: u64 = choice.iter().map(|branch| u64::from(branch.weight)).sum();
            let (drawn, mut sum) = (
                Random::new(self.first.draw, self.choice as u64).up_to(total - 1),
                0,
            );
            let chosen = choice.iter().find(|branch| {
                sum += u64::from(branch.weight);
                drawn < sum
            });
            self.branch = chosen.map_or(0..0, |branch| branch.steps.clone());
            self.choice += 1;
        }
        !self.branch.is_empty()
    }
}

impl User {
    /// The index of its current step.
    fn step(&self) -> usize {
        match &self.iteration {
            Some(iteration) if self.login.is_empty() => iteration.branch.start,
            _ => self.login.start,
        }
    }

    /// Decides what follows the current step, which ended as `done` says.
    fn next(&mut self, steps: Steps<'_>, done: &Completion, may_continue: bool) -> Next {
        let spec = &steps.scenario.spec;
        let think = spec.steps[self.step()].think;
        if self.login.next().is_some() {
            if may_continue {
                return Next::Step(think.or(Some(Think::NONE)));
            }
            self.login = spec.login.clone();
            return Next::End(None);
        }
        let Some(iteration) = &mut self.iteration else {
            return Next::End(think);
        };
        let is_denied = done.status.is_some_and(Status::is_unauthenticated)
            || done.code.as_deref() == Some(crate::sign_in::CODE);
        if is_denied && done.outcome != Outcome::Ok && !spec.login.is_empty() {
            self.login = spec.login.clone();
            if done.outcome == Outcome::Fail && !std::mem::replace(&mut iteration.is_repeated, true) {
                return Next::Step(Some(Think::NONE));
            }
        }
        iteration.is_repeated = false;
        iteration.branch.next();
        if may_continue && iteration.advance(&spec.flow) {
            Next::Step(think)
        } else {
            Next::End(think)
        }
    }

    /// Remembers what the current step did to the item, unless it certainly did nothing.
    fn note_effect(
        &mut self,
        steps: Steps<'_>,
        which: RequestPosition,
        exchange: &Exchange,
        done: &mut Completion,
    ) {
        let step = self.step();
        let is_refused = done.outcome == Outcome::Fail
            || (done.status.map(Status::meaning) == Some(Meaning::Refused) && !done.may_repeat);
        if let (Some(effect), Some(iteration)) = (steps.scenario.spec.steps[step].effect, &mut self.iteration)
            && !is_refused
            && !steps.load.read_backs.is_empty()
        {
            done.needs_read_back = done.is_acknowledged();
            iteration.versions.push(Version {
                n: which.n,
                step,
                effect,
                is_acknowledged: done.is_acknowledged(),
                may_be_late: !done.is_acknowledged() || (done.may_repeat && done.attempts > done.resent + 1),
                span: (
                    exchange.sent.sent_ns.unwrap_or_default(),
                    exchange.sent.last_byte_ns,
                ),
                session: self.session.clone(),
            });
        }
    }
}

impl<'a> ScenarioUsers<'a> {
    pub(crate) const fn new(steps: Steps<'a>) -> Self {
        Self {
            steps,
            users: Vec::new(),
        }
    }
}

impl Behavior for ScenarioUsers<'_> {
    fn write(&mut self, turn: Turn, out: &mut Vec<u8>) {
        let (steps, scenario) = (self.steps, self.steps.scenario);
        while self.users.len() <= turn.user as usize {
            self.users.push(User {
                session: steps.new_session(),
                login: scenario.spec.login.clone(),
                iteration: None,
            });
        }
        let user = &mut self.users[turn.user as usize];
        if turn.is_first {
            if scenario.spec.clear_cookies {
                user.session.cookies = scenario.blank.cookies.clone();
            }
            let iteration = Iteration {
                first: turn,
                branch: 0..0,
                choice: 0,
                has_begun: false,
                is_repeated: false,
                versions: Vec::new(),
            };
            user.iteration.insert(iteration).advance(&scenario.spec.flow);
        }
        let (step, session) = (&scenario.steps[user.step()], &mut user.session);
        match user.iteration.as_mut().filter(|_| user.login.is_empty()) {
            None => {
                steps.act_as_user(session, turn.global_user);
                steps.set(&step.set, session);
            }
            Some(iteration) if iteration.is_repeated => steps.act_in_iteration(session, iteration.first),
            Some(iteration) => {
                if !std::mem::replace(&mut iteration.has_begun, true) {
                    steps.act_in_iteration(session, iteration.first);
                    steps.set(&scenario.set, session);
                }
                steps.set(&step.set, session);
            }
        }
        step.request().write(&steps.values(session), out);
    }

    fn observe(&mut self, user: u32, request: &[u8], response: &Response, next: Option<&mut Vec<u8>>) {
        self.steps
            .store_cookies(&mut self.users[user as usize].session, request, response, next);
    }

    fn complete(&mut self, Turn { which, user, .. }: Turn, exchange: &Exchange) -> (Completed, Next) {
        let (steps, user) = (self.steps, &mut self.users[user as usize]);
        let (step, sent) = (user.step(), &exchange.sent);
        let (mut done, may_continue) = steps.complete(step, &mut user.session, exchange);
        user.note_effect(steps, which, exchange, &mut done);
        let next = user.next(steps, &done, may_continue);
        if done.status.is_some_and(Status::is_unauthenticated)
            && matches!(next, Next::Step(_))
            && user
                .iteration
                .as_ref()
                .is_some_and(|iteration| iteration.is_repeated)
        {
            // The step's checks apply to its repetition after the login.
            (done.session_expired, done.failed_check) = (true, None);
        }
        let op = Op {
            node: sent.node,
            step: Some((step - steps.scenario.spec.login.start) as u16),
            ..Op::new(
                sent.n,
                which.load,
                steps.scenario.steps[step].line(),
                sent.intended_ns,
            )
        };
        (
            Completed {
                which,
                record: RequestRecord { op, done },
                captured: String::new(),
            },
            next,
        )
    }

    fn end(&mut self, user: u32) {
        if let Some(Iteration { first, versions, .. }) = self.users[user as usize].iteration.take() {
            let scenario = self.steps.scenario;
            scenario
                .items
                .insert(first.which.ordinal, first.global_user, versions, &scenario.key);
        }
    }
}
