//! The platform's autoscaling settings.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_scaling::{HpaRules, Rules, Scaler};

/// Service times that change in the middle of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Drift {
    /// From when on requests are affected, counted from the start of the measure phase.
    pub at: Duration,
    /// The factor on their service times, above 0.
    pub factor: f64,
}

impl Drift {
    /// The bit of a work key that marks an affected request. The plan sets it, so that every world and repetition affects
    /// the same requests.
    pub const WORK_KEY_BIT: u64 = 1 << 63;

    /// The work key with the bit set or cleared.
    pub const fn mark_work_key(work_key: u64, drifted: bool) -> u64 {
        if drifted {
            work_key | Self::WORK_KEY_BIT
        } else {
            work_key & !Self::WORK_KEY_BIT
        }
    }
}

/// The tasks that the plan will bring to each layer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Forecast {
    /// Length of one time bucket; above zero.
    pub bucket: Duration,
    /// Tasks in each bucket, from the start of the plan on, per operation in the order of [`crate::Operation::ALL`].
    pub arrivals: [Vec<u32>; 4],
    /// From when on service times are drifted, and by what factor.
    #[serde(default)]
    pub drift: Option<(Duration, f64)>,
    /// With a shared pool, its load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared: Option<SharedForecast>,
}

/// The load that the plan will bring to a shared pool, whose tasks differ in their service times.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SharedForecast {
    /// The work of each bucket, in tasks of the mean service time.
    pub arrivals: Vec<u32>,
    /// The mean service time of all tasks.
    pub mean: Duration,
    /// Its squared coefficient of variation.
    pub variation: f64,
}

/// Settings of scaling policies, apart from bounds and threshold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Scaling {
    /// Policies that see every signal, but whose decisions are only recorded.
    pub shadows: Vec<Scaler>,
    /// The target for the 95th percentile of a task's time from ready to answered; policies with a model aim at it.
    pub objective: Duration,
    /// How often the scheduler reports the load of the layers; the interval of policies with a model.
    pub interval: Duration,
    /// How long a simulated set takes to start, 10 ms to 30 s; none for the world's default.
    pub start_delay: Option<Duration>,
    /// The CPUs that all simulated processes share; none if each has enough.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processors: Option<u32>,
    /// Warm spares: pods that run without an identity until they replace a failed member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spares: Option<u32>,
    /// The program of [`Scaler::Program`], with its arguments after spaces.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// See [`HpaRules`].
    pub hpa: HpaRules,
    /// See [`Drift`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drift: Option<Drift>,
    /// For the policies that know the plan; the harness fills it in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forecast: Option<Forecast>,
}

impl Scaling {
    /// How long after a spare was used the next one is started. Starting a pod takes CPU time, which the repair needs first.
    pub const SPARE_REFILL_DELAY: Duration = Duration::from_secs(2);

    /// True if `active` or a shadow needs the [`Forecast`].
    pub fn needs_forecast(&self, active: Scaler) -> bool {
        active.uses_forecast() || self.shadows.iter().any(|shadow| shadow.uses_forecast())
    }
}

impl Default for Scaling {
    fn default() -> Self {
        Self {
            shadows: Vec::new(),
            objective: Rules::DEFAULT_OBJECTIVE,
            interval: Rules::DEFAULT_INTERVAL,
            start_delay: None,
            processors: None,
            spares: None,
            program: None,
            hpa: HpaRules::default(),
            drift: None,
            forecast: None,
        }
    }
}

/// Where in an autoscaler's sync period a load begins. Steps of the golden ratio spread consecutive seeds evenly over it.
pub fn sync_phase(period: Duration, seed: u64) -> Duration {
    /// 2^64 divided by the golden ratio.
    const GOLDEN_STEP: u64 = 0x9E37_79B9_7F4A_7C15;
    let fraction = seed.wrapping_mul(GOLDEN_STEP) as f64 / u64::MAX as f64;
    period.mul_f64(fraction)
}
