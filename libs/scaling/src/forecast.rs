//! The planned load. Only `clairvoyant` and `static-optimum` use it.

use std::time::Duration;

/// Keeps service times above zero, because policies divide by them.
const MIN_SERVICE_SECONDS: f64 = 1e-5;

/// How long a task takes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ServiceTime {
    pub mean: Duration,
    /// The squared coefficient of variation.
    pub variation: f64,
}

/// Arrivals and service time, taken from the experiment; empty without a forecast.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LoadForecast {
    /// Tasks that become ready in each interval of length `bucket`, from the first request of the plan on.
    pub arrivals: Vec<u32>,
    /// Length of an interval.
    pub bucket: Duration,
    /// The time at which service times change, and the factor by which they are multiplied from then on.
    pub drift: Option<(Duration, f64)>,
    /// The planned service time.
    pub service: Option<ServiceTime>,
}

impl LoadForecast {
    /// Mean service time in seconds at this time of the plan, and its squared coefficient of variation. The mean is at least a
    /// hundredth of a millisecond.
    pub(crate) fn service_mean_and_variation(&self, at: Duration) -> (f64, f64) {
        let Some(service) = self.service else {
            return (MIN_SERVICE_SECONDS, 0.0);
        };
        let factor = self
            .drift
            .filter(|(from, _)| at >= *from)
            .map_or(1.0, |(_, factor)| factor);
        (
            (service.mean.as_secs_f64() * factor).max(MIN_SERVICE_SECONDS),
            service.variation,
        )
    }
}
