//! Which request is due next: read off the schedule, or decided by the responses.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use crate::options::{Loop, Options};
use crate::prefetch::ClaimedRequests;

/// How many results that arrived before their ticket are remembered.
const MAX_EARLY_RESULTS: usize = 4096;

/// The next due request, for either kind of loop.
#[derive(Debug)]
pub(crate) struct Schedule {
    /// The first request not taken yet.
    next_id: u32,
    len: u32,
    /// None in an open loop.
    users: Option<Users>,
}

/// The virtual users of a closed loop.
#[derive(Debug)]
struct Users {
    /// The due time and id of the next request of each user that is thinking; the earliest first.
    due: BinaryHeap<Reverse<(u64, u32)>>,
    /// Whether a user that gets a ticket waits for its result before going on.
    wait_for_result: bool,
    waiting: Vec<WaitingUser>,
    /// The tickets whose result arrived before the response that announces the ticket.
    early_results: VecDeque<u128>,
    /// Users with a request in flight.
    in_flight: u32,
    /// When each user that has not started will, the earliest last.
    starts: Vec<u64>,
}

/// A user whose ticket has no result yet.
#[derive(Debug)]
struct WaitingUser {
    ticket: u128,
    result_deadline: u64,
}

impl Schedule {
    pub(crate) fn new(supply: &mut ClaimedRequests, options: &Options) -> Self {
        let mut schedule = Self {
            next_id: 0,
            len: supply.len(),
            users: None,
        };
        if let Loop::Closed {
            users,
            wait_for_result,
        } = options.mode
        {
            let mut starts = Vec::new();
            if let Some(interval) = options.user_start_interval {
                starts.extend(
                    (0..users.max(1))
                        .rev()
                        .map(|user| (interval * user).as_nanos() as u64),
                );
            }
            let started_users = users.max(1) - starts.len() as u32;
            schedule.users = Some(Users {
                due: BinaryHeap::with_capacity(users as usize + 1),
                wait_for_result,
                waiting: Vec::with_capacity(users as usize),
                early_results: VecDeque::with_capacity(MAX_EARLY_RESULTS),
                in_flight: 0,
                starts,
            });
            for _ in 0..started_users {
                schedule.schedule_next_for_user(supply, 0);
            }
        }
        schedule
    }

    /// The due time and id of the next request, if one is known.
    pub(crate) fn peek(&self, supply: &mut ClaimedRequests) -> Option<(u64, u32)> {
        match &self.users {
            None if self.next_id < self.len => Some((supply.due(self.next_id), self.next_id)),
            None => None,
            Some(_) if let Some(start) = self.next_start() => {
                supply.claim_up_to(self.next_id);
                Some((start, self.next_id))
            }
            Some(users) => users.due.peek().map(|Reverse(next)| *next),
        }
    }

    /// When the next user starts, if a request is left for it and no other is due by then.
    fn next_start(&self) -> Option<u64> {
        let users = self.users.as_ref()?;
        let start = *users.starts.last()?;
        let is_first = users.due.peek().is_none_or(|Reverse((due, _))| start < *due);
        (is_first && self.next_id < self.len).then_some(start)
    }

    /// Called when the request that `peek` showed is due. If it is the first of a user, no other user can take it any more.
    pub(crate) fn prepare(&mut self) {
        if let Some(start) = self.next_start()
            && let Some(users) = &mut self.users
        {
            users.starts.pop();
            users.due.push(Reverse((start, self.next_id)));
            self.next_id += 1;
        }
    }

    /// Takes the request that `peek` showed.
    pub(crate) fn pop(&mut self) {
        match &mut self.users {
            None => self.next_id += 1,
            Some(users) => users.in_flight += u32::from(users.due.pop().is_some()),
        }
    }

    /// Frees the user of a resolved request, unless it must wait for the result of `ticket`. That wait ends at
    /// `result_deadline` at the latest.
    pub(crate) fn on_resolved(
        &mut self,
        supply: &mut ClaimedRequests,
        ticket: Option<u128>,
        result_deadline: u64,
        now: u64,
    ) {
        let Some(users) = &mut self.users else { return };
        users.in_flight -= 1;
        if users.wait_for_result
            && let Some(ticket) = ticket
        {
            let Some(at) = users.early_results.iter().position(|early| *early == ticket) else {
                users.waiting.push(WaitingUser {
                    ticket,
                    result_deadline,
                });
                return;
            };
            users.early_results.remove(at);
        }
        self.schedule_next_for_user(supply, now);
    }

    /// Notes that `ticket` has its result.
    pub(crate) fn on_result(&mut self, supply: &mut ClaimedRequests, ticket: u128, now: u64) {
        let Some(users) = &mut self.users else { return };
        if let Some(at) = users.waiting.iter().position(|user| user.ticket == ticket) {
            users.waiting.swap_remove(at);
            return self.schedule_next_for_user(supply, now);
        }
        if users.early_results.len() == MAX_EARLY_RESULTS {
            users.early_results.pop_front();
        }
        users.early_results.push_back(ticket);
    }

    /// Releases users whose result did not come in time; returns how many.
    pub(crate) fn expire(&mut self, supply: &mut ClaimedRequests, now: u64) -> u64 {
        let mut expired = 0;
        while let Some(users) = &mut self.users {
            let Some(at) = users.waiting.iter().position(|user| user.result_deadline <= now) else {
                break;
            };
            users.waiting.swap_remove(at);
            expired += 1;
            self.schedule_next_for_user(supply, now);
        }
        expired
    }

    /// Takes a request that nobody has taken yet, due or not; to be repeated until there is none.
    pub(crate) fn abandon(&mut self) -> Option<u32> {
        if let Some(users) = &mut self.users {
            users.waiting.clear();
            // The caller resolves the abandoned request, which decrements this count again.
            users.in_flight += 1;
            if let Some(Reverse((_, id))) = users.due.pop() {
                return Some(id);
            }
        }
        if self.next_id >= self.len {
            return None;
        }
        let id = self.next_id;
        self.next_id += 1;
        Some(id)
    }

    /// Skips the requests that no user has taken yet; returns how many.
    pub(crate) fn skip_rest(&mut self) -> u32 {
        let skipped = self.len - self.next_id;
        self.next_id = self.len;
        skipped
    }

    /// Whether nothing is left to send and no waiting user would send more.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.next_id == self.len
            && self
                .users
                .as_ref()
                .is_none_or(|users| users.due.is_empty() && users.waiting.is_empty() && users.in_flight == 0)
    }

    /// The earliest time at which a user gives up waiting.
    pub(crate) fn earliest_expiry(&self) -> Option<u64> {
        self.users
            .as_ref()?
            .waiting
            .iter()
            .map(|user| user.result_deadline)
            .min()
    }

    /// Gives the next request to a user that has become free. In a closed loop, `supply.due` is the think time before it.
    fn schedule_next_for_user(&mut self, supply: &mut ClaimedRequests, now: u64) {
        if let Some(users) = &mut self.users
            && self.next_id < self.len
        {
            users
                .due
                .push(Reverse((now + supply.due(self.next_id), self.next_id)));
            self.next_id += 1;
        }
    }
}
