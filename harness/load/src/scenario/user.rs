//! One user of a scenario: its login, its iteration, and what it does after each response.

mod admission;
mod expiry;
mod lifetime;
mod renewal;

use std::ops::Range;
use std::time::Duration;

use tally_base::nanos;
use tally_clients::{Exchange, Sent};
use tally_config::Think;
use tally_history::{Cause, Completion, Ending, Outcome};
use tally_request::{Cell, CellType};

use self::admission::Admission;
pub(super) use self::lifetime::Lifetime;
pub(crate) use self::lifetime::is_valid_token;
use self::renewal::Renewal;
use super::cursor::{Cursor, Latest, Pauses, Stop};
use super::groups::{Passes, Sequel};
use super::step::Steps;
use super::websocket::SocketLife;
use crate::jars::Jars;
use crate::requests::{Session, Version};
use crate::users::{Next, STRANDS, Start, Turn};

#[derive(Debug)]
pub(super) struct User {
    pub(super) session: Session,
    /// Whether it has a login that has not been denied.
    is_logged_in: bool,
    /// Whether its cookies are those that an earlier login has left.
    has_cookies_of_login: bool,
    pub(super) lifetime: Lifetime,
    admission: Admission,
    pub(super) socket: SocketLife,
    /// The step of the latest denial that was an error, and the age of its login, until that step succeeds.
    unexcused_denial: Option<(usize, Duration)>,
    /// None until a step has succeeded under its current login.
    refusals_since_success: Option<u8>,
    pub(super) iterations: u32,
    /// The first request of its latest iteration.
    pub(super) first_turn: Turn,
    pub(super) iteration: Iteration,
}

/// The state of one run of a user through the steps.
#[derive(Debug, Default)]
pub(super) struct Iteration {
    /// Its place in the login, while that lasts.
    login: Option<Cursor>,
    /// Its place in the steps, once it has reached them.
    cursor: Option<Cursor>,
    /// The current step of each strand.
    strands: [u16; STRANDS],
    /// For each strand, the index of the server that its request goes to; `None` for the service under test.
    pub(super) origins: [Option<usize>; STRANDS],
    busy_strands: u32,
    /// How many of the busy strands the scheduler has yet to start.
    pub(super) strands_to_start: u32,
    /// The parallel steps that wait for a free strand.
    waiting: Range<usize>,
    renewal: Renewal,
    /// The groups of steps that are being timed.
    passes: Passes,
    /// How many of its requests have ended.
    ended_requests: u32,
    has_failed: bool,
    must_stop: bool,
    /// Why Tally cannot go on.
    pub(super) stuck_reason: Option<String>,
    /// The requests that may have changed the iteration's item, for the read-back.
    versions: Vec<Version>,
}

impl Iteration {
    pub(super) fn step(&self, strand: usize) -> usize {
        self.strands[strand].into()
    }

    /// Takes the versions of an iteration that has ended, perhaps before a loop's condition was met.
    pub(super) fn take_versions(&mut self, steps: Steps<'_>) -> Vec<Version> {
        let mut versions = std::mem::take(&mut self.versions);
        let is_cut_short = self.has_failed || self.cursor.as_ref().is_some_and(Cursor::is_in_loop);
        let last_step = versions
            .last()
            .map(|version| version.step)
            .filter(|_| is_cut_short);
        for spec in &steps.scenario.program.loops {
            if spec.has_condition() && last_step.is_some_and(|step| spec.steps.contains(&step)) {
                for version in &mut versions {
                    version.is_in_unfinished_loop |= spec.steps.contains(&version.step);
                }
            }
        }
        versions
    }

    fn assign_strands(&mut self, mut steps: Range<usize>) {
        self.busy_strands = steps.len().min(STRANDS) as u32;
        self.strands_to_start = self.busy_strands - 1;
        for (strand, step) in self.strands.iter_mut().zip(&mut steps) {
            *strand = step as u16;
        }
        self.waiting = steps;
    }
}

/// What a user keeps from one run of its load to the next.
#[derive(Debug)]
pub(super) struct Login {
    session: Session,
    is_valid: bool,
    lifetime: Lifetime,
    admission: Admission,
}

impl User {
    pub(super) fn into_login(self, steps: Steps<'_>) -> Login {
        let scenario = steps.scenario;
        // A WebSocket ends with its run, so a login that opens one is repeated.
        let needs_socket = scenario.socket_uses.is_opened_in(scenario.spec.login.clone());
        Login {
            session: Session {
                websocket: None,
                ..self.session
            },
            is_valid: self.is_logged_in && !needs_socket,
            lifetime: self.lifetime,
            admission: self.admission,
        }
    }

    pub(super) fn resume(&mut self, login: Login) {
        (self.session, self.is_logged_in, self.lifetime) = (login.session, login.is_valid, login.lifetime);
        (self.has_cookies_of_login, self.admission) = (true, login.admission);
    }

    pub(super) fn new(steps: Steps<'_>, first_turn: Turn) -> Self {
        Self {
            session: steps.new_session(),
            is_logged_in: false,
            has_cookies_of_login: false,
            lifetime: Lifetime::default(),
            admission: Admission::default(),
            socket: SocketLife::default(),
            unexcused_denial: None,
            refusals_since_success: None,
            iterations: 0,
            first_turn,
            iteration: Iteration::default(),
        }
    }

    /// Begins an iteration, with a login first if the user needs one.
    pub(super) fn begin(&mut self, steps: Steps<'_>, turn: Turn) -> Start {
        let scenario = steps.scenario;
        let session = &mut self.session;
        if scenario.spec.clear_cookies {
            session.cookies = Jars::default();
        }
        for variable in &scenario.program.condition_variables {
            session.variables[*variable] = Cell::empty(CellType::Unset);
        }

        if let Some(own) = &mut session.websocket {
            // An earlier iteration's messages answer nothing of this one.
            own.forget_messages();
            self.is_logged_in &=
                own.was_opened() || !scenario.socket_uses.is_opened_in(scenario.spec.login.clone());
        }

        steps.set_counters(
            session,
            [turn.global_user + 1, turn.position.ordinal, self.iterations],
        );
        self.first_turn = turn;
        self.iteration = Iteration::default();
        self.iterations += 1;
        if !self.is_logged_in {
            self.log_in(steps);
        }

        let mut pauses = Pauses::starting_at(turn.due);
        let stop = self.advance(steps, None, &mut pauses);
        if self.handle_stop(steps, stop) {
            Start::After(pauses.total.unwrap_or(0))
        } else if self.iteration.stuck_reason.is_some() {
            // Only a request can record the reason. It is left empty, and so is never sent.
            self.iteration.strands[0] = scenario.spec.login.end as u16;
            Start::After(0)
        } else {
            Start::Never(
                pauses
                    .total
                    .map(|pause| Think::fixed(Duration::from_nanos(pause))),
            )
        }
    }

    fn log_in(&mut self, steps: Steps<'_>) {
        steps.act_as_user(&mut self.session, self.first_turn.global_user);
        self.lifetime.restart();
        self.iteration.login = Some(Cursor::new(steps.scenario.program.login_start, self.session.draw));
    }

    /// Notes what `step` did on the WebSocket, or sent to listeners.
    pub(super) fn note_websocket(
        &mut self,
        steps: Steps<'_>,
        step: usize,
        exchange: &Exchange,
        done: &mut Completion,
    ) {
        let message = self.first_turn.position.n;
        if self
            .socket
            .note(steps, (step, message), &mut self.session, exchange, done)
            && self.iteration.login.is_none()
        {
            // With `on_failure = "continue"`, the iteration goes on after a new login.
            self.is_logged_in &= done.outcome == Outcome::Ok;
        }
    }

    /// Runs up to the next request, from the login on into the steps.
    fn advance(&mut self, steps: Steps<'_>, mut latest: Latest<'_>, pauses: &mut Pauses) -> Stop {
        let iteration = &mut self.iteration;
        let session = &mut self.session;
        if let Some(login) = &mut iteration.login {
            match login.advance(steps, session, latest.take(), pauses) {
                Stop::End => {
                    iteration.login = None;
                    (self.is_logged_in, self.has_cookies_of_login) = (true, true);
                    if let Some(cursor) = &iteration.cursor {
                        steps.act_in_iteration(session, self.first_turn.position, cursor.draw);
                    }
                }
                stop => return stop,
            }
        }
        // After a new login, the denied steps are sent again before the cursor moves on.
        if let Some(start) = iteration.renewal.next_repetition() {
            return Stop::Send(Range {
                start,
                end: start + 1,
            });
        }
        let cursor = iteration.cursor.get_or_insert_with(|| {
            steps.act_in_iteration(session, self.first_turn.position, self.first_turn.draw);
            steps.assign(&steps.scenario.set, session);
            Cursor::new(steps.scenario.program.iteration_start, self.first_turn.draw)
        });
        cursor.advance(steps, session, latest, pauses)
    }

    /// Acts on where the cursor stopped. Returns whether there is a request to send.
    fn handle_stop(&mut self, steps: Steps<'_>, stop: Stop) -> bool {
        let iteration = &mut self.iteration;
        match stop {
            Stop::Send(range) => {
                iteration.assign_strands(range);
                return true;
            }
            Stop::End => {}
            Stop::Unset(variable) if iteration.has_failed => {
                // If the login should have captured it, the next iteration tries that again.
                self.is_logged_in &= !steps.scenario.lasting_variables.contains(&variable);
                steps.trace_note(false, || steps.describe_unset(variable));
            }
            Stop::Unset(variable) => iteration.stuck_reason = Some(steps.describe_unset(variable)),
            Stop::Stuck(why) | Stop::Exhausted(why) => iteration.stuck_reason = Some(why),
        }
        false
    }

    /// Decides what follows the request of `strand`. `is_complete` says that the request succeeded with all its
    /// captures. `load_think` is the load's think time.
    pub(super) fn next(
        &mut self,
        steps: Steps<'_>,
        strand: usize,
        exchange: &Exchange,
        done: &mut Completion,
        is_complete: bool,
        load_think: Think,
    ) -> Next {
        let step = self.iteration.step(strand);
        let spec = &steps.scenario.spec.steps[step];
        let repeats = self.react_to_denial(steps, step, exchange, done);
        self.review_admission(steps, (step, exchange.sent.last_byte_ns), done);
        let iteration = &mut self.iteration;
        iteration.ended_requests += 1;
        if !is_complete && !repeats {
            iteration.has_failed |= done.outcome != Outcome::Ok || spec.continues;
            iteration.must_stop |= !spec.continues || done.cause == Some(Cause::Stopped);
        }

        if let Some(waiting) = iteration.waiting.next() {
            iteration.strands[strand] = waiting as u16;
            return Next::ParallelStep;
        }
        iteration.busy_strands -= 1;
        let renews_login = iteration.busy_strands == 0
            && !iteration.must_stop
            && iteration.login.is_none()
            && !self.is_logged_in;
        if renews_login {
            self.log_in(steps);
        }

        let iteration = &self.iteration;
        let is_login = iteration.login.is_some();
        let pause_after_failure = if is_login {
            load_think
        } else {
            spec.think.unwrap_or(load_think)
        };
        if iteration.busy_strands > 0 {
            return Next::AwaitOtherStrands;
        } else if iteration.must_stop {
            return self.end_early(steps, exchange, pause_after_failure);
        }

        // `None` means that the load's think time applies, which it does not during a login or before a repetition.
        let step_think = if iteration.renewal.is_under_way() && (renews_login || !is_login) {
            Some(Think::NONE)
        } else if is_login && !renews_login {
            Some(spec.think.unwrap_or(Think::NONE))
        } else {
            spec.think
        };
        // The scheduler draws the real think time later, so loops with a time limit estimate it by its mean.
        let mean = |think: Think| nanos(think.min).midpoint(nanos(think.max));
        let mut pauses = Pauses {
            default: if step_think.is_some() { 0 } else { mean(load_think) },
            ..Pauses::starting_at(exchange.sent.last_byte_ns + step_think.map_or(0, mean))
        };

        let stop = loop {
            match self.advance(steps, Some((step, exchange)), &mut pauses) {
                // A loop ran out before its `until` held. That fails its last step, unless the step is to be read
                // back.
                Stop::Exhausted(why) if !done.needs_read_back => {
                    steps.fail_exhausted_loop(step, &self.session, exchange, done, why);
                    self.iteration.has_failed = true;
                    if !spec.continues {
                        return self.end_early(steps, exchange, pause_after_failure);
                    }
                }
                stop => break stop,
            }
        };

        let mut think = step_think;
        if let Some(extra_pause) = pauses.total.map(Duration::from_nanos) {
            let Think { min, max } = step_think.unwrap_or(Think::NONE);
            think = Some(Think {
                min: min + extra_pause,
                max: max + extra_pause,
            });
        }
        let is_at_end = matches!(stop, Stop::End);
        if self.handle_stop(steps, stop) {
            Next::Step(think)
        } else if is_at_end {
            if !self.iteration.has_failed {
                self.admission = Admission::Granted;
            }
            Next::End(think)
        } else {
            self.end_early(steps, exchange, think.unwrap_or(load_think))
        }
    }

    /// Times the groups that `step` is in, now that it is known what comes `next`. `is_complete` says that the step succeeded.
    pub(super) fn time_groups(
        &mut self,
        steps: Steps<'_>,
        step: usize,
        is_complete: bool,
        sent: &Sent,
        next: Next,
    ) {
        let groups = &steps.scenario.timed_groups;
        if groups.is_empty() {
            return;
        }

        let iteration = &mut self.iteration;
        let is_renewing_login = iteration.renewal.is_under_way() || iteration.login.is_some();
        let (sequel, is_cut_short) = match (next, &iteration.cursor) {
            (Next::End(_), _) => (
                Sequel::End,
                iteration.has_failed || iteration.stuck_reason.is_some(),
            ),
            (Next::Step(_), Some(cursor)) if !is_renewing_login => (
                Sequel::Step {
                    next: iteration.step(0),
                    repeated: cursor.repeated_steps.clone(),
                },
                false,
            ),
            _ => (Sequel::Pending, false),
        };
        let has_failed = is_cut_short || !(is_complete || iteration.renewal.sends_again(step));
        iteration
            .passes
            .add(groups, step, sent, has_failed, &sequel, &mut self.session.samples);
    }

    /// Ends an iteration before its last entry, with a pause of at least `min_pause`.
    ///
    /// Skipping the remaining pauses would flood a failing service, and taking them all would leave it without load when it recovers.
    /// So the user pauses just long enough to keep its usual request rate.
    fn end_early(&self, steps: Steps<'_>, last: &Exchange, min_pause: Think) -> Next {
        let usual_pauses = steps.scenario.spec.pauses_for(self.iteration.ended_requests);
        let spent = Duration::from_nanos(last.sent.last_byte_ns.saturating_sub(self.first_turn.due));

        Next::End(Some(Think {
            min: min_pause.min.max(usual_pauses.min.saturating_sub(spent)),
            max: min_pause.max.max(usual_pauses.max.saturating_sub(spent)),
        }))
    }

    /// See [`Behavior::ending`](crate::users::Behavior::ending).
    pub(super) fn ending(&mut self, steps: Steps<'_>, is_cut_off: bool, last: &mut Completion) -> Ending {
        let iteration = &mut self.iteration;
        let stuck_reason = iteration.stuck_reason.take().or_else(|| {
            if !is_cut_off {
                return None;
            }
            let mut cursors = iteration.login.iter().chain(&iteration.cursor);
            let condition = cursors.find_map(|cursor| cursor.unbounded_loop_condition(steps))?;
            Some(format!(
                "the loop on `{condition}` had not ended by the end of the drain"
            ))
        });
        if let Some(why) = stuck_reason {
            steps.trace_note(false, || why.clone());
            last.reason = Some(match last.reason.take() {
                Some(earlier) if earlier != why => format!("{earlier}; {why}"),
                _ => why,
            });
            Ending::Stuck
        } else if is_cut_off || last.cause == Some(Cause::Stopped) {
            Ending::Interrupted
        } else if iteration.has_failed {
            Ending::Failed
        } else {
            Ending::Completed
        }
    }

    /// Remembers that the request of `turn` may have changed the item, unless it certainly did nothing.
    pub(super) fn note_effect(
        &mut self,
        steps: Steps<'_>,
        turn: Turn,
        exchange: &Exchange,
        done: &mut Completion,
    ) {
        let step = self.iteration.step(turn.strand);
        let scenario = steps.scenario;
        let effect = scenario.spec.steps[step].effect;
        if done.is_refused() || steps.load.read_backs.is_empty() {
            return;
        }

        let is_acknowledged = done.is_acknowledged();
        let versions = &mut self.iteration.versions;
        if effect.is_some() {
            done.needs_read_back = is_acknowledged;
        } else {
            let is_harmless = scenario
                .harmless_steps
                .get()
                .is_some_and(|all| all.contains(&step));
            if is_harmless || versions.is_empty() || scenario.spec.login.contains(&step) {
                return;
            }
            // Of a step in a loop, only the last pass is kept.
            versions.retain(|version| (version.step, version.is_acknowledged) != (step, is_acknowledged));
        }
        if is_acknowledged {
            let form = crate::requests::reply_forms::form(scenario.steps[step].request(), exchange);
            steps.load.reply_forms.note((step, turn.position.n), form);
        }
        let was_retried = done.attempts.saturating_sub(done.resent) > 1;
        versions.push(Version {
            n: turn.position.n,
            step,
            effect,
            is_acknowledged,
            may_be_late: !is_acknowledged || (done.may_repeat && was_retried),
            is_in_unfinished_loop: false,
            session: self.session.clone(),
        });
    }
}
