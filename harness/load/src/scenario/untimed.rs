//! The steps outside the load, which are neither measured nor recorded: setup, teardown, and logins for the read-back.

use std::time::{Duration, Instant};

use tally_clients::{
    Control, Exchange, Hop, LoadError, Loop, Options, Response, RetryPolicy, Script, WebSocket,
};
use tally_core::Context;
use tally_request::Name;
use tally_trial::TrialError;

use super::cursor::{Cursor, Latest, Pauses, Stop};
use super::step::Steps;
use super::user::Lifetime;
use crate::requests::{BoundLoads, Session};
use crate::transport::Transport;

/// How long one response may take, if the load has a shorter timeout.
const MIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The time limit for a loop without a bound of its own. Outside the load, no end of a phase would stop it.
const UNBOUNDED_LOOP_TIMEOUT_NS: u64 = 60_000_000_000;

/// The client options for steps outside the load: one attempt each, with the load's `timeout` but at least
/// [`MIN_TIMEOUT`].
pub(crate) fn client_options(options: &Options, timeout: Duration) -> Options {
    Options {
        // In effect no deadline: the timeout of the single attempt is the limit.
        deadline: Duration::from_hours(24),
        retry: RetryPolicy {
            attempt_timeout: timeout.max(MIN_TIMEOUT),
            ..RetryPolicy::ONCE
        },
        realtime: false,
        ..options.clone()
    }
}

/// Sends the requests of a `script` with this many `users`, from now on.
pub(crate) fn send(options: &Options, users: u32, script: &mut dyn Script) -> Result<(), LoadError> {
    let options = Options {
        mode: Loop::Closed {
            users,
            wait_for_result: false,
        },
        start: Instant::now(),
        ..options.clone()
    };
    tally_clients::run_script(&options, script, &Control::new(1)?)?;
    Ok(())
}

/// Runs the setup of every scenario. If one fails, those before it are torn down.
pub(crate) fn set_up(
    loads: &BoundLoads,
    options: &Options,
    timeout: Duration,
    cx: &dyn Context,
) -> Result<(), TrialError> {
    let options = client_options(options, timeout);
    for steps in Steps::all(loads) {
        let scenario = steps.scenario;
        let session = Session {
            id: steps.setup_id(),
            ..scenario.blank_session.clone()
        };
        match run_alone(steps, scenario.program.setup_start, session, &options, &|| {
            cx.is_cancelled()
        })? {
            Ok(session) => drop(scenario.after_setup.set((session, options.clone()))),
            Err(why) => {
                let mut failures = vec![why];
                failures.extend(tear_down(loads));
                return Err(TrialError::Setup(failures.join("; ")));
            }
        }
    }
    Ok(())
}

/// Runs the teardown of every scenario that was set up, the last first. Returns the failures.
pub(crate) fn tear_down(loads: &BoundLoads) -> Vec<String> {
    let failures = Steps::all(loads).rev().filter_map(|steps| {
        let scenario = steps.scenario;
        let (session, options) = scenario.after_setup.get()?;
        match run_alone(
            steps,
            scenario.program.teardown_start,
            session.clone(),
            options,
            &|| false,
        ) {
            Ok(ended) => ended.err(),
            Err(error) => Some(error.to_string()),
        }
    });
    failures.collect()
}

/// Takes `session` through the part of the program that begins at `start`. Returns it as it ended, or why it failed.
fn run_alone(
    steps: Steps<'_>,
    start: usize,
    session: Session,
    options: &Options,
    is_cancelled: &(dyn Fn() -> bool + Sync),
) -> Result<Result<Session, String>, LoadError> {
    let mut script = Sequence::new(steps, start, vec![session], is_cancelled);
    if !script.ready.is_empty() {
        send(options, 1, &mut script)?;
    }
    tally_core::sleep_until(Instant::now() + script.last_pause, is_cancelled);
    Ok(script.users.remove(0).into_result())
}

/// Takes all `sessions` at once through the login. Returns the stated lifetime of each, and the session as it ended, unless it failed.
pub(super) fn log_in(
    steps: Steps<'_>,
    sessions: Vec<Session>,
    transport: &dyn Transport,
) -> Result<Vec<(Option<Duration>, Option<Session>)>, TrialError> {
    let mut script = Sequence::new(steps, steps.scenario.program.login_start, sessions, &|| false);
    if !script.ready.is_empty() {
        transport.run_script(script.users.len() as u32, &mut script)?;
    }
    transport.sleep(script.last_pause, &|| false);
    Ok(script
        .users
        .into_iter()
        .map(|user| (user.lifetime.length(steps), user.into_result().ok()))
        .collect())
}

/// One user on its way through the setup, the login or the teardown.
struct UntimedUser {
    session: Session,
    lifetime: Lifetime,
    cursor: Cursor,
    /// The current step and the rest of its parallel block, which is sent one step at a time here.
    pending_steps: std::ops::Range<usize>,
    /// The index of the server that the latest request goes to; `None` for the service under test.
    origin: Option<usize>,
    failure: Option<String>,
}

impl UntimedUser {
    fn into_result(mut self) -> Result<Session, String> {
        // Nobody would read from it, which can hold a server up.
        self.session.websocket = None;
        self.failure.map_or(Ok(self.session), Err)
    }
}

/// The script that sends those steps, one at a time for each user.
struct Sequence<'a> {
    steps: Steps<'a>,
    is_cancelled: &'a (dyn Fn() -> bool + Sync),
    users: Vec<UntimedUser>,
    /// The due time and number of each user without a request in flight, the earliest last.
    ready: Vec<(u64, u32)>,
    /// The longest pause after a user's last request.
    last_pause: Duration,
}

impl<'a> Sequence<'a> {
    fn new(
        steps: Steps<'a>,
        start: usize,
        sessions: Vec<Session>,
        is_cancelled: &'a (dyn Fn() -> bool + Sync),
    ) -> Self {
        let new_user = |session: Session| UntimedUser {
            cursor: Cursor::new(start, session.draw),
            session,
            lifetime: Lifetime::default(),
            pending_steps: 0..0,
            origin: None,
            failure: None,
        };
        let mut script = Self {
            steps,
            is_cancelled,
            ready: Vec::new(),
            last_pause: Duration::ZERO,
            users: sessions.into_iter().map(new_user).collect(),
        };
        for user in 0..script.users.len() as u32 {
            script.advance(user, None, 0);
        }
        script
    }

    /// Schedules the next request of `user`, at `now` or after the pauses before it.
    fn advance(&mut self, user: u32, latest: Latest<'_>, now: u64) {
        let steps = self.steps;
        let state = &mut self.users[user as usize];
        let mut pauses = Pauses::starting_at(now);
        let stop = match state.cursor.unbounded_loop_condition(steps) {
            Some(condition) if now > UNBOUNDED_LOOP_TIMEOUT_NS => Stop::Stuck(format!(
                "the loop on `{condition}` had not ended after a minute; `repeat` sets another limit"
            )),
            _ if state.pending_steps.is_empty() => {
                state
                    .cursor
                    .advance(steps, &mut state.session, latest, &mut pauses)
            }
            _ => Stop::Send(state.pending_steps.clone()),
        };
        let why = match stop {
            Stop::Send(next) => {
                state.pending_steps = next;
                self.ready.push((pauses.end(), user));
                self.ready.sort_unstable_by(|a, b| b.cmp(a));
                return;
            }
            Stop::End => {
                let answered_at = latest.map_or(0, |(_, exchange)| exchange.sent.last_byte_ns);
                self.last_pause = self
                    .last_pause
                    .max(Duration::from_nanos(pauses.end() - answered_at));
                return;
            }
            Stop::Unset(variable) => steps.describe_unset(variable),
            Stop::Exhausted(why) | Stop::Stuck(why) => why,
        };
        state.failure = Some(format!("in the load `{}`, {why}", steps.scenario.name));
    }
}

impl Script for Sequence<'_> {
    fn peek(&self) -> Option<(u64, u32)> {
        let next = self.ready.last().copied()?;
        if (self.is_cancelled)() { None } else { Some(next) }
    }

    fn origin(&self, user: u32) -> Option<usize> {
        let state = &self.users[user as usize];
        self.steps.origin(state.pending_steps.start, state.origin)
    }

    fn max_redirects(&self, user: u32) -> Option<u8> {
        self.steps
            .max_redirects(self.users[user as usize].pending_steps.start)
    }

    fn follows_url(&self, user: u32) -> bool {
        self.steps
            .follows_url(self.users[user as usize].pending_steps.start)
    }

    fn stream_end(&self, user: u32) -> Option<tally_clients::StreamEnd> {
        self.steps.scenario.steps[self.users[user as usize].pending_steps.start]
            .load
            .stream
            .clone()
    }

    fn take(&mut self, bytes: &mut Vec<u8>) -> u64 {
        if let Some((_, user)) = self.ready.pop() {
            let state = &mut self.users[user as usize];
            let step = state.pending_steps.start;
            self.steps
                .assign(&self.steps.scenario.steps[step].set, &mut state.session);
            self.steps.prepare_websocket(step, &mut state.session);
            state.origin = self.steps.write(step, &state.session, bytes);
        }
        // These requests are not recorded, so they need no number.
        0
    }

    fn has_websockets(&self) -> bool {
        self.steps.has_websockets()
    }

    fn websocket(&mut self, user: u32) -> Option<&mut WebSocket> {
        self.users[user as usize].session.websocket.as_deref_mut()
    }

    fn is_awaited(&self, user: u32, message: &Response) -> bool {
        let state = &self.users[user as usize];
        self.steps
            .is_awaited(state.pending_steps.start, &state.session, message)
    }

    fn on_redirect(&mut self, user: u32, hop: Hop<'_>) {
        let state = &mut self.users[user as usize];
        self.steps
            .on_redirect(state.pending_steps.start, &mut state.session, hop);
    }

    fn on_resolved(&mut self, user: u32, request: &[u8], exchange: Exchange) {
        let state = &mut self.users[user as usize];
        let scenario = self.steps.scenario;
        let Some(step) = state.pending_steps.next() else {
            return;
        };
        self.steps
            .observe(step, &mut state.session, request, &exchange, None);

        let (done, is_complete) = self.steps.complete(step, &mut state.session, &exchange);
        let spec = &scenario.spec.steps[step];
        if is_complete || spec.continues {
            state.lifetime.note(self.steps, step, &state.session, &exchange);
            // A login for the read-back does not simulate a user, so it pauses only to wait for something.
            let skips_think_time = scenario.spec.login.contains(&step) && scenario.spec.other_flows.is_none();
            let pause = match spec.think {
                Some(think) if !skips_think_time => tally_base::nanos((think.min + think.max) / 2),
                _ => 0,
            };
            return self.advance(user, Some((step, &exchange)), exchange.sent.last_byte_ns + pause);
        }

        let is_denied_setup = done.is_denial() && step < scenario.spec.login.start;
        let remark = is_denied_setup
            .then(|| omitted_header(self.steps, step))
            .flatten();
        let why = done
            .reason
            .unwrap_or_else(|| "the response has nothing to capture".to_owned());
        let evidence = done
            .transcript
            .map(|seen| format!(" ({} -> {})", seen.request, seen.response));
        state.failure = Some(format!(
            "the step `{}.{}` failed: {why}{}{}",
            scenario.name,
            spec.name,
            evidence.unwrap_or_default(),
            remark.unwrap_or_default()
        ));
    }
}

/// Names a header of the load that `step` lacks, because one of its variables is set only later.
fn omitted_header(steps: Steps<'_>, step: usize) -> Option<String> {
    let scenario = steps.scenario;
    let variables = scenario.spec.variables();
    let sent = scenario.steps[step]
        .sent_variables
        .iter()
        .map(|index| variables[*index].as_str());
    scenario.spec.headers.iter().find_map(|(header, value)| {
        let mut needed = value.names().filter_map(Name::as_variable);
        let unset = needed.find(|name| !sent.clone().any(|sent| sent == *name))?;
        Some(format!(
            "; it was sent without the load's header `{header}`, because `{unset}` is not set yet"
        ))
    })
}
