//! Starts the requests that are due, as far as the rate limit and the connections allow.

use super::{MAX_BURST, READ_COST_NS, Sender};
use crate::codec::websocket::request::Verb;
use crate::connection::InFlight;
use crate::limits::Priority;
use crate::options::Loop;
use crate::pool::Choice;
use crate::retry::draw;
use crate::routing::Routing;
use crate::sent::Failure;
use crate::supply::Supply;

impl Sender<'_> {
    /// The due time and id of the next request of the schedule. In a closed loop, waiting for the rate limit is think time.
    pub(super) fn next_request(&mut self) -> Option<(u64, u32)> {
        if self.is_finishing() {
            return None;
        }
        let (due, id) = self.supply.peek()?;
        Some((due.max(self.users_held_until), id))
    }

    /// When the next retry or redirect may be sent.
    pub(super) fn next_follow_up(&self) -> Option<u64> {
        Some(self.retries.earliest()?.max(self.follow_ups_held_until))
    }

    /// Sends what is due, and trades connections with the other pools that share the limit.
    pub(super) fn admit(&mut self) {
        let clock = self.clock;
        let is_due = |due: Option<u64>| due.is_some_and(|due| due <= clock.now());
        let has_due_request =
            is_due(self.next_request().map(|(due, _)| due)) || is_due(self.next_follow_up());
        self.pool.yield_connections(has_due_request);
        // While connections are short, requests that have begun go first, or they would never get one.
        if self.blocked_since.is_some() {
            while self.send_follow_up() {}
            self.send_due();
        } else {
            self.send_due();
            self.send_follow_up();
        }
        self.flush_held();
        if self.blocked_since.is_none() && !is_due(self.next_follow_up()) {
            self.pool.stop_waiting();
        }
    }

    /// Sends the requests that are due, at most [`MAX_BURST`]; returns how many.
    pub(crate) fn send_due(&mut self) -> u64 {
        if self.sends_held_until > 0 && self.clock.now() < self.sends_held_until {
            return 0;
        }

        let mut sent = 0;
        for _ in 0..MAX_BURST {
            let next = self.next_request();
            let now = self.clock.now();
            let Some((due, id)) = next.filter(|(due, _)| *due <= now) else {
                self.blocked_since = None;
                // All that was due is sent. On a crowded machine, let the next requests gather into a batch.
                if sent > 0 && self.options.mode == Loop::Open {
                    let batch = self
                        .crowding
                        .as_ref()
                        .map_or(0, |crowding| crowding.batch_interval_ns);
                    self.sends_held_until = now + batch;
                }
                break;
            };
            if !self.supply.prepare(self.users_held_until) {
                continue;
            }

            self.supply.slot_mut(id).sent.intended_ns = due;
            self.stalls.note_activity(now);
            if now > self.deadline(id) {
                self.supply.pop(id);
                self.give_up(id, Failure::NoConnection, now);
                continue;
            }

            if self.hold_for_rate_limit(id, now) {
                break;
            }
            if !self.can_deliver() {
                self.blocked_since = None;
                self.counters.mark_starved(id);
                break;
            }

            // In these cases, the connection is not known until the script has built the request.
            let follows_url = !self.options.origins.is_empty() && self.supply.follows_url(id);
            let is_routed_by_key = self.supply.is_scripted() && self.shards().is_some();
            if (follows_url || is_routed_by_key || self.has_websockets) && self.can_send() {
                sent += 1;
                self.take_and_start(id, now);
                continue;
            }
            let choice = if follows_url {
                None
            } else {
                self.choose_connection(id, now)
            };
            let Some(choice) = choice else {
                self.blocked_since.get_or_insert(now);
                self.counters.mark_starved(id);
                break;
            };

            self.supply.pop(id);
            sent += 1;
            self.counters.report.cold += u64::from(matches!(choice, Choice::New(_)));
            // Under a limit that the user chose, a request counts as sent from when it began to wait for a connection.
            let queued_since = if self.options.connection_wait_is_latency {
                self.blocked_since
            } else {
                None
            };
            let began = queued_since.map_or(now, |since| since.max(due));
            self.supply.slot_mut(id).queued_ns = now - began;
            self.begin_attempt(id, began);
            self.send_on(choice, id, now);
            let is_scheduled = self.options.mode == Loop::Open && queued_since.is_none();
            self.charge_rate_limit(if is_scheduled { due } else { now });
        }

        self.flush_held();
        sent
    }

    /// Holds back new requests if the rate limit does not allow `id` yet. Returns whether it did.
    fn hold_for_rate_limit(&mut self, id: u32, now: u64) -> bool {
        if self.options.mode != Loop::Open {
            let ready = self.ready_at(Priority::User);
            if ready <= now {
                return false;
            }
            self.users_held_until = ready;
        } else if self.supply.is_scripted() && self.ready_at(Priority::FollowUp) > now {
            // Only a script's arrival rate was checked against the limit beforehand, not the requests that each
            // arrival makes. So they may have to wait, which counts as lag.
            self.sends_held_until = self.ready_at(Priority::FollowUp);
        } else {
            return false;
        }
        self.blocked_since = None;
        self.counters.mark_throttled(id);
        true
    }

    /// Starts a script's request whose server is known only once it has been taken: by its URL, or by its key in a sharded cluster.
    fn take_and_start(&mut self, id: u32, now: u64) {
        self.supply.pop(id);
        self.begin_attempt(id, now);
        if self.send_on_websocket(id, now) {
            self.charge_rate_limit(now);
        } else if let Some(choice) = self.choose_connection(id, now) {
            self.send_on(choice, id, now);
            self.charge_rate_limit(now);
        } else {
            self.counters.mark_starved(id);
            self.supply.slot_mut(id).continues_attempt = true;
            self.retries.push(now, id);
        }
    }

    /// Sends the next due retry or redirect, or gives it up if its deadline has passed. Returns whether it did either.
    fn send_follow_up(&mut self) -> bool {
        let Some((due, id)) = self.retries.peek().filter(|(due, _)| *due <= self.clock.now()) else {
            return false;
        };
        let now = self.clock.now();
        let is_send_near = self.next_due().is_some_and(|due| due < now + READ_COST_NS);
        // Leaves the last free connection to the scheduled request.
        if is_send_near && self.pool.spare_capacity() < 2 && self.blocked_since.is_none() {
            return false;
        }

        // Past its deadline, the request gets no connection and is given up below.
        let choice = if now >= self.deadline(id) {
            None
        } else if self.ready_at(Priority::FollowUp) > now {
            self.follow_ups_held_until = self.ready_at(Priority::FollowUp);
            return false;
        } else if self.verb(id).is_some_and(|verb| verb != Verb::Open) {
            // Its WebSocket was lost with the attempt.
            self.retries.pop();
            self.give_up_waiting(id, Failure::Reset, now);
            return true;
        } else {
            let Some(choice) = self.choose_connection(id, now) else {
                return false;
            };
            Some(choice)
        };

        self.retries.pop();
        self.urgency.require_prompt_reads();
        if self.follow_ups_held_until > due {
            // The wait is in the request's latency, and it is not the server's doing.
            self.counters.mark_throttled(id);
            self.counters.record_lag(now - due);
        }
        match choice {
            Some(choice) => {
                self.begin_attempt(id, now);
                self.send_on(choice, id, now);
                self.charge_rate_limit(now);
            }
            None => self.give_up_waiting(id, Failure::NoConnection, now),
        }
        true
    }

    /// Finds the connection for an attempt of `id`.
    fn choose_connection(&mut self, id: u32, now: u64) -> Option<Choice> {
        let address = self.route(id);
        match (self.connection_owner(id), address) {
            (Some(owner), _) => self.pool.choose_owned(owner, address, now),
            (None, Some(address)) => self.pool.choose_at(address, now),
            (None, None) => self.pool.choose(now, self.unflushed_slot),
        }
    }

    /// The user whose own connections `id` must take; none if connections are shared.
    pub(super) fn connection_owner(&self, id: u32) -> Option<u32> {
        match &self.supply {
            Supply::Scripted(scripted) if self.options.connects_per_user => {
                Some(scripted.script.connection_owner(id))
            }
            _ => None,
        }
    }

    /// The index of the address that an attempt of `id` must go to; none if any of the endpoint's will do.
    /// The chosen origin or node is noted in the request's record.
    fn route(&mut self, id: u32) -> Option<usize> {
        if !self.options.origins.is_empty() {
            let origin = self.origin(id);
            self.supply.slot_mut(id).sent.origin = origin.map(|index| index as u8);
            if let Some(origin) = origin {
                return Some(
                    self.pool
                        .address_of(origin, self.options.origins.endpoint(origin)),
                );
            }
        }
        let routing = self.options.routing.as_ref()?;
        let client = match &self.supply {
            Supply::Scripted(scripted) => scripted.script.client(id),
            supply @ Supply::Planned(_) => draw(self.options.seed, supply.slot(id).sent.n),
        };
        let number = match routing {
            Routing::To(node_of) => node_of(client) as u64,
            Routing::Spread => client,
        };
        let count = 1 + self.options.endpoint.others.len();
        let mut node = number as usize % count;
        if matches!(routing, Routing::Spread)
            && let Some(membership) = &self.options.membership
        {
            node = membership.next_live(node, count);
        }
        let node = self.shard_owner(id).unwrap_or(node);
        self.supply.slot_mut(id).sent.node = Some(node as u16);
        Some(node)
    }

    /// Counts an attempt of `id` that begins `at`; the first one is what lag is measured on.
    fn begin_attempt(&mut self, id: u32, at: u64) {
        let slot = self.supply.slot_mut(id);
        slot.sent.indeterminate = slot.may_have_reached_server;
        slot.sent.first_byte_ns = 0;
        slot.sent.events = None;
        // Following a redirect, or trying another address, is part of an attempt that is already counted.
        if std::mem::take(&mut slot.continues_attempt) {
            return;
        }
        let record = &mut slot.sent;
        record.attempts += 1;
        if record.attempts == 1 {
            record.sent_ns = Some(at);
            self.control.count_started();
            self.in_flight += 1;
            self.counters.record_lag(at - record.intended_ns);
        }
    }

    /// Sends `id` on the chosen connection, which may have to be opened first.
    pub(super) fn send_on(&mut self, choice: Choice, id: u32, now: u64) {
        self.last_start = now;
        match choice {
            Choice::Open(slot) => {
                let connection = &mut self.pool.slots[slot as usize];
                let is_idle = connection.in_flight.is_empty();
                let idle_before_ns = if is_idle {
                    now.saturating_sub(connection.idle_since)
                } else {
                    0
                };
                connection
                    .in_flight
                    .push_back(InFlight::new(id, now, Some(idle_before_ns)));
                self.encode(slot, now);
            }
            Choice::New(address) => self.open_for(address, id, now),
        }
    }

    /// When the rate limit allows the next request of this priority.
    fn ready_at(&self, priority: Priority) -> u64 {
        self.clock.relative(self.options.limits.ready_at(priority))
    }

    /// Counts a request that is sent `at` against the rate limit.
    fn charge_rate_limit(&self, at: u64) {
        self.options.limits.spend(self.clock.absolute(at));
    }
}
