//! Tests which disturbances a trial had, and how much each can have changed a metric.

use std::time::Duration;

use tally_config::Function::{self, Avg, Max, Min, Percentile, Sum, Value};
use tally_config::Metric::{self, Goodput, IterationDuration, Latency, Offered, SuccessRate, TimeToRecover};
use tally_config::{Interval, MetricRef, Sample};
use tally_history::{Counts, Custom, WindowSummary};
use tally_reports::Reason;
use tally_trial::{TrialResult, TunnelDelay};

use super::Disturbance::{self, Driver};
use super::recorded::{PROGRAM, busy, crowded, late};
use super::{SERVICE, fixtures};
use crate::run::generator::Generator;

const DELAY: TunnelDelay = TunnelDelay {
    mean: Duration::from_millis(500),
    longest: Duration::from_millis(750),
};

const fn tunnel(is_closed: bool) -> Disturbance {
    Disturbance::Tunnel {
        delay: DELAY,
        is_closed,
    }
}

/// 1,000 requests in 20 s, of which 800 succeeded. Of the 150 without a response, 30 lost their connection.
fn window() -> WindowSummary {
    let counts = Counts {
        offered: 1_000,
        sent: 1_000,
        answered: 800,
        accepted: 800,
        timeout: 150,
        reset: 30,
        refused: 20,
        failed: 30,
        ..Counts::default()
    };
    WindowSummary {
        length: Duration::from_secs(20),
        counts,
        ..WindowSummary::default()
    }
}

#[test]
#[rustfmt::skip]
fn a_trial_has_the_disturbances_that_its_result_shows() {
    type Change = fn(&mut Generator, &mut TrialResult);
    let (experiment, plan) = fixtures::experiment("0s", SERVICE);
    let cases: [(Change, Option<Reason>); 7] = [
        (|_, _| {}, None),
        (|_, result| result.is_client_stuck = true, Some(Reason::Driver)),
        (|generator, _| generator.facts.valid = false, Some(Reason::GeneratorLate)),
        (|generator, _| (generator.facts.valid, generator.dropped) = (false, 1), None),
        (|generator, _| generator.crowded = Duration::from_secs(1), Some(Reason::Crowded)),
        (|_, result| result.tunnel = Some(DELAY), Some(Reason::Tunnel)),
        (|_, result| result.host.get_or_insert_default().throttled = Duration::from_secs(1), Some(Reason::BusyMachine)),
    ];
    for (change, reason) in cases {
        let (mut generator, mut result) = (Generator::of(&[], 0, false), TrialResult::default());
        change(&mut generator, &mut result);
        let all = Disturbance::all(&experiment, &plan, &generator, &result);
        let reasons: Vec<_> = all.iter().map(|disturbance| disturbance.reason().0).collect();
        assert_eq!(reasons, Vec::from_iter(reason));
    }
}

#[test]
fn a_tunnel_knows_whether_the_load_is_closed() {
    let closed = format!("{PROGRAM}users = 1\nthink = '1s'\nrequest = 'GET /'");
    for (tables, expected) in [(SERVICE, false), (closed.as_str(), true)] {
        let (experiment, plan) = fixtures::experiment("0s", tables);
        let result = TrialResult {
            tunnel: Some(DELAY),
            ..TrialResult::default()
        };
        let all = Disturbance::all(&experiment, &plan, &Generator::of(&[], 0, false), &result);
        assert!(matches!(all[..], [Disturbance::Tunnel { is_closed, .. }] if is_closed == expected));
    }
}

#[test]
fn a_busy_machine_may_cause_timeouts_from_half_the_timeout_on() {
    let (experiment, plan) =
        fixtures::experiment("0s", &SERVICE.replace("[target]", "[target]\ntimeout = '6s'"));
    for (millis, may_time_out) in [(2_999, false), (3_000, true)] {
        let busy = Disturbance::busy(Duration::from_millis(millis), &experiment, &plan);
        assert_eq!(busy.may_cause_timeouts(), may_time_out, "{millis} ms");
    }
}

#[test]
fn only_as_many_failures_are_excused_as_a_disturbance_can_have_caused() {
    for (disturbance, answered, timeout_refused_failed) in [
        (late(100, 1, true), 900, [50, 20, 30]),
        (late(180, 1, true), 980, [0, 0, 20]),
        (busy(500, true), 900, [50, 20, 30]),
        (busy(5_000, true), 920, [30, 20, 30]),
        (busy(5_000, false), 800, [150, 20, 30]),
        (crowded(5_000), 800, [150, 20, 30]),
    ] {
        let mut window = window();
        disturbance.excuse_failures(&mut window);
        let counts = window.counts;
        assert_eq!(
            [counts.answered, counts.accepted],
            [answered; 2],
            "{disturbance:?}"
        );
        assert_eq!(
            [counts.timeout, counts.refused, counts.failed],
            timeout_refused_failed,
            "{disturbance:?}"
        );
    }
}

/// Latencies are spread evenly from 0 to 4 s. A busy 1.25 s can delay a quarter of the requests.
#[test]
fn a_metric_is_widened_to_the_best_value_that_it_may_have_had() {
    let timed = Metric::custom("fast", Custom::Timed);
    let measured = |metric: &MetricRef| Some(4.0 * metric.function.share().unwrap_or(0.5));
    let cases: &[(Disturbance, Function, Metric, f64, [f64; 2])] = &[
        (Driver, Value, Metric::Lost, 3.0, [3.0, 3.0]),
        (Driver, Value, SuccessRate, 0.8, [0.0, f64::INFINITY]),
        (crowded(20_000), Max, Latency, 4.0, [0.0, 4.0]),
        (crowded(1_250), Max, Latency, 4.0, [3.0, 4.0]),
        (crowded(20_000), Max, TimeToRecover, 4.0, [4.0, 4.0]),
        (busy(1_250, false), Value, SuccessRate, 0.8, [0.8, 0.8]),
        (busy(1_250, false), Max, TimeToRecover, 4.0, [2.75, 4.0]),
        (busy(1_250, false), Max, TimeToRecover, 1.0, [0.0, 1.0]),
        (busy(1_250, false), Avg, Latency, 2.0, [1.6875, 2.0]),
        // The better of two bounds: a lower percentile, and the value without the longest delay.
        (busy(1_250, false), Max, Latency, 4.0, [3.0, 4.0]),
        (busy(1_250, false), Percentile(7_500), Latency, 3.0, [2.0, 3.0]),
        (busy(1_250, false), Percentile(2_500), Latency, 1.0, [0.0, 1.0]),
        (busy(1_250, false), Min, Latency, 1.5, [0.25, 1.5]),
        (late(125, 100, true), Max, Latency, 4.0, [3.8, 4.0]),
        (late(125, 2_000, true), Max, Latency, 4.0, [2.0, 4.0]),
        // Goodput in the undisturbed time, but no more than the 800 successes give.
        (busy(4_000, false), Value, Goodput, 24.0, [24.0, 30.0]),
        (busy(4_000, false), Value, Goodput, 36.0, [36.0, 40.0]),
        (late(1, 2_000, true), Value, Goodput, 24.0, [24.0, 30.0]),
        (busy(1_250, false), Avg, timed, 0.6, [0.35, 0.85]),
        (busy(1_250, false), Sum, timed, 600.0, [350.0, 850.0]),
        // The tunnel causes a quarter of the mean latency.
        (tunnel(true), Value, Offered, 30.0, [30.0, 40.0]),
        (tunnel(false), Value, Offered, 30.0, [30.0, 30.0]),
        (tunnel(false), Avg, IterationDuration, 8.0, [6.0, 8.0]),
        (tunnel(false), Percentile(5_000), Latency, 2.0, [1.5, 2.0]),
        (tunnel(false), Percentile(5_001), Latency, 2.0, [1.25, 2.0]),
    ];
    for &(disturbance, function, metric, value, [low, high]) in cases {
        let metric = MetricRef {
            function,
            sample: Sample::One(metric),
        };
        let widened = disturbance.widen(Interval::exactly(value), &metric, &window(), &measured);
        let is_near = |actual: f64, expected: f64| (expected - 1e-9..=expected + 1e-9).contains(&actual);
        assert!(
            is_near(widened.low, low) && is_near(widened.high, high),
            "{disturbance:?}, {metric:?} of {value}: {widened:?}"
        );
    }
}
