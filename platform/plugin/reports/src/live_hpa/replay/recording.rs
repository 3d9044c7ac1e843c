//! Groups the lines of `hpa.jsonl` by autoscaler and finds its reconciles.
//!
//! A reconcile is not recorded directly. It is inferred from a request for the metric, or from a status that says that
//! the metric could not be read.

use serde_json::Value;
use tally_history::HpaCondition;
use tally_model::Layer;
use tally_platform_history::{HPA_SETTLE_TIME, HpaFact, HpaLine};

/// A status belongs to the metric reading before it if it came within this many nanoseconds; a later one belongs to a reconcile
/// whose reading was not recorded.
const SETTLE_NS: i64 = HPA_SETTLE_TIME.as_nanos() as i64;

/// The lines of one file, by kind.
#[derive(Debug, Default)]
pub(super) struct Recording<'a> {
    /// The Kubernetes version of the cluster.
    pub(super) version: &'a str,
    pub(super) objects: Vec<Object<'a>>,
    readings: Vec<MetricReading<'a>>,
    statuses: Vec<Status<'a>>,
    sizes: Vec<DeploymentSize<'a>>,
}

/// An autoscaler.
#[derive(Debug)]
pub(super) struct Object<'a> {
    first_seen_at: i64,
    pub(super) name: &'a str,
    pub(super) operation: Layer,
    pub(super) spec: &'a Value,
    /// Whether another spec was recorded later.
    pub(super) has_spec_changed: bool,
}

#[derive(Debug)]
struct MetricReading<'a> {
    at: i64,
    operation: Layer,
    metric: &'a str,
    value: Option<f64>,
}

/// The status of an autoscaler after a reconcile.
#[derive(Debug)]
pub(super) struct Status<'a> {
    at: i64,
    name: &'a str,
    pub(super) desired: u32,
    pub(super) metrics: &'a Value,
    pub(super) conditions: &'a [HpaCondition],
}

#[derive(Debug)]
struct DeploymentSize<'a> {
    at: i64,
    name: &'a str,
    /// The desired, current and ready replicas of a Deployment.
    counts: [i32; 3],
}

/// One reconcile with everything that is known of it.
#[derive(Debug)]
pub(super) struct RecordedReconcile<'a> {
    pub(super) at: i64,
    pub(super) metric_value: Option<f64>,
    /// This and the next two are the Deployment's replica counts before the reconcile.
    pub(super) desired: i32,
    pub(super) current: i32,
    pub(super) ready: i32,
    pub(super) status: Option<&'a Status<'a>>,
}

impl<'a> Recording<'a> {
    pub(super) fn of(lines: &'a [HpaLine]) -> Self {
        let mut recording = Self::default();
        for line in lines {
            recording.add(line.at, &line.fact);
        }
        recording
    }

    fn add(&mut self, at: i64, fact: &'a HpaFact) {
        match fact {
            HpaFact::Server(version) => self.version = version,
            HpaFact::Object {
                name,
                operation,
                spec,
            } => match self.objects.iter_mut().find(|object| object.name == name) {
                Some(known) => known.has_spec_changed |= known.spec != spec,
                None => self.objects.push(Object {
                    first_seen_at: at,
                    name,
                    operation: *operation,
                    spec,
                    has_spec_changed: false,
                }),
            },
            HpaFact::Answer {
                operation,
                metric,
                value,
            } => self.readings.push(MetricReading {
                at,
                operation: *operation,
                metric,
                value: *value,
            }),
            // Before its first reconcile, an autoscaler's status is empty.
            HpaFact::Status { conditions, .. } if conditions.is_empty() => {}
            HpaFact::Status {
                name,
                desired,
                metrics,
                conditions,
                ..
            } => self.statuses.push(Status {
                at,
                name,
                desired: *desired,
                metrics,
                conditions,
            }),
            HpaFact::Deployment {
                name,
                wanted,
                there: current,
                ready,
            } => self.sizes.push(DeploymentSize {
                at,
                name,
                counts: [*wanted, *current, *ready].map(|count| i32::try_from(count).unwrap_or(i32::MAX)),
            }),
        }
    }

    /// The reconciles of an autoscaler for `metric` and the Deployment `target`, in the order of time. Those before the
    /// size of the target was known are left out.
    pub(super) fn reconciles(
        &self,
        object: &Object<'_>,
        metric: &str,
        target: &str,
    ) -> Vec<RecordedReconcile<'_>> {
        let is_own_reading = |reading: &&MetricReading<'_>| {
            reading.operation == object.operation
                && reading.metric == metric
                && reading.at >= object.first_seen_at
        };
        // The time of each reconcile, and the metric value that it read.
        let mut reconcile_starts: Vec<(i64, Option<f64>)> = self
            .readings
            .iter()
            .filter(is_own_reading)
            .map(|reading| (reading.at, reading.value))
            .collect();

        let has_reading = |at: i64| {
            reconcile_starts
                .iter()
                .any(|(read_at, _)| (0..SETTLE_NS).contains(&(at - read_at)))
        };
        let own_statuses = || self.statuses.iter().filter(|status| status.name == object.name);
        let failed_read_times: Vec<i64> = own_statuses()
            .filter(|status| status.is_metric_unavailable() && !has_reading(status.at))
            .map(|status| status.at)
            .collect();
        reconcile_starts.extend(failed_read_times.into_iter().map(|at| (at, None)));
        reconcile_starts.sort_by_key(|(at, _)| *at);

        // A status counts for a reconcile until the next reconcile begins, and for at most `SETTLE_NS`.
        let next_start = reconcile_starts
            .iter()
            .skip(1)
            .map(|(at, _)| *at)
            .chain([i64::MAX]);
        let status_deadlines = reconcile_starts
            .iter()
            .zip(next_start)
            .map(|((at, _), next_start)| next_start.min(at + SETTLE_NS));
        let reconciles =
            reconcile_starts
                .iter()
                .zip(status_deadlines)
                .filter_map(|(&(at, read), status_deadline)| {
                    let sizes = self
                        .sizes
                        .iter()
                        .filter(|size| size.name == target && size.at <= at);
                    let [desired, current, ready] = sizes.max_by_key(|size| size.at)?.counts;
                    Some(RecordedReconcile {
                        at,
                        metric_value: read,
                        desired,
                        current,
                        ready,
                        // An unchanged status is not recorded again, so the latest one applies.
                        status: own_statuses()
                            .filter(|status| status.at < status_deadline)
                            .max_by_key(|status| status.at),
                    })
                });
        reconciles.collect()
    }
}

impl Status<'_> {
    /// Whether it could not read its metric.
    fn is_metric_unavailable(&self) -> bool {
        let active = self
            .conditions
            .iter()
            .find(|condition| condition.kind == "ScalingActive");
        active
            .is_some_and(|condition| condition.status == "False" && condition.reason.starts_with("FailedGet"))
    }
}
