//! Divides the loads of a trial among lanes, and numbers their requests.
//!
//! Open-loop loads whose requests can be prepared ahead share one lane. Every other load has a lane of its own. Either
//! may be divided further among threads and agents.

use std::sync::Arc;

use bytes::Bytes;
use tally_clients::{Loop, ScheduledRequest, Source};
use tally_config::{Generated, MAX_CLOSED_SERVICE, Plan, Service, Share};
use tally_workloads::Rate;

use crate::overtime::Overtime;
use crate::pool::Pool;
use crate::requests::{BoundLoads, RequestPosition};

/// Maps request numbers to loads. Scheduled requests have the lowest numbers. The rest go round-robin to the loads with a
/// run of their own: with 100 scheduled requests and two such loads, one gets 100, 102, ... and the other 101, 103, ...
#[derive(Debug)]
pub(crate) struct Numbers<'a> {
    pub(crate) plan: &'a Plan,
    /// The loads with a run of their own.
    dedicated_loads: Vec<u16>,
    /// The requests of the shared run.
    shared: Generated,
    /// The length of the schedule. It is cached because every request of a user needs it, and the plan computes it at each call.
    schedule_len: u32,
}

impl<'a> Numbers<'a> {
    pub(crate) fn of(plan: &'a Plan, loads: &BoundLoads) -> Self {
        let has_own_run = |load: &u16| {
            let is_closed_loop = plan.loads[usize::from(*load)].pattern.max_users().is_some();
            loads.load(*load).has_users || is_closed_loop
        };
        // Any further loads of the plan are sent by a plug-in.
        let (dedicated_loads, shared): (Vec<u16>, Vec<u16>) =
            (0..loads.loads.len() as u16).partition(has_own_run);
        Self {
            plan,
            dedicated_loads,
            shared: plan.schedule.generated().of_loads(&shared),
            schedule_len: plan.schedule.len() as u32,
        }
    }

    /// How many numbers each load with a run of its own has beyond the schedule.
    fn per_dedicated_load(&self) -> u64 {
        let unused = MAX_CLOSED_SERVICE.min(u32::MAX - self.schedule_len);
        u64::from(unused) / self.dedicated_loads.len() as u64
    }

    /// Whether two loads are sent by the same run.
    pub(crate) fn share_connections(&self, one: u16, other: u16) -> bool {
        one == other || !(self.dedicated_loads.contains(&one) || self.dedicated_loads.contains(&other))
    }

    /// The load that request `n` belongs to, and its position in that load.
    pub(crate) fn position(&self, n: u64) -> RequestPosition {
        let (load, ordinal) = match self.plan.schedule.generated().get(n) {
            Some(arrival) => (arrival.load, arrival.ordinal),
            None => {
                let offset = n as u32 - self.schedule_len;
                let runs = self.dedicated_loads.len() as u32;
                (self.dedicated_loads[(offset % runs) as usize], offset / runs)
            }
        };
        RequestPosition {
            load,
            ordinal,
            n: n as u32,
        }
    }
}

/// What one run of the generator sends.
#[derive(Debug)]
pub(crate) struct Requests<'a> {
    pub(crate) loads: &'a BoundLoads,
    pub(crate) numbers: &'a Numbers<'a>,
    /// The index among the loads with a run of their own; none for the shared run.
    dedicated_index: Option<usize>,
    /// The part of the load that this run sends.
    pub(crate) share: Share,
    /// Its part of the connections of this process, which the threads of one run divide.
    pub(crate) connection_share: Share,
    /// Set if it takes its iterations from those of all threads. `share` then divides only users and connections.
    pub(crate) pool: Option<Arc<Pool>>,
    /// The most iterations that its closed loop can have, in all shares; 0 for an open loop.
    closed_total: u64,
    /// The fixed think time of a closed load, in nanoseconds.
    pub(crate) think: u64,
    /// Set if this run continues a load past its planned end. It then replaces the schedule.
    pub(crate) overtime: Option<&'a Overtime<'a>>,
}

impl<'a> Requests<'a> {
    /// The runs that `share` has a part in.
    pub(crate) fn all(loads: &'a BoundLoads, numbers: &'a Numbers<'a>, share: Share) -> Vec<Self> {
        let new_run = |dedicated_index: Option<usize>| {
            let load =
                dedicated_index.map(|dedicated_index| u32::from(numbers.dedicated_loads[dedicated_index]));
            let closed = numbers
                .plan
                .closed
                .iter()
                .find(|closed| Some(closed.load) == load);
            Self {
                loads,
                numbers,
                dedicated_index,
                share,
                connection_share: Share::ALL,
                pool: None,
                closed_total: closed.map_or(0, |closed| {
                    let load = loads.load(closed.load as u16);
                    let planned = load
                        .iterations
                        .count(&numbers.plan.loads[closed.load as usize].pattern);
                    let limits = [planned, load.max_iterations()].into_iter().flatten();
                    limits.fold(numbers.per_dedicated_load(), u64::min)
                }),
                think: closed.map_or(0, |closed| closed.think),
                overtime: None,
            }
        };
        let shared_run = new_run(None);
        let dedicated_runs = (0..numbers.dedicated_loads.len()).map(|index| new_run(Some(index)));
        let all = std::iter::once(shared_run).chain(dedicated_runs);
        all.filter(Self::has_work).collect()
    }

    /// Its parts for so many `threads`. Some may have no work.
    pub(crate) fn split(&self, threads: u32) -> impl Iterator<Item = Self> {
        let has_users = self.load().is_some_and(|load| self.loads.load(load).has_users);
        let is_pooled = threads > 1 && has_users && self.mode() != Loop::Open;
        let pool = is_pooled.then(|| Arc::new(Pool::new(self.share)));
        let shares = self.share.split(threads).zip(Share::ALL.split(threads));
        shares.map(move |(share, connection_share)| Self {
            share,
            connection_share,
            pool: pool.clone(),
            ..*self
        })
    }

    /// The part of the load's iterations that this run may take.
    fn counted_share(&self) -> Share {
        self.pool.as_ref().map_or(self.share, |pool| pool.share)
    }

    /// Whether its share has a request, and in a closed loop a user.
    pub(crate) fn has_work(&self) -> bool {
        !self.is_empty() && !matches!(self.mode(), Loop::Closed { users: 0, .. })
    }

    /// The highest rate of arrivals of its open loads together, in all shares.
    pub(crate) fn peak_rate(&self) -> Rate {
        let is_sent_here = |load: &u16| match self.load() {
            Some(own) => own == *load,
            None => !self.numbers.dedicated_loads.contains(load),
        };
        let loads = (0..self.loads.loads.len() as u16).filter(is_sent_here);
        let peaks = loads.map(|load| self.numbers.plan.loads[usize::from(load)].pattern.peak_rate());
        Rate::from_micro(peaks.map(Rate::micro).fold(0, u64::saturating_add))
    }

    /// The run that continues one load.
    pub(crate) fn of_overtime(
        loads: &'a BoundLoads,
        numbers: &'a Numbers<'a>,
        overtime: &'a Overtime<'a>,
    ) -> Self {
        let mut closed = numbers.plan.closed.iter();
        let closed = closed.find(|closed| closed.load == u32::from(overtime.load));
        Self {
            loads,
            numbers,
            dedicated_index: None,
            share: Share::ALL,
            connection_share: Share::ALL,
            pool: None,
            closed_total: 0,
            think: closed.map_or(0, |closed| closed.think),
            overtime: Some(overtime),
        }
    }

    /// Its load, unless it is the shared run.
    pub(crate) fn load(&self) -> Option<u16> {
        if let Some(overtime) = self.overtime {
            return Some(overtime.load);
        }
        self.dedicated_index
            .map(|dedicated_index| self.numbers.dedicated_loads[dedicated_index])
    }

    /// Whether a clock decides when some of its requests are due. In a closed loop without pauses, only the responses do.
    pub(crate) fn has_due_times(&self, service: &Service) -> bool {
        let Some(load) = self.load().filter(|_| self.mode() != Loop::Open) else {
            return true;
        };
        let spec = &service.loads[usize::from(load)];
        let of_steps = spec
            .scenario
            .iter()
            .flat_map(tally_config::Scenario::explicit_think_times);
        let think_times = of_steps.chain(spec.think).map(|think| think.max);
        let mut pauses = think_times
            .chain(spec.iterations.pace)
            .chain(spec.model.as_ref().map(|model| model.hold));
        self.think > 0 || pauses.any(|pause| !pause.is_zero())
    }

    /// The users of a closed loop, in all shares. An open loop is divided as if each share had one.
    fn all_users(&self) -> u64 {
        let users =
            (self.load()).and_then(|load| self.numbers.plan.loads[usize::from(load)].pattern.max_users());
        users.unwrap_or(self.share.parts()).max(1).into()
    }

    /// How many of the first `total` requests, iterations or rows of the load are this run's.
    pub(crate) fn own_count(&self, total: u64) -> u64 {
        self.counted_share().len_by_users(total, self.all_users())
    }

    /// The index in the whole load of this run's request, iteration or row at `position`.
    pub(crate) fn overall_index(&self, position: u64) -> u64 {
        // This is on the path of every request, and the general case divides.
        let share = self.counted_share();
        if share == Share::ALL {
            return position;
        }
        share.nth_by_users(position, self.all_users(), self.closed_total)
    }

    pub(crate) fn mode(&self) -> Loop {
        let users = match self.overtime {
            Some(overtime) => overtime.users,
            None => self
                .load()
                .and_then(|load| self.numbers.plan.loads[usize::from(load)].pattern.max_users()),
        };
        users.map_or(Loop::Open, |users| Loop::Closed {
            users: self.share.len(users.into()) as u32,
            wait_for_result: false,
        })
    }
}

impl Source for Requests<'_> {
    fn len(&self) -> usize {
        if self.overtime.is_some() {
            // The overtime has no planned number of requests, so this is only an upper limit.
            return MAX_CLOSED_SERVICE as usize;
        }
        let Some(load) = self.load().map(|load| self.loads.load(load)) else {
            return self.share.len(self.numbers.shared.count()) as usize;
        };
        let max_requests = self.numbers.per_dedicated_load();
        // Users count their rows themselves, because an iteration may have several requests.
        let iteration_limit = if load.has_users {
            None
        } else {
            load.max_iterations()
        };
        self.own_count(
            iteration_limit.map_or(max_requests, |iteration_limit| iteration_limit.min(max_requests)),
        ) as usize
    }

    fn is_sorted(&self) -> bool {
        true
    }

    fn scheduled(&self, index: usize) -> ScheduledRequest {
        let numbers = self.numbers;
        let index = self.overall_index(index as u64);
        match self.dedicated_index {
            None => {
                let Some(arrival) = numbers.shared.get(index) else {
                    unreachable!("the index is below `len`")
                };
                ScheduledRequest {
                    n: arrival.n.into(),
                    due_ns: arrival.due,
                }
            }
            Some(dedicated_index) => ScheduledRequest {
                n: u64::from(numbers.schedule_len)
                    + dedicated_index as u64
                    + index * numbers.dedicated_loads.len() as u64,
                // A closed loop reads this field as the think time.
                due_ns: self.think,
            },
        }
    }

    fn write(&self, index: usize, bytes: &mut Vec<u8>) {
        let position = self.numbers.position(self.scheduled(index).n);
        self.loads.write(position, bytes);
    }

    fn write_sharing(&self, index: usize, bytes: &mut Vec<u8>) -> Vec<Bytes> {
        let position = self.numbers.position(self.scheduled(index).n);
        let request = self.loads.request(position);
        self.loads
            .values(position, |values| request.write_sharing(values, bytes))
    }
}

#[cfg(test)]
mod tests {
    use tally_config::Format;

    use super::*;

    #[test]
    fn only_a_closed_loop_without_pauses_has_no_due_times() {
        for (load, has_due_times) in [
            ("rate = '5/s', request = '/'", true),
            ("rate = '5/s', steps = [{ request = '/' }]", true),
            ("users = 2, request = '/'", false),
            ("users = 2, request = '/', think = '0s'", false),
            ("users = 2, steps = [{ request = '/' }]", false),
            ("users = 2, request = '/', think = '1ms'", true),
            ("users = 2, request = '/', think = '0s..1s'", true),
            ("users = 2, request = '/', pace = '1s'", true),
            ("users = 2, steps = [{ request = '/', think = '1s' }]", true),
            ("users = 2, steps = [{ request = '/' }, { think = '1s' }]", true),
        ] {
            let text = format!(
                "version = 1\nname = 'x'\nphases.measure = '9s'\ntarget.url = 'http://127.0.0.1:1'\nload = [{{ name = 'a', {load} }}]"
            );
            let experiment = tally_config::parse(&text, &Format::default()).unwrap();
            let service = experiment.service().unwrap();
            let plan = Plan::expand(&experiment, &Format::default());
            let loads =
                BoundLoads::at(&experiment, service, &plan, service.url.as_ref().unwrap(), "run").unwrap();
            let numbers = Numbers::of(&plan, &loads);
            let runs = Requests::all(&loads, &numbers, Share::ALL);
            assert_eq!(runs[0].has_due_times(service), has_due_times, "{load}");
        }
    }

    #[test]
    fn closed_loads_have_distinct_numbers_for_a_day_at_the_default_rate_limit() {
        let text = "version = 1\nname = 'x'\nphases.measure = '1s'\ntarget.url = 'http://127.0.0.1:1'\nload = [\
            { name = 'a', rate = '5/s', request = '/' }, { name = 'b', users = 1, request = '/' }, { name = 'c', users = 1, request = '/' }]";
        let experiment = tally_config::parse(text, &Format::default()).unwrap();
        let (service, plan) = (
            experiment.service().unwrap(),
            Plan::expand(&experiment, &Format::default()),
        );
        let loads =
            BoundLoads::at(&experiment, service, &plan, service.url.as_ref().unwrap(), "run").unwrap();
        let numbers = Numbers::of(&plan, &loads);
        let runs = Requests::all(&loads, &numbers, Share::ALL);
        for load in [1, 2] {
            let run = &runs[usize::from(load)];
            assert!(run.len() > 86_400 * 20_000);
            for index in [0, run.len() - 1] {
                let position = numbers.position(run.scheduled(index).n);
                assert_eq!((position.load, position.ordinal as usize), (load, index));
            }
        }
    }
}
