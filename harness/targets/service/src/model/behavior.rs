//! The iterations of a model's users: one operation, a dequeue with its ack, or everything from acquiring a lock to releasing it.

use std::time::Duration;

use tally_clients::Exchange;
use tally_config::{ModelFunction as Function, Think};
use tally_history::{Completion, Outcome};
use tally_request::Random;

use super::ModelLoad;
use super::generator::Call;
use super::result::Reply;
use crate::outcome::Completed;
use crate::users::{Behavior, Next, Turn};

/// A release is retried at this interval during an outage, because a lock that stays taken would end the test.
const RELEASE_INTERVAL: Duration = Duration::from_millis(100);
/// A server that is starting refuses commands for a while. A release that it refuses this often is given up.
const MAX_REFUSALS: u32 = 50;

pub(crate) struct ModelUsers<'a> {
    model: &'a ModelLoad<'a>,
    /// The current or next operation of each user.
    calls: Vec<Call>,
}

impl<'a> ModelUsers<'a> {
    pub(crate) const fn new(model: &'a ModelLoad<'a>) -> Self {
        Self {
            model,
            calls: Vec::new(),
        }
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
        (Function::Release, None) if may_hold || (done.outcome == Outcome::Fail && done.status == 0) => {
            (next(Function::Release), RELEASE_INTERVAL)
        }
        (Function::Release, None)
            if done.outcome == Outcome::Fail && model.syntax.is_some() && call.refusals < MAX_REFUSALS =>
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
        if turn.is_first {
            self.calls
                .resize(self.calls.len().max(user + 1), Call::new(Function::Read, 0, 0));
            self.calls[user] = self.model.generator().next(&mut Random::new(turn.draw, 0));
        }
        self.model.write(&self.calls[user], turn.which.n, out);
    }

    fn complete(&mut self, turn: Turn, exchange: &Exchange) -> (Completed, Next) {
        let call = &mut self.calls[turn.user as usize];
        let (record, reply) = self.model.complete(call, turn.which.n, Some(turn.user), exchange);
        let next = follow_up(self.model, call, &record.done, reply.as_ref()).map_or(
            Next::End(None),
            |(next, pause)| {
                *call = next;
                Next::Step(Some(Think::fixed(pause)))
            },
        );
        (
            Completed {
                which: turn.which,
                record,
                captured: String::new(),
            },
            next,
        )
    }
}
