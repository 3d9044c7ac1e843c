//! Decides whether the service sustained the rate of one run, and if not, whether the service or Tally was the limit.

use tally_history::{Second, Window};
use tally_output::Exit;
use tally_reports::{GeneratorFacts, RunReport, TrialReport, unit};

use crate::run::worst;

/// The growth of latency, in seconds per second, that counts as a backlog. A service that is 2 % too slow for its load
/// causes this much.
const MIN_BACKLOG_GROWTH: f64 = 0.02;

/// A first second that is slower by fewer nanoseconds than this may be noise.
const MIN_COLD_DELAY: u64 = 20_000_000;

const OUT_OF_CONNECTIONS: &str = "all connections were in use; raise --connections";
const OUT_OF_CPU: &str = "Tally ran short of CPU; give it a machine of its own";
const LATE: &str = "the generator was late";

/// What a run shows about its rate.
#[derive(Debug, PartialEq, Eq)]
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

/// The whole seconds of the measure phase.
pub(super) fn measured_seconds(trial: &TrialReport) -> Vec<&Second> {
    let measured = trial.measure_phase().map_or(0..0, Window::whole_seconds);
    let all = trial.summary.seconds.iter();
    all.filter(|second| measured.contains(&second.second)).collect()
}

/// Whether the service got better during a run: its backlog shrank, or the first second was far worse than the second half.
/// An overloaded service gets worse, or stays as bad.
pub(super) fn was_warming_up(seconds: &[&Second]) -> bool {
    let [first, _, ..] = seconds else {
        return false;
    };
    let later = &seconds[seconds.len() / 2..];
    let has_errors = |second: &&Second| second.failed + second.refused > 0;
    let was_far_slower = |second: &&Second| first.p99 >= 3 * second.p99 + MIN_COLD_DELAY;
    let backwards: Vec<u64> = seconds.iter().rev().map(|second| second.p50).collect();
    !later.iter().any(has_errors)
        && (has_errors(first) || later.iter().all(was_far_slower) || backlog(&backwards).is_some())
}

/// What a run showed, as far as it bears on its rate.
#[derive(Clone, Debug)]
pub(super) struct Observed {
    exit: Exit,
    /// See [`backlog`].
    backlog: Option<String>,
    generator: GeneratorFacts,
    /// Why the run did not pass.
    reason: String,
}

impl Observed {
    pub(super) fn of(exit: Exit, report: &RunReport, trial: &TrialReport) -> Self {
        let medians: Vec<_> = measured_seconds(trial).iter().map(|second| second.p50).collect();
        let mut reason = worst(&report.claims).map_or_else(String::new, |claim| claim.text.clone());
        // The empty name selects the measure phase.
        let errors = (trial.summary.window("").into_iter()).flat_map(|window| &window.failures);
        if let Some(cause) = errors
            .max_by_key(|cause| cause.count)
            .filter(|_| exit == Exit::Fail)
        {
            reason += &format!("; the commonest error was {}", cause.label());
        }
        Self {
            exit,
            backlog: backlog(&medians),
            generator: trial.generator.clone(),
            reason,
        }
    }
}

/// Whether the rate held, and why not.
pub(super) fn judge(rate: u64, observed: Observed, concurrency: Concurrency) -> Sustained {
    let Observed {
        exit,
        backlog,
        generator,
        reason,
    } = observed;
    let has_kept_up = exit == Exit::Pass && backlog.is_none();
    // A rate that was not sent on time was not tested, whatever the expectations say.
    let exit = match exit {
        Exit::Pass if !generator.valid => Exit::Inconclusive,
        exit => exit,
    };
    if has_kept_up && generator.valid {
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

    match (exit, backlog) {
        // Even at its fastest, the service would need nearly all connections for this rate.
        _ if fills_connections(concurrency.unloaded_service_time, 0.95) => {
            Sustained::NotOffered(OUT_OF_CONNECTIONS)
        }
        (Exit::Fail, _) => Sustained::No(reason),
        _ if generator.crowded => Sustained::NotOffered(OUT_OF_CPU),
        (Exit::Pass, Some(backlog)) => Sustained::No(backlog),
        _ if generator.valid => Sustained::Unknown(reason),
        // The generator was late. That is the service's doing if its slower responses tied up the connections. But a pause
        // that the expectations allow is no failure.
        _ if generator.lacked_connections && concurrency.connections.is_some() => {
            if has_kept_up || fills_connections(concurrency.unloaded_service_time, 0.5) {
                Sustained::NotOffered(OUT_OF_CONNECTIONS)
            } else {
                Sustained::No("responses slowed down until all connections were waiting".to_owned())
            }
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

    /// The seconds of a service that serves `capacity` requests a second in turn, and none in its first `cold` seconds.
    fn queue(rate: f64, capacity: f64, cold: f64, seconds: u32) -> Vec<Second> {
        let latency = |time: f64| {
            let backlog = (cold + time * (rate / capacity - 1.0)).max(0.0);
            ((backlog + 1.0 / capacity) * 1e9) as u64
        };
        let second = |n: u32| {
            let [early, middle, late] = [0.01, 0.5, 0.99].map(|share| latency(f64::from(n) + share));
            Second {
                p50: middle,
                p99: early.max(late),
                ..Second::default()
            }
        };
        (0..seconds).map(second).collect()
    }

    #[test]
    fn a_queue_is_overloaded_or_cold_and_never_taken_for_the_other() {
        for (capacity, seconds) in [50.0, 700.0, 9_000.0]
            .into_iter()
            .flat_map(|c| (2..12).map(move |s| (c, s)))
        {
            for load in (30..200).map(|percent| f64::from(percent) / 100.0) {
                for cold in [0.0, 0.2, 0.5] {
                    let run = queue(load * capacity, capacity, cold, seconds);
                    let is_cold = was_warming_up(&run.iter().collect::<Vec<_>>());
                    let grows = backlog(&run.iter().map(|second| second.p50).collect::<Vec<_>>()).is_some();
                    let case = format!("{load} of {capacity}/s, cold for {cold} of {seconds} s");
                    assert!(!is_cold || (cold > 0.0 && load < 1.0), "{case}");
                    assert!(!grows || load > 1.0, "{case}");
                    assert!(grows || cold > 0.0 || load < 1.03, "{case}");
                    assert!(is_cold || cold == 0.0 || load > 0.5, "{case}");
                }
            }
        }
    }

    #[test]
    fn a_rate_holds_or_fails_only_on_evidence_about_the_service() {
        for exit in [Exit::Pass, Exit::Fail, Exit::Inconclusive] {
            for (flags, in_flight) in (0..16).flat_map(|flags| [1.0, 60.0, 99.0].map(|n| (flags, n))) {
                let [valid, crowded, lacked_connections, grows] = [1, 2, 4, 8].map(|bit| flags & bit != 0);
                let observed = Observed {
                    exit,
                    backlog: grows.then(String::new),
                    generator: GeneratorFacts {
                        valid,
                        crowded,
                        lacked_connections,
                        ..GeneratorFacts::default()
                    },
                    reason: String::new(),
                };
                // Even unloaded, the service would have `in_flight` of the 100 connections busy.
                let concurrency = Concurrency {
                    connections: Some(100),
                    unloaded_service_time: in_flight * 1e6,
                };
                let case = format!("{observed:?} with {in_flight}");
                let sustained = judge(1_000, observed, concurrency);
                let has_kept_up = exit == Exit::Pass && !grows;
                assert_eq!(sustained == Sustained::Yes, has_kept_up && valid, "{case}");
                if matches!(sustained, Sustained::No(_)) {
                    assert!(!has_kept_up && in_flight < 95.0, "{case}");
                    assert!(
                        exit == Exit::Fail || (grows && valid) || lacked_connections,
                        "{case}"
                    );
                } else {
                    assert!(exit != Exit::Fail || in_flight > 95.0, "{case}");
                }
            }
        }
    }

    #[test]
    fn only_a_run_that_gets_better_was_warming_up() {
        let of = |millis_and_errors: &[(u64, u64)]| {
            let second = |&(millis, failed): &(u64, u64)| Second {
                p50: millis * 1_000_000,
                p99: millis * 1_000_000,
                failed,
                ..Second::default()
            };
            let seconds: Vec<_> = millis_and_errors.iter().map(second).collect();
            was_warming_up(&seconds.iter().collect::<Vec<_>>())
        };
        assert!(of(&[(300, 0), (9, 0)]) && of(&[(5, 7), (5, 0)]) && of(&[(900, 0), (700, 0), (500, 0)]));
        for overloaded in [
            &[(9, 0), (300, 0)][..],
            &[(900, 0), (800, 0)],
            &[(300, 0), (9, 7)],
            &[(5, 7), (5, 7)],
            &[(9, 0), (1, 0)],
            &[(300, 7)],
        ] {
            assert!(!of(overloaded), "{overloaded:?}");
        }
    }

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
