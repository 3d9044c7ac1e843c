//! Decides whether the service sustained the rate of one run, and if not, whether the service or Tally was the limit.

use tally_history::Second;
use tally_output::Exit;
use tally_reports::{RunReport, TrialReport, unit};

use crate::run::worst;

/// The growth of latency, in seconds per second, that counts as a backlog. A service that is 2 % too slow for its load
/// causes this much.
const MIN_BACKLOG_GROWTH: f64 = 0.02;

const OUT_OF_CONNECTIONS: &str = "all connections were in use; raise --connections";
const OUT_OF_CPU: &str = "Tally ran short of CPU; give it a machine of its own";
const LATE: &str = "the generator was late";

/// What a run shows about its rate.
pub(super) enum Sustained {
    Yes,
    No(String),
    /// The load generator was the limit.
    NotOffered(&'static str),
    /// The run was inconclusive for another reason.
    Unknown(String),
}

/// What limits the requests in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Concurrency {
    /// The limit on connections; none if requests share connections.
    pub(super) connections: Option<u32>,
    /// The lowest mean time from sending to the response in any run so far, in nanoseconds.
    pub(super) unloaded_service_time: f64,
}

/// Whether the rate held, and why not.
pub(super) fn judge(
    rate: u64,
    exit: Exit,
    report: &RunReport,
    trial: &TrialReport,
    concurrency: Concurrency,
) -> Sustained {
    let measured_seconds = trial.measure_phase().map_or(0..0, |span| {
        span.from.div_ceil(1_000_000_000)..span.to / 1_000_000_000
    });
    let seconds: Vec<&Second> = trial
        .summary
        .seconds
        .iter()
        .filter(|second| measured_seconds.contains(&second.second))
        .collect();

    // A rate that was not sent on time was not tested, whatever the expectations say.
    let exit = match exit {
        Exit::Pass if !trial.generator.valid => Exit::Inconclusive,
        exit => exit,
    };
    let backlog = backlog(&seconds.iter().map(|second| second.p50).collect::<Vec<_>>());
    if exit == Exit::Pass && backlog.is_none() {
        return Sustained::Yes;
    }

    // By Little's law, the requests in flight are the rate times the time that each takes.
    // This asks whether they would occupy at least `share` of the connections.
    let fills_connections = |nanos_per_request: f64, share: f64| {
        concurrency.connections.is_some_and(|connections_limit| {
            nanos_per_request.is_finite()
                && rate as f64 * nanos_per_request / 1e9 >= share * f64::from(connections_limit)
        })
    };
    // The empty name selects the measure phase.
    let service_time_p99 = trial.summary.window("").map_or(0, |window| window.service.p99) as f64;
    let reason = worst(&report.claims).map_or_else(String::new, |claim| claim.text.clone());

    match (exit, backlog) {
        // Even at its fastest, the service would need nearly all connections for this rate.
        _ if fills_connections(concurrency.unloaded_service_time, 0.95) => {
            Sustained::NotOffered(OUT_OF_CONNECTIONS)
        }
        (Exit::Fail, _) => Sustained::No(reason),
        _ if trial.generator.crowded => Sustained::NotOffered(OUT_OF_CPU),
        (Exit::Pass, Some(backlog)) => Sustained::No(backlog),
        _ if trial.generator.valid => Sustained::Unknown(reason),
        // The generator was late. That is the service's doing if its slower responses tied up the connections.
        _ if fills_connections(service_time_p99, 0.9)
            && service_time_p99 > 2.0 * concurrency.unloaded_service_time =>
        {
            Sustained::No("responses slowed down until all connections were waiting".to_owned())
        }
        _ => Sustained::NotOffered(LATE),
    }
}

/// Describes the growth of the median latency of each second, if it grew throughout. A short run can meet its expectations
/// although the queue would grow without bound.
fn backlog(medians: &[u64]) -> Option<String> {
    let last = medians.len().checked_sub(1)?;
    let middle = medians.len() / 2;
    let grows = |from: usize, to: usize| {
        medians[to] as f64 - medians[from] as f64 >= MIN_BACKLOG_GROWTH * 1e9 * (to - from) as f64
    };
    let has_grown_by_half = medians[0] > 0 && medians[last] > medians[0] * 3 / 2;
    // Both halves must grow, so that a single jump does not count.
    let is_growing = has_grown_by_half && grows(0, middle) && grows(middle, last);
    is_growing.then(|| {
        format!(
            "a backlog built up, and p50 grew from {} to {}",
            unit::nanos(medians[0]),
            unit::nanos(medians[last])
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_steady_growth_is_a_backlog() {
        let grows =
            |millis: &[u64]| backlog(&millis.iter().map(|ms| ms * 1_000_000).collect::<Vec<_>>()).is_some();
        assert!(grows(&[20, 50, 80, 110, 140]) && grows(&[30, 80]));
        for flat in [
            &[5, 5, 5, 5, 900][..],
            &[5, 300, 300, 300, 300],
            &[1, 2, 3, 4, 5],
            &[900, 950, 1_000],
            &[7],
            &[],
        ] {
            assert!(!grows(flat), "{flat:?}");
        }
    }
}
