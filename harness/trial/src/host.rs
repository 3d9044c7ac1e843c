//! Measures how much CPU time other processes and the hypervisor take from a trial (proc_stat(5)).
//!
//! CPU time that neither Tally nor its programs used belongs to other processes. That of a service which Tally did
//! not start cannot be told from theirs, so only steal time excuses such a service. A program that is still not ready
//! after the load is excused if the last wait for it was disturbed, and one of its threads waited for a CPU for over
//! half of it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use rustix::thread::{CpuSet, sched_getaffinity};
use tally_history::HostLoad;
use tally_supervisor::Process;

/// Linux counts CPU time in ticks of 10 ms, so a shorter interval would be mostly rounding.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
const TICK_NANOS: u64 = 10_000_000;
/// An interval is contended if the CPUs are idle for less than this percentage, and other processes use at least
/// [`CONTENDED_OTHERS_PERCENT`].
const CONTENDED_IDLE_PERCENT: u64 = 15;
const CONTENDED_OTHERS_PERCENT: u64 = 20;
/// An interval is throttled from this percentage of steal time.
const THROTTLED_STEAL_PERCENT: u64 = 10;

/// Nanoseconds since boot, summed over some CPUs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct CpuTimes {
    cpus: u32,
    /// Time spent running processes. It excludes interrupts, which the trial's own traffic causes.
    processes: u64,
    interrupts: u64,
    idle: u64,
    steal: u64,
}

impl CpuTimes {
    /// Sums the lines `cpuN` of `/proc/stat`; none if there is no such line.
    fn parse(stat: &str, is_ours: impl Fn(usize) -> bool) -> Option<Self> {
        let mut sum = Self::default();
        for line in stat.lines() {
            let mut words = line.split(' ');
            let cpu = words
                .next()
                .and_then(|name| name.strip_prefix("cpu")?.parse().ok());
            if !cpu.is_some_and(&is_ours) {
                continue;
            }
            let [user, nice, system, idle, iowait, irq, softirq, steal] = std::array::from_fn(|_| {
                TICK_NANOS * words.next().and_then(|n| n.parse().ok()).unwrap_or(0u64)
            });
            sum.cpus += 1;
            sum.processes += user + nice + system;
            sum.interrupts += irq + softirq;
            sum.idle += idle + iowait;
            sum.steal += steal;
        }
        (sum.cpus > 0).then_some(sum)
    }
}

/// The machine and the trial's processes at one moment.
#[derive(Debug)]
struct Reading {
    machine: CpuTimes,
    /// The CPU time of each process with its reaped children, by id and start time.
    trial_cpu: BTreeMap<(u32, u64), u64>,
    /// The CPU time of this process, without its children.
    own_cpu: u64,
}

impl Reading {
    fn take(allowed_cpus: &CpuSet, with_descendants: bool) -> Option<Self> {
        let stat = std::fs::read_to_string("/proc/stat").ok()?;
        let machine = CpuTimes::parse(&stat, |cpu| cpu < CpuSet::MAX_CPU && allowed_cpus.is_set(cpu))?;
        let own = Process::read(std::process::id())?;
        let [own_cpu, _reaped_children] = own.cpu_times().map(|time| time.as_nanos() as u64);
        let mut processes = vec![own];
        if with_descendants {
            let family = Process::with_descendants(std::process::id());
            processes.extend(Process::descendants(std::process::id(), &family));
        }
        let cpu_by_process = processes.iter().map(|process| {
            let time: Duration = process.cpu_times().into_iter().sum();
            ((process.id, process.start_ticks), time.as_nanos() as u64)
        });
        let trial_cpu = cpu_by_process.collect();
        Some(Self {
            machine,
            trial_cpu,
            own_cpu,
        })
    }

    /// For each thread of the descendants, the nanoseconds that it has spent on a run queue: the second field of its `schedstat`
    /// (Documentation/scheduler/sched-stats.rst).
    fn run_delays(&self) -> BTreeMap<PathBuf, u64> {
        let descendants = self.trial_cpu.keys().filter(|(id, _)| *id != std::process::id());
        let threads = descendants.filter_map(|(id, _)| std::fs::read_dir(format!("/proc/{id}/task")).ok());
        let delays = threads.flatten().filter_map(|thread| {
            let path = thread.ok()?.path().join("schedstat");
            let delay: u64 = std::fs::read_to_string(&path)
                .ok()?
                .split(' ')
                .nth(1)?
                .parse()
                .ok()?;
            Some((path, delay))
        });
        delays.collect()
    }

    /// Adds the interval since `earlier` to `load`. A child that was reaped in it counts twice, which can only make the machine
    /// look quieter.
    fn add_interval_to(&self, load: &mut HostLoad, earlier: &Self) {
        let increase =
            |counter: fn(&CpuTimes) -> u64| counter(&self.machine).saturating_sub(counter(&earlier.machine));
        let processes = increase(|times| times.processes);
        let idle = increase(|times| times.idle);
        let steal = increase(|times| times.steal);
        let capacity = processes + increase(|times| times.interrupts) + idle + steal;
        let used_by_trial: u64 = self
            .trial_cpu
            .iter()
            .map(|(id, time)| time.saturating_sub(earlier.trial_cpu.get(id).copied().unwrap_or(0)))
            .sum();
        let others = processes.saturating_sub(used_by_trial);
        // `capacity` is summed over the CPUs, so this is the elapsed time.
        let length = Duration::from_nanos(capacity / u64::from(self.machine.cpus));
        load.cpus = self.machine.cpus;
        load.length += length;
        load.other_cpu += others;
        load.steal += steal;
        load.idle += idle;
        load.own_cpu += self.own_cpu.saturating_sub(earlier.own_cpu);

        let is_throttled = steal * 100 >= THROTTLED_STEAL_PERCENT * capacity;
        let is_busy = idle * 100 < CONTENDED_IDLE_PERCENT * capacity;
        let is_shared = others * 100 >= CONTENDED_OTHERS_PERCENT * capacity;
        if is_throttled {
            load.throttled += length;
        } else if is_busy && is_shared {
            load.contended += length;
        }
    }
}

/// Observes the machine until the sender of `until` is dropped; none if the kernel does not count CPU time.
pub(crate) fn observe(service_is_descendant: bool, until: &Receiver<()>) -> Option<HostLoad> {
    let allowed_cpus = sched_getaffinity(None).ok()?;
    let mut load = HostLoad {
        may_include_service: !service_is_descendant,
        ..HostLoad::default()
    };
    let mut earlier = Reading::take(&allowed_cpus, service_is_descendant)?;
    loop {
        let is_last = until.recv_timeout(SAMPLE_INTERVAL) != Err(RecvTimeoutError::Timeout);
        let now = Reading::take(&allowed_cpus, service_is_descendant)?;
        now.add_interval_to(&mut load, &earlier);
        if is_last {
            return (!load.length.is_zero()).then_some(load);
        }
        earlier = now;
    }
}

/// The CPU counters at the start of a wait for the programs under test, to tell afterwards whether they were starved
/// of CPU.
#[derive(Debug)]
pub(crate) struct Wait {
    allowed_cpus: CpuSet,
    first: Reading,
    run_delays: BTreeMap<PathBuf, u64>,
}

impl Wait {
    /// None if the kernel does not count CPU time.
    pub(crate) fn begin() -> Option<Self> {
        let allowed_cpus = sched_getaffinity(None).ok()?;
        let first = Reading::take(&allowed_cpus, true)?;
        Some(Self {
            allowed_cpus,
            run_delays: first.run_delays(),
            first,
        })
    }

    /// Whether other processes have kept a thread of the programs from running for most of the time. A busy machine alone does
    /// not show that: a deadlocked program asks for no CPU.
    pub(crate) fn has_starved(&self) -> bool {
        let Some(last) = Reading::take(&self.allowed_cpus, true) else {
            return false;
        };
        let mut load = HostLoad::default();
        last.add_interval_to(&mut load, &self.first);

        let was_disturbed = load.disturbed_time() >= SAMPLE_INTERVAL;
        was_disturbed
            && last.run_delays().iter().any(|(thread, delay)| {
                let earlier = self.run_delays.get(thread).copied().unwrap_or(0);
                Duration::from_nanos(delay.saturating_sub(earlier)) > load.length / 2
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_cpus_that_tally_may_use_count() {
        let stat = "cpu  9 9 9 9 9 9 9 9 0 0\ncpu0 1 2 3 4 5 6 7 8 0 0\ncpu1 9 9 9 9 9 9 9 9 0 0\nintr 5\n";
        let times = CpuTimes::parse(stat, |cpu| cpu == 0).unwrap();
        let ticks =
            [times.processes, times.interrupts, times.idle, times.steal].map(|nanos| nanos / TICK_NANOS);
        assert_eq!((times.cpus, ticks), (1, [6, 13, 9, 8]));
        assert_eq!(CpuTimes::parse("cpu  1 2 3 4\n", |_| true), None);
    }

    /// One second on two CPUs, in ticks.
    #[test]
    fn a_machine_is_contended_only_if_others_fill_it() {
        for (own, others, steal, contended, throttled) in [
            (20, 180, 0, 100, 0),
            (200, 0, 0, 0, 0),
            (180, 20, 0, 0, 0),
            (20, 100, 0, 0, 0),
            (20, 0, 40, 0, 100),
            (20, 0, 10, 0, 0),
        ] {
            let earlier = Reading {
                machine: CpuTimes::default(),
                trial_cpu: BTreeMap::from([((1, 0), 500 * TICK_NANOS)]),
                own_cpu: 0,
            };
            let now = Reading {
                machine: CpuTimes {
                    cpus: 2,
                    processes: (own + others) * TICK_NANOS,
                    interrupts: 0,
                    idle: (200 - own - others - steal) * TICK_NANOS,
                    steal: steal * TICK_NANOS,
                },
                // The second process started in the interval.
                trial_cpu: BTreeMap::from([
                    ((1, 0), (500 + own / 2) * TICK_NANOS),
                    ((2, 7), own / 2 * TICK_NANOS),
                ]),
                own_cpu: 0,
            };
            let mut load = HostLoad::default();
            now.add_interval_to(&mut load, &earlier);
            let ticks = [
                load.other_cpu,
                tally_base::nanos(load.contended),
                tally_base::nanos(load.throttled),
            ]
            .map(|nanos| nanos / TICK_NANOS);
            assert_eq!(ticks, [others, contended, throttled], "{own} of our own");
        }
    }

    /// The bound is the time that has passed, so it holds on a machine of any speed.
    #[test]
    fn each_interval_counts_once() {
        let (running, until) = std::sync::mpsc::sync_channel(0);
        let begun = std::time::Instant::now();
        let observer = std::thread::spawn(move || observe(false, &until));
        // The length of the observation is the input of this test; it does not wait for anything.
        std::thread::sleep(SAMPLE_INTERVAL * 4);
        drop(running);

        let observed = observer.join().unwrap().unwrap().length;
        // The kernel's accounting is not exact, but intervals that overlap add up to more than twice the time.
        assert!(
            observed < begun.elapsed() * 2,
            "{observed:?} in {:?}",
            begun.elapsed()
        );
    }
}
