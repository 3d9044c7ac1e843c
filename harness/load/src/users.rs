//! Virtual users: when each begins an iteration, and when its next request is due. A [`Behavior`] says what they send.
//!
//! In an open loop an iteration begins at each arrival, with a new user until every account has one, and then with the user that has
//! been idle longest. In a closed loop each user iterates while the stages include it. Iterations begin until the end of the measure
//! phase, and may finish in the drain.
//!
//! Times are in nanoseconds since the start of the trial.

mod behavior;
mod outbox;
mod script;
mod single;
mod start;
mod status;
mod unchecked;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::sync::atomic::Ordering;
use std::time::Duration;

use tally_base::nanos;
use tally_clients::{Control, LoadError, Loop, Options, Report, Response, Script, Sent, Source as _};
use tally_config::{Arrival, Connect, Generated, MAX_USERS, Think};
use tally_history::{Ending, Iteration, TrialTime};
use tally_request::Random;
use tally_workloads::Stream;

use crate::lane::Requests;
use crate::outcome::Completed;
use crate::requests::{BoundLoad, RequestPosition};
pub(crate) use behavior::{Behavior, Next, STRANDS, Start, Turn};
use outbox::Outbox;
pub(crate) use single::Single;
pub(crate) use status::{active, status};

/// Runs the users of `load`; `requests` is that load's run of the generator. `on_complete` is not called on the sending
/// thread.
pub(crate) fn run(
    requests: &Requests<'_>,
    load: u16,
    think: Option<Think>,
    behavior: &mut dyn Behavior,
    options: &Options,
    control: &Control,
    on_complete: &(dyn Fn(Completed) + Sync),
) -> Result<Report, LoadError> {
    Outbox::with(requests.loads, on_complete, |outbox| {
        let mut users = Users::new(requests, load, think, behavior, outbox);
        let report = tally_clients::run_script(options, &mut users, control)?;
        for turn in users.users.iter().filter_map(|user| user.turn) {
            users.behavior.end(turn.user);
        }
        // A load that used up its request numbers or its rows did not end by itself.
        Ok(Report {
            scripted: users.numbers_used < users.max_numbers && !users.ran_out_of_rows,
            ..report
        })
    })
}

/// Like [`run`], but `send` takes the place of the engine.
pub(crate) fn run_with(
    requests: &Requests<'_>,
    load: u16,
    think: Option<Think>,
    behavior: &mut dyn Behavior,
    on_complete: &(dyn Fn(Completed) + Sync),
    send: impl FnOnce(&mut dyn Script),
) {
    Outbox::with(requests.loads, on_complete, |outbox| {
        send(&mut Users::new(requests, load, think, behavior, outbox));
    });
}

#[derive(Clone, Debug)]
struct User {
    /// Its latest request, while it is in an iteration.
    turn: Option<Turn>,
    /// Whether that request is the first of its iteration, and is yet to be sent.
    is_first_request_pending: bool,
    is_active: bool,
    /// The nanoseconds by which the user's start is delayed, so that users do not send in waves.
    start_offset: u64,
    /// When its latest iteration began.
    began: u64,
    iterations: u32,
    /// Draws its think times.
    random: Random,
}

/// The scheduler of one load's users on this thread.
struct Users<'a> {
    requests: &'a Requests<'a>,
    load: u16,
    bound: &'a BoundLoad,
    /// The engine allows one request at a time for each id. So an id is a user's index followed by this many bits for its strand.
    strand_bits: u32,
    behavior: &'a mut dyn Behavior,
    outbox: &'a Outbox,
    think: Think,
    seed: u64,
    is_open_loop: bool,
    users: Vec<User>,
    /// By id: the part of a response that had arrived when its attempt failed.
    partial: BTreeMap<u32, Response>,
    /// The ids of the users that are thinking, by the due time of their next request.
    due_queue: BinaryHeap<Reverse<(u64, u32)>>,
    /// In an open loop: the users without an iteration, in the order in which they get the next.
    idle: VecDeque<u32>,
    /// How many users an open loop has before any is used again: one for each row that its login takes.
    users_before_reuse: usize,
    /// The user whose connections are to be closed.
    departed: Option<u32>,
    /// In an open loop: the next arrival.
    arrival: Option<Arrival>,
    arrivals: Generated,
    /// The end of the drain phase, after which no request is due.
    drain_end: u64,
    /// In overtime, this includes the iterations of the planned load.
    iterations_begun: u64,
    /// How many iterations this thread may begin.
    max_iterations: u64,
    /// Whether the number of rows is what limits `max_iterations`.
    is_limited_by_rows: bool,
    /// Whether a user would have begun another iteration, but had no row.
    ran_out_of_rows: bool,
    /// How many request numbers beyond the schedule are used, and how many there are.
    numbers_used: usize,
    max_numbers: usize,
}

impl<'a> Users<'a> {
    fn new(
        requests: &'a Requests<'a>,
        load: u16,
        think: Option<Think>,
        behavior: &'a mut dyn Behavior,
        outbox: &'a Outbox,
    ) -> Self {
        let plan = requests.numbers.plan;
        let bound = requests.loads.load(load);
        let pattern = &plan.loads[usize::from(load)].pattern;
        // An ordinal has 32 bits.
        let own_part = |total: Option<u64>| requests.own_count(total.unwrap_or(u32::MAX.into()));
        let rows = own_part(bound.max_iterations());
        // The iterations of an open load are in its schedule.
        let is_planned_closed_loop = requests.overtime.is_none() && pattern.max_users().is_some();
        let iterations = (bound.iterations.count(pattern)).filter(|_| is_planned_closed_loop);
        let first_ordinal = requests.overtime.map_or(0, |overtime| overtime.first_ordinal);
        behavior.skip_iterations(first_ordinal);
        // Each user of the load gets its turn in the overtime.
        let known_users = requests.overtime.map_or(0, |_| behavior.known_users());
        let assigned_iterations = own_part(iterations);

        let mut users = Self {
            requests,
            load,
            bound,
            strand_bits: if behavior.has_strands() {
                STRANDS.next_power_of_two().ilog2()
            } else {
                0
            },
            behavior,
            outbox,
            think: think.unwrap_or(Think::fixed(Duration::from_nanos(requests.think))),
            seed: Stream::new(plan.seed, &plan.loads[usize::from(load)].name, "users").word(),
            is_open_loop: requests.mode() == Loop::Open,
            users: Vec::new(),
            partial: BTreeMap::new(),
            due_queue: BinaryHeap::new(),
            idle: VecDeque::new(),
            users_before_reuse: if bound.has_login() {
                requests
                    .share
                    .len(bound.rows.count() as u64)
                    .min(MAX_USERS.into())
                    .max(known_users as u64) as usize
            } else {
                0
            },
            departed: None,
            arrival: None,
            arrivals: plan.schedule.generated().of_loads(&[load]),
            drain_end: requests.overtime.map_or_else(
                || plan.end(),
                |overtime| overtime.until.saturating_add(nanos(plan.phases.drain)),
            ),
            iterations_begun: first_ordinal.into(),
            max_iterations: rows.min(assigned_iterations),
            is_limited_by_rows: rows < assigned_iterations,
            ran_out_of_rows: false,
            numbers_used: 0,
            // A thread sees how far the others of its pool are only when it takes a number, so each may take one more.
            max_numbers: (requests.len()).saturating_sub(
                requests
                    .pool
                    .as_ref()
                    .map_or(0, |_| requests.share.parts() as usize),
            ),
        };

        match requests.mode() {
            Loop::Open => users.set_next_arrival(users.iterations_begun),
            Loop::Closed { users: count, .. } => {
                let total_users = pattern.max_users().unwrap_or(count);
                let spread = start::spread(bound, users.think, total_users, iterations, plan.measure_end());
                for user in 0..count {
                    users.add_user();
                    let offset = users.users[user as usize].random.up_to(spread);
                    users.users[user as usize].start_offset = offset;
                    let start = match requests.overtime {
                        // The first user begins at once, because the time until its success counts as time to recover.
                        Some(overtime) if user == 0 => overtime.from,
                        Some(overtime) => overtime.from + offset,
                        None => offset,
                    };
                    users.schedule_iteration(user, start);
                }
            }
        }
        users
    }

    fn add_user(&mut self) {
        // The inverted seed keeps start offsets independent of the draws of iterations.
        let random = Random::new(!self.seed, self.requests.share.nth(self.users.len() as u64));
        self.users.push(User {
            turn: None,
            is_first_request_pending: false,
            is_active: false,
            start_offset: 0,
            began: 0,
            iterations: 0,
            random,
        });
    }

    /// Finds the arrival with this index among those of this thread.
    fn set_next_arrival(&mut self, index: u64) {
        self.arrival = match self.requests.overtime {
            None => self.arrivals.get(self.requests.share.nth(index)),
            Some(overtime) if index < self.max_iterations => overtime.arrival(index),
            Some(_) => None,
        };
    }

    /// From when on a closed loop begins no iteration.
    fn iterations_end(&self) -> u64 {
        let planned = || self.requests.numbers.plan.measure_end();
        self.requests
            .overtime
            .map_or_else(planned, |overtime| overtime.until)
    }

    /// Schedules the next iteration of a closed loop's user, at `earliest` or when the stages next include it.
    fn schedule_iteration(&mut self, user: u32, earliest: u64) {
        let plan = self.requests.numbers.plan;
        let due = start::next_start(
            &plan.loads[usize::from(self.load)].pattern,
            self.requests.share.nth(user.into()) as u32,
            earliest,
            self.users[user as usize].start_offset,
        );
        let is_done = self.bound.iterations.per_user == Some(self.users[user as usize].iterations);
        let due = match self.requests.overtime {
            Some(_) => Some(earliest),
            None => due.filter(|_| !is_done),
        };
        let mut due = due.filter(|due| *due < self.iterations_end());
        if self.iterations_begun >= self.max_iterations {
            self.ran_out_of_rows |= due.is_some() && self.is_limited_by_rows;
            due = None;
        }
        // The user has finished, or must wait for a later stage.
        if due != Some(earliest) {
            self.set_active(user, false);
            self.behavior.leave(user);
        }
        if let Some(due) = due {
            self.due_queue.push(Reverse((due, self.first_strand_id(user))));
        }
    }

    fn set_active(&mut self, user: u32, is_active: bool) {
        let was_active = std::mem::replace(&mut self.users[user as usize].is_active, is_active);
        if is_active && !was_active {
            self.bound.active_users.fetch_add(1, Ordering::Relaxed);
        } else if was_active && !is_active {
            self.bound.active_users.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Retires the users that are waiting to begin an iteration, after the last one has begun.
    fn retire_waiting_users(&mut self) {
        for Reverse((due, id)) in std::mem::take(&mut self.due_queue) {
            let (user, _) = self.user_and_strand(id);
            if self.users[user as usize].turn.is_some() {
                self.due_queue.push(Reverse((due, id)));
            } else {
                self.ran_out_of_rows |= self.is_limited_by_rows;
                self.set_active(user, false);
            }
        }
    }

    /// Lets no more iterations begin, and gives those that have begun the drain phase.
    fn end_overtime(&mut self, now: u64) {
        self.max_iterations = self.iterations_begun;
        self.arrival = None;
        self.drain_end = self
            .drain_end
            .min(now + nanos(self.requests.numbers.plan.phases.drain));
        self.retire_waiting_users();
    }

    /// Moves the requests for which the behavior has a new due time.
    fn reschedule(&mut self) {
        while let Some((user, due)) = self.behavior.reschedule() {
            let id = self.first_strand_id(user);
            self.due_queue.retain(|Reverse((_, other))| *other != id);
            self.due_queue.push(Reverse((due, id)));
        }
    }

    /// The id of a user's strand 0.
    const fn first_strand_id(&self, user: u32) -> u32 {
        user << self.strand_bits
    }

    /// The user and the strand of an id.
    const fn user_and_strand(&self, id: u32) -> (u32, usize) {
        (
            id >> self.strand_bits,
            (id & ((1 << self.strand_bits) - 1)) as usize,
        )
    }

    /// Catches up with the other threads of a pool before an iteration begins. Returns false if they have taken the last.
    fn take_iteration(&mut self) -> bool {
        let Some(pool) = &self.requests.pool else {
            return true;
        };
        let Some(before) = pool.take_iteration(self.max_iterations) else {
            self.iterations_begun = self.max_iterations;
            self.retire_waiting_users();
            return false;
        };
        (self.iterations_begun, self.numbers_used) = (before.iterations, before.numbers as usize);
        true
    }

    /// Takes the next request number beyond the schedule.
    fn take_request_number(&mut self) -> u64 {
        self.numbers_used += 1;
        match self.requests.overtime {
            Some(overtime) => overtime.take_number().into(),
            None => self.requests.scheduled(self.numbers_used - 1).n,
        }
    }

    /// Begins an iteration whose first request has the number `n`.
    fn begin_iteration(&mut self, user: u32, n: u64, due: u64) -> Start {
        self.set_active(user, true);
        let state = &mut self.users[user as usize];
        let share = self.requests.share;
        let ordinal = self.requests.overall_index(self.iterations_begun);
        let global_user = share.nth(user.into());
        // Selects the random numbers of the iteration, independently of timing.
        let index = if self.is_open_loop {
            ordinal
        } else if self.requests.overtime.is_some() {
            // Its users count their iterations from 0 again, and must not draw the values of the load's.
            1 << 63 | ordinal
        } else {
            global_user << 32 | u64::from(state.iterations)
        };

        self.iterations_begun += 1;
        state.iterations += 1;
        state.random = Random::new(self.seed, index);
        let turn = Turn {
            position: RequestPosition {
                load: self.load,
                ordinal: ordinal as u32,
                n: n as u32,
            },
            user,
            strand: 0,
            global_user: global_user as u32,
            due,
            is_first: true,
            draw: state.random.next_u64(),
        };
        state.turn = Some(turn);
        state.is_first_request_pending = true;
        state.began = due;

        if self.iterations_begun == self.max_iterations {
            self.retire_waiting_users();
        }
        self.behavior.begin(turn)
    }

    /// Draws a pause, in nanoseconds.
    fn draw_pause(&mut self, user: u32, think: Option<Think>) -> u64 {
        let Think { min, max } = think.unwrap_or(self.think);
        nanos(min)
            + self.users[user as usize]
                .random
                .up_to(nanos(max.saturating_sub(min)))
    }

    /// When the request after `sent` is due. Without a pause, that is when the response has been read, not when it arrived.
    /// Otherwise Tally's delay in reading it would count as the next request's latency.
    fn due_after(&mut self, user: u32, think: Option<Think>, sent: &Sent) -> u64 {
        match self.draw_pause(user, think) {
            0 => sent.resolved_ns(),
            pause => sent.last_byte_ns.saturating_add(pause),
        }
    }

    /// Ends the iteration whose `last` request is resolved, and returns what the history keeps of it.
    fn finish_iteration(
        &mut self,
        turn: Turn,
        last: &Sent,
        pause_end: u64,
        ending: Ending,
    ) -> Option<Iteration> {
        let began = self.users[turn.user as usize].began;
        let free_at = self.end_iteration(turn.user, pause_end);
        if self.bound.connect == Connect::PerIteration || !self.users[turn.user as usize].is_active {
            self.departed = Some(turn.user);
        }
        let ended = if self.is_open_loop {
            last.last_byte_ns
        } else {
            free_at
        };
        self.bound.records_iterations.then_some(Iteration {
            user: turn.global_user,
            began: TrialTime(began),
            took: Duration::from_nanos(ended.saturating_sub(began)),
            ending,
        })
    }

    /// Ends an iteration whose last pause is over at `pause_end`. Returns when the user of a closed loop is free for the next.
    fn end_iteration(&mut self, user: u32, pause_end: u64) -> u64 {
        let state = &mut self.users[user as usize];
        let free_at = pause_end.max(state.began + self.bound.iterations.pace.map_or(0, nanos));
        state.turn = None;
        self.behavior.end(user);
        if self.is_open_loop {
            self.set_active(user, false);
            if self.behavior.keeps_to_few_users() {
                self.idle.push_front(user);
            } else {
                self.idle.push_back(user);
            }
        } else {
            self.schedule_iteration(user, free_at);
        }
        free_at
    }

    /// The next arrival with its user, if it comes before every other request. It waits while [`MAX_USERS`] users are busy.
    fn next_arrival(&self) -> Option<(Arrival, u32)> {
        let arrival = self.arrival.filter(|arrival| {
            self.due_queue
                .peek()
                .is_none_or(|Reverse((due, _))| arrival.due < *due)
        })?;
        let user = match self.idle.front() {
            Some(idle) if self.users.len() >= self.users_before_reuse => *idle,
            _ => self.users.len() as u32,
        };
        (user < MAX_USERS).then_some((arrival, user))
    }
}
