//! Kalman filters for a layer's service time and for its path (what a task takes besides waiting and service), each on the
//! logarithm of a positive mean.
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
    const DRIFT: f64 = 0.01 * 0.01;
    /// Standard deviations beyond which a measurement is a surprise.
    const SURPRISE: f64 = 3.0;

    /// Starts with this value and a standard deviation of so many times it, as of a log-normal number.
    fn new(value: f64, deviations: f64) -> Self {
        Self {
            log: value.ln(),
            variance: (deviations * deviations).ln_1p(),
        }
    }

    fn value(&self, deviations: f64) -> f64 {
        (self.log + deviations * self.variance.sqrt()).exp()
    }

    fn drift(&mut self) {
        self.variance += Self::DRIFT;
    }

    /// Takes the mean of `count` tasks with this squared coefficient of variation, above 0; true if it was a surprise.
    ///
    /// The sum is modelled as a gamma variable of shape k = count / variation, whose logarithm has mean ln k - 1/(2k) and
    /// variance 1/k + 1/(2k^2), to the second order. A surprising mean is used nevertheless, because the load of a layer
    /// does jump: the variance is raised until it is plausible.
    fn update(&mut self, mean: f64, count: u64, variation: f64) -> bool {
        let shape = count as f64 / variation.max(0.01);
        let noise = 1.0 / shape + 0.5 / (shape * shape);
        let innovation = mean.ln() + 0.5 / shape - self.log;
        let surprise = self.is_surprise(innovation, shape);
        if surprise {
            self.variance = self.variance.max(innovation * innovation - noise);
        }
        let gain = self.variance / (self.variance + noise);
        self.log += gain * innovation;
        self.variance *= 1.0 - gain;
        surprise
    }

    /// Whether the ratio of the measured to the expected mean is beyond chance. Tested on its cube root, which for a gamma
    /// variable of any shape is nearly normal with mean 1 - 1/(9k) and variance 1/(9k) (Wilson and Hilferty, PNAS 17,
    /// 1931).
    fn is_surprise(&self, innovation: f64, shape: f64) -> bool {
        let ninth = 1.0 / (9.0 * shape);
        let root = ((innovation - 0.5 / shape) / 3.0).exp();
        // The uncertainty of the expected value moves the cube root by a third as much.
        let variance = ninth + self.variance / 9.0;
        (root - (1.0 - ninth)).abs() > Self::SURPRISE * variance.sqrt()
    }
}

/// Service time and path of a task, in seconds, and how the service time varies.
#[derive(Clone, Debug)]
pub struct ServiceFilter {
    service: Mean,
    path: Mean,
    /// Squared coefficient of variation, from 0 to 10.
    variation: f64,
    /// Answered tasks so far.
    seen: u64,
    /// Those that the service time rests on: a surprise makes the filter forget the earlier ones.
    since_surprise: u64,
}

/// The answered tasks of an interval; times in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Answered {
    /// How many.
    pub count: u64,
    /// Service times added up.
    pub busy: f64,
    /// Their squares added up.
    pub busy_squares: f64,
    /// Response times without waiting, added up.
    pub unqueued: f64,
}

impl ServiceFilter {
    /// Service time and path before anything is known, and their standard deviations as multiples.
    const START: [(f64, f64); 2] = [(0.050, 1.0), (0.010, 3.0)];
    /// Shortest service time and path.
    const FLOOR: [f64; 2] = [0.000_1, 0.000_01];
    /// Tasks over which the variation is averaged.
    const MEMORY: u64 = 300;
    /// Tasks that the variation of exponential service times, assumed at first, counts for.
    const PRIOR: u64 = 10;

    /// Knows nothing.
    pub fn new() -> Self {
        let [service, path] = Self::START.map(|(value, deviations)| Mean::new(value, deviations));
        Self {
            service,
            path,
            variation: 1.0,
            seen: 0,
            since_surprise: 0,
        }
    }

    /// Learns from the answered tasks of an interval, if there are any.
    ///
    /// The service time follows from the utilization law: busy time is answered tasks times service time, whatever the
    /// distributions. The path is what remains of the response time without waiting. Both contain the same service times,
    /// so these are not measured twice.
    pub fn observe(&mut self, answered: &Answered) {
        self.service.drift();
        self.path.drift();
        if answered.count == 0 {
            return;
        }
        let count = answered.count as f64;
        let service = (answered.busy / count).max(Self::FLOOR[0]);
        let path = ((answered.unqueued - answered.busy) / count).max(Self::FLOOR[1]);
        if self.service.update(service, answered.count, self.variation) {
            self.since_surprise = 0;
        } else {
            // Compared with the estimated mean: the mean of a few tasks would hide half of their variation.
            let square = answered.busy_squares / count / self.service.value(0.0).powi(2);
            let memory = self.seen.min(Self::MEMORY) + Self::PRIOR;
            let weight = count / (memory as f64 + count);
            self.variation += weight * (square - 1.0 - self.variation);
            self.variation = self.variation.clamp(0.0, 10.0);
        }
        self.path.update(path, answered.count, 1.0);
        self.seen = self.seen.saturating_add(answered.count);
        self.since_surprise = self.since_surprise.saturating_add(answered.count);
    }

    /// Service time with this many standard deviations added.
    pub fn service(&self, deviations: f64) -> f64 {
        self.service.value(deviations).max(Self::FLOOR[0])
    }

    /// Whether the estimates rest on more than the assumptions at the start, or than a few surprising tasks.
    pub(crate) const fn is_measured(&self) -> bool {
        self.since_surprise >= Self::PRIOR
    }

    /// Path of a task that does not wait.
    pub fn path(&self) -> f64 {
        self.path.value(0.0).max(Self::FLOOR[1])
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
