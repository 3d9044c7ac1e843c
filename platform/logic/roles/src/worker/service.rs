//! The simulated service time of an operation, as a pure function.

use std::time::Duration;

use tally_model::{Drift, Job, Layer, Operation, PlatformConfig, Work, WorkDistribution, WorkKind};

/// The longest service time, as a multiple of the mean, so that no task outlives every timeout.
const MAX_FACTOR: f64 = 20.0;

/// The service time of a job: how much of it is waiting, and how much is computing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Service {
    /// CPU time, spent first.
    pub(crate) spin: Duration,
    /// Idle time, which follows.
    pub(crate) delay: Duration,
}

impl Service {
    /// CPU time plus idle time.
    pub(crate) const fn total(self) -> Duration {
        self.spin.saturating_add(self.delay)
    }

    fn add(&mut self, work: Work, time: Duration) {
        let spin = match work.kind {
            WorkKind::Spin => time,
            // `processor` is the percentage of the time that uses the CPU.
            WorkKind::Delay => time * u32::from(work.processor.min(100)) / 100,
        };
        self.spin = self.spin.saturating_add(spin);
        self.delay = self.delay.saturating_add(time.saturating_sub(spin));
    }
}

/// The service time of `job`, drawn from the platform's seed, the request's work key and the task's index; none if its
/// operation has no service time. A whole expression takes the sum of the times that its operations would have taken. Equal
/// arguments give equal times on every machine of one architecture.
pub(crate) fn service(config: &PlatformConfig, job: &Job, work_key: u64) -> Option<Service> {
    let own_work = config.work_of_job(job);
    if own_work.is_none() && !config.has_service_time(job.operation) {
        return None;
    }

    let mut service = Service::default();
    let mut add = |work: Option<Work>, index| {
        if let Some(work) = work {
            service.add(work, draw_service_time(config, work, work_key, index));
        }
    };
    match &job.expression {
        None => add(own_work, job.task.index),
        Some(text) => {
            let tasks = tally_expression::parse(text).map_or(Vec::new(), |parsed| parsed.dag().tasks);
            for task in tasks {
                add(config.work_of(task.operation), task.index);
            }
        }
    }
    Some(service)
}

/// The service time of a job at a worker's replicas; none unless `work.replicas` is set.
pub(crate) fn replica_service(config: &PlatformConfig, job: &Job, work_key: u64) -> Option<Service> {
    if !config.work_of_job(job)?.replicas {
        return None;
    }
    service(config, job, work_key)
}

/// How long a job takes in all; see `service`.
pub fn service_time(config: &PlatformConfig, job: &Job, work_key: u64) -> Option<Duration> {
    service(config, job, work_key).map(Service::total)
}

/// The service time of one operation.
fn draw_service_time(config: &PlatformConfig, work: Work, work_key: u64, index: u16) -> Duration {
    let mean = match config.scaling.drift {
        // A bit of the work key marks the requests to which the drift, a change of the mean, applies.
        Some(drift) if work_key & Drift::WORK_KEY_BIT != 0 => work.mean.mul_f64(drift.factor),
        _ => work.mean,
    };
    let (first, second) = uniform_pair(config.seed, work_key, index);
    let factor = match work.distribution {
        WorkDistribution::Fixed => 1.0,
        // Inverse transform sampling. `first` is below 1, so the logarithm is finite.
        WorkDistribution::Exponential => -(1.0 - first).ln(),
        WorkDistribution::LogNormal => log_normal(first, second),
    };
    mean.mul_f64(factor.clamp(0.0, MAX_FACTOR))
}

/// The longest that any single operation of a layer takes; zero without a model for it.
pub(crate) fn longest_service(config: &PlatformConfig, layer: Layer) -> Duration {
    let drift = config.scaling.drift.map_or(1.0, |drift| drift.factor.max(1.0));
    let served = Operation::ALL
        .into_iter()
        .filter(|operation| layer.serves(*operation));
    let functions = config
        .functions
        .iter()
        .filter(|(name, _)| config.layer_of_function(name) == layer);
    let means = served
        .filter_map(|operation| config.work_of(operation))
        .chain(functions.map(|(_, work)| *work))
        .map(|work| work.mean);
    means.max().unwrap_or_default().mul_f64(drift * MAX_FACTOR)
}

/// Mean 1, coefficient of variation 1: sigma^2 = ln 2, mu = -sigma^2 / 2. Normal by Box-Muller.
fn log_normal(first: f64, second: f64) -> f64 {
    let variance = std::f64::consts::LN_2;
    let radius = (-2.0 * (1.0 - first).ln()).sqrt();
    let normal = radius * (std::f64::consts::TAU * second).cos();
    variance.sqrt().mul_add(normal, -variance / 2.0).exp()
}

/// Two uniform numbers in [0, 1), determined by the arguments.
fn uniform_pair(seed: u64, work_key: u64, index: u16) -> (f64, f64) {
    let mut hasher = blake3::Hasher::new_derive_key("tally v1 service time");
    hasher.update(&seed.to_be_bytes());
    hasher.update(&work_key.to_be_bytes());
    hasher.update(&index.to_be_bytes());
    let bytes = hasher.finalize();
    let uniform_at = |at: usize| {
        let mut word = [0; 8];
        word.copy_from_slice(&bytes.as_bytes()[at..at + 8]);
        // The top 53 bits are as many as an `f64` holds exactly.
        (u64::from_be_bytes(word) >> 11) as f64 / (1_u64 << 53) as f64
    };
    (uniform_at(0), uniform_at(8))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tally_model::{RequestId, TaskId, Work, WorkKind};

    fn config(distribution: WorkDistribution) -> PlatformConfig {
        let mut config = PlatformConfig::default();
        config.work[Operation::Mul.index()] = Some(Work {
            kind: WorkKind::Delay,
            mean: Duration::from_millis(20),
            distribution,
            replicas: false,
            processor: 0,
        });
        config
    }

    fn job(operation: Operation, index: u16) -> Job {
        Job {
            task: TaskId {
                request: RequestId(1),
                index,
            },
            operation,
            expression: None,
            left: "1".into(),
            right: "2".into(),
        }
    }

    /// Mean and standard deviation of 20,000 draws, in milliseconds.
    fn moments(distribution: WorkDistribution) -> (f64, f64) {
        let config = config(distribution);
        let draws: Vec<f64> = (0..20_000)
            .filter_map(|key| service_time(&config, &job(Operation::Mul, 0), key))
            .map(|time| time.as_secs_f64() * 1e3)
            .collect();
        let mean = draws.iter().sum::<f64>() / draws.len() as f64;
        let variance = draws.iter().map(|x| (x - mean).powi(2)).sum::<f64>() / draws.len() as f64;
        (mean, variance.sqrt())
    }

    /// Every distribution has the configured mean; the two that vary have a coefficient of variation of 1.
    #[test]
    fn draws_have_the_configured_mean_and_spread() {
        assert_eq!(moments(WorkDistribution::Fixed), (20.0, 0.0));
        for distribution in [WorkDistribution::Exponential, WorkDistribution::LogNormal] {
            let (mean, deviation) = moments(distribution);
            assert!((19.0..21.0).contains(&mean), "{distribution}: mean {mean}");
            assert!(
                (18.0..22.0).contains(&deviation),
                "{distribution}: deviation {deviation}"
            );
        }
    }

    /// A delay takes the same time if the CPU is used for a part of it.
    #[test]
    fn part_of_a_delay_can_use_the_cpu() {
        let mut config = config(WorkDistribution::Exponential);
        let (mul, job) = (Operation::Mul.index(), job(Operation::Mul, 0));
        let waits = service(&config, &job, 7).unwrap();
        assert!(waits.spin.is_zero() && !waits.delay.is_zero());
        config.work[mul] = config.work[mul].map(|work| Work {
            processor: 10,
            ..work
        });
        let mixed = service(&config, &job, 7).unwrap();
        assert_eq!(mixed.total(), waits.total());
        assert_eq!(mixed.spin, waits.total() / 10);
        config.work[mul] = config.work[mul].map(|work| Work {
            processor: 100,
            ..work
        });
        assert_eq!(service(&config, &job, 7).unwrap().spin, waits.total());
    }

    /// With drift configured, marked keys take longer by its factor; without drift they do not.
    #[test]
    fn marked_keys_take_longer_where_service_times_drift() {
        let mut config = config(WorkDistribution::Fixed);
        let draw = |config: &PlatformConfig, drifted| {
            service_time(config, &job(Operation::Mul, 0), Drift::mark_work_key(12, drifted)).unwrap()
        };
        assert_eq!(draw(&config, true), draw(&config, false));
        config.scaling.drift = Some(Drift {
            at: Duration::ZERO,
            factor: 1.5,
        });
        assert_eq!(draw(&config, false), Duration::from_millis(20));
        assert_eq!(draw(&config, true), Duration::from_millis(30));
    }

    /// A whole expression takes what its operations would have taken one by one, each by its own draw and its own kind.
    #[test]
    fn a_whole_expression_takes_the_sum_of_its_operations() {
        let mut config = config(WorkDistribution::Exponential);
        config.work[Operation::Add.index()] = config.work_of(Operation::Mul).map(|work| Work {
            kind: WorkKind::Spin,
            ..work
        });
        let draw = |config: &PlatformConfig, operation, index| {
            service_time(config, &job(operation, index), 7).unwrap()
        };
        let sums = draw(&config, Operation::Add, 0) + draw(&config, Operation::Add, 1);
        let product = draw(&config, Operation::Mul, 2);
        let whole = Job {
            expression: Some("(1+2)*(3+4)-5".into()),
            ..job(Operation::Sub, 0)
        };
        assert_eq!(service(&config, &whole, 7), None, "its layer has no service time");
        config.dispatch = tally_model::Dispatch::Whole;
        let expected = Service {
            spin: sums,
            delay: product,
        };
        assert_eq!(service(&config, &whole, 7), Some(expected));
        assert_eq!(service_time(&config, &whole, 7), Some(sums + product));
        config.work = [None; 4];
        assert_eq!(service(&config, &whole, 7), None);
    }

    /// A draw depends on seed, work key and task index, and on nothing else; operations without a model take no time.
    #[test]
    fn a_draw_follows_from_seed_key_and_index() {
        let config = config(WorkDistribution::Exponential);
        let draw = |key, index| service_time(&config, &job(Operation::Mul, index), key);
        assert_eq!(draw(1, 0), draw(1, 0));
        assert_ne!(draw(1, 0), draw(2, 0));
        assert_ne!(draw(1, 0), draw(1, 1));
        let other = PlatformConfig {
            seed: 2,
            ..config.clone()
        };
        assert_ne!(service_time(&other, &job(Operation::Mul, 0), 1), draw(1, 0));
        assert_eq!(service_time(&config, &job(Operation::Add, 0), 1), None);
    }
}
