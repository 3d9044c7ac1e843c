//! Divides a run of the generator among sending threads, as a load is divided among agents.
//!
//! Each thread has its part of the connections, and sends every n-th request, or has every n-th user. The users of a closed loop take their
//! iterations from one [pool](crate::pool). So the requests and their numbers do not depend on the number of threads.
//!
//! In a profile of the smallest HTTP/1.1 reply, a request costs a sending thread 9.4 us, and all other threads 1.2 us.
//! Records pass through one lock and one writer, so the history would be the limit from about eight threads on.

use std::num::NonZero;

use tally_clients::Loop;
use tally_config::Service;
use tally_workloads::Rate;

use crate::lane::Requests;

/// The requests per second that one thread is given by default. It can send about three times as many, but less punctually.
const RATE_PER_THREAD: Rate = Rate::per_second(20_000);
/// The fewest connections of a thread whose requests may have to wait for one. They wait even if another thread has one to spare,
/// which among few connections would add to the service's latency.
const MIN_CONNECTIONS_PER_THREAD: u32 = 64;

/// What decides the number of threads, besides the requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    /// The most threads that a run gets by default.
    cpus: u32,
    /// The limit of `[safety]`, which a closed loop without pauses may reach.
    max_rate: Rate,
}

impl Budget {
    /// Leaves half of the CPUs to a service that `shares_machine`, and otherwise one for the history.
    pub(crate) fn of_this_machine(max_rate: Rate, shares_machine: bool) -> Self {
        let all = std::thread::available_parallelism().map_or(1, NonZero::get) as u32;
        let cpus = if shares_machine { all / 2 } else { all - 1 };
        Self { cpus, max_rate }
    }

    /// The parts of `run`, one for each thread.
    pub(crate) fn divide<'a>(self, run: &Requests<'a>, service: &Service) -> Vec<Requests<'a>> {
        let parts = run.split(self.threads(run, service));
        parts.filter(Requests::has_work).collect()
    }

    fn threads(self, run: &Requests<'_>, service: &Service) -> u32 {
        // The operations of a model depend on each other, and a driver has threads of its own.
        let has_model = run
            .load()
            .is_some_and(|load| service.loads[usize::from(load)].model.is_some());
        if has_model || service.has_driver() {
            return 1;
        }
        let by_rate = || {
            let rate = match run.mode() {
                Loop::Open => run.peak_rate(),
                Loop::Closed { .. } if run.has_due_times(service) => Rate::default(),
                Loop::Closed { .. } => self.max_rate,
            };
            let of_this_process = rate.micro() / u64::from(run.share.parts());
            let needed = of_this_process.div_ceil(RATE_PER_THREAD.micro());
            needed.min(self.cpus.into()) as u32
        };
        let users = match run.mode() {
            Loop::Open => u32::MAX,
            Loop::Closed { users, .. } => users,
        };
        let connections = run.share.len(service.connection.max_connections.into()) as u32;
        let wanted = service.connection.threads.unwrap_or_else(by_rate);
        let most = if users <= connections {
            users
        } else {
            connections / MIN_CONNECTIONS_PER_THREAD
        };
        wanted.min(most).max(1)
    }
}

#[cfg(test)]
mod tests {
    use tally_clients::Source as _;
    use tally_config::{Format, Plan, Share};

    use super::*;
    use crate::lane::Numbers;
    use crate::requests::BoundLoads;

    /// Calls `examine` with the whole run of `load` and its parts, on a machine with eight CPUs to spare.
    fn divide<T>(keys: &str, load: &str, examine: impl Fn(&Requests<'_>, &[Requests<'_>]) -> T) -> T {
        let text = format!(
            "version = 1\nname = 'x'\nphases = {{ warmup = '0s', measure = '1s' }}\ntarget.url = 'http://127.0.0.1:1'\n{keys}\n\
             load = [{{ name = 'a', {load} }}]"
        );
        let experiment = tally_config::parse(&text, &Format::default()).unwrap();
        let service = experiment.service().unwrap();
        let plan = Plan::expand(&experiment, &Format::default());
        let loads =
            BoundLoads::at(&experiment, service, &plan, service.url.as_ref().unwrap(), "run").unwrap();
        let numbers = Numbers::of(&plan, &loads);
        let run = Requests::all(&loads, &numbers, Share::ALL).remove(0);
        let budget = Budget {
            cpus: 8,
            max_rate: experiment.safety.max_rate,
        };
        examine(&run, &budget.divide(&run, service))
    }

    #[test]
    fn threads_follow_the_rate_within_the_cpus_users_and_connections() {
        let fast = "safety.max_rate = '1000000/s'";
        for (keys, load, threads) in [
            ("", "rate = '20000/s'", 1),
            ("", "users = 100", 1),
            (fast, "rate = '5/s'", 1),
            (fast, "rate = '50000/s'", 3),
            (fast, "rate = '900000/s'", 8),
            (fast, "users = 100", 8),
            (fast, "users = 3", 3),
            (fast, "users = 100, think = '1s'", 1),
            ("safety.max_rate = '40000/s'", "users = 100", 2),
            ("target.threads = 12", "rate = '100/s'", 12),
            ("target.threads = 12\ntarget.connections = 4", "users = 4", 4),
            ("target.threads = 12\ntarget.connections = 4", "users = 100", 1),
            ("target.threads = 12\ntarget.connections = 4", "rate = '100/s'", 1),
            (
                "target.threads = 12\ntarget.connections = 200",
                "rate = '100/s'",
                3,
            ),
        ] {
            let load = format!("{load}, request = '/'");
            assert_eq!(
                divide(keys, &load, |_, parts| parts.len()),
                threads,
                "{keys} {load}"
            );
        }
    }

    #[test]
    fn the_threads_together_have_the_connections_and_each_has_enough_for_its_users() {
        for (threads, connections, users) in [(2, 3, 3), (3, 4, 4), (5, 9, 7), (3, 200, 900)] {
            let keys = format!("target.threads = {threads}\ntarget.connections = {connections}");
            divide(&keys, &format!("users = {users}, request = '/'"), |_, parts| {
                let own = |part: &Requests<'_>| part.connection_share.len(connections);
                assert_eq!(parts.len(), threads);
                assert_eq!(parts.iter().map(own).sum::<u64>(), connections);
                let has_enough = |part: &Requests<'_>| own(part) >= part.share.len(users);
                assert!(users > connections || parts.iter().all(has_enough));
            });
        }
    }

    #[test]
    fn the_threads_together_have_each_request_once() {
        let requests = |run: &Requests<'_>| {
            let request = |index| {
                let (scheduled, mut bytes) = (run.scheduled(index), Vec::new());
                run.write(index, &mut bytes);
                (scheduled.n, scheduled.due_ns, bytes)
            };
            (0..run.len()).map(request).collect::<Vec<_>>()
        };
        for (threads, rate) in [(2, 7), (3, 100), (64, 5)] {
            let load = format!("rate = '{rate}/s', request = '/{{{{ n }}}}/{{{{ uuid }}}}'");
            divide(&format!("target.threads = {threads}"), &load, |run, parts| {
                let mut together: Vec<_> = parts.iter().flat_map(requests).collect();
                together.sort();
                assert!(parts.len() > 1);
                assert_eq!(together, requests(run));
            });
        }
    }
}
