//! What the engine asks of the users: which request is next, its bytes, and what follows its response.

use std::cmp::Reverse;

use bytes::Bytes;
use tally_clients::{Exchange, Hop, Response, Script};
use tally_history::Ending;
use tally_request::Random;

use super::unchecked::Unchecked;
use super::{Next, Start, Users};
use crate::overtime::Overtime;

/// The nanoseconds that an iteration without a request takes at least, so that such iterations cannot occupy the sending thread.
const MIN_IDLE_NS: u64 = 1_000_000;

impl Script for Users<'_> {
    fn peek(&self) -> Option<(u64, u32)> {
        if self.numbers_used >= self.max_numbers {
            return None;
        }
        let arrival = self
            .next_arrival()
            .map(|(arrival, user)| (arrival.due, self.first_strand_id(user)));
        arrival.or_else(|| self.due_queue.peek().map(|Reverse(next)| *next))
    }

    /// Begins an iteration if one is next. Returns false if it sends nothing at once, so the engine must peek again.
    fn prepare(&mut self, held_until: u64) -> bool {
        let (user, n, due) = if let Some((arrival, user)) = self.next_arrival() {
            if user as usize == self.users.len() {
                self.add_user();
            } else {
                self.idle.pop_front();
            }
            self.set_next_arrival(self.iterations_begun + 1);
            self.due_queue
                .push(Reverse((arrival.due, self.first_strand_id(user))));
            (user, arrival.n.into(), arrival.due)
        } else {
            let Some(&Reverse((due, id))) = self.due_queue.peek() else {
                return true;
            };
            let (user, _) = self.user_and_strand(id);
            let is_in_iteration = self.users[user as usize].turn.is_some();
            if is_in_iteration {
                return true;
            }
            // The iteration would be sent in the drain, and be in no figure. This retires its user.
            if held_until >= self.iterations_end() {
                self.due_queue.pop();
                self.schedule_iteration(user, held_until);
                return false;
            }
            if !self.take_iteration() {
                return false;
            }
            (user, self.take_request_number(), due)
        };

        match self.begin_iteration(user, n, due) {
            Start::After(0) => return true,
            Start::After(pause) => {
                self.due_queue.pop();
                // Only a request can record the iteration, so it is sent by the end of the drain.
                let due = due.saturating_add(pause).min(self.drain_end);
                self.due_queue.push(Reverse((due, self.first_strand_id(user))));
            }
            Start::Never(think) => {
                self.due_queue.pop();
                let pause = self.draw_pause(user, think).max(MIN_IDLE_NS);
                self.end_iteration(user, due.saturating_add(pause));
            }
        }
        false
    }

    fn origin(&self, id: u32) -> Option<usize> {
        let (user, strand) = self.user_and_strand(id);
        self.behavior.origin(user, strand)
    }

    fn max_redirects(&self, id: u32) -> Option<u8> {
        let (user, strand) = self.user_and_strand(id);
        self.behavior.max_redirects(user, strand)
    }

    fn follows_url(&self, id: u32) -> bool {
        let (user, strand) = self.user_and_strand(id);
        self.behavior.follows_url(user, strand)
    }

    fn connection_owner(&self, id: u32) -> u32 {
        id >> self.strand_bits
    }

    fn take_departed(&mut self) -> Option<u32> {
        self.departed.take()
    }

    fn client(&self, id: u32) -> u64 {
        let share = self.requests.share;
        let user = id >> self.strand_bits;
        if !self.is_open_loop {
            // Consecutive numbers from a random start, which is halved so that the sum cannot overflow.
            return self.seed / 2 + share.nth(user.into());
        }
        // Which user gets an iteration depends on timing, and at a low rate it is always the same. So the client is drawn
        // for each iteration instead.
        let turn = self.users.get(user as usize).and_then(|user| user.turn);
        let iteration = turn.map_or(share.nth(self.iterations_begun), |turn| {
            turn.position.ordinal.into()
        });
        Random::new(self.seed.rotate_left(32), iteration).next_u64()
    }

    fn take(&mut self, bytes: &mut Vec<u8>) -> u64 {
        let (n, upload) = self.take_sharing(bytes);
        bytes.extend(upload.concat());
        n
    }

    fn take_sharing(&mut self, bytes: &mut Vec<u8>) -> (u64, Vec<Bytes>) {
        // For a caller of `run_with`; after the engine's own call, this does nothing.
        self.prepare(0);
        let Some(Reverse((due, id))) = self.due_queue.pop() else {
            unreachable!("`peek` showed a request")
        };
        let (user, strand) = self.user_and_strand(id);
        let state = &mut self.users[user as usize];
        let Some(mut turn) = state.turn else {
            unreachable!("its iteration has begun")
        };
        turn.due = due;
        turn.strand = strand;
        turn.is_first = std::mem::take(&mut state.is_first_request_pending);
        if !turn.is_first {
            if let Some(pool) = &self.requests.pool {
                self.numbers_used = pool.take_number() as usize;
            }
            turn.position.n = self.take_request_number() as u32;
        }
        self.users[user as usize].turn = Some(turn);
        let mut upload = self.behavior.write(turn, bytes);
        // These two are shown the request when it is resolved, and need all of it.
        if self.requests.loads.trace.is_some() || self.requests.loads.observer.is_some() {
            bytes.extend(std::mem::take(&mut upload).concat());
        }
        if self.strand_bits > 0 {
            self.due_queue
                .extend((1..=self.behavior.fork(user)).map(|strand| Reverse((due, id + strand))));
        }
        self.reschedule();
        (turn.position.n.into(), upload)
    }

    fn stream_end(&self, id: u32) -> Option<tally_clients::StreamEnd> {
        let (user, strand) = self.user_and_strand(id);
        self.behavior.stream_end(user, strand)
    }

    fn has_websockets(&self) -> bool {
        self.behavior.has_websockets()
    }

    fn websocket(&mut self, id: u32) -> Option<&mut tally_clients::WebSocket> {
        self.behavior.websocket(id >> self.strand_bits)
    }

    fn is_awaited(&self, id: u32, message: &Response) -> bool {
        self.behavior.is_awaited(id >> self.strand_bits, message)
    }

    fn on_partial(&mut self, id: u32, response: Response) {
        self.partial.insert(id, response);
    }

    fn on_redirect(&mut self, id: u32, hop: Hop<'_>) {
        self.behavior.on_redirect(self.user_and_strand(id), hop);
    }

    fn on_resolved(&mut self, id: u32, request: &[u8], exchange: Exchange) {
        let (user, strand) = self.user_and_strand(id);
        let sent = &exchange.sent;
        let Some(mut turn) = self.users[user as usize].turn else {
            unreachable!("the user has a request in flight")
        };
        if self.strand_bits > 0 {
            // The stored turn is the one sent last, which may belong to another strand.
            turn.strand = strand;
            turn.position.n = exchange.sent.n as u32;
        }

        if self.requests.overtime.is_some_and(Overtime::is_decided) {
            self.end_overtime(sent.last_byte_ns);
        }

        if let Some(observer) = &self.requests.loads.observer {
            observer.observe(request, &exchange);
        }
        let partial = self.partial.remove(&id);
        self.behavior
            .observe((user, strand), request, &exchange, partial.as_ref());
        if let Some(bytes) = Unchecked::size(&exchange, self.bound).filter(|_| self.outbox.takes_unchecked())
            && let Some(cookies) = self.behavior.defer_checks(user)
        {
            let due = self.due_after(user, None, sent);
            let unchecked = Unchecked {
                position: turn.position,
                iteration: self.finish_iteration(turn, sent, due, Ending::Completed),
                exchange,
                cookies,
            };
            return self.outbox.push_unchecked(unchecked, bytes);
        }

        let (mut completed, next) = self.behavior.complete(turn, &exchange);
        self.reschedule();
        match next {
            Next::AwaitOtherStrands => {}
            Next::ParallelStep => self.due_queue.push(Reverse((sent.resolved_ns(), id))),
            Next::Step(think) | Next::End(think) => {
                let due = self.due_after(user, think, sent);
                let has_more_steps = matches!(next, Next::Step(_));
                if has_more_steps && due < self.drain_end {
                    self.due_queue.push(Reverse((due, self.first_strand_id(user))));
                } else {
                    let done = &mut completed.record.done;
                    let ending = self.behavior.ending(user, has_more_steps, done);
                    done.iteration = self.finish_iteration(turn, sent, due, ending);
                }
            }
        }
        self.outbox.push(completed);
    }
}
