//! Says what was saturated when a rate no longer held.
//!
//! A resource is named only if it was seen in use for nine tenths of the time. Latency can miss its limit before that,
//! so the failed runs are examined from the lowest rate upwards, and the first with such a resource counts. A pool or a
//! lock cannot be seen from outside. They are what is left when no resource was that busy.

use tally_history::{HostLoad, Utilization};
use tally_reports::{Bottleneck, RateRun, Resource, unit};

/// The share of its time from which a resource is full.
const FULL: f64 = 0.9;
/// The same for a state that is sampled five times a second, and so is known less exactly.
const MOSTLY: f64 = 0.8;
/// A wait for the disk in this share of the samples is worth a mention, although the disk is not full.
const OFTEN: f64 = 0.25;
/// A container is held by its quota if it uses that up in this share of the periods. Bursts do so in some, long before that.
const THROTTLED: f64 = 0.8;
/// A program that uses up to this many CPUs may be held to one; the kernel works for it beside its lock.
const ABOUT_ONE_CPU: f64 = 1.15;

/// The bottleneck of a search whose lowest rate that did not hold is that of `knee`; none if no cause is known.
pub(super) fn find(runs: &[RateRun], knee: &RateRun) -> Option<Bottleneck> {
    if knee.is_generator_limit {
        // A saturated service holds on to its connections, and then Tally is late without being the cause.
        if let Some(found) = saturated(knee).filter(|found| found.program.is_some()) {
            return Some(found);
        }
        let cpu = knee.host.map(|host| format!("; {}", cpu_shares(knee, host)));
        let text = format!("Tally itself was the limit{}", cpu.unwrap_or_default());
        return Some(at(knee, Resource::Generator, None, &text));
    }
    knee.held?;

    let mut failed: Vec<&RateRun> = (runs.iter())
        .filter(|run| run.held == Some(false) && run.rate >= knee.rate)
        .collect();
    failed.sort_by_key(|run| run.rate);
    failed
        .into_iter()
        .find_map(saturated)
        .or_else(|| nothing_full(knee))
}

fn at(run: &RateRun, resource: Resource, program: Option<&Utilization>, clause: &str) -> Bottleneck {
    Bottleneck {
        resource,
        program: program.map(|used| used.program.clone()),
        rate: run.rate,
        sentence: format!("At {}/s, {clause}.", unit::count(run.rate)),
    }
}

fn percent(share: f64) -> String {
    format!("{:.0} %", share * 100.0)
}

/// The program with the highest value, if that is at least `least`.
fn highest(run: &RateRun, value: fn(&Utilization) -> f64, least: f64) -> Option<&Utilization> {
    let programs = run.programs.iter();
    let highest = programs.max_by(|one, other| value(one).total_cmp(&value(other)));
    highest.filter(|used| value(used) >= least)
}

/// The CPU time of the processes that are neither Tally nor watched. Containers do not descend from Tally, so the machine's
/// count of other processes includes them.
fn unrelated_cpu(run: &RateRun, host: HostLoad) -> u64 {
    let watched = run.programs.iter().filter(|_| host.may_include_service);
    let watched = watched.map(|used| used.cpu).sum::<f64>() * host.length.as_nanos() as f64;
    host.other_cpu.saturating_sub(watched as u64) + host.steal
}

/// Who used the machine's CPUs, the busiest program first.
fn cpu_shares(run: &RateRun, host: HostLoad) -> String {
    // The unit is one CPU, as in the chart.
    let of_one = |used| percent(host.share(used) * f64::from(host.cpus));
    let busiest = highest(run, |used| used.cpu, 0.0)
        .map(|used| format!("`{}` used {}, ", used.program, percent(used.cpu)));
    let verb = if busiest.is_some() { "" } else { " used" };
    format!(
        "of this machine's {} ({}), {}Tally{verb} {} and other processes {}",
        unit::plural(host.cpus as usize, "CPU"),
        percent(host.cpus.into()),
        busiest.unwrap_or_default(),
        of_one(host.own_cpu),
        of_one(unrelated_cpu(run, host)),
    )
}

/// The resource that was full in `run`.
fn saturated(run: &RateRun) -> Option<Bottleneck> {
    let host = run.host?;
    let idle = host.share(host.idle);
    let found = |resource, used: &Utilization, clause: String| Some(at(run, resource, Some(used), &clause));

    if let Some(used) = highest(run, |used| used.throttled, THROTTLED) {
        let clause = format!(
            "`{}` was at its CPU limit: the kernel throttled it in {} of the periods, and it got {} of a CPU",
            used.program,
            percent(used.throttled),
            percent(used.cpu)
        );
        return found(Resource::CpuLimit, used, clause);
    }
    // Reclaiming memory takes CPU time and reads from the disk, so it comes before these.
    if let Some(used) = highest(run, |used| used.memory_pressure, FULL) {
        let clause = format!(
            "`{}` was at its memory limit: it held {} of it, {}, and the kernel had to reclaim memory",
            used.program,
            percent(used.memory_pressure.min(1.0)),
            unit::bytes(used.rss)
        );
        return found(Resource::Memory, used, clause);
    }
    // With no CPU to spare, a full thread is no reason to add threads.
    if idle <= 1.0 - FULL {
        let others = host.share(host.own_cpu + unrelated_cpu(run, host)) * f64::from(host.cpus);
        let clause = format!("the CPUs were saturated: {}", cpu_shares(run, host));
        return Some(at(
            run,
            Resource::Cpus,
            highest(run, |used| used.cpu, others),
            &clause,
        ));
    }
    // A thread that waits for its helpers now and then, as for a garbage collector, is full at a little less.
    let busiest = highest(run, |used| used.busiest_thread, MOSTLY);
    if let Some(used) = busiest.filter(|used| used.cpu >= FULL) {
        let clause = format!(
            "one thread of `{}` was saturated: it used {} of a CPU, while {} of the machine was idle",
            used.program,
            percent(used.busiest_thread.min(1.0)),
            percent(idle)
        );
        return found(Resource::Thread, used, clause);
    }
    // On a fast disk, the kernel's work is much of a write. Then a thread never rests, and waits for only half of the time.
    let is_held_by_disk =
        |used: &&Utilization| used.blocked >= MOSTLY || used.blocked + used.runnable >= FULL;
    if let Some(used) = highest(run, |used| used.blocked, 0.5).filter(is_held_by_disk) {
        let clause = format!(
            "`{}` was waiting for the disk: a thread was in uninterruptible sleep in {} of the samples, and it used {} of a CPU",
            used.program,
            percent(used.blocked),
            percent(used.cpu)
        );
        return found(Resource::Disk, used, clause);
    }
    if let Some(used) = highest(run, |used| used.cpu, FULL).filter(|used| used.cpu <= ABOUT_ONE_CPU) {
        let clause = format!(
            "the threads of `{}` together used one CPU ({}), although {} of the machine was idle: look for a global lock, such as Python's, or a CPU limit",
            used.program,
            percent(used.cpu),
            percent(idle)
        );
        return found(Resource::OneCpu, used, clause);
    }
    // A thread that is runnable and does not run is kept from a CPU.
    let used = highest(run, |used| used.runnable, FULL).filter(|used| used.cpu < MOSTLY * used.runnable)?;
    let clause = format!(
        "`{}` was kept from the CPUs: it had a runnable thread in {} of the samples, but got {} of a CPU, while {} of the machine was idle: look for a CPU limit",
        used.program,
        percent(used.runnable),
        percent(used.cpu),
        percent(idle)
    );
    found(Resource::CpuWait, used, clause)
}

fn nothing_full(run: &RateRun) -> Option<Bottleneck> {
    let idle = percent(run.host.map(|host| host.share(host.idle))?);
    Some(match highest(run, |used| used.cpu, 0.0) {
        Some(used) => {
            let advice = match highest(run, |used| used.blocked, OFTEN) {
                Some(used) => format!(
                    "But `{}` was waiting for the disk in {} of the samples: look for writes that are synced one at a time",
                    used.program,
                    percent(used.blocked)
                ),
                None => {
                    "Look for a pool, a lock or a rate limit, or a server that Tally did not start".to_owned()
                }
            };
            let clause = format!(
                "nothing that Tally watches was saturated: the busiest program, `{}`, used {} of a CPU, and {idle} of the machine was idle. {advice}",
                used.program,
                percent(used.cpu)
            );
            at(run, Resource::None, None, &clause)
        }
        None => {
            let clause = format!(
                "{idle} of this machine was idle, but Tally cannot see what the service used: it watches only the programs that it starts, and containers and pods on this machine"
            );
            at(run, Resource::Unobserved, None, &clause)
        }
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A failed run on four CPUs, of which Tally uses a tenth of one. Each program has its CPU use, that of its busiest
    /// thread, and how often it was runnable and blocked.
    fn failed(rate: u64, others: f64, programs: &[(&str, [f64; 4])]) -> RateRun {
        let nanos = |cpus: f64| (cpus * 1e9) as u64;
        let used: f64 = programs.iter().map(|(_, [cpu, ..])| cpu).sum();
        let program = |&(name, [cpu, busiest_thread, runnable, blocked]): &(&str, [f64; 4])| Utilization {
            program: name.to_owned(),
            cpu,
            busiest_thread,
            runnable,
            blocked,
            ..Utilization::default()
        };
        RateRun {
            rate,
            held: Some(false),
            programs: programs.iter().map(program).collect(),
            host: Some(HostLoad {
                length: Duration::from_secs(1),
                cpus: 4,
                own_cpu: nanos(0.1),
                other_cpu: nanos(others),
                idle: nanos(3.9 - others - used),
                ..HostLoad::default()
            }),
            ..RateRun::default()
        }
    }

    fn cause(runs: &[RateRun]) -> (Resource, String) {
        let found = find(runs, &runs[0]).unwrap();
        (found.resource, found.program.unwrap_or_default())
    }

    #[test]
    fn only_a_full_resource_is_named() {
        let app = ("app", [0.3, 0.1, 0.3, 0.0]);
        for (others, db, resource, program) in [
            (0.0, [3.5, 0.95, 1.0, 0.0], Resource::Cpus, "db"),
            (3.0, [0.5, 0.2, 1.0, 0.0], Resource::Cpus, ""),
            (0.0, [1.3, 0.98, 1.0, 0.1], Resource::Thread, "db"),
            (0.0, [1.0, 0.85, 1.0, 0.0], Resource::Thread, "db"),
            (0.0, [0.1, 0.1, 0.1, 0.9], Resource::Disk, "db"),
            (0.0, [0.4, 0.4, 0.5, 0.5], Resource::Disk, "db"),
            (0.0, [0.1, 0.1, 0.1, 0.5], Resource::None, ""),
            (0.0, [1.02, 0.2, 1.0, 0.0], Resource::OneCpu, "db"),
            (0.0, [0.5, 0.5, 1.0, 0.0], Resource::CpuWait, "db"),
            (0.0, [0.7, 0.7, 0.7, 0.3], Resource::None, ""),
            (0.0, [2.0, 0.3, 1.0, 0.0], Resource::None, ""),
        ] {
            let run = failed(100, others, &[app, ("db", db)]);
            assert_eq!(cause(&[run]), (resource, program.to_owned()), "{db:?}");
        }
        assert_eq!(cause(&[failed(100, 1.0, &[])]).0, Resource::Unobserved);

        for (blocked, advice) in [(0.4, "disk in 40 %"), (0.1, "a pool")] {
            let run = failed(100, 0.0, &[("db", [0.3, 0.3, 0.6, blocked])]);
            assert!(find(&[], &run).unwrap().sentence.contains(advice));
        }
    }

    #[test]
    fn a_limit_of_a_container_is_named_only_if_it_was_met() {
        for (throttled, memory_pressure, resource) in [
            (0.95, 0.0, Resource::CpuLimit),
            (0.0, 0.97, Resource::Memory),
            (0.3, 0.6, Resource::None),
        ] {
            let mut run = failed(100, 0.0, &[("db", [0.5, 0.5, 0.55, 0.0])]);
            (run.programs[0].throttled, run.programs[0].memory_pressure) = (throttled, memory_pressure);
            assert_eq!(cause(&[run]).0, resource);
        }

        // The machine counts a container among the other processes.
        let mut run = failed(100, 0.1, &[("db", [3.7, 0.5, 1.0, 0.0])]);
        let host = run.host.as_mut().unwrap();
        (host.may_include_service, host.other_cpu) = (true, 3_800_000_000);
        assert_eq!(cause(&[run]), (Resource::Cpus, "db".to_owned()));
    }

    #[test]
    fn the_lowest_failed_rate_with_a_full_resource_counts() {
        let runs = [
            failed(100, 0.0, &[("app", [0.75, 0.75, 0.75, 0.0])]),
            failed(200, 3.0, &[("app", [0.9, 0.9, 1.0, 0.0])]),
            failed(150, 0.0, &[("app", [1.0, 1.0, 1.0, 0.0])]),
        ];
        let found = find(&runs, &runs[0]).unwrap();
        assert_eq!((found.resource, found.rate), (Resource::Thread, 150));
    }

    #[test]
    fn tally_is_the_limit_only_if_it_was_late_and_no_program_was_full() {
        let mut run = failed(100, 0.0, &[("app", [1.0, 1.0, 1.0, 0.0])]);
        run.held = None;
        assert_eq!(find(&[], &run), None);
        run.is_generator_limit = true;
        assert_eq!(cause(&[run.clone()]), (Resource::Thread, "app".to_owned()));
        run.programs.clear();
        assert_eq!(cause(&[run]), (Resource::Generator, String::new()));
    }
}
