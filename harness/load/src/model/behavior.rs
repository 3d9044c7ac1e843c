//! Lets virtual users send what the generator of a model chooses.
//!
//! To make two operations race, a user holds its own back until the next arrival sends the other, so that both are due at
//! the same moment.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tally_clients::Exchange;
use tally_config::Think;
use tally_consistency::Call;
use tally_request::Random;

use super::{Attempt, ModelLoad};
use crate::outcome::Completed;
use crate::users::{Behavior, Next, Turn};

/// How many operations of an open loop are joined by one that is sent at the same moment.
const MAX_RACES: u32 = 8;

struct UserCall {
    call: Call,
    is_racing: bool,
}

pub(crate) struct ModelUsers<'a> {
    model: &'a ModelLoad<'a>,
    /// The current or next operation of each user.
    calls: BTreeMap<u32, UserCall>,
    races_started: u32,
    /// The operation of the next arrival, if it is to race with another.
    rival: Option<Call>,
}

impl<'a> ModelUsers<'a> {
    pub(crate) const fn new(model: &'a ModelLoad<'a>) -> Self {
        Self {
            model,
            calls: BTreeMap::new(),
            races_started: 0,
            rival: None,
        }
    }

    /// Prepares a race between the next arrival and the user of `turn`; returns that user's operation and the pause before it.
    fn prepare_race(&mut self, turn: Turn, now: u64) -> Option<(Call, u64)> {
        if self.races_started == MAX_RACES || self.rival.is_some() {
            return None;
        }
        // Only the first request of an iteration of an open loop is in the schedule.
        let model = self.model;
        let mut random = Random::new(turn.draw, 1);
        let mut later = (u64::from(turn.position.n) + 1..).map_while(|n| model.plan.schedule.get(n));
        let arrival = later.find(|arrival| arrival.load == u32::from(model.load))?;
        let [user_call, rival] = model.with_generator(None, now, |generator, moment| {
            if moment.now >= arrival.due {
                return None;
            }
            generator.race(self.races_started + 1, &mut |max| random.up_to(max))
        })?;
        self.races_started += 1;
        self.rival = Some(rival);
        Some((user_call, arrival.due - now))
    }
}

impl Behavior for ModelUsers<'_> {
    fn write(&mut self, turn: Turn, out: &mut Vec<u8>) -> Vec<Bytes> {
        self.model
            .with_generator(Some(turn.user), turn.due, |generator, moment| {
                if turn.is_first {
                    let mut random = Random::new(turn.draw, 0);
                    let is_racing = self.rival.is_some();
                    let call = match self.rival.take() {
                        Some(rival) => rival,
                        None => generator.next(moment, &mut |max| random.up_to(max)),
                    };
                    self.calls.insert(turn.user, UserCall { call, is_racing });
                } else {
                    generator.resume(moment, Some(&self.calls[&turn.user].call));
                }
            });
        self.model
            .write(&self.calls[&turn.user].call, turn.position.n, out);
        Vec::new()
    }

    fn complete(&mut self, turn: Turn, exchange: &Exchange) -> (Completed, Next) {
        let UserCall { call, is_racing } = &self.calls[&turn.user];
        let Attempt { record, reply, next } =
            self.model
                .complete(call, turn.position.n, Some(turn.user), exchange);
        // One race does not lead to the next, so that they are spread out.
        let may_race = reply.is_some() && next.is_none() && !is_racing;
        let follow_up = if may_race {
            self.prepare_race(turn, exchange.sent.last_byte_ns)
        } else {
            next
        };
        let next = match follow_up {
            Some((call, pause)) => {
                self.calls.insert(
                    turn.user,
                    UserCall {
                        call,
                        is_racing: may_race,
                    },
                );
                Next::Step(Some(Think::fixed(Duration::from_nanos(pause))))
            }
            None => Next::End(None),
        };
        (
            Completed {
                position: turn.position,
                record,
                new_connections: exchange.sent.new_connections,
                early_expiry: None,
                reply_form: None,
            },
            next,
        )
    }

    fn reschedule(&mut self) -> Option<(u32, u64)> {
        self.model
            .with_generator(None, 0, |generator, moment| generator.reschedule(moment))
    }

    fn end(&mut self, user: u32) {
        self.model
            .with_generator(Some(user), 0, |generator, moment| generator.resume(moment, None));
    }
}
