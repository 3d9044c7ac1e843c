//! `kalman` and its filters against a simulated layer: steps of rate and service time, steady load, starts, missing
//! reports.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a test fails by panicking"
)]

mod layer;
mod surges;
mod work;

use std::time::Duration;

use layer::{Layer, Rng};
use tally_base::Instant;
use tally_scaling::filter::LoadFilter;
use tally_scaling::service::{Completions, ServiceFilter};
use tally_scaling::{Bounds, Interval, Kalman, Policy, Reading, Rules, Signal, SignalError};

const SEEDS: std::ops::Range<u64> = 0..20;

fn rules(max: u32) -> Rules {
    let (after, stale) = (Duration::from_secs(10), Duration::from_secs(1));
    Rules::new(Bounds { min: 1, max }, 4, after, stale)
}

/// 80 % of a threefold step of the rate is tracked in the same interval, for every seed; before it, the rate of 60/s is
/// off by a few percent on average.
#[test]
fn a_step_of_the_rate_is_followed_in_the_same_interval() {
    let mut error = 0.0;
    for seed in SEEDS {
        let mut rng = Rng::new(seed);
        let mut filter = LoadFilter::new();
        for second in 0..60 {
            filter.observe(rng.poisson(60.0), 1.0);
            if second >= 20 {
                error += (filter.rate(0, 0.0) - 60.0).abs() / 60.0;
            }
        }
        filter.observe(rng.poisson(180.0), 1.0);
        let estimate = filter.rate(0, 0.0);
        assert!(estimate >= 60.0 + 0.8 * 120.0 * 0.85, "seed {seed}: {estimate}");
        // The count itself scatters by 7 %; the estimate follows it almost fully.
        assert!(estimate <= 240.0, "seed {seed}: {estimate}");
    }
    let mean = error / (40.0 * 20.0);
    assert!(mean < 0.06, "mean error {mean}");
}

/// Service time of 20 ms, exponential: known to a few percent, and 90 % of a step to 30 ms is tracked within an
/// interval or two.
#[test]
fn a_step_of_the_service_time_is_followed_quickly() {
    let (mut error, mut slowest) = (0.0, 0);
    let completed = |rng: &mut Rng, mean: f64| {
        let count = rng.poisson(60.0);
        let times: Vec<f64> = (0..count).map(|_| mean * rng.exponential()).collect();
        let busy: f64 = times.iter().sum();
        Completions {
            count,
            busy,
            busy_squares: times.iter().map(|time| time * time).sum(),
            response_without_waiting: busy + 0.005 * count as f64,
        }
    };
    for seed in SEEDS {
        let mut rng = Rng::new(1_000 + seed);
        let mut filter = ServiceFilter::new();
        for second in 0..60 {
            filter.observe(&completed(&mut rng, 0.020));
            if second >= 20 {
                error += (filter.service(0.0) - 0.020).abs() / 0.020;
            }
        }
        assert!(
            (filter.overhead() - 0.005).abs() < 0.003,
            "seed {seed}: overhead {}",
            filter.overhead()
        );
        assert!(
            (0.6..1.5).contains(&filter.variation()),
            "seed {seed}: {}",
            filter.variation()
        );
        let steps = (1..20).find(|_| {
            filter.observe(&completed(&mut rng, 0.030));
            filter.service(0.0) >= 0.029
        });
        slowest = slowest.max(steps.unwrap_or(20));
    }
    let mean = error / (40.0 * 20.0);
    assert!(mean < 0.05, "mean error {mean}");
    assert!(slowest <= 8, "the slowest seed took {slowest} intervals");
}

/// Two tasks per second of 50 ms on average: a single long one rarely inflates the estimate, and never for long.
#[test]
fn rare_long_tasks_do_not_inflate_the_service_time() {
    let (mut inflated, mut intervals, mut longest) = (0, 0, 0);
    for seed in SEEDS {
        let mut rng = Rng::new(2_000 + seed);
        let mut filter = ServiceFilter::new();
        let mut streak = 0;
        for second in 0..600 {
            let count = rng.poisson(2.0);
            let times: Vec<f64> = (0..count).map(|_| 0.050 * rng.exponential()).collect();
            let busy: f64 = times.iter().sum();
            filter.observe(&Completions {
                count,
                busy,
                busy_squares: times.iter().map(|time| time * time).sum(),
                response_without_waiting: busy + 0.005 * count as f64,
            });
            if second >= 30 {
                let is_inflated = filter.service(0.0) > 0.150;
                streak = if is_inflated { streak + 1 } else { 0 };
                intervals += 1;
                inflated += i32::from(is_inflated);
                longest = longest.max(streak);
            }
        }
        assert!(
            (0.5..2.0).contains(&filter.variation()),
            "seed {seed}: {}",
            filter.variation()
        );
    }
    assert!(inflated * 200 < intervals, "{inflated} of {intervals} intervals");
    assert!(longest <= 5, "inflated for {longest} intervals");
}

/// At ten tasks a second, one that took 200 s means many more slots only if the others are just as slow and have piled up.
#[test]
fn the_end_of_a_very_long_task_adds_sets_only_behind_a_backlog() {
    let sets_after = |waiting: u64| {
        let mut rules = rules(64);
        rules.slots = 16;
        let mut policy = Kalman::new(rules);
        let mut decide = |second: u64, times: &[f64], visible: u64| {
            let now = Instant::ZERO + Duration::from_secs(second);
            let busy = Duration::from_secs_f64(times.iter().sum());
            let interval = Interval {
                length: Duration::from_secs(1),
                arrivals: 10,
                completions: times.len() as u64,
                busy,
                busy_squares: times.iter().map(|time| time * time).sum(),
                waiting: Duration::ZERO,
                response: busy,
            };
            let signal = Signal {
                now,
                arrivals: 10,
                reading: Some(Reading {
                    at: now,
                    visible,
                    in_flight: 1,
                }),
                interval: Some(Ok(interval)),
                start_delay: None,
                ready: 1,
                starting: 0,
            };
            policy.decide(&signal).wanted
        };
        for second in 1..200 {
            decide(second, &[0.05; 10], 0);
        }
        decide(200, &[0.05, 0.05, 200.0], waiting)
    };
    assert!(sets_after(0) <= 2, "{}", sets_after(0));
    assert_eq!(sets_after(2_000), 64);
}

/// Under steady load the number of sets is stable, and the objective is met.
#[test]
fn steady_load_neither_flaps_nor_starves() {
    for seed in SEEDS {
        let mut layer = Layer::new(seed, Duration::from_secs(2));
        let mut policy = Kalman::new(rules(20));
        let run = layer.run(&mut policy, &|_| 80.0, 300);
        let late = run.late(60.0, 300.0, 0.5);
        assert!(late < 0.02, "seed {seed}: {late} late");
        let wanted = &run.wanted[60..];
        let (least, most) = (wanted.iter().min().unwrap(), wanted.iter().max().unwrap());
        // An interval of long tasks leaves a backlog, which gets more sets for a few seconds.
        let far = wanted.iter().filter(|sets| **sets > least + 2).count();
        assert!(far <= 5, "seed {seed}: {wanted:?}");
        assert!(*most <= 5, "seed {seed}: {most} for a load of 1.6");
    }
}

/// A threefold step with sets that take 2 s to start: latency has recovered after two intervals and a start.
#[test]
fn latency_recovers_soon_after_a_load_step() {
    for seed in SEEDS {
        let mut layer = Layer::new(seed, Duration::from_secs(2));
        let mut policy = Kalman::new(rules(40));
        let rate = |at: f64| if at < 60.0 { 60.0 } else { 180.0 };
        let run = layer.run(&mut policy, &rate, 120);
        let late = run.late(68.0, 120.0, 0.5);
        assert!(late < 0.02, "seed {seed}: {late} late after the step");
    }
}

/// Tasks arrive at twice the rate of an upstream bottleneck. Sets are idle while the queue grows, and no more are added
/// than the load needs. Without the bottleneck, the same load gets enough sets.
#[test]
fn an_upstream_bottleneck_adds_no_idle_sets() {
    for seed in SEEDS {
        let most = |layer: Layer| {
            let mut layer = layer;
            let rate = |at: f64| if at < 30.0 { 20.0 } else { 120.0 };
            let run = layer.run(&mut Kalman::new(rules(20)), &rate, 90);
            (run.wanted[60..].iter().max().copied(), run.late(40.0, 60.0, 0.5))
        };
        let free = most(Layer::new(seed, Duration::from_secs(2)));
        let held = most(Layer::new(seed, Duration::from_secs(2)).with_bottleneck(60.0));
        assert!(held.1 > 0.9, "seed {seed}: the queue does not grow");
        assert!(
            held.0 <= Some(6),
            "seed {seed}: {held:?}, without a bottleneck {free:?}"
        );
        assert!(free.1 < 0.02, "seed {seed}: {free:?}");
    }
}

/// Estimates include a safety margin. A constant load of 1.86 on two sets is within the utilization limit of 95 % only
/// if it is known exactly, so a third set is added.
#[test]
fn safety_margin_adds_a_set_near_the_utilization_limit() {
    let mut policy = Kalman::new(rules(8));
    policy.start(Some(2));
    let even = Interval {
        length: Duration::from_secs(1),
        arrivals: 93,
        completions: 93,
        busy: Duration::from_millis(1_860),
        busy_squares: 93.0 * 0.02 * 0.02,
        waiting: Duration::ZERO,
        response: Duration::from_millis(2_325),
    };
    let decisions = (1..60).map(|second| {
        let now = Instant::ZERO + Duration::from_secs(second);
        let decision = policy.decide(&Signal {
            now,
            arrivals: 93,
            reading: Some(Reading {
                at: now,
                visible: 0,
                in_flight: 0,
            }),
            interval: Some(Ok(even)),
            start_delay: Some(Duration::from_secs(2)),
            ready: 2,
            starting: 0,
        });
        decision.wanted
    });
    let last = decisions.last();
    assert_eq!(last, Some(3));
}

/// A missing or inconsistent report, or a missing reading, holds the last decision with a reason.
#[test]
fn a_signal_that_is_unusable_holds_with_a_reason() {
    let mut policy = Kalman::new(rules(8));
    policy.start(Some(5));
    let at = |seconds: u64| Instant::ZERO + Duration::from_secs(seconds);
    let signal = |seconds: u64, interval| Signal {
        now: at(seconds),
        arrivals: 0,
        reading: Some(Reading {
            at: at(seconds),
            visible: 0,
            in_flight: 0,
        }),
        interval,
        start_delay: None,
        ready: 5,
        starting: 0,
    };
    let good = Interval {
        length: Duration::from_secs(1),
        arrivals: 50,
        completions: 50,
        busy: Duration::from_secs(1),
        busy_squares: 0.04,
        waiting: Duration::from_millis(10),
        response: Duration::from_secs(2),
    };
    let first = policy.decide(&signal(1, Some(Ok(good))));
    assert!(!first.held, "{first:?}");
    let nan = Interval {
        busy_squares: f64::NAN,
        ..good
    };
    let inconsistent = Interval {
        response: Duration::ZERO,
        ..good
    };
    let none = Interval {
        length: Duration::ZERO,
        ..good
    };
    for (second, bad) in [
        (2, Ok(nan)),
        (3, Ok(inconsistent)),
        (4, Ok(none)),
        (5, Err(SignalError::CountersFell)),
    ] {
        let decision = policy.decide(&signal(second, Some(bad)));
        assert!(decision.held && decision.why.contains("holding"), "{decision:?}");
        assert_eq!(decision.wanted, first.wanted);
    }
    let silent = policy.decide(&signal(30, None));
    assert!(silent.held && silent.why.contains("no report"), "{silent:?}");
    let mut no_reading = signal(31, Some(Ok(good)));
    no_reading.reading = None;
    assert!(policy.decide(&no_reading).held);
    assert!(!policy.decide(&signal(32, Some(Ok(good)))).held);
}
