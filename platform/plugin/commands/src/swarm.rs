//! Searches for violations by running many simulations in parallel, and prints a verdict with the command that repeats
//! a failing seed.
//!
//! A swarm's coverage counts the seeds in which each rare event (a `Sometimes`) happened. The scenarios of twins are
//! all enumerated.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tally_model::Protocol;
use tally_output::{CommandError, Exit, Output};
use tally_platform_target::simulate::thread_cpu_time;
use tally_simulated::swarm::{Report, SwarmCase, run, shrink};
use tally_simulated::{Coverage, Sometimes, twins};

#[cfg(feature = "mutants")]
use crate::threads::PLANTED;
use crate::threads::run_parallel;

/// The most failing seeds that are shown; several show whether they have one cause.
const MAX_FAILURES_SHOWN: usize = 5;
/// In a swarm of at least this many seeds, every event that coverage demands must have happened in
/// at least `MIN_SEEDS_PER_EVENT` of them.
const COVERAGE_MIN_SEEDS: u64 = 200;
const MIN_SEEDS_PER_EVENT: u64 = 10;

/// What to run.
#[derive(Clone, Debug)]
pub(crate) struct Swarm {
    pub first_seed: u64,
    /// How many, from there on.
    pub seed_count: u64,
    pub time_limit: Option<Duration>,
    pub threads: usize,
    /// Each seed picks one of these protocols.
    pub protocols: Vec<Protocol>,
    /// Whether to shrink a failing seed.
    pub shrink: bool,
    /// Whether to print how often each kind of event happened.
    pub prints_coverage: bool,
    /// Whether to print every event.
    pub prints_events: bool,
}

/// All seeds together.
#[derive(Debug, Default)]
struct Total {
    seeds: u64,
    events: u64,
    /// The events that went to the platform's own state machines.
    turns: u64,
    simulated: Duration,
    cpu_time: Duration,
    /// The most messages within one second, and the seed in which they were sent.
    peak_rate_and_seed: (u32, u64),
    coverage: Coverage,
    failed: Vec<Report>,
    /// A combined hash of all traces, independent of the order in which seeds finished.
    trace: u128,
}

impl Total {
    fn add(&mut self, report: Report, cpu_time: Duration) {
        self.seeds += 1;
        self.events += report.work.events;
        self.turns += report.work.turns;
        self.simulated += report.simulated_time;
        self.cpu_time += cpu_time;
        self.peak_rate_and_seed = self
            .peak_rate_and_seed
            .max((report.peak_packet_rate, report.seed));
        self.coverage.add(&report.coverage);
        let trace = u128::from_str_radix(&report.trace_hash, 16).unwrap_or(0);
        // The factor keeps equal traces of two seeds from cancelling out. It is odd, so that no bit is lost.
        self.trace ^= trace.wrapping_mul(u128::from(report.seed) * 2 + 1);
        if report.violation.is_some() {
            self.failed.push(report);
        }
    }
}

/// Runs a swarm to its verdict.
pub(crate) fn run_swarm(swarm: &Swarm, output: &Output) -> (Exit, Value) {
    let mut progress = output.progress();
    progress.step(&format!(
        "swarm: {} seed(s) from {} on {} core(s)",
        swarm.seed_count, swarm.first_seed, swarm.threads
    ));

    let started = Instant::now();
    let mut total = Total::default();
    run_parallel(
        swarm.threads,
        swarm.seed_count,
        |index| {
            let case = SwarmCase::new(swarm.first_seed.wrapping_add(index), &swarm.protocols);
            let cpu_before = thread_cpu_time();
            let report = run(
                &case,
                tally_platform_history::reference::evaluate,
                swarm.prints_events,
            );
            (report, thread_cpu_time().saturating_sub(cpu_before))
        },
        |_, (report, cpu_time)| {
            // The lines of a failed seed are printed with its violation.
            if report.violation.is_none() {
                for line in &report.trace_lines {
                    output.line(line);
                }
            }
            total.add(report, cpu_time);
            progress.tick(&format!(
                "{} of {} seeds, {} violation(s)",
                total.seeds,
                swarm.seed_count,
                total.failed.len()
            ));

            let timed_out = swarm.time_limit.is_some_and(|limit| started.elapsed() >= limit);
            if timed_out || total.failed.len() >= MAX_FAILURES_SHOWN {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        },
    );
    drop(progress);

    total.failed.sort_by_key(|report| report.seed);
    summarize(swarm, &total, started.elapsed(), output)
}

/// Events that are possible with these protocols and happened in too few seeds.
fn undercovered_events(swarm: &Swarm, coverage: &Coverage) -> Vec<&'static str> {
    let is_possible = |event: &Sometimes| swarm.protocols.iter().any(|&protocol| event.applies_to(protocol));
    let possible_events = Sometimes::ALL.into_iter().filter(is_possible);
    let rare = possible_events.filter(|event| coverage.runs(*event) < MIN_SEEDS_PER_EVENT);
    rare.map(Sometimes::name).collect()
}

fn summarize(swarm: &Swarm, total: &Total, wall_time: Duration, output: &Output) -> (Exit, Value) {
    let (peak_packet_rate, busiest_seed) = total.peak_rate_and_seed;
    let cpu_seconds = total.cpu_time.as_secs_f64().max(1e-9);
    for report in &total.failed {
        print_failure(swarm, report, output);
    }

    let undercovered = undercovered_events(swarm, &total.coverage);
    if swarm.prints_coverage {
        for event in Sometimes::ALL {
            let count = total.coverage.count(event);
            let runs = total.coverage.runs(event);
            output.line(&format!("  {:<24} {count:>9} in {runs:>5} seed(s)", event.name()));
        }
    }

    output.line(&format!(
        "{} seed(s), {} violation(s); {:.0} s simulated in {:.1} s ({:.0} times real time); {} events, {:.2} million per CPU-second; {} packets said in the busiest second (seed {}); trace {:032x}",
        total.seeds,
        total.failed.len(),
        total.simulated.as_secs_f64(),
        wall_time.as_secs_f64(),
        total.simulated.as_secs_f64() / wall_time.as_secs_f64().max(1e-9),
        total.events,
        total.events as f64 / cpu_seconds / 1e6,
        peak_packet_rate,
        busiest_seed,
        total.trace
    ));

    let mut exit = if total.failed.is_empty() {
        Exit::Pass
    } else {
        Exit::Unsafe
    };
    if total.seeds >= COVERAGE_MIN_SEEDS && total.failed.is_empty() && !undercovered.is_empty() {
        let problem = format!(
            "happened in fewer than {MIN_SEEDS_PER_EVENT} seeds: {}",
            undercovered.join(", ")
        );
        let help =
            "a swarm in which these do not happen proves nothing about them; more seeds, or other odds";
        exit = exit.worse(output.report(CommandError::failed(problem).with_help(help)));
    }

    let failed: Vec<Value> = total
        .failed
        .iter()
        .map(|report| json!({"seed": report.seed, "violation": report.violation.as_ref().map(ToString::to_string)}))
        .collect();
    let document = json!({
        "exit_code": exit.code(), "seeds": total.seeds, "failed": failed, "events": total.events, "turns": total.turns,
        "cpu_seconds": cpu_seconds, "simulated_seconds": total.simulated.as_secs_f64(), "trace": format!("{:032x}", total.trace),
        "rare": undercovered, "busiest_second": peak_packet_rate, "busiest_seed": busiest_seed,
    });
    (exit, document)
}

/// Prints a failing seed: the violated property, the command to repeat it, and the faults, shrunk if that was asked for.
fn print_failure(swarm: &Swarm, report: &Report, output: &Output) {
    let Some(violation) = &report.violation else {
        return;
    };
    for line in &report.trace_lines {
        output.line(line);
    }
    output.line(&format!(
        "seed {}: violates {violation}; trace {}",
        report.seed, report.trace_hash
    ));
    let protocols: Vec<&str> = swarm.protocols.iter().map(|protocol| protocol.name()).collect();
    let flags = format!("--seed {} --protocols {}", report.seed, protocols.join(","));
    output.line(&repro_commands(&flags, &report.trace_hash));
    let mut case = SwarmCase::new(report.seed, &swarm.protocols);
    if swarm.shrink {
        case = shrink(&case, tally_platform_history::reference::evaluate, |_| {});
    }
    output.line(&format!(
        "  {}, n = {}, {} request(s), {} fault(s):",
        case.config.protocol,
        case.config.replicas_per_set(),
        case.requests,
        case.faults.len()
    ));
    for fault in &case.faults {
        output.line(&format!("    {fault}"));
    }
}

/// The commands that run a failing seed again.
#[cfg(not(feature = "mutants"))]
fn repro_commands(flags: &str, trace: &str) -> String {
    format!("  again: tally replay {flags} --expect {trace}    smaller: tally sim {flags} --shrink")
}

/// The commands that repeat a failing seed. With a planted bug only `sim` can do that.
#[cfg(feature = "mutants")]
fn repro_commands(flags: &str, trace: &str) -> String {
    let planted = PLANTED.get().map(|mutant| format!("--mutant {} ", mutant.name()));
    let sim = format!("tally sim {}{flags}", planted.unwrap_or_default());
    format!("  again: {sim} --trace (trace {trace})    smaller: {sim} --shrink")
}

/// Runs every scenario of twins.
pub(crate) fn run_all_twins(rounds: u32, jobs: usize, output: &Output) -> (Exit, Value) {
    let mut progress = output.progress();
    let scenario_count = twins::scenario_count(rounds);
    progress.step(&format!(
        "twins: {scenario_count} scenario(s) of {rounds} round(s)"
    ));

    let started = Instant::now();
    let mut finished = 0;
    let mut messages = 0;
    let mut view_changes = 0;
    let mut failed: Vec<(u64, String)> = Vec::new();
    run_parallel(
        jobs,
        scenario_count,
        |number| twins::run_scenario(number, rounds, tally_platform_history::reference::evaluate),
        |number, result| {
            finished += 1;
            match result {
                Ok(result) => {
                    messages += result.messages;
                    view_changes += result.view_changes;
                    if let Some(violation) = result.violation {
                        failed.push((number, violation.to_string()));
                    }
                }
                Err(error) => failed.push((number, error.to_string())),
            }
            progress.tick(&format!(
                "{finished} of {scenario_count} scenarios, {} violation(s)",
                failed.len()
            ));
            ControlFlow::Continue(())
        },
    );
    drop(progress);

    failed.sort();
    for (number, violation) in failed.iter().take(MAX_FAILURES_SHOWN) {
        output.line(&format!(
            "scenario {number} of {rounds} round(s): violates {violation}"
        ));
    }
    output.line(&format!(
        "twins: {finished} scenario(s), {} violation(s); {messages} messages, {view_changes} new view(s) sent, {:.1} s",
        failed.len(),
        started.elapsed().as_secs_f64()
    ));

    let exit = if failed.is_empty() {
        Exit::Pass
    } else {
        Exit::Unsafe
    };
    let document = json!({
        "exit_code": exit.code(), "scenarios": finished, "failed": failed, "messages": messages, "new_views": view_changes,
    });
    (exit, document)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn swarm_with(protocols: Vec<Protocol>) -> Swarm {
        Swarm {
            first_seed: 0,
            seed_count: COVERAGE_MIN_SEEDS,
            time_limit: None,
            threads: 1,
            protocols,
            shrink: false,
            prints_coverage: false,
            prints_events: false,
        }
    }

    /// An event that happened in ten seeds is covered, but not one that happened often in nine. Events that a protocol
    /// cannot have are not demanded.
    #[test]
    fn an_event_in_fewer_than_ten_seeds_is_rare() {
        let mut run = Coverage::default();
        for event in Sometimes::ALL {
            (0..20).for_each(|_| run.hit(event));
        }
        let swarm = swarm_with(vec![
            Protocol::None,
            Protocol::Pbft,
            Protocol::Collect,
            Protocol::Vote,
        ]);
        let mut coverage = Coverage::default();
        (0..MIN_SEEDS_PER_EVENT - 1).for_each(|_| coverage.add(&run));
        assert_eq!(undercovered_events(&swarm, &coverage).len(), Sometimes::ALL.len());
        coverage.add(&run);
        assert_eq!(undercovered_events(&swarm, &coverage), Vec::<&str>::new());
        let plain = undercovered_events(&swarm_with(vec![Protocol::None]), &Coverage::default());
        assert!(!plain.contains(&Sometimes::ViewChange.name()), "{plain:?}");
    }
}
