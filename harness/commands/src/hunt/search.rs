//! The main loop of `tally hunt`. It runs the experiment as written, and then shares the time between three sources of
//! runs: the sweep, failovers, and random variations of the experiment's schedule.

use std::time::{Duration, Instant};

use tally_output::Exit;

use super::allowed::STORAGE_KINDS;
use super::case::Case;
use super::coverage::Coverage;
use super::failovers::Failovers;
use super::runner::{Finding, Runner};
use super::sweep::{Attempt, Sweep};
use super::vary::vary;

/// The search ends after this many runs in a row without a result.
const MAX_ERRORS: u32 = 3;
/// It also ends after this many random variations in a row that are not valid experiments.
const MAX_INVALID: u32 = 100;

/// Returns the first failing case with its finding, or none if the search ends without one.
pub(super) fn search(
    original: &Case,
    time_limit: Duration,
    sweep: &mut Sweep<'_>,
    mut failovers: Failovers<'_>,
    runner: &mut Runner<'_>,
    coverage: &mut Coverage,
) -> Result<Option<(Case, Finding)>, Exit> {
    let started = Instant::now();
    let mut consecutive_errors = 0;
    let mut consecutive_invalid = 0;

    // The sweep gets three quarters of the time, or half if the experiment also has faults that the sweep cannot use.
    let is_storage_only = original
        .faults
        .iter()
        .all(|fault| STORAGE_KINDS.contains(&fault.kind()));
    let sweep_weight = if is_storage_only { 3 } else { 1 };
    // The milliseconds that the sweep may still spend. Every other kind of run adds to them. The sweep's urgent runs, which
    // are its opening runs and its retries, are free.
    let mut sweep_budget: i64 = 0;
    let mut variations = 0;
    let mut is_failover_due = false;

    // The first run, which is the experiment as written, happens whatever the time limit.
    while coverage.seeds_used == 0 || (started.elapsed() < time_limit && consecutive_invalid < MAX_INVALID) {
        let seed = tally_runner::run::seed(original.seed, coverage.seeds_used);
        let is_urgent = sweep.is_urgent();
        let is_sweep_due = coverage.seeds_used > 0 && (sweep_budget > 0 || is_urgent);
        let (sweep_case, sweep_attempt) = if is_sweep_due {
            sweep.next(seed).unzip()
        } else {
            (None, None)
        };
        let case = sweep_case.unwrap_or_else(|| {
            // Failovers take turns with the random runs.
            if std::mem::take(&mut is_failover_due)
                && let Some(case) = failovers.next(seed)
            {
                return case;
            }
            is_failover_due = true;
            let number = variations;
            variations += 1;
            if number == 0 {
                original.clone()
            } else {
                vary(original, tally_runner::run::seed(original.seed, number))
            }
        });
        let case = runner.backoff.without_long_waits(case);
        let run_length = (case.warmup + case.measure) as i64;
        if sweep_attempt.is_none() {
            sweep_budget += run_length * sweep_weight;
        } else if !is_urgent {
            sweep_budget -= run_length;
        }
        coverage.seeds_used += 1;

        let label = format!("run {} (seed {})", coverage.runs + 1, case.seed);
        let seconds_left = time_limit.saturating_sub(started.elapsed()).as_secs();
        runner.status = format!(
            "{} fault(s) tried, {seconds_left} s left",
            coverage.faults.values().sum::<u64>()
        );
        runner.keeps_inconclusive_runs = !sweep_attempt.as_ref().is_some_and(Attempt::is_provisional);
        let result = runner.run(&case, &label);

        let run = result.as_ref().ok().and_then(Option::as_ref);
        if let Some(run) = run {
            sweep.observe(&case, run);
            if let Some(cluster) = &run.trial.summary.cluster {
                failovers.observe(&case, cluster, &run.trial.faults);
            }
        }
        if let Some(sweep_attempt) = sweep_attempt {
            sweep.conclude(sweep_attempt, case.seed, run);
        }

        match result {
            // The case was not a valid experiment. Only random variations count towards the limit.
            Ok(None) => {
                if !case.is_aimed {
                    consecutive_invalid += 1;
                }
            }
            Ok(Some(run)) => {
                consecutive_errors = 0;
                consecutive_invalid = 0;
                coverage.add(&case, &run);
                if let Some(finding) = run.finding {
                    return Ok(Some((case, finding)));
                }
            }
            // An earlier run has worked, so this error may be transient.
            Err(exit @ (Exit::Setup | Exit::Environment))
                if coverage.runs > 0 && consecutive_errors + 1 < MAX_ERRORS =>
            {
                consecutive_errors += 1;
                coverage.add_unchecked(if exit == Exit::Setup {
                    "the service did not start"
                } else {
                    "its environment failed"
                });
            }
            Err(exit) => return Err(exit),
        }
    }
    Ok(None)
}
