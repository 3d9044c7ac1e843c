//! Samples the CPU and memory of the containers and pods that run on this machine, as under Docker and kind.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tally_history::{TrialTime, UsageSample};
use tally_host::ThreadTimes;
use tally_supervisor::Process;
use tally_trial::Trial;

use crate::agent::memberships_of;
use crate::cgroup::Cgroup;
use crate::lock;

/// The most containers that are sampled.
const MAX_CONTAINERS: usize = 50;
/// A search reads a file of every process. It is repeated for a container that was not found, after this many nanoseconds.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// The state between two samples.
#[derive(Debug, Default)]
pub struct ContainerUsage(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// By name.
    containers: BTreeMap<String, Sampled>,
    next_search: TrialTime,
    threads: ThreadTimes,
}

#[derive(Debug, Default)]
struct Sampled {
    cgroup: Option<Cgroup>,
    /// The CPU time that its cgroup last showed, and that of all its starts together.
    last_cpu: u64,
    total_cpu: u64,
}

impl ContainerUsage {
    /// Records one sample of each of `containers`, which are given by name and by the id of the container or pod.
    pub fn record(
        &self,
        trial: &Trial<'_>,
        at: TrialTime,
        containers: impl Iterator<Item = (String, String)>,
    ) {
        let state = &mut *lock(&self.0);
        let containers: Vec<_> = containers.take(MAX_CONTAINERS).collect();
        let is_unknown = |name: &String| {
            state
                .containers
                .get(name)
                .is_none_or(|known| known.cgroup.is_none())
        };
        let unknown: Vec<_> = containers.iter().filter(|(name, _)| is_unknown(name)).collect();
        if !unknown.is_empty() && at >= state.next_search {
            state.next_search = at + SEARCH_INTERVAL;
            let ids: Vec<&str> = unknown.iter().map(|(_, id)| id.as_str()).collect();
            for ((name, id), memberships) in unknown.into_iter().zip(memberships_of(&ids)) {
                let cgroup = memberships.and_then(|memberships| Cgroup::of(id, &memberships));
                state.containers.entry(name.clone()).or_default().cgroup = cgroup;
            }
        }

        let mut readings = Vec::new();
        for (name, _) in containers {
            let Some(sampled) = state.containers.get_mut(&name) else {
                continue;
            };
            let reading = sampled.cgroup.as_ref().and_then(Cgroup::read);
            let Some(reading) = reading.filter(|reading| !reading.processes.is_empty()) else {
                sampled.cgroup = None;
                continue;
            };
            // The time begins at zero with each start.
            sampled.total_cpu += reading.cpu.checked_sub(sampled.last_cpu).unwrap_or(reading.cpu);
            sampled.last_cpu = reading.cpu;
            let processes: Vec<_> = reading
                .processes
                .iter()
                .copied()
                .filter_map(Process::read)
                .collect();
            readings.push((name, sampled.total_cpu, reading, processes));
        }
        let threads = state
            .threads
            .sample(readings.iter().map(|(.., processes)| &processes[..]));
        for ((program, cpu, reading, _), threads) in readings.into_iter().zip(threads) {
            let usage = UsageSample {
                at,
                program,
                rss: reading.rss,
                cpu,
                threads,
                limits: reading.limits,
            };
            trial.write(|writer| writer.usage(&usage));
        }
    }
}
