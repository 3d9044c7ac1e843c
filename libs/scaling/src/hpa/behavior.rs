//! The `behavior` field of a HorizontalPodAutoscaler: how fast its target may grow and shrink.

use std::time::Duration;

/// Rules for both directions.
#[derive(Clone, Debug, PartialEq)]
pub struct Behavior {
    pub up: ScalingRules,
    pub down: ScalingRules,
}

/// Rules for one direction.
#[derive(Clone, Debug, PartialEq)]
pub struct ScalingRules {
    /// Each limits the change within its period.
    pub policies: Vec<ScalingPolicy>,
    /// Which policy applies.
    pub select: Select,
    /// The stabilization window, at most an hour.
    pub window: Duration,
    /// The tolerance, as a fraction of the target; it overrides the controller's flag.
    pub tolerance: Option<f64>,
}

/// One limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScalingPolicy {
    /// The largest change allowed within `period`.
    pub change: Change,
    /// From 1 s to 1,800 s.
    pub period: Duration,
}

/// An amount of change, above 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Replicas.
    Pods(i32),
    /// Percent of the replicas at the start of the period.
    Percent(i32),
}

/// Which of several policies counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Select {
    /// The policy that allows the largest change.
    #[default]
    Max,
    /// The policy that allows the smallest change.
    Min,
    /// None: no change in this direction.
    Disabled,
}

impl Behavior {
    /// The defaults of an empty behavior; `window` is the scale-down window from the controller's flag.
    pub fn defaults(window: Duration) -> Self {
        Self {
            up: ScalingRules::default_up(),
            down: ScalingRules::default_down(window),
        }
    }

    /// A message for everything that Kubernetes would refuse.
    pub fn problems(&self) -> Vec<String> {
        let up = self.up.problems().into_iter().map(|text| format!("up: {text}"));
        let down = self
            .down
            .problems()
            .into_iter()
            .map(|text| format!("down: {text}"));
        up.chain(down).collect()
    }
}

impl ScalingRules {
    /// Longest window.
    pub const MAX_WINDOW: Duration = Duration::from_hours(1);
    /// Longest period of a policy.
    pub const MAX_PERIOD: Duration = Duration::from_mins(30);

    /// Defaults for scaling up: 4 pods or double per 15 s, whichever is more, at once.
    pub fn default_up() -> Self {
        let pods = ScalingPolicy::per_seconds(Change::Pods(4), 15);
        let percent = ScalingPolicy::per_seconds(Change::Percent(100), 15);
        Self {
            policies: vec![pods, percent],
            select: Select::Max,
            window: Duration::ZERO,
            tolerance: None,
        }
    }

    /// Defaults for scaling down: any number of pods at once, but not below what was recommended within `window`.
    pub fn default_down(window: Duration) -> Self {
        Self {
            policies: vec![ScalingPolicy::per_seconds(Change::Percent(100), 15)],
            select: Select::Max,
            window,
            tolerance: None,
        }
    }

    /// The longest period of its policies; zero without policies.
    pub(super) fn longest_period(&self) -> Duration {
        let periods = self.policies.iter().map(|policy| policy.period);
        periods.max().unwrap_or_default()
    }

    fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if self.policies.is_empty() {
            problems
                .push("policies is empty: give at least one, or leave it out for the defaults".to_owned());
        }
        if self.window > Self::MAX_WINDOW {
            problems.push(format!(
                "the window is {} s, at most 3600 s",
                self.window.as_secs()
            ));
        }
        if self
            .tolerance
            .is_some_and(|tolerance| !tolerance.is_finite() || tolerance < 0.0)
        {
            problems.push("the tolerance must be a number of at least 0".to_owned());
        }
        for (index, policy) in self.policies.iter().enumerate() {
            problems.extend(policy.problems(index));
        }
        problems
    }
}

impl ScalingPolicy {
    /// A policy with a period in seconds.
    pub const fn per_seconds(change: Change, seconds: u64) -> Self {
        Self {
            change,
            period: Duration::from_secs(seconds),
        }
    }

    fn problems(&self, index: usize) -> Vec<String> {
        let mut problems = Vec::new();
        let (Change::Pods(value) | Change::Percent(value)) = self.change;
        if value <= 0 {
            problems.push(format!(
                "policies[{index}]: the value is {value}, it must be above 0"
            ));
        }
        if self.period < Duration::from_secs(1) || self.period > ScalingRules::MAX_PERIOD {
            problems.push(format!(
                "policies[{index}]: the period is {} s, it must be 1 s to 1800 s",
                self.period.as_secs()
            ));
        }
        problems
    }
}
