//! Takes the users of a load through its scenario: the login, then the steps of each iteration.

mod cursor;
mod groups;
pub(crate) mod iterate;
mod logins;
pub(crate) mod read_back;
mod step;
pub(crate) mod untimed;
mod user;
pub(crate) mod walk;
mod websocket;

use std::time::Duration;

use bytes::Bytes;
use tally_clients::{Exchange, Hop, Response};
use tally_config::Think;
use tally_history::{Completion, Ending, Op, RequestRecord, TrialTime};

use crate::outcome::Completed;
use crate::users::{Behavior, Next, Start, Turn};
pub(crate) use logins::Logins;
pub(crate) use step::Steps;
use user::User;
pub(crate) use user::is_valid_token;

/// The pause after an iteration that could not begin. It waits for no response, so the user would otherwise spin.
const PAUSE_AFTER_STUCK: Think = Think::fixed(Duration::from_secs(1));

pub(crate) struct ScenarioUsers<'a> {
    steps: Steps<'a>,
    /// The load's think time.
    think: Think,
    users: Vec<User>,
    /// The number of each user's first iteration.
    first_iteration: u32,
    /// Where its users take their logins from and leave them, with the index of the load.
    logins: Option<(&'a Logins, u16)>,
}

impl<'a> ScenarioUsers<'a> {
    pub(crate) fn new(steps: Steps<'a>, think: Think) -> Self {
        Self {
            steps,
            think,
            users: Vec::new(),
            first_iteration: 0,
            logins: None,
        }
    }

    pub(crate) const fn with_logins(mut self, logins: &'a Logins, load: u16) -> Self {
        self.logins = Some((logins, load));
        self
    }

    /// The step that a strand sends now.
    fn step(&self, user: u32, strand: usize) -> usize {
        self.users[user as usize].iteration.step(strand)
    }
}

impl Drop for ScenarioUsers<'_> {
    fn drop(&mut self) {
        let Some((logins, load)) = self.logins else { return };
        for user in self.users.drain(..) {
            logins.keep(load, user.first_turn.global_user, user.into_login(self.steps));
        }
    }
}

impl Behavior for ScenarioUsers<'_> {
    fn known_users(&self) -> usize {
        self.logins.map_or(0, |(logins, load)| logins.count(load))
    }

    fn has_strands(&self) -> bool {
        self.steps.scenario.program.has_parallel_steps()
    }

    fn skip_iterations(&mut self, count: u32) {
        self.first_iteration = count;
    }

    fn begin(&mut self, turn: Turn) -> Start {
        while self.users.len() <= turn.user as usize {
            let mut user = User::new(self.steps, turn);
            user.iterations = self.first_iteration;
            self.users.push(user);
        }
        let user = &mut self.users[turn.user as usize];
        if user.iterations == self.first_iteration
            && let Some(login) = self
                .logins
                .and_then(|(logins, load)| logins.take(load, turn.global_user))
        {
            user.resume(login);
        }
        user.begin(self.steps, turn)
    }

    fn origin(&self, user: u32, strand: usize) -> Option<usize> {
        let written = self.users[user as usize].iteration.origins[strand];
        self.steps.origin(self.step(user, strand), written)
    }

    fn max_redirects(&self, user: u32, strand: usize) -> Option<u8> {
        self.steps.max_redirects(self.step(user, strand))
    }

    fn follows_url(&self, user: u32, strand: usize) -> bool {
        self.steps.follows_url(self.step(user, strand))
    }

    fn stream_end(&self, user: u32, strand: usize) -> Option<tally_clients::StreamEnd> {
        let step = self.step(user, strand);
        self.steps.scenario.steps[step].load.stream.clone()
    }

    fn write(&mut self, turn: Turn, out: &mut Vec<u8>) -> Vec<Bytes> {
        self.users[turn.user as usize].write(self.steps, turn.strand, out)
    }

    fn has_websockets(&self) -> bool {
        self.steps.has_websockets()
    }

    fn keeps_to_few_users(&self) -> bool {
        self.has_websockets() && !self.steps.scenario.socket_uses.senders.is_empty()
    }

    fn websocket(&mut self, user: u32) -> Option<&mut tally_clients::WebSocket> {
        self.users
            .get_mut(user as usize)?
            .session
            .websocket
            .as_deref_mut()
    }

    fn is_awaited(&self, user: u32, message: &Response) -> bool {
        let session = &self.users[user as usize].session;
        self.steps.is_awaited(self.step(user, 0), session, message)
    }

    fn leave(&mut self, user: u32) {
        if let Some(own) = self.websocket(user) {
            own.abandon();
        }
    }

    fn fork(&mut self, user: u32) -> u32 {
        std::mem::take(&mut self.users[user as usize].iteration.strands_to_start)
    }

    fn on_redirect(&mut self, (user, strand): (u32, usize), hop: Hop<'_>) {
        let user = &mut self.users[user as usize];
        self.steps
            .on_redirect(user.iteration.step(strand), &mut user.session, hop);
    }

    fn observe(
        &mut self,
        (user, strand): (u32, usize),
        request: &[u8],
        exchange: &Exchange,
        partial: Option<&Response>,
    ) {
        let user = &mut self.users[user as usize];
        self.steps.observe(
            user.iteration.step(strand),
            &mut user.session,
            request,
            exchange,
            partial,
        );
    }

    fn complete(&mut self, turn: Turn, exchange: &Exchange) -> (Completed, Next) {
        let steps = self.steps;
        let user = &mut self.users[turn.user as usize];
        let step = user.iteration.step(turn.strand);
        let sent = &exchange.sent;
        let (mut done, is_complete) = steps.complete(step, &mut user.session, exchange);
        user.note_websocket(steps, step, exchange, &mut done);
        let early_expiry = user.note_early_expiry(steps, (step, sent.last_byte_ns), &done);
        // An iteration that could not begin, for example because a step needs a variable without a value, has one unsent
        // request, which only records the reason.
        let next = if let Some(why) = &user.iteration.stuck_reason {
            done.reason = Some(why.clone());
            Next::End(Some(PAUSE_AFTER_STUCK))
        } else {
            user.note_effect(steps, turn, exchange, &mut done);
            let next = user.next(steps, turn.strand, exchange, &mut done, is_complete, self.think);
            user.time_groups(steps, step, is_complete, sent, next);
            next
        };

        let samples = std::mem::take(&mut user.session.samples);
        if step::has_samples(&done) {
            done.samples.extend(samples);
        }

        let line = steps.scenario.steps[step].line();
        let op = Op {
            node: sent.node,
            // The history does not count the setup steps, which come before the login.
            step: Some((step - steps.scenario.spec.login.start) as u16),
            ..Op::new(sent.n, turn.position.load, line, TrialTime(sent.intended_ns))
        };
        let completed = Completed {
            position: turn.position,
            record: RequestRecord { op, done },
            new_connections: sent.new_connections,
            early_expiry,
            reply_form: None,
        };
        (completed, next)
    }

    fn ending(&mut self, user: u32, is_cut_off: bool, last: &mut Completion) -> Ending {
        self.users[user as usize].ending(self.steps, is_cut_off, last)
    }

    fn end(&mut self, user: u32) {
        let User {
            first_turn,
            iteration,
            socket,
            session,
            lifetime,
            ..
        } = &mut self.users[user as usize];
        socket.end_iteration(session);
        let scenario = self.steps.scenario;
        let versions = iteration.take_versions(self.steps);
        if !versions.is_empty()
            && let Some(end) = lifetime.end(self.steps)
        {
            read_back::note_login_end(scenario, first_turn.global_user, end);
        }
        scenario
            .items
            .insert(first_turn.position.ordinal, first_turn.global_user, versions);
    }
}
