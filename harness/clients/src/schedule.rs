//! Which request is due next: read off the schedule, or decided by the responses.
//!
//! Times are nanoseconds since the start of the run. A *ticket* identifies a request that the server has accepted and
//! completes later; see [`crate::Options::ticket`].

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use crate::options::Loop;
use crate::prefetch::ClaimedRequests;

/// How many results that arrived before their ticket are remembered.
const MAX_EARLY_RESULTS: usize = 4096;

/// The next due request, for either kind of loop.
#[derive(Debug)]
pub(crate) struct Schedule {
    /// The first request not taken yet.
    cursor: u32,
    len: u32,
    /// None in an open loop.
    users: Option<Users>,
}

/// The virtual users of a closed loop.
#[derive(Debug)]
struct Users {
    /// The due time and id of the next request of each user that is thinking; the earliest first.
    due: BinaryHeap<Reverse<(u64, u32)>>,
    wait_for_result: bool,
    /// The tickets that have no result yet, each with the time at which its user stops waiting.
    waiting: Vec<(u128, u64)>,
    /// The tickets whose result arrived before the response that announces the ticket.
    early_results: VecDeque<u128>,
    /// Users with a request in flight.
    busy: u32,
}

impl Schedule {
    pub(crate) fn new(supply: &mut ClaimedRequests, mode: Loop) -> Self {
        let mut schedule = Self {
            cursor: 0,
            len: supply.len(),
            users: None,
        };
        if let Loop::Closed {
            users,
            wait_for_result,
        } = mode
        {
            schedule.users = Some(Users {
                due: BinaryHeap::with_capacity(users as usize + 1),
                wait_for_result,
                waiting: Vec::with_capacity(users as usize),
                early_results: VecDeque::with_capacity(MAX_EARLY_RESULTS),
                busy: 0,
            });
            for _ in 0..users.max(1) {
                schedule.schedule_next_for_user(supply, 0);
            }
        }
        schedule
    }

    /// The time and number of the next request, if one is known.
    pub(crate) fn peek(&self, supply: &mut ClaimedRequests) -> Option<(u64, u32)> {
        match &self.users {
            None if self.cursor < self.len => Some((supply.due(self.cursor), self.cursor)),
            None => None,
            Some(users) => users.due.peek().map(|Reverse(next)| *next),
        }
    }

    /// Takes the request that `peek` showed.
    pub(crate) fn pop(&mut self) {
        match &mut self.users {
            None => self.cursor += 1,
            Some(users) => users.busy += u32::from(users.due.pop().is_some()),
        }
    }

    /// A request is resolved; `ticket` is its ticket, if it got one, `result_deadline` when its user stops waiting for the result.
    pub(crate) fn resolved(
        &mut self,
        supply: &mut ClaimedRequests,
        ticket: Option<u128>,
        result_deadline: u64,
        now: u64,
    ) {
        let Some(users) = &mut self.users else { return };
        users.busy -= 1;
        if let (Some(id), true) = (ticket, users.wait_for_result) {
            match users.early_results.iter().position(|early| *early == id) {
                Some(at) => drop(users.early_results.remove(at)),
                None => return users.waiting.push((id, result_deadline)),
            }
        }
        self.schedule_next_for_user(supply, now);
    }

    /// Notes that request `id` has its result.
    pub(crate) fn on_result(&mut self, supply: &mut ClaimedRequests, id: u128, now: u64) {
        let Some(users) = &mut self.users else { return };
        if let Some(at) = users.waiting.iter().position(|(waiting, _)| *waiting == id) {
            users.waiting.swap_remove(at);
            return self.schedule_next_for_user(supply, now);
        }
        if users.early_results.len() == MAX_EARLY_RESULTS {
            users.early_results.pop_front();
        }
        users.early_results.push_back(id);
    }

    /// Releases users whose result did not come in time; returns how many.
    pub(crate) fn expire(&mut self, supply: &mut ClaimedRequests, now: u64) -> u64 {
        let mut expired = 0;
        while let Some(users) = &mut self.users {
            let Some(at) = users
                .waiting
                .iter()
                .position(|(_, result_deadline)| *result_deadline <= now)
            else {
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
            users.busy += 1;
            if let Some(Reverse((_, id))) = users.due.pop() {
                return Some(id);
            }
        }
        (self.cursor < self.len).then(|| {
            self.cursor += 1;
            self.cursor - 1
        })
    }

    /// Skips the requests that no user has taken yet; returns how many.
    pub(crate) fn skip_rest(&mut self) -> u32 {
        self.len - std::mem::replace(&mut self.cursor, self.len)
    }

    /// Whether nothing is left to send and no waiting user would send more.
    pub(crate) fn finished(&self) -> bool {
        self.cursor == self.len
            && self
                .users
                .as_ref()
                .is_none_or(|users| users.due.is_empty() && users.waiting.is_empty() && users.busy == 0)
    }

    /// The earliest time at which a user gives up waiting.
    pub(crate) fn earliest_expiry(&self) -> Option<u64> {
        self.users
            .as_ref()?
            .waiting
            .iter()
            .map(|(_, result_deadline)| *result_deadline)
            .min()
    }

    /// Gives the next request to a user that has become free. In a closed loop, `supply.due` is the think time before it.
    fn schedule_next_for_user(&mut self, supply: &mut ClaimedRequests, now: u64) {
        if let (Some(users), true) = (&mut self.users, self.cursor < self.len) {
            users
                .due
                .push(Reverse((now + supply.due(self.cursor), self.cursor)));
            self.cursor += 1;
        }
    }
}
