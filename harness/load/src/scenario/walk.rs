//! Takes one user through a login or an iteration outside the load, a step at a time, so that its item can be read between steps.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use tally_base::nanos;
use tally_clients::{Exchange, Hop, Response, Script, StreamEnd, WebSocket};
use tally_config::{Effect, REHEARSED_REQUESTS};
use tally_core::Context;
use tally_history::{Cause, Completion, Op, RequestRecord, TrialTime};
use tally_request::Random;
use tally_trial::TrialError;

use super::cursor::{Cursor, Pauses, Stop};
use super::step::Steps;
use crate::outcome::describe;
use crate::requests::program::Instruction;
use crate::requests::{RequestPosition, Session};
use crate::transport::Transport;

/// The least pause in a loop that waits for something.
const MIN_POLL_PAUSE: Duration = Duration::from_millis(100);

/// What a walk has reached.
pub(crate) enum Place {
    /// The step with this index, which is ready to be sent.
    Step(usize),
    End,
    /// The scenario cannot go on, or the trial was cancelled.
    Stuck,
}

/// A user whose caller drives it, by alternating [`Self::next`] and [`Self::send`].
pub(crate) struct Walk<'a> {
    steps: Steps<'a>,
    pub(crate) session: Session,
    cursor: Cursor,
    /// The steps to send before the cursor advances. Those of a parallel block are sent one at a time here.
    ready_steps: Range<usize>,
    /// The index of the step that was sent last, and its exchange.
    last_sent: Option<(usize, Exchange)>,
    /// The nanoseconds that a timed user would have spent, which end a loop that repeats for a time.
    simulated_ns: u64,
}

impl<'a> Walk<'a> {
    const fn new(steps: Steps<'a>, session: Session, cursor: Cursor) -> Self {
        Self {
            steps,
            session,
            cursor,
            ready_steps: 0..0,
            last_sent: None,
            simulated_ns: 0,
        }
    }

    /// Logs a user in and returns its session, or `None` if the login fails. `record` gets each request.
    pub(crate) fn log_in(
        steps: Steps<'a>,
        (load, user): (u16, u32),
        transport: &dyn Transport,
        cx: &dyn Context,
        record: &mut dyn FnMut(RequestRecord),
    ) -> Result<Option<Session>, TrialError> {
        let mut session = steps.new_session();
        steps.act_as_user(&mut session, user);
        let logged_in = Self::take_login(steps, session, load, transport, cx, record)?;
        // Nobody would read from its WebSocket, which can hold a server up.
        Ok(logged_in.map(|session| Session {
            websocket: None,
            ..session
        }))
    }

    fn take_login(
        steps: Steps<'a>,
        session: Session,
        load: u16,
        transport: &dyn Transport,
        cx: &dyn Context,
        record: &mut dyn FnMut(RequestRecord),
    ) -> Result<Option<Session>, TrialError> {
        let cursor = Cursor::new(steps.scenario.program.login_start, session.draw);
        let mut walk = Self::new(steps, session, cursor);
        steps.load.extra_logins.add(steps.load.has_login().into(), false);
        for _ in 0..REHEARSED_REQUESTS {
            let step = match walk.next(transport, cx) {
                Place::Step(step) => step,
                Place::End => return Ok(Some(walk.session)),
                Place::Stuck => break,
            };
            let Some((request, goes_on)) = walk.send(step, load, transport)? else {
                break;
            };
            record(request);
            if !goes_on {
                break;
            }
        }
        Ok(None)
    }

    /// The iteration at `position`. At each choice it takes the branch with the lowest count in `branches`.
    pub(crate) fn of_iteration(
        steps: Steps<'a>,
        mut session: Session,
        position: RequestPosition,
        branches: BTreeMap<usize, u32>,
    ) -> Self {
        let draw = Random::new(steps.scenario.blank_session.draw, position.n.into()).next_u64();
        steps.set_iteration(&mut session, position.ordinal);
        steps.act_in_iteration(&mut session, position, draw);
        steps.assign(&steps.scenario.set, &mut session);
        let mut cursor = Cursor::new(steps.scenario.program.iteration_start, draw);
        cursor.branch_counts = Some(branches);
        Self::new(steps, session, cursor)
    }

    pub(crate) fn into_branches(self) -> BTreeMap<usize, u32> {
        self.cursor.branch_counts.unwrap_or_default()
    }

    pub(crate) fn declared_effect(&self, step: usize) -> Option<Effect> {
        self.steps.scenario.spec.steps[step].effect
    }

    pub(crate) fn adopt_login(&mut self, login: &Session) {
        self.steps.scenario.adopt_login(&mut self.session, login);
    }

    /// The session as each later assignment of the iteration would leave it, if all ran in the order of the file. Nothing is
    /// sent, so an assignment that needs a captured value is left out.
    pub(crate) fn later_sessions(&self, step: usize) -> Vec<Session> {
        let (steps, program) = (self.steps, &self.steps.scenario.program);
        let instructions = program.instructions[program.iteration_start..program.teardown_start].iter();
        let later =
            instructions.skip_while(|it| !matches!(it, Instruction::Send(sent) if sent.contains(&step)));
        let sets = later.flat_map(|instruction| match instruction {
            Instruction::Set(set) => vec![&set[..]],
            Instruction::Send(sent) => {
                let later = sent.clone().filter(|later| *later > step);
                later.map(|later| &steps.scenario.steps[later].set[..]).collect()
            }
            _ => Vec::new(),
        });

        let mut session = self.session.clone();
        let mut sessions = Vec::new();
        for set in sets.filter(|set| !set.is_empty()) {
            for assignment in set {
                if steps.scenario.has_values_for(assignment, &session) {
                    steps.assign(std::slice::from_ref(assignment), &mut session);
                }
            }
            sessions.push(session.clone());
        }
        sessions
    }

    /// Advances to the next request. Think times are skipped, except in a loop that polls for a condition.
    pub(crate) fn next(&mut self, transport: &dyn Transport, cx: &dyn Context) -> Place {
        let steps = self.steps;
        if self.ready_steps.is_empty() {
            let last_sent = self.last_sent.as_ref().map(|(step, exchange)| (*step, exchange));
            let think = last_sent.and_then(|(step, _)| steps.scenario.spec.steps[step].think);
            let mut pauses =
                Pauses::starting_at(self.simulated_ns + think.map_or(0, |think| nanos(think.max)));
            self.ready_steps = match self
                .cursor
                .advance(steps, &mut self.session, last_sent, &mut pauses)
            {
                Stop::Send(next) => next,
                Stop::End => return Place::End,
                Stop::Exhausted(_) | Stop::Unset(_) | Stop::Stuck(_) => return Place::Stuck,
            };

            if self.cursor.is_polling(steps) {
                let pause = Duration::from_nanos(pauses.end() - self.simulated_ns).max(MIN_POLL_PAUSE);
                transport.sleep(pause, &|| cx.is_cancelled());
            }
            self.simulated_ns = pauses.end();
        }

        match self.ready_steps.next() {
            Some(step) if !cx.is_cancelled() => {
                self.open_lasting_websocket(step, transport, cx);
                steps.assign(&steps.scenario.steps[step].set, &mut self.session);
                Place::Step(step)
            }
            _ => Place::Stuck,
        }
    }

    /// Logs in once more if `step` belongs to an iteration that needs the WebSocket of the login, which no copy of a session has.
    /// If that fails, so does the step that uses it.
    fn open_lasting_websocket(&mut self, step: usize, transport: &dyn Transport, cx: &dyn Context) {
        let (steps, login) = (self.steps, &self.steps.scenario.spec.login);
        let is_missing = self
            .session
            .websocket
            .as_ref()
            .is_none_or(|own| !own.was_opened());
        if is_missing && step >= login.end && steps.scenario.socket_uses.is_opened_in(login.clone()) {
            let mut session = self.session.clone();
            steps.act_as_user(&mut session, self.session.row as u32);
            if let Ok(Some(mut again)) = Self::take_login(steps, session, 0, transport, cx, &mut drop) {
                self.adopt_login(&again);
                self.session.websocket = again.websocket.take();
            }
        }
    }

    /// Sends a step of `load`. Returns its record, and whether the user goes on after it. `None` if the transport
    /// reported no exchange.
    pub(crate) fn send(
        &mut self,
        step: usize,
        load: u16,
        transport: &dyn Transport,
    ) -> Result<Option<(RequestRecord, bool)>, TrialError> {
        let steps = self.steps;
        let mut script = OneStep {
            steps,
            step,
            session: &mut self.session,
            is_sent: false,
            origin: None,
            exchange: None,
        };
        transport.run_script(1, &mut script)?;
        let Some(exchange) = script.exchange else {
            return Ok(None);
        };

        let spec = &steps.scenario.spec;
        let (done, is_complete) = steps.complete(step, &mut self.session, &exchange);
        if !spec.login.contains(&step) && done.is_acknowledged() {
            let form = crate::requests::reply_forms::form(steps.scenario.steps[step].request(), &exchange);
            steps.load.reply_forms.note((step, self.session.n as u32), form);
        }
        let op = Op {
            node: exchange.sent.node,
            // Records number the steps from the first step of the login.
            step: Some((step - spec.login.start) as u16),
            ..Op::new(0, load, steps.scenario.steps[step].line(), TrialTime::START)
        };
        self.simulated_ns += exchange.sent.response_ns();
        self.last_sent = Some((step, exchange));
        Ok(Some((
            RequestRecord { op, done },
            is_complete || spec.steps[step].continues,
        )))
    }

    /// The latest step's request line, its response, and why `done` is a failure, with credentials masked.
    pub(crate) fn last_exchange(&self, done: &Completion) -> String {
        let Some((step, exchange)) = &self.last_sent else {
            return String::new();
        };
        let step = &self.steps.scenario.steps[*step];
        let secrets = self.steps.scenario.secrets(&self.steps.values(&self.session));
        tally_secrets::with_issued(secrets, || {
            let reason = done.reason.as_ref().filter(|_| done.cause != Some(Cause::Status));
            let reason = reason.map_or_default(|reason| format!(" ({reason})"));
            let text = format!(
                "{} -> {}{reason}",
                step.line(),
                describe(exchange, step.request())
            );
            tally_secrets::mask(&text).into_owned()
        })
    }

    /// The text of a step's request, with credentials masked.
    pub(crate) fn as_sent(&self, step: usize) -> String {
        let secrets = self.steps.scenario.secrets(&self.steps.values(&self.session));
        tally_secrets::with_issued(secrets, || self.steps.transcript(step, &self.session))
    }
}

/// A script of one request, which keeps the cookies of its redirects.
struct OneStep<'a> {
    steps: Steps<'a>,
    step: usize,
    session: &'a mut Session,
    is_sent: bool,
    /// The index of the server that the request goes to; `None` for the service under test.
    origin: Option<usize>,
    exchange: Option<Exchange>,
}

impl Script for OneStep<'_> {
    fn peek(&self) -> Option<(u64, u32)> {
        // Due at once, for user 0.
        (!self.is_sent).then_some((0, 0))
    }

    fn origin(&self, _user: u32) -> Option<usize> {
        self.steps.origin(self.step, self.origin)
    }

    fn max_redirects(&self, _user: u32) -> Option<u8> {
        self.steps.max_redirects(self.step)
    }

    fn follows_url(&self, _user: u32) -> bool {
        self.steps.follows_url(self.step)
    }

    fn stream_end(&self, _user: u32) -> Option<StreamEnd> {
        self.steps.scenario.steps[self.step].load.stream.clone()
    }

    fn take(&mut self, bytes: &mut Vec<u8>) -> u64 {
        self.is_sent = true;
        self.steps.prepare_websocket(self.step, self.session);
        self.origin = self.steps.write(self.step, self.session, bytes);
        0 // the number of the only request
    }

    fn has_websockets(&self) -> bool {
        self.steps.has_websockets()
    }

    fn websocket(&mut self, _user: u32) -> Option<&mut WebSocket> {
        self.session.websocket.as_deref_mut()
    }

    fn is_awaited(&self, _user: u32, message: &Response) -> bool {
        self.steps.is_awaited(self.step, self.session, message)
    }

    fn on_redirect(&mut self, _user: u32, hop: Hop<'_>) {
        self.steps.on_redirect(self.step, self.session, hop);
    }

    fn on_resolved(&mut self, _user: u32, request: &[u8], exchange: Exchange) {
        self.steps
            .observe(self.step, self.session, request, &exchange, None);
        self.exchange = Some(exchange);
    }
}
