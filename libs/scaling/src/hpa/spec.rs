//! The settings of an autoscaler, and the scale subresource of its target.

use std::time::Duration;

use super::{Behavior, Compat};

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
    /// Limits on steps; without them the older rules apply (at most double, and only a scale-down window).
    pub behavior: Option<Behavior>,
    /// The cluster-wide tolerance, which is a command-line flag of the controller.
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

    /// A message for everything that Kubernetes would refuse; empty if it would accept the spec.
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

/// Numbers of replicas, and whether their pods can be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scale {
    /// Replicas asked for (`spec.replicas`): "current" in every rule.
    pub requested: i32,
    /// Replicas that exist (`status.replicas`): used for average values of objects and external metrics, and to see that a value
    /// has no pods at all.
    pub existing: i32,
    /// Running and ready replicas: used only for values of objects and external metrics.
    pub ready: i32,
    /// Whether the pods can be found.
    pub selector: Selector,
}

impl Scale {
    /// A scale in which `replicas` are requested, exist and are ready.
    pub const fn settled(replicas: i32) -> Self {
        Self {
            requested: replicas,
            existing: replicas,
            ready: replicas,
            selector: Selector::Valid,
        }
    }
}

/// The label selector of the pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selector {
    /// It selects the pods of this target alone.
    Valid,
    /// It is missing or cannot be parsed.
    Invalid,
    /// Another autoscaler selects the same pods.
    Ambiguous,
}

/// Fractions of the target, at least 0; 0.1 is the default of the controller's flag.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tolerance {
    /// Below the target.
    pub down: f64,
    /// Above the target.
    pub up: f64,
}

impl Default for Tolerance {
    fn default() -> Self {
        Self { down: 0.1, up: 0.1 }
    }
}

impl Tolerance {
    /// True if this ratio of usage to target asks for no change. The bounds belong to the interval; NaN does not.
    ///
    /// `1 - down` and `1 + up` are computed as written: the form of 1.32 and before, `|1 - ratio|`, rounds differently.
    pub fn tolerates(self, ratio: f64, compat: Compat) -> bool {
        if compat.has_tolerance_interval() {
            1.0 - self.down <= ratio && ratio <= 1.0 + self.up
        } else {
            let tolerance = if ratio > 1.0 { self.up } else { self.down };
            (1.0 - ratio).abs() <= tolerance
        }
    }

    /// Applies the tolerances of a behavior over the flag's. Versions up to 1.32 know only the flag.
    pub(super) fn overridden(self, behavior: Option<&Behavior>, compat: Compat) -> Self {
        if !compat.has_tolerance_interval() {
            return self;
        }
        let Some(behavior) = behavior else {
            return self;
        };
        Self {
            down: behavior.down.tolerance.unwrap_or(self.down),
            up: behavior.up.tolerance.unwrap_or(self.up),
        }
    }
}
