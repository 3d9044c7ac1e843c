//! Replays the recorded metric of a workload with other scaling policies.
//!
//! They read tasks, so the metric is turned into tasks: a pod at its target is one that has exactly as much to do as the policy allows.

use std::time::Duration;

use tally_scaling::hpa::AverageObject;
use tally_scaling::{Bounds, Interval, LoadForecast, Reading, Rules, Scaler, Signal, policy};

use super::pod_counts::PodCounts;
use super::pressure;
use super::record::Record;

const STEP: Duration = Duration::from_secs(1);
/// Tasks that a pod at its target does in a step.
const TASKS: u32 = 100;

/// The pod counts that `scaler` would produce, within the bounds of the recorded autoscaler.
pub(super) fn simulate(
    scaler: Scaler,
    recorded: &AverageObject,
    record: &Record,
) -> Result<PodCounts, String> {
    let bounds = Bounds {
        min: recorded.spec.min.max(1) as u32,
        max: recorded.spec.max as u32,
    };
    let mut rules = Rules::new(bounds, TASKS, Rules::SCALE_DOWN_AFTER, STEP);
    (rules.interval, rules.objective) = (STEP, STEP);
    let mut policy = policy(scaler, rules, &LoadForecast::default());
    policy.start(Some(record.syncs[0].pods.wanted));
    PodCounts::follow(
        recorded,
        record,
        Some(STEP.as_nanos() as u64),
        |now, sync, pods| {
            let needed = pressure(recorded, sync, 1);
            let tasks = (needed * f64::from(TASKS)).round() as u32;
            let (each, count) = (STEP / TASKS, u64::from(tasks));
            let interval = Interval {
                length: STEP,
                arrivals: count,
                completions: count,
                busy: each * tasks,
                busy_squares: each.as_secs_f64().powi(2) * f64::from(tasks),
                waiting: Duration::ZERO,
                response: each * tasks,
            };
            // `kalman` reads the rate, and would count the same tasks again as a backlog; the others read only the depth.
            let in_flight = if scaler == Scaler::Kalman {
                needed.ceil() as u64
            } else {
                count
            };
            let signal = Signal {
                now,
                arrivals: count,
                reading: Some(Reading {
                    at: now,

                    visible: 0,
                    in_flight,
                }),
                interval: Some(Ok(interval)),
                start_delay: Some(Duration::from_nanos(record.start)),
                ready: pods.serving,
                starting: pods.starting,
            };
            Ok(policy.decide(&signal).wanted)
        },
    )
}
