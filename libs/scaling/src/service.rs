//! Kalman filters for a layer's service time and for its overhead (a task's latency apart from waiting and service),
//! each on the logarithm of a positive mean.
//!
//! Logarithms, because the error of a mean is proportional to it. On a plain scale an estimate that is ten times too high
//! would take its own correction for noise, and a few tasks are enough to get there: one exponential service time in 800 is
//! 6.7 times the mean. On a logarithmic scale the noise does not depend on the estimate.

/// The estimate of a positive number, from the means of samples.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Mean {
    /// Its logarithm.
    log: f64,
    /// Variance of the logarithm.
    variance: f64,
}

impl Mean {
    /// Variance that the logarithm gains per interval: the number drifts by 1 %.
    const PROCESS_NOISE: f64 = 0.01 * 0.01;
    /// Standard deviations beyond which a measurement is an outlier.
    const OUTLIER_STD_DEVS: f64 = 3.0;

    /// A log-normal prior with this value, and a standard deviation of `spread` times the value.
    fn new(value: f64, spread: f64) -> Self {
        Self {
            log: value.ln(),
            variance: (spread * spread).ln_1p(),
        }
    }

    /// The estimate, with this many standard deviations added to its logarithm.
    fn value(&self, deviations: f64) -> f64 {
        (self.log + deviations * self.variance.sqrt()).exp()
    }

    fn predict(&mut self) {
        self.variance += Self::PROCESS_NOISE;
    }

    /// Corrects the estimate with the positive `mean` of `count` tasks, whose squared coefficient of variation is
    /// `variation`. Returns whether that mean was an outlier.
    ///
    /// The sum is modelled as a gamma variable of shape k = count / variation, whose logarithm has mean ln k - 1/(2k)
    /// and variance 1/k + 1/(2k^2), to the second order. An outlier is used nevertheless, because the load of a layer
    /// does jump: the variance is raised until it is plausible.
    fn update(&mut self, mean: f64, count: u64, variation: f64) -> bool {
        // The floor keeps the shape finite for constant service times.
        let shape = count as f64 / variation.max(0.01);
        let noise = 1.0 / shape + 0.5 / (shape * shape);
        // How far the measurement is from the estimate, corrected for the bias of the logarithm.
        let innovation = mean.ln() + 0.5 / shape - self.log;
        let outlier = self.is_outlier(innovation, shape);
        if outlier {
            self.variance = self.variance.max(innovation * innovation - noise);
        }
        let gain = self.variance / (self.variance + noise);
        self.log += gain * innovation;
        self.variance *= 1.0 - gain;
        outlier
    }

    /// Whether the ratio of the measured to the expected mean is beyond chance. Tested on its cube root, which for a gamma
    /// variable of any shape is nearly normal with mean 1 - 1/(9k) and variance 1/(9k) (Wilson and Hilferty, PNAS 17,
    /// 1931).
    fn is_outlier(&self, innovation: f64, shape: f64) -> bool {
        let sample_variance = 1.0 / (9.0 * shape);
        let cube_root = ((innovation - 0.5 / shape) / 3.0).exp();
        // The uncertainty of the expected value moves the cube root by a third as much.
        let variance = sample_variance + self.variance / 9.0;
        (cube_root - (1.0 - sample_variance)).abs() > Self::OUTLIER_STD_DEVS * variance.sqrt()
    }
}

/// Service time and overhead of a task, in seconds, and how the service time varies.
#[derive(Clone, Debug)]
pub struct ServiceFilter {
    service: Mean,
    overhead: Mean,
    /// Squared coefficient of variation, from 0 to 10.
    variation: f64,
    /// Completed tasks so far.
    samples: u64,
}

/// The completed tasks of an interval; times in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Completions {
    /// The number of tasks.
    pub count: u64,
    /// Service times added up.
    pub busy: f64,
    /// Their squares added up.
    pub busy_squares: f64,
    /// Response times without waiting, added up.
    pub response_without_waiting: f64,
}

impl ServiceFilter {
    /// Service time and overhead before anything is known.
    const INITIAL_SERVICE: f64 = 0.050;
    const INITIAL_OVERHEAD: f64 = 0.010;
    /// Their standard deviations, as multiples of the values.
    const INITIAL_SERVICE_SPREAD: f64 = 1.0;
    const INITIAL_OVERHEAD_SPREAD: f64 = 3.0;
    /// Shortest service time and overhead.
    const MIN_SERVICE: f64 = 0.000_1;
    const MIN_OVERHEAD: f64 = 0.000_01;
    /// Tasks over which the variation is averaged.
    const VARIATION_WINDOW: u64 = 300;
    /// The weight, in tasks, of the prior that service times are exponential.
    const PRIOR_SAMPLES: u64 = 10;

    /// A filter without observations.
    pub fn new() -> Self {
        let service = Mean::new(Self::INITIAL_SERVICE, Self::INITIAL_SERVICE_SPREAD);
        let overhead = Mean::new(Self::INITIAL_OVERHEAD, Self::INITIAL_OVERHEAD_SPREAD);
        Self {
            service,
            overhead,
            variation: 1.0,
            samples: 0,
        }
    }

    /// Learns from the completed tasks of an interval, if there are any.
    ///
    /// The service time follows from the utilization law: busy time is completed tasks times service time, whatever the
    /// distributions. The overhead is what remains of the response time without waiting. Both contain the same service
    /// times, so these are not measured twice.
    pub fn observe(&mut self, completions: &Completions) {
        self.service.predict();
        self.overhead.predict();
        if completions.count == 0 {
            return;
        }

        let count = completions.count as f64;
        let service = (completions.busy / count).max(Self::MIN_SERVICE);
        let overhead =
            ((completions.response_without_waiting - completions.busy) / count).max(Self::MIN_OVERHEAD);
        let is_outlier = self.service.update(service, completions.count, self.variation);
        if !is_outlier {
            // Compared with the estimated mean: the mean of a few tasks would hide half of their variation.
            let relative_mean_square = completions.busy_squares / count / self.service.value(0.0).powi(2);
            let past_samples = self.samples.min(Self::VARIATION_WINDOW) + Self::PRIOR_SAMPLES;
            let weight = count / (past_samples as f64 + count);
            // The squared coefficient of variation is E[S^2] / E[S]^2 - 1.
            self.variation += weight * (relative_mean_square - 1.0 - self.variation);
            self.variation = self.variation.clamp(0.0, 10.0);
        }

        // The overhead's variation is not measured, and is taken to be that of an exponential distribution.
        self.overhead.update(overhead, completions.count, 1.0);
        self.samples = self.samples.saturating_add(completions.count);
    }

    /// Service time with this many standard deviations added.
    pub fn service(&self, deviations: f64) -> f64 {
        self.service.value(deviations).max(Self::MIN_SERVICE)
    }

    /// Whether the estimates are based on more than the prior.
    pub(crate) const fn has_samples(&self) -> bool {
        self.samples > 0
    }

    /// Whether the tasks so far outweigh the prior.
    pub(crate) const fn outweighs_prior(&self) -> bool {
        self.samples >= Self::PRIOR_SAMPLES
    }

    /// A task's latency apart from waiting and service.
    pub fn overhead(&self) -> f64 {
        self.overhead.value(0.0).max(Self::MIN_OVERHEAD)
    }

    /// Squared coefficient of variation of the service times.
    pub const fn variation(&self) -> f64 {
        self.variation
    }
}

impl Default for ServiceFilter {
    fn default() -> Self {
        Self::new()
    }
}
