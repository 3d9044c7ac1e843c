//! Latency beside the critical path: the service times along an expression's longest chain of dependent operations.
//!
//! It follows from the expression alone, so it is the same for an arm that does not split expressions.

use tally_history::TrialTime;
use tally_model::{Operation, Outcome, WorkDistribution};
use tally_platform_history::longest_chain;
use tally_reports::{ComparedRun, TrialReport};

use super::{p99, platform_config, requests};

/// The times of a request in nanoseconds.
pub(crate) struct Timed {
    pub(crate) due: u64,
    pub(crate) critical_path: u64,
    latency: u64,
}

/// The requests that got a value; an arithmetic error ends an expression early. None unless all operations take one fixed time.
pub(crate) fn timed_requests(run: &ComparedRun) -> Option<Vec<Timed>> {
    let config = platform_config(run)?;
    let work = config.work_of(Operation::Add)?;
    let is_uniform = config.work.iter().flatten().all(|other| *other == work);
    if !is_uniform || work.distribution != WorkDistribution::Fixed {
        return None;
    }
    let with_value = requests(run)?
        .into_iter()
        .filter(|request| matches!(request.outcome, Some(Outcome::Value(_))));
    let timed = with_value.filter_map(|request| {
        Some(Timed {
            due: request.intended,
            critical_path: longest_chain(&request.expression) as u64 * work.mean.as_nanos() as u64,
            latency: request.done?.saturating_sub(request.intended),
        })
    });
    Some(timed.collect())
}

pub(super) fn length_p99(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    measured_p99(run, trial, |request| request.critical_path)
}

pub(super) fn excess_p99(run: &ComparedRun, trial: &TrialReport) -> Option<f64> {
    measured_p99(run, trial, |request| {
        request.latency.saturating_sub(request.critical_path)
    })
}

fn measured_p99(run: &ComparedRun, trial: &TrialReport, time: fn(&Timed) -> u64) -> Option<f64> {
    let measure = trial.measure_phase()?;
    p99(timed_requests(run)?
        .iter()
        .filter(|request| measure.contains(TrialTime(request.due)))
        .map(time)
        .collect())
}
