//! A small Kalman filter for the rate of arrivals and its trend. [`crate::service`] has those for service time and
//! overhead.
//!
//! It takes its measurements one number at a time. A measurement more than three standard deviations off is used
//! nevertheless, because the load does jump: the state's variance is raised until the measurement is plausible.
//! Rejecting it would blind the filter for seconds after a real jump.
//!
//! The notation is the usual one: `x` is the state, here `[log rate, trend]`, `p` its covariance, `z` a measurement,
//! and `h` the row that maps the state to a measurement.

/// Squared standardised innovation above which a measurement is an outlier: three standard deviations.
const OUTLIER_THRESHOLD: f64 = 9.0;

/// A two-dimensional state and its covariance.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Estimate {
    x: [f64; 2],
    p: [[f64; 2]; 2],
}

impl Estimate {
    const fn new(x: [f64; 2], variance: [f64; 2]) -> Self {
        Self {
            x,
            p: [[variance[0], 0.0], [0.0, variance[1]]],
        }
    }

    /// Applies one measurement `z = h . x + noise` with the given variance, in Joseph form; true if it was an outlier.
    fn update(&mut self, z: f64, h: [f64; 2], noise: f64) -> bool {
        let innovation = z - (h[0] * self.x[0] + h[1] * self.x[1]);
        let mut predicted_variance = self.predicted_variance(h) + noise;
        let is_outlier = innovation * innovation > OUTLIER_THRESHOLD * predicted_variance;
        if is_outlier {
            self.inflate_variance(h, innovation * innovation - predicted_variance);
            predicted_variance = self.predicted_variance(h) + noise;
        }

        let ph = self.covariance_times(h);
        let gain = [ph[0] / predicted_variance, ph[1] / predicted_variance];
        self.x[0] += gain[0] * innovation;
        self.x[1] += gain[1] * innovation;

        // The Joseph form, with the gain K: P = (I - K h) P (I - K h)^T + K noise K^T. It is robust against rounding.
        let i_minus_kh = [
            [1.0 - gain[0] * h[0], -gain[0] * h[1]],
            [-gain[1] * h[0], 1.0 - gain[1] * h[1]],
        ];
        let mut p = [[0.0; 2]; 2];
        for (i, row) in p.iter_mut().enumerate() {
            for (j, cell) in row.iter_mut().enumerate() {
                let inner = |k: usize, l: usize| i_minus_kh[i][k] * self.p[k][l] * i_minus_kh[j][l];
                *cell = inner(0, 0) + inner(0, 1) + inner(1, 0) + inner(1, 1) + gain[i] * gain[j] * noise;
            }
        }

        // Rounding must not make the covariance asymmetric.
        let off_diagonal = f64::midpoint(p[0][1], p[1][0]);
        self.p = [[p[0][0], off_diagonal], [off_diagonal, p[1][1]]];
        is_outlier
    }

    /// Raises the variance of the state that dominates `h`, so that the measurement's variance grows by `increase`.
    fn inflate_variance(&mut self, h: [f64; 2], increase: f64) {
        let dominant = usize::from(h[1] * h[1] * self.p[1][1] > h[0] * h[0] * self.p[0][0]);
        self.p[dominant][dominant] += increase / (h[dominant] * h[dominant]);
    }

    fn covariance_times(&self, h: [f64; 2]) -> [f64; 2] {
        [
            self.p[0][0] * h[0] + self.p[0][1] * h[1],
            self.p[1][0] * h[0] + self.p[1][1] * h[1],
        ]
    }

    fn predicted_variance(&self, h: [f64; 2]) -> f64 {
        let ph = self.covariance_times(h);
        h[0] * ph[0] + h[1] * ph[1]
    }
}

/// Estimates the logarithm of the arrival rate, and its damped trend per interval.
#[derive(Clone, Debug)]
pub struct LoadFilter {
    estimate: Option<Estimate>,
    /// The index of dispersion of the counts: their variance around the prediction, divided by the mean.
    dispersion: f64,
}

impl LoadFilter {
    /// How much of the trend is left after an interval.
    const TREND_DAMPING: f64 = 0.9;
    /// The variance added per interval to the log rate and to the trend.
    const PROCESS_NOISE: [f64; 2] = [0.02 * 0.02, 0.01 * 0.01];
    const INITIAL_VARIANCE: [f64; 2] = [1.0, 0.01];
    /// Weight of the newest count in the dispersion.
    const DISPERSION_WEIGHT: f64 = 0.05;
    /// Standard deviations by which a count must be too low for a fall. Chance gives one such count in 30,000.
    const FALL_DEVIATIONS: f64 = 4.0;

    /// A filter without observations.
    pub const fn new() -> Self {
        Self {
            estimate: None,
            dispersion: 1.0,
        }
    }

    /// Records the arrivals of one interval. `length` is in seconds and above 0.
    pub fn observe(&mut self, arrivals: u64, length: f64) {
        let count = arrivals as f64;
        // An empty interval counts as half an arrival, because zero has no logarithm.
        let z = (count.max(0.5) / length).ln();
        let Some(estimate) = &mut self.estimate else {
            // The variance after a single count.
            let variance = [
                Self::INITIAL_VARIANCE[0].min(self.dispersion / count.max(1.0)),
                Self::INITIAL_VARIANCE[1],
            ];
            self.estimate = Some(Estimate::new([z, 0.0], variance));
            return;
        };
        predict(estimate);
        let mean = (estimate.x[0].exp() * length).max(0.5);
        // The logarithm of a count has a variance of about dispersion / count. Poisson arrivals, at 1, are the floor.
        let noise = self.dispersion.max(1.0) / count.max(1.0);
        let is_outlier = estimate.update(z, [1.0, 0.0], noise);
        if !is_outlier {
            let sample_dispersion = (count - mean) * (count - mean) / mean;
            self.dispersion += Self::DISPERSION_WEIGHT * (sample_dispersion.min(10.0) - self.dispersion);
        }
    }

    /// Whether an interval has so few arrivals that the load has fallen: at most half of the expected number, and further
    /// below it than chance explains.
    pub(crate) fn is_fall(&self, arrivals: u64, length: f64) -> bool {
        let expected = self.rate(0, 0.0) * length;
        let deviation = (self.dispersion.max(1.0) * expected).sqrt();
        expected - arrivals as f64 > (expected / 2.0).max(Self::FALL_DEVIATIONS * deviation)
    }

    /// Forgets the rate and its trend, so that the next count is taken as it is.
    pub(crate) const fn forget_rate(&mut self) {
        self.estimate = None;
    }

    /// The predicted tasks per second after `steps` intervals; 0 before the first observation. As a safety margin,
    /// the prediction starts `deviations` standard deviations above the estimated rate.
    pub fn rate(&self, steps: u32, deviations: f64) -> f64 {
        let Some(mut estimate) = self.estimate else {
            return 0.0;
        };
        let margin = deviations * estimate.p[0][0].max(0.0).sqrt();

        // Only the trend beyond its own uncertainty is followed. Noise would otherwise grow with every step.
        let trend = estimate.x[1];
        let uncertainty = estimate.p[1][1].max(0.0).sqrt();
        estimate.x[1] = (trend.abs() - uncertainty).max(0.0).copysign(trend);
        for _ in 0..steps {
            predict(&mut estimate);
        }
        (estimate.x[0] + margin).exp()
    }

    /// Variance over mean of the counts, from 0 to 10; about the squared variation of the times between arrivals.
    pub const fn dispersion(&self) -> f64 {
        self.dispersion
    }
}

impl Default for LoadFilter {
    fn default() -> Self {
        Self::new()
    }
}

/// Advances the estimate by one interval.
fn predict(estimate: &mut Estimate) {
    let damping = LoadFilter::TREND_DAMPING;
    let [level, trend] = estimate.x;
    let p = estimate.p;
    estimate.x = [level + trend, damping * trend];
    // P = F P F^T + process noise, written out for the transition F = [[1, 1], [0, damping]].
    let off_diagonal = damping * (p[0][1] + p[1][1]);
    estimate.p = [
        [
            p[0][0] + 2.0 * p[0][1] + p[1][1] + LoadFilter::PROCESS_NOISE[0],
            off_diagonal,
        ],
        [
            off_diagonal,
            damping * damping * p[1][1] + LoadFilter::PROCESS_NOISE[1],
        ],
    ];
}
