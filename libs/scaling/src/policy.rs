//! The interface of scaling policies, and the policies, one per file.

mod clairvoyant;
mod dc2_ps;
mod fixed;
mod kalman;
mod keda;
mod kpa;
mod program;
mod threshold;
mod threshold_report;

pub use clairvoyant::{Clairvoyant, StaticOptimum};
pub use dc2_ps::Dc2Ps;
pub use fixed::Fixed;
pub use kalman::Kalman;
pub use keda::Keda;
pub use kpa::Kpa;
pub use program::{ExternalScaler, NoExternalScaler, ProgramPolicy};
pub use threshold::Threshold;
pub use threshold_report::ThresholdReport;

use crate::hpa::HpaPolicy;
use crate::{LoadForecast, Rules, Scaler, Signal};

/// How many sets there should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The total, sets that are still starting included; within the bounds.
    pub wanted: u32,
    /// True if the input was missing or stale, so that the last decision stands.
    pub held: bool,
    /// The inputs and the rule, human-readable: `depth 20 > 4 x 1: 5 sets`.
    pub why: String,
}

impl Decision {
    /// Follows the reason in `why` of a held decision. Stored events have the reason only in that text, so it must not change.
    pub const HOLD_MARKER: &str = ": holding";

    /// A decision from usable input.
    pub(crate) fn new(wanted: u32, why: String) -> Self {
        Self {
            wanted,
            held: false,
            why,
        }
    }

    /// The first decision: `previous`, the sets wanted before a restart, or else the policy's starting point.
    pub(crate) fn first(wanted: u32, previous: Option<u32>) -> Self {
        let why = match previous {
            Some(sets) => format!("resumed at {sets}"),
            None => "started at the minimum".to_owned(),
        };
        Self::new(wanted, why)
    }

    /// Keeps the last decision, because the input is unusable.
    pub(crate) fn hold(wanted: u32, reason: impl std::fmt::Display) -> Self {
        Self {
            wanted,
            held: true,
            why: format!("{reason}{} {wanted}", Self::HOLD_MARKER),
        }
    }
}

/// One policy for one layer. It remembers what it needs; everything else comes with the signal.
pub trait Policy: std::fmt::Debug + Send {
    /// Its name in files and flags.
    fn name(&self) -> String;

    /// The first decision: `previous`, the sets wanted before a restart, or else the policy's starting point.
    fn start(&mut self, previous: Option<u32>) -> Decision;

    /// The decision on this signal. Always within the bounds; a missing or stale reading holds the last decision.
    fn decide(&mut self, signal: &Signal) -> Decision;
}

/// The policy of that name, for one layer. Only policies that know the plan use `forecast`.
pub fn policy(scaler: Scaler, rules: Rules, forecast: &LoadForecast) -> Box<dyn Policy> {
    match scaler {
        Scaler::Threshold => Box::new(Threshold::new(rules)),
        Scaler::ThresholdReport => Box::new(ThresholdReport::new(rules)),
        Scaler::Hpa | Scaler::HpaCpu80 | Scaler::HpaCpu50 | Scaler::Hpa1s => {
            Box::new(HpaPolicy::preset(scaler, rules))
        }
        Scaler::Keda => Box::new(Keda::new(rules)),
        Scaler::Kpa => Box::new(Kpa::new(rules)),
        Scaler::Kalman => Box::new(Kalman::new(rules)),
        Scaler::Dc2Ps => Box::new(Dc2Ps::new(rules)),
        Scaler::StaticOptimum => Box::new(StaticOptimum::new(rules, forecast)),
        Scaler::Clairvoyant => Box::new(Clairvoyant::new(rules, forecast.clone())),
        Scaler::Fixed(sets) => Box::new(Fixed::new(rules, sets)),
        // A placeholder that always holds. A caller that can start the program builds the policy itself.
        Scaler::Program => Box::new(ProgramPolicy::new(rules, "", Box::new(NoExternalScaler))),
    }
}
