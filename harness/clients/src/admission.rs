//! Starts the requests that are due, as far as the rate limit and the connections allow. Every request passes through here.

use crate::limits::Priority;
use crate::pool::Choice;
use crate::sender::{BURST, READ_COST, Sender};
use crate::{Failure, Loop};

impl Sender<'_> {
    /// The time and number of the next request of the agenda. In a closed loop, waiting for the rate limit is think time.
    pub(crate) fn next_request(&mut self) -> Option<(u64, u32)> {
        if self.control.is_finishing() {
            return None;
        }
        let (due, shot) = self.agenda.peek(&mut self.supply)?;
        Some((due.max(self.users_held_until), shot))
    }

    /// When the next retry or redirect may be sent.
    pub(crate) fn next_follow_up(&self) -> Option<u64> {
        Some(self.retries.earliest()?.max(self.follow_ups_held_until))
    }

    /// Sends what is due, and trades connections with the other pools that share the limit.
    pub(crate) fn admit(&mut self) {
        let now = self.clock.now();
        let is_due = |due: Option<u64>| due.is_some_and(|due| due <= now);
        let needs = is_due(self.next_request().map(|(due, _)| due)) || is_due(self.next_follow_up());
        self.pool.yield_idle(needs);
        // While connections are short, requests that have begun go first, or they would never get one.
        if self.blocked_since.is_some() {
            while self.fire_follow_up() {}
            self.fire_due();
        } else {
            self.fire_due();
            self.fire_follow_up();
        }
        if self.blocked_since.is_none() && !is_due(self.next_follow_up()) {
            self.pool.withdraw();
        }
    }

    /// Sends the requests that are due, at most [`BURST`]; returns how many.
    pub(crate) fn fire_due(&mut self) -> u64 {
        if self.clock.now() < self.next_batch {
            return 0;
        }
        let mut sent = 0;
        for _ in 0..BURST {
            let next = self.next_request();
            let now = self.clock.now();
            let Some((due, shot)) = next.filter(|(due, _)| *due <= now) else {
                self.blocked_since = None;
                if sent > 0 && self.options.mode == Loop::Open {
                    let batch = self.crowding.as_ref().map_or(0, |crowding| crowding.batch_ns);
                    self.next_batch = now + batch;
                }
                break;
            };
            self.supply.slot_mut(shot).sent.intended_ns = due;
            if now > self.deadline(shot) {
                self.agenda.pop();
                self.give_up(shot, Failure::NoConnection, now);
                continue;
            }
            if self.options.mode != Loop::Open {
                let ready = self.ready_at(Priority::User);
                if ready > now {
                    (self.users_held_until, self.blocked_since) = (ready, None);
                    self.tally.mark_throttled(shot);
                    break;
                }
            }
            if !self.has_room() {
                self.blocked_since = None;
                self.tally.mark_starved(shot);
                break;
            }
            let Some(choice) = self.pool.choose(now) else {
                self.blocked_since.get_or_insert(now);
                self.tally.mark_starved(shot);
                break;
            };
            self.agenda.pop();
            sent += 1;
            self.tally.cold += u64::from(matches!(choice, Choice::New(_)));
            // Under a limit that the user chose, a request counts as sent from when it began to wait for a connection.
            let queued = self.blocked_since.filter(|_| self.options.queues);
            let began = queued.map_or(now, |since| since.max(due));
            self.supply.slot_mut(shot).queued = now - began;
            self.begin_attempt(shot, began);
            self.start(choice, shot, now);
            let is_scheduled = self.options.mode == Loop::Open && queued.is_none();
            self.spend(if is_scheduled { due } else { now });
        }
        sent
    }

    /// Sends or gives up one retry or redirect, unless a scheduled request is due within the time that takes; returns whether it did.
    fn fire_follow_up(&mut self) -> bool {
        let now = self.clock.now();
        let Some((due, shot)) = self.retries.peek().filter(|(due, _)| *due <= now) else {
            return false;
        };
        let is_near = self.next_due().is_some_and(|due| due < now + READ_COST);
        if is_near && self.pool.idle_count() < 2 && self.blocked_since.is_none() {
            return false;
        }
        let choice = if now >= self.deadline(shot) {
            None
        } else if self.ready_at(Priority::FollowUp) > now {
            self.follow_ups_held_until = self.ready_at(Priority::FollowUp);
            return false;
        } else {
            let Some(choice) = self.pool.choose(now) else {
                return false;
            };
            Some(choice)
        };
        self.retries.pop();
        if self.follow_ups_held_until > due {
            // The wait is in the request's latency, and it is not the server's doing.
            self.tally.mark_throttled(shot);
            self.tally.record_lag(now - due);
        }
        match choice {
            Some(choice) => {
                self.begin_attempt(shot, now);
                self.start(choice, shot, now);
                self.spend(now);
            }
            None => self.give_up_waiting(shot, Failure::NoConnection, now),
        }
        true
    }

    /// Counts an attempt of `shot` that begins `at`; the first one is what lag is measured on.
    fn begin_attempt(&mut self, shot: u32, at: u64) {
        let slot = self.supply.slot_mut(shot);
        slot.sent.indeterminate = slot.exposed;
        if std::mem::take(&mut slot.continues) {
            return;
        }
        let record = &mut slot.sent;
        record.attempts += 1;
        if record.attempts == 1 {
            record.sent_ns = Some(at);
            self.control.count_started();
            self.in_flight += 1;
            self.tally.record_lag(at - record.intended_ns);
        }
    }

    fn start(&mut self, choice: Choice, shot: u32, now: u64) {
        self.last_start = now;
        match choice {
            Choice::Idle(slot) => self.write_new(slot, shot, now),
            Choice::New(address) => self.open_for(address, shot, now),
        }
    }

    fn ready_at(&self, priority: Priority) -> u64 {
        self.clock.relative(self.options.limits.ready_at(priority))
    }

    fn spend(&self, at: u64) {
        self.options.limits.spend(self.clock.absolute(at));
    }
}
