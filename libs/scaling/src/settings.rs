//! The names of the policies, and their settings.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_base::named;

macro_rules! scalers {
    ($($(#[doc = $help:literal])+ $variant:ident = $text:literal),+ $(,)?) => {
        /// A scaling policy: the one that drives the number of sets, or one that only records its decisions.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Scaler {
            $($(#[doc = $help])+ #[serde(rename = $text)] $variant,)+
            /// A fixed number of sets per operation, within the bounds: `fixed-3`.
            #[serde(rename = "fixed")]
            Fixed(u32),
            /// The user's own program.
            #[serde(rename = "program")]
            Program,
        }

        impl Scaler {
            /// The names of all policies but `fixed-N`, in the order of the documentation.
            pub const NAMES: &'static [&'static str] = &[$($text),+];

            /// The same names, each with what it means.
            pub const WORDS: &'static [(&'static str, &'static str)] =
                &[$(($text, concat!($($help),+).trim_ascii_start())),+];

            /// All policies but `fixed-N`, in the order of [`Scaler::NAMES`].
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The policy of that name in files and flags; `fixed-N` for N from 1 to [`Scaler::MAX_FIXED`].
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($text => Some(Self::$variant),)+
                    _ => {
                        let sets = name.strip_prefix("fixed-")?.parse().ok()?;
                        (1..=Self::MAX_FIXED).contains(&sets).then_some(Self::Fixed(sets))
                    }
                }
            }
        }

        impl std::fmt::Display for Scaler {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    $(Self::$variant => f.write_str($text),)+
                    Self::Fixed(sets) => write!(f, "fixed-{sets}"),
                    Self::Program => f.write_str("program"),
                }
            }
        }
    };
}

scalers!(
    /// Keeps at most `threshold` tasks per set, counting sets that are starting. Removes one set when fewer have sufficed for a while.
    Threshold = "threshold",
    /// The report's literal rule: every enqueue that sees the depth above the threshold adds a set, up to the bound.
    ThresholdReport = "threshold-report",
    /// The model of the HorizontalPodAutoscaler, with the parameters of `hpa`; by default on the depth of the layer every 15 s.
    Hpa = "hpa",
    /// The model on CPU at 80 % of the request every 15 s: the default for a Deployment.
    HpaCpu80 = "hpa-cpu80",
    /// The model on CPU at 50 % every 15 s, with stabilization windows of 0 s for scaling up and 60 s for scaling down.
    HpaCpu50 = "hpa-cpu50",
    /// The model on the depth of the layer every second, with windows of 0 s and 60 s: the strong baseline.
    Hpa1s = "hpa-1s",
    /// KEDA: scaling from and to zero, around the model of the HorizontalPodAutoscaler.
    Keda = "keda",
    /// Knative's pod autoscaler (KPA): average concurrency over a stable window, and a short one for panic.
    Kpa = "kpa",
    /// Two Kalman filters and a queueing model: rate, trend and service time are learned, and as many sets run as `objective` needs.
    Kalman = "kalman",
    /// One filter over a processor-sharing model, the baseline in the form of DC2.
    Dc2Ps = "dc2-ps",
    /// A reference bound: the fixed number of sets that the plan needs at its peak.
    StaticOptimum = "static-optimum",
    /// A reference bound: knows every arrival in advance, but still waits for sets to start.
    Clairvoyant = "clairvoyant",
);

impl Scaler {
    /// The largest N of `fixed-N`.
    pub const MAX_FIXED: u32 = 64;

    /// The Kubernetes autoscaler that this policy models; none if it is Tally's own.
    pub const fn model_of(self) -> Option<&'static str> {
        match self {
            Self::Hpa | Self::HpaCpu80 | Self::HpaCpu50 | Self::Hpa1s => {
                Some("the HorizontalPodAutoscaler (autoscaling/v2)")
            }
            Self::Keda => Some("KEDA's ScaledObject"),
            Self::Kpa => Some("Knative's KPA"),
            _ => None,
        }
    }

    /// True if it uses the [`crate::LoadForecast`], which no policy has in reality.
    pub const fn uses_forecast(self) -> bool {
        matches!(self, Self::StaticOptimum | Self::Clairvoyant)
    }
}

named!(
    /// What `hpa` scales on.
    HpaMetric {
        /// The depth of the layer, as an external metric with an average value per set.
        Queue = "queue",
        /// The share of its time that a set is busy, as the resource `cpu` with a request of one core.
        Cpu = "cpu",
    }
);

named!(
    /// Which Kubernetes `hpa` follows.
    HpaVersion {
        /// As Kubernetes 1.20.
        V1_20 = "1.20",
        /// As Kubernetes 1.28 to 1.32.
        V1_28 = "1.28",
        /// As Kubernetes 1.33 to 1.36.
        V1_33 = "1.33",
        /// As Kubernetes 1.37 and later.
        V1_37 = "1.37",
    }
);

/// Parameters of `hpa`; those that are none take the controller's default.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct HpaRules {
    /// The metric that it scales on.
    pub metric: HpaMetric,
    /// Tasks per set, or percent of the request; none for the threshold of the platform, or 80 %.
    pub target: Option<f64>,
    /// How often it reconciles.
    pub period: Duration,
    /// The scale-up stabilisation window. If a window or `up_pods` is set, the autoscaler has a `behavior`.
    pub up_window: Option<Duration>,
    /// The most pods that it adds within [`Self::UP_PERIOD`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub up_pods: Option<u32>,
    /// The scale-down stabilisation window.
    pub down_window: Option<Duration>,
    /// How far the metric may be above the target without a change, as a fraction of the target.
    pub up_tolerance: f64,
    /// How far the metric may be below the target without a change, as a fraction of the target.
    pub down_tolerance: f64,
    /// The Kubernetes version to model.
    pub version: HpaVersion,
}

impl HpaRules {
    /// The period of Kubernetes' default policies for scaling up, which `up_pods` replaces.
    pub const UP_PERIOD: Duration = Duration::from_secs(15);
}

impl Default for HpaRules {
    fn default() -> Self {
        Self {
            metric: HpaMetric::Queue,
            target: None,
            period: Duration::from_secs(15),
            up_window: None,
            up_pods: None,
            down_window: None,
            up_tolerance: 0.1,
            down_tolerance: 0.1,
            version: HpaVersion::V1_37,
        }
    }
}

/// Bounds on the number of sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// The minimum.
    pub min: u32,
    /// The maximum.
    pub max: u32,
}

/// Bounds, threshold, times and objective; every policy of one run has the same.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rules {
    /// Hard limits on the number of sets, `min <= max`.
    min: u32,
    max: u32,
    /// Tasks per set above which a layer is overloaded, at least 1; the original report uses 4.
    pub threshold: u32,
    /// Tasks that one set works on at a time, at least 1.
    pub slots: u32,
    /// How long demand must be low before one set is removed.
    pub scale_down_after: Duration,
    /// The age beyond which a reading of the depth is not used.
    pub stale_after: Duration,
    /// The objective for the p95 task latency, from ready to completed.
    pub objective: Duration,
    /// How often the layer's work is reported; above zero.
    pub interval: Duration,
    /// Parameters of `hpa`.
    pub hpa: HpaRules,
}

impl Rules {
    /// The default of [`Rules::scale_down_after`].
    pub const DEFAULT_SCALE_DOWN_AFTER: Duration = Duration::from_secs(10);
    /// The default of [`Rules::objective`].
    pub const DEFAULT_OBJECTIVE: Duration = Duration::from_millis(500);
    /// The default of [`Rules::interval`].
    pub const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);

    /// Rules with these bounds; a maximum below the minimum counts as the minimum, a threshold of 0 as 1.
    pub fn new(bounds: Bounds, threshold: u32, scale_down_after: Duration, stale_after: Duration) -> Self {
        Self {
            min: bounds.min,
            max: bounds.max.max(bounds.min),
            threshold: threshold.max(1),
            slots: 1,
            scale_down_after,
            stale_after,
            objective: Self::DEFAULT_OBJECTIVE,
            interval: Self::DEFAULT_INTERVAL,
            hpa: HpaRules::default(),
        }
    }

    /// The same rules with a minimum of at least one set.
    pub(crate) fn with_at_least_one_set(self) -> Self {
        Self {
            min: self.min.max(1),
            max: self.max.max(1),
            ..self
        }
    }

    /// The minimum number of sets.
    pub const fn min(&self) -> u32 {
        self.min
    }

    /// The maximum number of sets.
    pub const fn max(&self) -> u32 {
        self.max
    }

    /// The nearest number of sets within the bounds.
    pub fn clamp(&self, wanted: u64) -> u32 {
        u32::try_from(wanted)
            .unwrap_or(u32::MAX)
            .clamp(self.min, self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every policy has one name, also in JSON, and `fixed-N` has bounds.
    #[test]
    fn policy_names_round_trip() {
        for name in Scaler::NAMES.iter().copied().chain(["fixed-1", "fixed-64"]) {
            let scaler = Scaler::from_name(name).unwrap();
            assert_eq!(scaler.to_string(), name);
            let text = serde_json::to_string(&scaler).unwrap();
            assert_eq!(serde_json::from_str::<Scaler>(&text).unwrap(), scaler);
        }
        for name in ["fixed-0", "fixed-65", "fixed--1", "fixed", "Threshold", ""] {
            assert_eq!(Scaler::from_name(name), None, "{name}");
        }
    }
}
