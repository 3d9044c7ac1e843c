//! Estimates how much a disturbance can have changed a metric.
//!
//! The measured value is widened to an interval that includes the best value that the service may have had otherwise.
//! An expectation fails only if it fails for that whole interval.

use std::time::Duration;

use tally_config::{Experiment, Function, Interval, Metric, MetricRef, Plan, Sample, Unit};
use tally_history::{Custom, DurationOf, Form, WindowSummary};
use tally_reports::Reason;
use tally_trial::{TrialResult, TunnelDelay};

use crate::run::generator::Generator;

/// A stall also delays the requests behind its backlog: at a utilisation of 75 %, four times as many as were due during it.
const BACKLOG_FACTOR: f64 = 4.0;

/// What happened to a trial that was not the service's doing.
#[derive(Clone, Copy, Debug)]
pub(in crate::run) enum Disturbance {
    /// The driver, the client program through which requests are sent, had stopped working by the end.
    Driver,
    /// Every request was sent, but `count` of them late, by at most `lag` nanoseconds. `kept_up` says that the
    /// generator still offered nearly the planned rate.
    Late { count: u64, lag: u64, kept_up: bool },
    /// Tally took CPU time that the service needed, for this long. That is the most that it can have added to a request.
    Crowded { length: Duration },
    /// The load went through Tally's tunnel. Without it, the users of a closed load would have sent more.
    Tunnel { delay: TunnelDelay, is_closed: bool },
    /// The machine was short of CPU for this long, which is the most that it can have added to any time.
    /// `may_time_out` says that this was long enough to make requests time out.
    Busy { length: Duration, may_time_out: bool },
}

impl Disturbance {
    /// The disturbances that a trial had.
    pub(in crate::run) fn all(
        experiment: &Experiment,
        plan: &Plan,
        generator: &Generator,
        result: &TrialResult,
    ) -> Vec<Self> {
        let facts = &generator.facts;
        let late = Self::Late {
            count: generator.late_requests,
            lag: facts.lag_max,
            kept_up: generator.kept_up(Duration::from_nanos(plan.measure_end())),
        };
        let busy = result.host.unwrap_or_default().disturbed_time();
        let is_closed = !plan.closed.is_empty();

        let all = [
            result.is_client_stuck.then_some(Self::Driver),
            (!facts.valid && generator.dropped == 0).then_some(late),
            (!generator.crowded.is_zero()).then_some(Self::Crowded {
                length: generator.crowded,
            }),
            result.tunnel.map(|delay| Self::Tunnel { delay, is_closed }),
            (!busy.is_zero()).then(|| Self::busy(busy, experiment, plan)),
        ];
        all.into_iter().flatten().collect()
    }

    /// A CPU shortage of this `length`. From half the request timeout on, it may have caused timeouts.
    pub(in crate::run) fn busy(length: Duration, experiment: &Experiment, plan: &Plan) -> Self {
        let timeout = experiment
            .service()
            .map_or(plan.phases.drain, |service| service.connection.timeout);
        Self::Busy {
            length,
            may_time_out: length >= timeout / 2,
        }
    }

    /// Whether it can have kept users waiting until their requests failed.
    pub(super) const fn may_cause_timeouts(self) -> bool {
        matches!(
            self,
            Self::Driver
                | Self::Busy {
                    may_time_out: true,
                    ..
                }
        )
    }

    /// The reason why the result is unknown, and the clause that explains it after "but" in a message.
    pub(super) const fn reason(self) -> (Reason, &'static str) {
        match self {
            Self::Driver => (Reason::Driver, "the driver may explain that"),
            Self::Late { .. } => (Reason::GeneratorLate, "the generator was late"),
            Self::Crowded { .. } => (Reason::Crowded, "Tally competed with the service for CPUs"),
            Self::Tunnel { .. } => (Reason::Tunnel, "Tally's tunnel may explain that"),
            Self::Busy { .. } => (Reason::BusyMachine, "the machine was busy"),
        }
    }

    /// The share of the requests in `window` that it can have delayed.
    pub(super) fn delayed_share(self, window: &WindowSummary) -> f64 {
        let stalled = match self {
            Self::Late { count, .. } => {
                count.max(window.counts.late) as f64 / window.counts.sent.max(1) as f64
            }
            Self::Busy { length, .. } | Self::Crowded { length } => {
                length.as_nanos() as f64 / window.length.as_nanos().max(1) as f64
            }
            Self::Driver | Self::Tunnel { .. } => 1.0,
        };
        (BACKLOG_FACTOR * stalled).min(1.0)
    }

    /// The most seconds that it can have added to the statistic `function` of a duration. `is_of_requests` is true
    /// for durations of requests, and false for others, such as the time to recover.
    pub(super) fn max_delay_seconds(self, function: Function, is_of_requests: bool) -> f64 {
        match (self, function) {
            (Self::Crowded { .. }, _) if !is_of_requests => 0.0,
            (Self::Driver, _) => f64::INFINITY,
            // A late request waits for the generator, and then for the others that were sent with it.
            (Self::Late { lag, .. }, _) => 2.0 * lag as f64 / 1e9,
            (Self::Busy { length, .. } | Self::Crowded { length }, _) => length.as_nanos() as f64 / 1e9,
            // Percentiles are in hundredths of a percent, so these are the ones above the median.
            (Self::Tunnel { delay, .. }, Function::Max | Function::Percentile(5_001..)) => {
                delay.longest.as_secs_f64()
            }
            (Self::Tunnel { delay, .. }, _) => delay.mean.as_secs_f64(),
        }
    }

    /// Counts the requests whose failure it may have caused as successes.
    pub(super) fn excuse_failures(self, window: &mut WindowSummary) {
        let delayed = (window.counts.offered as f64 * self.delayed_share(window)) as u64;
        let counts = &mut window.counts;
        let (mut left_to_excuse, failure_counts) = match self {
            // The requests that were on time failed too, so the others would have.
            Self::Late { count, .. } if counts.answered == 0 && count < counts.sent => return,
            Self::Late { count, .. } => (
                count,
                vec![&mut counts.timeout, &mut counts.refused, &mut counts.failed],
            ),
            Self::Busy {
                may_time_out: true, ..
            } => {
                // `timeout` includes lost connections, which a delay does not explain.
                let timed_out = counts.timeout.saturating_sub(counts.reset);
                (delayed.min(timed_out), vec![&mut counts.timeout])
            }
            _ => return,
        };

        for failures in failure_counts {
            let moved = left_to_excuse.min(*failures);
            *failures -= moved;
            left_to_excuse -= moved;
            counts.answered += moved;
            counts.accepted += moved;
        }
    }

    /// How many of the requests in `window` it can have made fail.
    pub(super) fn max_failures(self, window: &WindowSummary) -> u64 {
        if matches!(self, Self::Driver) {
            return window.counts.sent;
        }
        let mut best = window.clone();
        self.excuse_failures(&mut best);
        best.counts.answered - window.counts.answered
    }

    /// Widens the `known` values of a metric. `measured` looks up others of the same window.
    pub(super) fn widen(
        self,
        known: Interval,
        metric: &MetricRef,
        window: &WindowSummary,
        measured: &dyn Fn(&MetricRef) -> Option<f64>,
    ) -> Interval {
        let Sample::One(base_metric) = metric.sample else {
            return known;
        };
        let delayed_share = self.delayed_share(window);
        let is_of_requests = base_metric.form() == Form::Times(DurationOf::Request);
        let delay = self.max_delay_seconds(metric.function, is_of_requests);
        // The share of the mean latency that remains without the disturbance's delay.
        let service_share = || {
            let latency = measured(&MetricRef {
                function: Function::Avg,
                sample: Sample::One(Metric::Latency),
            });
            latency.map_or(1.0, |latency| (1.0 - delay / latency).max(f64::EPSILON))
        };

        let best_case = match (self, base_metric) {
            _ if base_metric.is_safety() => return known,
            // With a stuck driver, any value is possible.
            (Self::Driver, _) => return known.including(0.0).including(f64::INFINITY),
            (
                Self::Tunnel { is_closed: true, .. },
                Metric::Goodput | Metric::Offered | Metric::Iterations,
            ) => known.high / service_share(),
            (Self::Tunnel { .. }, Metric::IterationDuration | Metric::GroupDuration) => {
                known.low * service_share()
            }
            (Self::Late { .. } | Self::Busy { .. }, Metric::Goodput) => {
                let seconds = window.length.as_nanos().max(1) as f64 / 1e9;
                let undisturbed_time_share = (1.0 - delay / seconds).max(f64::EPSILON);
                // The rate over the undisturbed time alone, capped by the successes that there were.
                (known.high / undisturbed_time_share)
                    .min(window.counts.answered as f64 / seconds)
                    .max(known.high)
            }
            // A custom metric of a condition on `duration` can change in either direction.
            _ if matches!(base_metric.as_custom(), Some((_, Custom::Timed))) => {
                let leeway = if metric.function == Function::Sum {
                    delayed_share * window.counts.offered as f64
                } else {
                    delayed_share
                };
                return known.including(known.low - leeway).including(known.high + leeway);
            }
            _ if metric.unit() != Unit::Time => return known,
            _ if !is_of_requests => known.low - delay,
            _ if metric.function == Function::Avg => known.low - delay * delayed_share,
            _ => undelayed_percentile(metric, delayed_share, measured)
                .unwrap_or(0.0)
                .max(known.low - delay),
        };
        known.including(best_case.max(0.0))
    }
}

/// A lower bound on a percentile or maximum, from the requests that were not delayed. If 4 % were delayed, p99 would
/// have been at least the measured p95. None if too many were delayed.
fn undelayed_percentile(
    metric: &MetricRef,
    delayed_share: f64,
    measured: &dyn Fn(&MetricRef) -> Option<f64>,
) -> Option<f64> {
    let rank = match metric.function.share() {
        Some(rank) => rank,
        None if metric.function == Function::Max => 1.0,
        None => 0.0,
    };
    if rank <= delayed_share {
        return None;
    }
    let hundredths_of_percent = ((rank - delayed_share) * 1e4) as u16;
    let function = Function::Percentile(hundredths_of_percent.max(1));
    measured(&MetricRef { function, ..*metric })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_requests_explain_nothing_if_the_punctual_ones_failed_too() {
        for (answered, failed, count, at_best) in [(0, 6, 2, 0), (0, 6, 6, 6), (1, 5, 2, 3), (5, 1, 2, 6)] {
            let mut window = WindowSummary::default();
            window.counts.answered = answered;
            window.counts.failed = failed;
            window.counts.sent = answered + failed;

            Disturbance::Late {
                count,
                lag: 1,
                kept_up: true,
            }
            .excuse_failures(&mut window);
            assert_eq!(
                window.counts.answered, at_best,
                "{answered}, {failed}, {count} late"
            );
        }
    }
}
