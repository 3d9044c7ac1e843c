//! Finds the highest rate at which an experiment's expectations hold. Each attempt is an ordinary, stored run.
//!
//! A run that fails at its start and then gets better has met a cold service. The search then doubles the warm-up, adds
//! half of the measure phase, and tries the rates that failed again.

mod bottleneck;
mod judge;
mod search;

use std::ops::RangeInclusive;
use std::path::Path;
use std::time::{Duration, Instant};

use tally_config::Experiment;
use tally_history::{RunReader, Utilization, Window};
use tally_output::{CommandError, Exit, Output};
use tally_reports::{Capacity, RateRun, unit};

use self::judge::{Concurrency, Observed, Sustained, judge, measured_seconds, was_warming_up};
use self::search::{Next, deciding_run, next};
use crate::comparison::link;
use crate::run::{Interrupt, Settings, execute};

/// A search usually takes 10 to 20 runs. One that takes this many has contradictory results.
const MAX_RUNS: usize = 40;
/// How often a search lengthens the warm-up of a service that needs more.
const MAX_LONGER_WARMUPS: u32 = 3;
/// The explanation for a search in which the highest allowed rate held.
const AT_MAX_RATE: &str = "That is the most that `max_rate` (--max-rate) and the limit of requests per run allow, so the service may sustain more.";

/// A search for the highest rate that holds. Rates are requests or iterations per second.
#[derive(Debug)]
pub struct RateSearch<'a> {
    /// The first rate to try.
    pub start: u64,
    /// The rates that may be tried.
    pub rates: RangeInclusive<u64>,
    /// The most requests that can be in flight; none if requests share connections.
    pub connections: Option<u32>,
    /// The mean number of requests of an iteration, if there is a scenario.
    pub requests_per_iteration: Option<f64>,
    /// How each attempt is run.
    pub settings: &'a Settings,
    /// Where the report will be written.
    pub directory: &'a Path,
}

/// What one run of a search is to be.
#[derive(Clone, Copy, Debug, Default)]
pub struct Attempt {
    pub rate: u64,
    /// Whether it is measured for twice as long.
    pub is_long: bool,
    /// How many runs came before it.
    pub earlier_runs: u32,
    /// The shortest warm-up that the service is known to need.
    pub min_warmup: Duration,
}

/// What a search has learnt about the service, besides the results of its runs.
#[derive(Debug)]
struct Learnt {
    concurrency: Concurrency,
    /// The next run, except for its rate and length.
    next: Attempt,
    longer_warmups: u32,
    /// The rates that did not hold with a shorter warm-up.
    doubted: Vec<u64>,
}

impl RateSearch<'_> {
    /// Runs the search. `experiment_of` makes the source and the experiment of each run.
    pub fn run(
        &self,
        experiment_of: impl Fn(Attempt) -> Result<(String, Experiment), CommandError>,
        output: &Output,
    ) -> (Exit, Capacity) {
        let interrupt = Interrupt::listen();
        let mut learnt = Learnt {
            concurrency: Concurrency {
                connections: self.connections,
                unloaded_service_time: f64::INFINITY,
            },
            next: Attempt::default(),
            longer_warmups: 0,
            doubted: Vec::new(),
        };
        let mut capacity = Capacity {
            of_iterations: self.requests_per_iteration.is_some(),
            ..Capacity::default()
        };

        let exit = loop {
            let (rate, confirms) = match next(&capacity.runs, &learnt.doubted, self.start, &self.rates) {
                Next::Done {
                    highest_held,
                    lowest_not_held,
                } => break conclude(&mut capacity, highest_held, lowest_not_held),
                Next::Run { .. } if capacity.runs.len() == MAX_RUNS => {
                    capacity.sentence = format!(
                        "{MAX_RUNS} runs did not agree on a rate. Use a longer --for, or a quieter machine."
                    );
                    break Exit::Inconclusive;
                }
                Next::Run { rate, confirms } => (rate, confirms),
            };

            let run = RateRun {
                rate,
                confirms,
                ..RateRun::default()
            };
            (learnt.next.rate, learnt.next.is_long) = (rate, confirms);
            let attempted = experiment_of(learnt.next)
                .and_then(|input| self.attempt(run, &input, &mut learnt, &mut capacity, interrupt, output));
            let failure = attempted.err().map(|error| output.report(error));
            if let Some(exit) = interrupt.exit().or(failure) {
                capacity.sentence = format!(
                    "The search stopped at {}/s, before it had a result.",
                    unit::count(rate)
                );
                break exit;
            }
        };

        if learnt.longer_warmups > 0 {
            let warmup = unit::nanos(tally_base::nanos(learnt.next.min_warmup));
            capacity.sentence +=
                &format!(" The service was slow after its start, so the warm-up was raised to {warmup}.");
        }
        capacity.verdict = exit.word().to_owned();
        capacity.exit_code = exit.code();
        (exit, capacity)
    }

    /// Runs the experiment at the rate of `run`, fills in the results and adds `run` to `capacity`. An error ends the
    /// search.
    fn attempt(
        &self,
        mut run: RateRun,
        (source, experiment): &(String, Experiment),
        learnt: &mut Learnt,
        capacity: &mut Capacity,
        interrupt: Interrupt,
        output: &Output,
    ) -> Result<(), CommandError> {
        let finished = execute(
            source,
            experiment,
            self.settings,
            interrupt,
            &output.without_steps(),
        );

        let exit = finished.exit;
        let ended = || CommandError::Reported(exit);
        if !matches!(exit, Exit::Pass | Exit::Fail | Exit::Inconclusive) {
            return Err(ended());
        }
        let report = finished.report.ok_or_else(ended)?;
        let trial = report.trials.first().ok_or_else(ended)?;
        // The empty name selects the measure phase.
        let window = trial
            .summary
            .window("")
            .ok_or(CommandError::Reported(Exit::Bug))?;

        learnt.next.earlier_runs += 1;
        let concurrency = &mut learnt.concurrency;
        if window.service.count > 0 {
            concurrency.unloaded_service_time = concurrency.unloaded_service_time.min(window.service.mean);
        }
        let request_rate = (run.rate as f64 * self.requests_per_iteration.unwrap_or(1.0)) as u64;
        let sustained = judge(request_rate, Observed::of(exit, &report, trial), *concurrency);

        run.is_generator_limit = matches!(sustained, Sustained::NotOffered(_));
        (run.held, run.reason) = match sustained {
            Sustained::Yes => (Some(true), String::new()),
            Sustained::No(reason) => (Some(false), reason),
            Sustained::NotOffered(reason) => (None, reason.to_owned()),
            Sustained::Unknown(reason) => (None, reason),
        };
        let needs_warmup = run.held == Some(false)
            && learnt.longer_warmups < MAX_LONGER_WARMUPS
            && was_warming_up(&measured_seconds(trial));
        if needs_warmup {
            run.reason += "; but it got better, so the warm-up is raised";
        }
        run.sent = window.counts.sent;
        run.succeeded = window.counts.answered;
        let has_valid_latency = trial.validity().is_valid() && run.held.is_some();
        run.latency = has_valid_latency.then_some(window.latency);
        (run.request_rate, run.goodput, run.host) = (window.rate(), window.goodput(), trial.host);
        if let (Some(directory), Some(span)) = (&finished.directory, window.spans.first()) {
            let measured = Window {
                from: span.from,
                to: span.from + window.length,
            };
            run.programs = self
                .utilization(directory, measured)
                .map_err(CommandError::environment)?;
        }
        run.page = finished
            .directory
            .and_then(|run_directory| link(self.directory, &run_directory.join("report.html")));
        run.run.clone_from(&report.run_id);

        let line = format!(
            "run {} at {}/s: {}",
            learnt.next.earlier_runs,
            unit::count(run.rate),
            run.word()
        );
        let mut progress = output.progress();
        if run.held == Some(true) {
            progress.step(&line);
        } else {
            progress.failed(&format!("{line}: {}", run.reason));
        }

        let breakdown = trial.summary.breakdown.as_ref();
        capacity.url = breakdown.map_or_else(String::new, |breakdown| breakdown.url.clone());
        capacity.expectations = report.expectations.iter().map(|line| line.text.clone()).collect();
        capacity.runs.push(run);
        if needs_warmup {
            let phases = experiment.phases;
            learnt.next.min_warmup = 2 * phases.warmup + Duration::from_secs(phases.measure.as_secs() / 2);
            learnt.longer_warmups += 1;
            // Every failure so far may have been that of a cold service.
            let failures = capacity.runs.extract_if(.., |run| run.held != Some(true));
            learnt.doubted.extend(failures.map(|run| run.rate));
        }

        // A server that outlives the run may still be working on the requests that timed out.
        if window.counts.timeout > 0
            && experiment
                .service()
                .is_some_and(|service| !service.kind().has(tally_config::Feature::FreshStart))
        {
            progress.tick("waiting for the service to work off its backlog");
            tally_core::sleep_until(Instant::now() + experiment.phases.measure, &|| interrupt.is_set());
        }
        Ok(())
    }

    /// What the programs used in the only trial of the run in `directory`.
    fn utilization(&self, directory: &Path, window: Window) -> tally_history::Result<Vec<Utilization>> {
        let trials = RunReader::open(&self.settings.runs_dir, &directory.to_string_lossy())?.trials()?;
        trials
            .first()
            .map_or(Ok(Vec::new()), |trial| Utilization::of_trial(trial, window))
    }
}

/// States the result of a search that ended between the rates `highest_held` and `lowest_not_held`.
fn conclude(capacity: &mut Capacity, highest_held: Option<u64>, lowest_not_held: Option<u64>) -> Exit {
    let highest_unconfirmed = capacity
        .runs
        .iter()
        .filter(|run| run.held == Some(true))
        .map(|run| run.rate)
        .max();
    let held_sentence = match (highest_held, highest_unconfirmed) {
        (Some(rate), _) => format!("{}/s held, also in a run twice as long.", unit::count(rate)),
        (None, Some(rate)) => format!(
            "{}/s held at first, but no rate was confirmed by a longer run.",
            unit::count(rate)
        ),
        (None, None) => "No rate held.".to_owned(),
    };

    let knee = lowest_not_held.and_then(|rate| deciding_run(&capacity.runs, rate));
    capacity.bottleneck = knee.and_then(|knee| bottleneck::find(&capacity.runs, knee));
    let (exit, limited_by, limit_sentence) = match knee {
        // The rate did not hold, so a run with a result is a failure.
        Some(run) if run.held.is_some() => {
            capacity.fails_at = lowest_not_held;
            let exit = if highest_held.is_some() {
                Exit::Pass
            } else {
                Exit::Fail
            };
            (
                exit,
                "service",
                format!("{}/s failed: {}.", unit::count(run.rate), run.reason),
            )
        }
        Some(run) if !run.is_generator_limit => (
            Exit::Inconclusive,
            "undecided",
            format!("Cannot tell at {}/s: {}.", unit::count(run.rate), run.reason),
        ),
        Some(run) => (
            Exit::Inconclusive,
            "generator",
            format!(
                "At {}/s the load generator was the limit, so the service may sustain more: {}.",
                unit::count(run.rate),
                run.reason
            ),
        ),
        None => (Exit::Inconclusive, "max_rate", AT_MAX_RATE.to_owned()),
    };
    capacity.holds_at = highest_held;
    capacity.limited_by = Some(limited_by);
    capacity.sentence = format!("{held_sentence} {limit_sentence}{}", disagreement(capacity));
    exit
}

/// A sentence on the runs that contradict the range, after a space; empty if there are none.
fn disagreement(capacity: &Capacity) -> String {
    let rates = |held| {
        let runs = capacity.runs.iter().filter(move |run| run.held == Some(held));
        runs.map(|run| run.rate)
    };
    let lowest = (rates(false).min()).filter(|rate| capacity.holds_at.is_some_and(|held| *rate <= held));
    let highest = (rates(true).max()).filter(|rate| capacity.fails_at.is_some_and(|failed| *rate >= failed));
    let failed = lowest.map(|rate| format!("a run at {}/s failed", unit::count(rate)));
    let held = highest.map(|rate| format!("a short run at {}/s held", unit::count(rate)));
    let both: Vec<_> = failed.into_iter().chain(held).collect();
    if both.is_empty() {
        return String::new();
    }
    format!(" The results vary: {}.", both.join(", and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_names_the_runs_that_contradict_it() {
        let sentence = |others: &[(u64, bool)]| {
            let run = |&(rate, held): &(u64, bool)| RateRun {
                rate,
                held: Some(held),
                reason: "too slow".to_owned(),
                ..RateRun::default()
            };
            let mut capacity = Capacity {
                runs: others
                    .iter()
                    .chain(&[(100, true), (105, false)])
                    .map(run)
                    .collect(),
                ..Capacity::default()
            };
            conclude(&mut capacity, Some(100), Some(105));
            capacity.sentence
        };
        assert!(sentence(&[(50, true), (200, false)]).ends_with("105/s failed: too slow."));
        let both = sentence(&[(80, false), (120, true)]);
        assert!(
            both.ends_with("The results vary: a run at 80/s failed, and a short run at 120/s held."),
            "{both}"
        );
    }
}
