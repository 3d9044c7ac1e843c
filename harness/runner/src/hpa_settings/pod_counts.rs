//! The number of pods over time: as recorded in a trial, or as another autoscaler would have set it under the same
//! load.
//!
//! An `AverageObject` holds the settings of an HPA.

use std::time::Duration;

use tally_base::{Instant, nanos};
use tally_history::TrialTime;
use tally_scaling::hpa::{AverageObject, State, reconcile, record_scale_write};
use tally_scaling::{Bounds, Interval, LoadForecast, Reading, Rules, Scaler, Signal, policy};

use super::error::WhatIfError;
use super::record::{FIRST_SAMPLE_DELAY, Record, RecordedSync, Size};
use super::{Row, load_over_target, metrics, scale};

/// The controller's reconcile period (`--horizontal-pod-autoscaler-sync-period`).
const RECONCILE_PERIOD: Duration = Duration::from_secs(15);

/// A change in the number of pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Step {
    at: TrialTime,
    /// Desired pods.
    wanted: u32,
    /// Pods that take requests.
    ready: u32,
}

/// The number of pods over time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PodCounts(Vec<Step>);

impl PodCounts {
    pub(super) fn recorded(sizes: &[(TrialTime, Size)]) -> Self {
        let step = |&(at, size): &(TrialTime, Size)| Step {
            at,
            wanted: size.wanted,
            ready: size.serving,
        };
        Self(sizes.iter().map(step).collect())
    }

    /// The counts that an autoscaler with these settings would produce. It reconciles every `period`, or else when
    /// the live one did.
    pub(super) fn simulate(
        hpa: &AverageObject,
        record: &Record,
        period: Option<Duration>,
    ) -> Result<Self, WhatIfError> {
        let mut state = State::default();
        Self::simulate_with(hpa, record, period, |now, sync, pods| {
            let readings = metrics(hpa, sync, pods);
            let scale = scale(pods.wanted, pods.serving);
            let Some(outcome) = reconcile(&hpa.spec, &mut state, now, Some(&scale), &readings) else {
                return Ok(pods.wanted);
            };
            if let Some(error) = outcome.error() {
                return Err(WhatIfError::Metric(error.clone()));
            }
            let write_succeeded = true;
            record_scale_write(&hpa.spec, &mut state, now, &outcome, write_succeeded);
            Ok(outcome.desired.max(0) as u32)
        })
    }

    /// Simulates pods that start and stop. At each reconcile, `decide` returns the desired number of pods. The
    /// initial number is the recorded one, clamped to the bounds of `hpa`.
    pub(super) fn simulate_with(
        hpa: &AverageObject,
        record: &Record,
        period: Option<Duration>,
        mut decide: impl FnMut(Instant, &RecordedSync, Size) -> Result<u32, WhatIfError>,
    ) -> Result<Self, WhatIfError> {
        let (reconcile_times, lookahead) = match period {
            // A recorded value existed before the live autoscaler read it, on average for half a period. So the
            // simulation reads that far ahead in the record.
            Some(period) => (
                (0..=record.end.0)
                    .step_by(nanos(period) as usize)
                    .map(TrialTime)
                    .collect(),
                RECONCILE_PERIOD / 2,
            ),
            None => (reconcile_times(record), Duration::ZERO),
        };

        let initial_pods = record.syncs[0]
            .pods
            .wanted
            .clamp(hpa.spec.min.max(1) as u32, hpa.spec.max as u32);
        let mut counts = Self(vec![Step {
            at: TrialTime::START,
            wanted: initial_pods,
            ready: initial_pods,
        }]);

        // When pods that start will be ready.
        let mut ready_times: Vec<TrialTime> = Vec::new();
        let mut wanted = initial_pods;
        let mut ready = initial_pods;
        for at in reconcile_times {
            while let Some(ready_at) = ready_times.first().copied().filter(|ready_at| *ready_at <= at) {
                ready_times.remove(0);
                ready += 1;
                counts.0.push(Step {
                    at: ready_at,
                    wanted,
                    ready,
                });
            }

            // Only pods that have been ready for long enough have a metric sample.
            let pods_with_sample = counts
                .0
                .iter()
                .rfind(|step| step.at + FIRST_SAMPLE_DELAY <= at)
                .map_or(initial_pods, |step| step.ready);
            let pods = Size {
                unmeasured: ready.saturating_sub(pods_with_sample),
                wanted,
                serving: ready,
                unready: 0,
                starting: ready_times.len() as u32,
            };

            let desired = decide(Instant::from_nanos(at.0), record.sync_at(at + lookahead), pods)?;
            if desired != wanted {
                wanted = desired;
                let existing = ready + ready_times.len() as u32;
                ready_times.extend((existing..wanted).map(|_| at + record.pod_start_time));
                // Pods that are not ready are removed first, as a ReplicaSet does.
                let mut surplus = existing.saturating_sub(wanted);
                while surplus > 0 && ready_times.pop().is_some() {
                    surplus -= 1;
                }
                ready -= surplus;
                counts.0.push(Step { at, wanted, ready });
            }
        }
        Ok(counts)
    }

    /// Summarises the counts; `recorded` supplies the recorded autoscaler's target.
    pub(super) fn row(&self, settings: &str, record: &Record, recorded: &AverageObject) -> Row {
        let mut row = Row {
            settings: settings.to_owned(),
            grew: None,
            most: 0,
            pod_seconds: 0.0,
            above_target: 0.0,
            flaps: 0,
        };
        let mut last_change_grew = None;
        for (index, step) in self.0.iter().enumerate() {
            row.most = row.most.max(step.wanted);
            if let Some(previous) = self.0[..index].last()
                && previous.wanted != step.wanted
            {
                let grows = step.wanted > previous.wanted;
                if grows {
                    row.grew.get_or_insert(step.at.as_secs_f64());
                }
                if last_change_grew == Some(!grows) {
                    row.flaps += 1;
                }
                last_change_grew = Some(grows);
            }
            let until = self.0.get(index + 1).map_or(record.end, |next| next.at);
            row.pod_seconds += f64::from(step.wanted.max(step.ready)) * seconds(step.at, until);
            row.above_target += seconds_above_target(record, recorded, step.at, until, step.ready);
        }
        row
    }
}

/// Reconcile times: those of the live autoscaler, plus one per period where it reported no change.
fn reconcile_times(record: &Record) -> Vec<TrialTime> {
    let mut reconcile_times = Vec::new();
    for (index, sync) in record.syncs.iter().enumerate() {
        let next = record.syncs.get(index + 1).map_or(record.end, |next| next.at);
        // Leaves out a time so close to the next recorded reconcile that it would be the same one.
        let until = next - RECONCILE_PERIOD / 2;
        reconcile_times.push(sync.at);
        reconcile_times.extend(
            (1..)
                .map(|n| sync.at + RECONCILE_PERIOD * n)
                .take_while(|at| *at < until),
        );
    }
    reconcile_times
}

fn seconds(from: TrialTime, until: TrialTime) -> f64 {
    until.nanos_since(from) as f64 / 1e9
}

/// Seconds between `from` and `until` in which the load on `ready` pods exceeded their target.
fn seconds_above_target(
    record: &Record,
    recorded: &AverageObject,
    from: TrialTime,
    until: TrialTime,
    ready: u32,
) -> f64 {
    let syncs = record.syncs.iter().enumerate();
    let seconds_per_sync = syncs.map(|(index, sync)| {
        let next = record
            .syncs
            .get(index + 1)
            .map_or(TrialTime::NEVER, |next| next.at);
        let begin = if index == 0 { TrialTime::START } else { sync.at };
        let is_above = load_over_target(recorded, sync, ready) > 1.0;
        if is_above {
            seconds(from.max(begin), until.min(next))
        } else {
            0.0
        }
    });
    seconds_per_sync.sum()
}

/// How often a policy other than the HPA decides.
const POLICY_INTERVAL: Duration = Duration::from_secs(1);
/// The tasks that a pod at its target load completes between two decisions.
const TASKS_PER_INTERVAL: u32 = 100;

/// The pod counts that `scaler` would produce, within the bounds of the recorded autoscaler.
///
/// Policies read tasks, so the metric is converted: a pod at its target has exactly as many tasks as the policy allows.
pub(super) fn with_policy(
    scaler: Scaler,
    recorded: &AverageObject,
    record: &Record,
) -> Result<PodCounts, WhatIfError> {
    let bounds = Bounds {
        min: recorded.spec.min.max(1) as u32,
        max: recorded.spec.max as u32,
    };
    let mut rules = Rules::new(
        bounds,
        TASKS_PER_INTERVAL,
        Rules::DEFAULT_SCALE_DOWN_AFTER,
        POLICY_INTERVAL,
    );
    rules.interval = POLICY_INTERVAL;
    rules.objective = POLICY_INTERVAL;
    let mut policy = policy(scaler, rules, &LoadForecast::default());
    policy.start(Some(record.syncs[0].pods.wanted));
    PodCounts::simulate_with(recorded, record, Some(POLICY_INTERVAL), |now, sync, pods| {
        // If a single pod would be at three times its target, three pods are needed.
        let pods_needed = load_over_target(recorded, sync, 1);
        let tasks = (pods_needed * f64::from(TASKS_PER_INTERVAL)).round() as u32;
        let time_per_task = POLICY_INTERVAL / TASKS_PER_INTERVAL;
        let count = u64::from(tasks);
        let interval = Interval {
            length: POLICY_INTERVAL,
            arrivals: count,
            completions: count,
            busy: time_per_task * tasks,
            busy_squares: time_per_task.as_secs_f64().powi(2) * f64::from(tasks),
            waiting: Duration::ZERO,
            response: time_per_task * tasks,
        };
        // `kalman` reads the rate, and would count the same tasks again as a backlog; the others read only the depth.
        let in_flight = if scaler == Scaler::Kalman {
            pods_needed.ceil() as u64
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
            start_delay: Some(record.pod_start_time),
            ready: pods.serving,
            starting: pods.starting,
        };
        Ok(policy.decide(&signal).wanted)
    })
}
