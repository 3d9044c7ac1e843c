//! The specification of an autoscaler, and the flags of its controller.

use std::time::Duration;

use super::{Behavior, Compat, Tolerance};

/// How metrics are compared with their targets.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Calculation {
    /// How far a metric may be from its target without a change.
    pub tolerance: Tolerance,
    /// The Kubernetes version to model.
    pub compat: Compat,
}

/// One autoscaler.
#[derive(Clone, Debug, PartialEq)]
pub struct Spec {
    /// Fewest replicas, at least 0 and at most `max`.
    pub min: i32,
    /// Most replicas.
    pub max: i32,
    /// Limits on steps; without them the older rules apply (at most double, and a window for the way down only).
    pub behavior: Option<Behavior>,
    /// The controller's tolerance flag.
    pub tolerance: Tolerance,
    /// The controller's flag for the scale-down stabilisation window, 300 s by default; unused with a behavior, which has its
    /// own.
    pub downscale_stabilization: Duration,
    /// The Kubernetes version to model.
    pub compat: Compat,
}

impl Spec {
    /// The default of the flag `horizontal-pod-autoscaler-downscale-stabilization`.
    pub const DOWNSCALE_STABILIZATION: Duration = Duration::from_mins(5);

    /// With these bounds and the controller's defaults.
    pub fn new(min: i32, max: i32) -> Self {
        Self {
            min,
            max,
            behavior: None,
            tolerance: Tolerance::default(),
            downscale_stabilization: Self::DOWNSCALE_STABILIZATION,
            compat: Compat::default(),
        }
    }

    /// How metrics are compared with their targets.
    pub fn calculation(&self) -> Calculation {
        Calculation {
            tolerance: self.tolerance.overridden(self.behavior.as_ref(), self.compat),
            compat: self.compat,
        }
    }

    /// A message foreverything that Kubernetes would refuse; empty if it would accept the spec.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if self.min < 0 {
            problems.push(format!("min is {}, it must be at least 0", self.min));
        }
        if self.max < self.min.max(1) {
            problems.push(format!(
                "max is {}, it must be at least {}",
                self.max,
                self.min.max(1)
            ));
        }
        if let Some(behavior) = &self.behavior {
            problems.extend(behavior.problems());
        }
        problems
    }
}
