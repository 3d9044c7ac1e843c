//! The platform's requests in a plan, and the forecast of their tasks for policies that know the future.

use std::time::Duration;

use tally_base::nanos;
use tally_config::{ClosedLoad, Experiment, Load, Payload, Plan};
use tally_expression::{Dag, Operand};
use tally_model::{Dispatch, Drift, Forecast, Operation, PlatformConfig, Pools, SharedForecast};
use tally_workloads::Stream;

use crate::experiment::PlatformExperiment;
use crate::expr::{ExpressionStream, FixedExpression, shape_of};

/// The most requests of one closed-loop load, for all its users together. A trial that uses them up is inconclusive.
pub const MAX_CLOSED_LOOP_REQUESTS: u64 = 100_000;

/// The request's seed selects the service times of its tasks.
fn payload(expression: FixedExpression, seed: u64) -> Payload {
    Payload {
        text: expression.text,
        expected: expression.answer.map(String::from),
        seed,
    }
}

/// Generates the requests of an open-loop load from their due times.
pub(crate) fn requests(experiment: &Experiment, load: &Load) -> impl FnMut(u64) -> Payload + use<> {
    let stream = |purpose| Stream::new(experiment.seed, &load.name, purpose);
    let mut expressions = ExpressionStream::new(shape_of(&load.extension), stream("expressions"));
    let mut work_seeds = stream("work");
    let drift = experiment.platform().scaling.drift;
    // `drift` changes the service times from a given time on. The seed of a request says whether it is affected.
    let drift_start = drift.map(|drift| nanos(experiment.phases.warmup.saturating_add(drift.at)));
    move |due| {
        let seed = work_seeds.word();
        payload(
            expressions.draw(),
            drift_start.map_or(seed, |from| Drift::mark_work_key(seed, due >= from)),
        )
    }
}

/// The endless requests of one user of a closed-loop load; always the same for the same plan.
pub fn user_requests(load: &ClosedLoad, user: u32) -> impl Iterator<Item = Payload> + use<> {
    let stream = |purpose| Stream::new(load.seed, &load.name, &format!("{purpose} of user {user}"));
    let mut work_seeds = stream("work");
    ExpressionStream::new(shape_of(&load.extension), stream("expressions"))
        .map(move |expression| payload(expression, work_seeds.word()))
}

const FORECAST_BUCKET: Duration = Duration::from_millis(500);

/// What a plan means for the platform.
pub trait PlatformPlan {
    /// Tasks per operation and half second. A task counts when its request is due, although it may have to wait for
    /// operands. Closed loads are not included.
    ///
    /// With `dispatch = whole`, an expression counts at the layer of its root: its total service time, divided by the mean
    /// service time of one task there, or 1 if that is zero.
    fn forecast(&self, platform: &PlatformConfig) -> Forecast;
}

impl PlatformPlan for Plan {
    fn forecast(&self, platform: &PlatformConfig) -> Forecast {
        let bucket_ns = FORECAST_BUCKET.as_nanos() as u64;
        let bucket_count = usize::try_from(self.measure_end().div_ceil(bucket_ns)).unwrap_or(0);
        let mut arrivals: [Vec<f64>; 4] = std::array::from_fn(|_| vec![0.0; bucket_count]);
        let mut shared = (platform.pools == Pools::Shared).then(|| SharedLoad::new(bucket_count));
        for request in self.schedule.iter() {
            let Ok(expression) = tally_expression::parse_with_calls(request.payload) else {
                continue;
            };
            let bucket_index = usize::try_from(request.due / bucket_ns).unwrap_or(usize::MAX);
            let dag = expression.dag();
            if let Some(shared) = &mut shared {
                shared.add(bucket_index, &dag, platform);
            }
            for (layer, tasks) in tasks_of(&dag, platform) {
                // Function calls have no row in the forecast, and times after the measure phase no bucket.
                if let Some(count) = arrivals
                    .get_mut(layer.index())
                    .and_then(|counts| counts.get_mut(bucket_index))
                {
                    *count += tasks;
                }
            }
        }
        Forecast {
            bucket: FORECAST_BUCKET,
            shared: shared.map(SharedLoad::into_forecast),
            arrivals: arrivals.map(|counts| counts.into_iter().map(|count| count.round() as u32).collect()),
            drift: platform
                .scaling
                .drift
                .map(|drift| (self.phases.warmup.saturating_add(drift.at), drift.factor)),
        }
    }
}

/// Sums of the expected service times of a shared pool's tasks, in seconds.
struct SharedLoad {
    work_by_bucket: Vec<f64>,
    tasks: f64,
    squares: f64,
}

impl SharedLoad {
    /// What a task without a service time counts for, so that its bucket is not taken for an empty one.
    const MIN_SECONDS: f64 = 1e-5;

    fn new(bucket_count: usize) -> Self {
        Self {
            work_by_bucket: vec![0.0; bucket_count],
            tasks: 0.0,
            squares: 0.0,
        }
    }

    fn add(&mut self, bucket: usize, dag: &Dag, platform: &PlatformConfig) {
        let Some(bucket_work) = self.work_by_bucket.get_mut(bucket) else {
            return;
        };
        let operations_per_task = if platform.dispatch == Dispatch::Whole {
            usize::MAX
        } else {
            1
        };
        for operations in dag.tasks.chunks(operations_per_task) {
            let service_times = operations
                .iter()
                .filter_map(|task| match (task.operation, &task.left) {
                    (Operation::Call, Operand::Literal(name)) => platform.functions.get(name).copied(),
                    (operation, _) => platform.work_of(operation),
                });
            let (mut mean, mut variance) = (0.0, 0.0);
            for work in service_times {
                mean += work.mean.as_secs_f64();
                variance += work.mean.as_secs_f64().powi(2) * work.variation();
            }
            *bucket_work += Self::MIN_SECONDS.max(mean);
            self.squares += mean * mean + variance;
            self.tasks += 1.0;
        }
    }

    fn into_forecast(self) -> SharedForecast {
        let tasks = self.tasks.max(1.0);
        let mean = (self.work_by_bucket.iter().sum::<f64>() / tasks).max(Self::MIN_SECONDS);
        let in_mean_tasks = |work: f64| ((work / mean).round() as u32).max(u32::from(work > 0.0));
        SharedForecast {
            arrivals: self.work_by_bucket.into_iter().map(in_mean_tasks).collect(),
            mean: Duration::from_secs_f64(mean),
            variation: (self.squares / tasks / (mean * mean) - 1.0).max(0.0),
        }
    }
}

/// The tasks that an expression adds to each layer.
fn tasks_of(dag: &Dag, platform: &PlatformConfig) -> Vec<(Operation, f64)> {
    let operations = dag.tasks.iter().map(|task| task.operation);
    if platform.dispatch != Dispatch::Whole {
        return operations.map(|operation| (operation, 1.0)).collect();
    }

    // An unsplit expression goes to the layer of its root, so all of its work is counted in tasks of that operation.
    // The root is the last task.
    let Some(root) = operations.clone().next_back() else {
        return Vec::new();
    };
    let mean = |operation| {
        platform
            .work_of(operation)
            .map_or(0.0, |work| work.mean.as_secs_f64())
    };
    let total_service_time: f64 = operations.map(mean).sum();
    let tasks = if mean(root) > 0.0 {
        total_service_time / mean(root)
    } else {
        1.0
    };
    vec![(root, tasks)]
}

#[cfg(test)]
mod tests {
    use tally_model::{Work, WorkDistribution, WorkKind};

    use super::*;

    /// With `dispatch = whole`, the root's layer gets the service time of all operations, counted in its own tasks.
    #[test]
    fn a_whole_expression_counts_at_its_root() -> Result<(), String> {
        let dag = tally_expression::parse("(1+2)*(3+4)")
            .map_err(|error| error.to_string())?
            .dag();
        let mut platform = PlatformConfig::default();
        let [add, mul] = [Operation::Add, Operation::Mul];
        let operations = tasks_of(&dag, &platform);
        assert_eq!(operations, [(add, 1.0), (add, 1.0), (mul, 1.0)]);
        platform.dispatch = Dispatch::Whole;
        assert_eq!(tasks_of(&dag, &platform), [(mul, 1.0)]);
        let work = |millis| {
            Some(Work {
                kind: WorkKind::Delay,
                mean: Duration::from_millis(millis),
                distribution: WorkDistribution::Fixed,
                replicas: false,
                processor: 0,
            })
        };
        platform.work[add.index()] = work(30);
        platform.work[mul.index()] = work(20);
        assert_eq!(tasks_of(&dag, &platform), [(mul, 4.0)]);
        Ok(())
    }
}
