//! Limits how many replicas the HorizontalPodAutoscaler adds or removes in one step. The rules depend on whether its
//! spec has a `behavior` field.

use tally_base::Instant;

use super::history::changed_within;
use super::{Behavior, Change, Compat, History, Reason, ScalingRules, Select, Spec};

/// A number of replicas and what bounded it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limited {
    pub replicas: i32,
    /// The limit that applied; `DesiredWithinRange` if none did.
    pub reason: Reason,
}

impl Limited {
    const fn within_range(replicas: i32) -> Self {
        Self {
            replicas,
            reason: Reason::DesiredWithinRange,
        }
    }
}

/// Without behavior: at most double (or 4), and within the bounds. Scaling down is not limited.
pub fn without_behavior(current: i32, desired: i32, min: i32, max: i32) -> Limited {
    let rate_limit = current.saturating_mul(2).max(4);
    if desired < min {
        return Limited {
            replicas: min,
            reason: Reason::TooFewReplicas,
        };
    }
    let (upper, reason) = if max > rate_limit {
        (rate_limit, Reason::ScaleUpLimit)
    } else {
        (max, Reason::TooManyReplicas)
    };
    if desired > upper {
        return Limited {
            replicas: upper,
            reason,
        };
    }
    Limited::within_range(desired)
}

/// With behavior: the policies of the direction, given past scale events, then the bounds.
pub fn with_behavior(
    spec: &Spec,
    behavior: &Behavior,
    history: &History,
    now: Instant,
    current: i32,
    desired: i32,
) -> Limited {
    let limiter = RateLimiter {
        history,
        now,
        current,
        compat: spec.compat,
    };

    if desired > current {
        // Earlier events may have used up more than the allowance, but a limit never reverses the direction.
        let rate_limit = limiter.up_limit(&behavior.up).max(current);
        let (upper, reason) = if spec.max > rate_limit {
            (rate_limit, Reason::ScaleUpLimit)
        } else {
            (spec.max, Reason::TooManyReplicas)
        };
        if desired > upper {
            return Limited {
                replicas: upper,
                reason,
            };
        }
    } else if desired < current {
        let rate_limit = limiter.down_limit(&behavior.down).min(current);
        let (lower, reason) = if spec.min < rate_limit {
            (rate_limit, Reason::ScaleDownLimit)
        } else {
            (spec.min, Reason::TooFewReplicas)
        };
        if desired < lower {
            return Limited {
                replicas: lower,
                reason,
            };
        }
    }
    Limited::within_range(desired)
}

/// Computes limits from the number of replicas at the start of each policy's period.
struct RateLimiter<'a> {
    history: &'a History,
    now: Instant,
    current: i32,
    compat: Compat,
}

impl RateLimiter<'_> {
    fn up_limit(&self, rules: &ScalingRules) -> i32 {
        let limits = rules.policies.iter().map(|policy| {
            let added = changed_within(&self.history.scale_ups, policy.period, self.now);
            let removed = changed_within(&self.history.scale_downs, policy.period, self.now);
            let removed = if self.compat.uses_both_directions() {
                removed
            } else {
                0
            };
            let at_period_start = i64::from(self.current) - added + removed;
            match policy.change {
                Change::Pods(pods) => saturate_to_i32(at_period_start + i64::from(pods)),
                // Rounded up: otherwise a small target would never grow.
                Change::Percent(percent) => {
                    (at_period_start as f64 * (1.0 + f64::from(percent) / 100.0)).ceil() as i32
                }
            }
        });
        match rules.select {
            Select::Disabled => self.current,
            Select::Max => limits.fold(i32::MIN, i32::max),
            Select::Min => limits.fold(i32::MAX, i32::min),
        }
    }

    fn down_limit(&self, rules: &ScalingRules) -> i32 {
        let limits = rules.policies.iter().map(|policy| {
            let added = changed_within(&self.history.scale_ups, policy.period, self.now);
            let added = if self.compat.uses_both_directions() {
                added
            } else {
                0
            };
            let removed = changed_within(&self.history.scale_downs, policy.period, self.now);
            let at_period_start = i64::from(self.current) - added + removed;
            match policy.change {
                Change::Pods(pods) => saturate_to_i32(at_period_start - i64::from(pods)),
                Change::Percent(percent) => {
                    (at_period_start as f64 * (1.0 - f64::from(percent) / 100.0)) as i32
                }
            }
        });
        // The largest change leaves the fewest replicas.
        match rules.select {
            Select::Disabled => self.current,
            Select::Max => limits.fold(i32::MAX, i32::min),
            Select::Min => limits.fold(i32::MIN, i32::max),
        }
    }
}

fn saturate_to_i32(wide: i64) -> i32 {
    wide.clamp(i64::from(i32::MIN), i64::from(i32::MAX)) as i32
}
