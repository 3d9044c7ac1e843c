//! The iterations of a model's users: one operation, a dequeue with its ack, or everything from acquiring a lock to releasing it.

use std::time::Duration;

use tally_base::nanos;
use tally_clients::Exchange;
use tally_config::{ModelFunction as Function, Think};
use tally_consistency::Model;
use tally_history::{Completion, Outcome, Status};
use tally_request::Random;

use super::ModelLoad;
use super::call::Call;
use super::contention::{Attempt, Contention};
use super::result::Reply;
use crate::outcome::Completed;
use crate::users::{Behavior, Next, Turn};

/// A release is retried at this interval during an outage, because a lock that stays taken would end the test.
const RELEASE_INTERVAL: Duration = Duration::from_millis(100);
/// A server that is starting refuses commands for a while. A release that it refuses this often is given up.
const MAX_REFUSALS: u32 = 50;
/// How many transactions of an open loop are joined by one that is sent at the same moment. At a low rate no others overlap.
const RACES: u32 = 8;

pub(crate) struct ModelUsers<'a> {
    model: &'a ModelLoad<'a>,
    /// The current or next operation of each user.
    calls: Vec<Call>,
    /// The time of the latest request or response.
    now: u64,
    contention: Option<Contention>,
    races: u32,
    /// The transaction of the next arrival, if it is to race with another.
    rival: Option<Call>,
}

impl<'a> ModelUsers<'a> {
    pub(crate) fn new(model: &'a ModelLoad<'a>) -> Self {
        Self {
            model,
            calls: Vec::new(),
            now: 0,
            contention: model.lock.map(Contention::new),
            races: 0,
            rival: None,
        }
    }

    /// Prepares a race between the next arrival and the user of `turn`; returns that user's transaction and the pause before it.
    fn race(&mut self, turn: Turn) -> Option<(Call, Duration)> {
        let model = self.model;
        if !matches!(model.spec.model, Model::Append { .. }) || self.races == RACES || self.rival.is_some() {
            return None;
        }
        // Only the first request of an iteration of an open loop is in the schedule.
        let schedule = &model.plan.schedule;
        let mut later = (u64::from(turn.which.n) + 1..).map_while(|n| schedule.get(n));
        let arrival = later.find(|arrival| arrival.load == u32::from(model.load))?;
        let mut generator = model.generator();
        if arrival.due <= self.now || !generator.has_steps() {
            return None;
        }
        self.races += 1;
        let [own, rival] = generator.race(&mut Random::new(turn.draw, 1), self.races.is_multiple_of(2));
        self.rival = Some(rival);
        Some((own, Duration::from_nanos(arrival.due - self.now)))
    }
}

/// The operation that follows `call` in its iteration, and the pause before it.
pub(super) fn follow_up(
    model: &ModelLoad<'_>,
    call: &Call,
    done: &Completion,
    reply: Option<&Reply>,
) -> Option<(Call, Duration)> {
    let reply = reply.filter(|reply| reply.is_applied);
    let captured = reply
        .and_then(|reply| reply.captured.as_ref())
        .unwrap_or(&call.captured);
    let next = |function| Call {
        captured: captured.clone(),
        ..Call::new(function, call.key, call.value)
    };
    let may_hold = done.outcome == Outcome::Unknown && model.names_owner;
    Some(match (call.function, reply) {
        (Function::Dequeue, Some(reply)) if model.has(Function::Ack) => (
            Call {
                value: *reply.elements().first()?,
                ..next(Function::Ack)
            },
            Duration::ZERO,
        ),
        (Function::Prepare, Some(_)) => (
            Call {
                since: done.timing.sent,
                ..next(Function::Acquire)
            },
            Duration::ZERO,
        ),
        (Function::Acquire, Some(_)) if model.has(Function::Renew) => (next(Function::Renew), Duration::ZERO),
        (Function::Acquire, Some(_)) | (Function::Renew, _) => (next(Function::Release), model.spec.hold),
        (Function::Acquire, None)
            if may_hold && model.spec.operations[model.index(call)].capture.is_none() =>
        {
            (next(Function::Release), Duration::ZERO)
        }
        (Function::Release, None) if may_hold || (done.outcome == Outcome::Fail && done.status.is_none()) => {
            (next(Function::Release), RELEASE_INTERVAL)
        }
        (Function::Release, None)
            if done.outcome == Outcome::Fail
                && done.status.is_some_and(Status::may_be_temporary)
                && call.refusals < MAX_REFUSALS =>
        {
            (
                Call {
                    refusals: call.refusals + 1,
                    ..next(Function::Release)
                },
                RELEASE_INTERVAL,
            )
        }
        _ => return None,
    })
}

impl Behavior for ModelUsers<'_> {
    fn write(&mut self, turn: Turn, out: &mut Vec<u8>) {
        let user = turn.user as usize;
        self.now = self.now.max(turn.due);
        if turn.is_first {
            self.calls
                .resize(self.calls.len().max(user + 1), Call::new(Function::Read, 0, 0));
            let mut generator = self.model.generator();
            let rival = self.rival.take();
            let mut call = rival.unwrap_or_else(|| generator.next(&mut Random::new(turn.draw, 0), self.now));
            if let Some(contention) = &mut self.contention {
                call.key = contention.begin(&generator.timeline, turn.user, call.key, self.now);
            }
            self.calls[user] = call;
        } else if self.calls[user].function == Function::Release {
            self.end(turn.user);
        }
        self.model.write(&self.calls[user], turn.which.n, out);
    }

    fn complete(&mut self, turn: Turn, exchange: &Exchange) -> (Completed, Next) {
        let (model, user, now) = (self.model, turn.user, exchange.sent.last_byte_ns);
        self.now = self.now.max(now);
        let call = &self.calls[user as usize];
        let (record, reply) = model.complete(call, turn.which.n, Some(user), exchange);
        let mut next = follow_up(model, call, &record.done, reply.as_ref());
        if let Some(contention) = &mut self.contention {
            let generator = model.generator();
            let attempt = match (call.function, reply.as_ref().map(|reply| reply.is_applied)) {
                (Function::Acquire, Some(true)) => Some(Attempt::Granted),
                (Function::Acquire, Some(false)) => Some(Attempt::Declined),
                (Function::Acquire | Function::Prepare, None) => Some(Attempt::Failed),
                _ => None,
            };
            if let Some(attempt) = attempt {
                contention.end(&generator.timeline, user, attempt, exchange.sent.node, self.now);
            }
            if let Some((next, pause)) = &mut next
                && next.function == Function::Release
                && let Some(due) = contention.hold(&generator.timeline, user, self.now)
            {
                *pause = Duration::from_nanos((due - now).max(nanos(*pause)));
            }
        } else if reply.is_some() && next.is_none() && call.steps.len() != 2 {
            // Transactions of two steps are passed over, so that one race does not lead to the next.
            next = self.race(turn);
        }
        let next = next.map_or(Next::End(None), |(next, pause)| {
            self.calls[user as usize] = next;
            Next::Step(Some(Think::fixed(pause)))
        });
        (
            Completed {
                which: turn.which,
                record,
                captured: String::new(),
            },
            next,
        )
    }

    fn reschedule(&mut self) -> Option<(u32, u64)> {
        let contention = self.contention.as_mut()?;
        contention.reschedule(&self.model.generator().timeline, self.now)
    }

    fn end(&mut self, user: u32) {
        if let Some(contention) = &mut self.contention {
            contention.release(user, self.now);
        }
    }
}
