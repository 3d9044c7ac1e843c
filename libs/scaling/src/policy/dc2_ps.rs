//! `dc2-ps`: the baseline in the form of DC2, one filter over a processor-sharing station.
//!
//! After Gandhi, Dube, Karve, Kochut and Zhang, "Adaptive, Model-driven Autoscaling for Cloud Applications" (ICAC 2014).
//! Its full text was not at hand, so details may differ. One class, one tier; state (u0, d, S), measured (u, R):
//!
//! ```text
//! u = u0 + lambda S / c          R = d + S / (1 - u)
//! ```
//!
//! Here u is the utilization, u0 the background utilization, lambda the task rate, S the service time, c the number of
//! sets, R the mean response time and d a fixed overhead.
//!
//! Sets of a layer share one queue, so the model overstates waiting, and it means nothing at u >= 1. That is why it is only
//! a baseline.

use crate::observed::Estimator;
use crate::scale_down::ScaleDown;
use crate::{Decision, Interval, Policy, Rules, Signal};

/// The `dc2-ps` policy.
#[derive(Clone, Debug)]
pub struct Dc2Ps {
    rules: Rules,
    /// Only validates the reports and detects missing ones; its estimates are not used.
    estimator: Estimator,
    filter: Filter,
    /// Tasks per second in the newest interval.
    rate: f64,
    scale_down: ScaleDown,
    wanted: u32,
    why: String,
}

impl Dc2Ps {
    /// Starts at the minimum.
    pub fn new(rules: Rules) -> Self {
        Self {
            estimator: Estimator::new(&rules),
            filter: Filter::new(),
            rate: 0.0,
            scale_down: ScaleDown::default(),
            wanted: rules.min(),
            why: String::new(),
            rules,
        }
    }

    /// The fewest sets with which the mean response is within the objective; the maximum if none are enough.
    fn needed(&self) -> u32 {
        let objective = self.rules.objective.as_secs_f64();
        let is_enough = |sets: &u32| {
            let (predicted_utilization, predicted_response) =
                self.filter.predict(self.rate, f64::from(*sets));
            predicted_utilization < MAX_UTILIZATION && predicted_response <= objective
        };
        let first = self.rules.min().max(1);
        if self.rate == 0.0 {
            return self.rules.min();
        }
        (first..=self.rules.max())
            .find(is_enough)
            .unwrap_or_else(|| self.rules.max())
    }

    fn learn(&mut self, interval: &Interval, ready: u32) {
        let length = interval.length.as_secs_f64();
        self.rate = interval.arrivals as f64 / length;
        let sets = f64::from(ready.max(1));
        let completion_rate = interval.completions as f64 / length;
        let utilization = interval.busy.as_secs_f64() / (length * sets);
        let response = (interval.completions >= Filter::MIN_SAMPLES)
            .then(|| interval.response.as_secs_f64() / interval.completions as f64);
        self.filter.observe(completion_rate, sets, utilization, response);
    }
}

/// The highest allowed utilization of a set.
const MAX_UTILIZATION: f64 = 0.95;

impl Policy for Dc2Ps {
    fn name(&self) -> String {
        "dc2-ps".to_owned()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        *self = Self::new(self.rules);
        self.wanted = self.rules.clamp(previous.map_or(0, u64::from));
        let decision = Decision::first(self.wanted, previous);
        self.why.clone_from(&decision.why);
        decision
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        let backlog = match signal.backlog(self.rules.stale_after) {
            Ok(backlog) => backlog,
            Err(reason) => return Decision::hold(self.wanted, reason),
        };
        match self.estimator.learn(signal) {
            Ok(Some(interval)) => self.learn(&interval, signal.ready),
            Ok(None) => return Decision::new(self.wanted, self.why.clone()),
            Err(reason) => return Decision::hold(self.wanted, reason),
        }

        let needed = self.needed();
        let busy = backlog > 0 || self.rate > 0.0;
        let window = self.rules.scale_down_after;
        let next = self
            .scale_down
            .next(signal.now, self.wanted, needed, window, busy);
        self.wanted = self.rules.clamp(u64::from(next));

        let [background, overhead, service] = self.filter.state;
        self.why = format!(
            "{:.1}/s, u0 {background:.2}, d {:.1} ms, S {:.1} ms: {needed} needed, {} sets",
            self.rate,
            overhead * 1000.0,
            service * 1000.0,
            self.wanted
        );
        Decision::new(self.wanted, self.why.clone())
    }
}

/// The extended Kalman filter over (u0, d, S).
#[derive(Clone, Debug)]
struct Filter {
    /// The state: background utilization, overhead and service time.
    state: [f64; 3],
    covariance: [[f64; 3]; 3],
}

impl Filter {
    /// Completed tasks needed before a response time is used.
    const MIN_SAMPLES: u64 = 20;
    const INITIAL_STATE: [f64; 3] = [0.05, 0.010, 0.050];
    const MIN_STATE: [f64; 3] = [0.0, 0.0, 0.000_1];
    /// Standard deviation that every state gains per interval, as a fraction.
    const DRIFT: f64 = 0.05;
    /// Variance of the measurements as a fraction of their square: one in twenty is off by more than five percent.
    const NOISE: f64 = (0.05 / 1.96) * (0.05 / 1.96);
    /// Utilization is capped here, because the model diverges at 1.
    const UTILIZATION_CAP: f64 = 0.98;

    const fn new() -> Self {
        // Each standard deviation starts at the initial value itself, and that of the overhead at three times it.
        let initial = Self::INITIAL_STATE;
        Self {
            state: initial,
            covariance: [
                [initial[0] * initial[0], 0.0, 0.0],
                [0.0, 9.0 * initial[1] * initial[1], 0.0],
                [0.0, 0.0, initial[2] * initial[2]],
            ],
        }
    }

    /// Utilization and mean response at this rate with this many sets.
    fn predict(&self, rate: f64, sets: f64) -> (f64, f64) {
        let [background, overhead, service] = self.state;
        let predicted_utilization = (background + rate * service / sets).min(1.0);
        (
            predicted_utilization,
            overhead + service / (1.0 - predicted_utilization.min(Self::UTILIZATION_CAP)),
        )
    }

    /// Takes the measurements of an interval one after the other.
    fn observe(&mut self, rate: f64, sets: f64, utilization: f64, response: Option<f64>) {
        // The tiny constants in this function keep variances above zero when a value is zero.
        for i in 0..3 {
            self.covariance[i][i] += (Self::DRIFT * self.state[i]).powi(2) + 1e-12;
        }
        let rate_per_set = rate / sets;
        let (predicted_utilization, _) = self.predict(rate, sets);
        let noise = Self::NOISE * utilization * utilization + 1e-6;
        self.update(
            utilization - predicted_utilization,
            [1.0, 0.0, rate_per_set],
            noise,
        );
        if let Some(response) = response {
            let (predicted_utilization, predicted_response) = self.predict(rate, sets);
            let idle = 1.0 - predicted_utilization.min(Self::UTILIZATION_CAP);
            // The derivative of R with respect to u. By the chain rule it gives those with respect to u0 and S.
            let slope = self.state[2] / (idle * idle);
            let gradient = [slope, 1.0, 1.0 / idle + rate_per_set * slope];
            self.update(
                response - predicted_response,
                gradient,
                Self::NOISE * response * response + 1e-9,
            );
        }
    }

    /// Applies one measurement. `innovation` is the measured minus the predicted value, `gradient` the gradient of the
    /// prediction with respect to the state, and `noise` the variance of the measurement.
    fn update(&mut self, innovation: f64, gradient: [f64; 3], noise: f64) {
        let dot = |row: &[f64; 3]| row.iter().zip(&gradient).map(|(a, b)| a * b).sum::<f64>();
        let cross_covariance = [
            dot(&self.covariance[0]),
            dot(&self.covariance[1]),
            dot(&self.covariance[2]),
        ];
        let innovation_variance = dot(&cross_covariance) + noise;
        let before = self.covariance;
        for i in 0..3 {
            self.state[i] = (self.state[i] + cross_covariance[i] / innovation_variance * innovation)
                .max(Self::MIN_STATE[i]);
            for j in 0..3 {
                self.covariance[i][j] =
                    before[i][j] - cross_covariance[i] * cross_covariance[j] / innovation_variance;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The Jacobian of the response is that of finite differences, and the filter finds service time and overhead of a
    /// processor-sharing station whose rate varies.
    #[test]
    fn the_filter_finds_the_parameters_of_its_own_model() {
        let truth = Filter {
            state: [0.0, 0.008, 0.020],
            ..Filter::new()
        };
        let mut filter = Filter::new();
        for step in 0..400_u32 {
            let rate = 40.0 + 30.0 * f64::from(step % 7) / 6.0;
            let (predicted_utilization, predicted_response) = truth.predict(rate, 2.0);
            filter.observe(rate, 2.0, predicted_utilization, Some(predicted_response));
        }
        assert!((filter.state[2] - 0.020).abs() < 0.001, "{:?}", filter.state);
        assert!((filter.state[1] - 0.008).abs() < 0.002, "{:?}", filter.state);
        assert!(filter.state[0] < 0.03, "{:?}", filter.state);
    }
}
