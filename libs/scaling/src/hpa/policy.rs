//! `hpa`: the model of the HorizontalPodAutoscaler as a scaling policy, on the depth of the layer or on how busy its sets
//! are.

use std::time::Duration;

use tally_base::Instant;

use super::cpu::Cpu;
use super::{
    Behavior, Change, Compat, Condition, ConditionType, Metric, Outcome, Reason, Scale, ScalingPolicy,
    Selector, Spec, State, Tolerance, TotalTarget, reconcile, record_scale_write,
};
use crate::{Decision, HpaMetric, HpaRules, HpaVersion, Policy, Rules, Scaler, Signal};

/// The target CPU utilization if none is configured, as in Kubernetes.
const DEFAULT_CPU_PERCENT: f64 = 80.0;

/// Reconciles once per period; in between, the last decision stands.
#[derive(Clone, Debug)]
pub struct HpaPolicy {
    name: Scaler,
    rules: Rules,
    spec: Spec,
    state: State,
    period: Duration,
    source: Source,
    wanted: u32,
    next_reconcile: Option<Instant>,
    /// The explanation of the last decision, repeated until the next reconcile.
    why: String,
}

/// The metric that the policy scales on.
#[derive(Clone, Debug)]
enum Source {
    /// The depth of the layer, an external metric. `target` is in thousandths of a task per set.
    Queue { target: i64 },
    /// How busy the sets are, the resource `cpu`.
    Cpu(Cpu),
}

impl HpaPolicy {
    /// A policy with the parameters of `rules.hpa`.
    pub fn new(rules: Rules) -> Self {
        Self::preset(Scaler::Hpa, rules)
    }

    /// One of the named configurations. `hpa` follows `rules.hpa`; the others ignore it.
    pub fn preset(name: Scaler, rules: Rules) -> Self {
        let zero = Some(Duration::ZERO);
        let minute = Some(Duration::from_mins(1));
        let hpa = match name {
            Scaler::HpaCpu80 => HpaRules {
                metric: HpaMetric::Cpu,
                ..HpaRules::default()
            },
            Scaler::HpaCpu50 => HpaRules {
                metric: HpaMetric::Cpu,
                target: Some(50.0),
                up_window: zero,
                down_window: minute,
                ..HpaRules::default()
            },
            Scaler::Hpa1s => HpaRules {
                period: Duration::from_secs(1),
                up_window: zero,
                down_window: minute,
                ..HpaRules::default()
            },
            _ => rules.hpa,
        };

        Self {
            spec: spec(&rules, &hpa),
            state: State::default(),
            period: hpa.period,
            source: Source::new(&rules, &hpa),
            wanted: rules.min(),
            next_reconcile: None,
            why: String::new(),
            name,
            rules,
        }
    }

    /// Another policy changed the number of sets; the next reconcile starts from that number.
    pub(crate) const fn set_wanted(&mut self, sets: u32) {
        self.wanted = sets;
    }

    /// Skips a reconcile because scaling is off.
    pub(crate) fn skip_reconcile(&mut self, now: Instant) {
        if self.next_reconcile.is_none_or(|next| now >= next) {
            self.next_reconcile = Some(now + self.period);
        }
    }

    fn run_reconcile(&mut self, signal: &Signal, metric: &Metric, description: &str) -> Decision {
        let scale = Scale {
            requested: to_replicas(self.wanted),
            existing: to_replicas(signal.ready.saturating_add(signal.starting)),
            ready: to_replicas(signal.ready),
            selector: Selector::Valid,
        };
        let now = signal.now;
        let metrics = std::slice::from_ref(metric);
        let Some(outcome) = reconcile(&self.spec, &mut self.state, now, Some(&scale), metrics) else {
            return Decision::hold(self.wanted, "the scale is unknown");
        };
        let write_succeeded = true;
        record_scale_write(&self.spec, &mut self.state, now, &outcome, write_succeeded);
        self.next_reconcile = Some(now + self.period);
        self.wanted = self.rules.clamp(u64::try_from(outcome.desired).unwrap_or(0));
        self.why = self.explain(description, &outcome);
        Decision {
            held: outcome.error().is_some(),
            ..Decision::new(self.wanted, self.why.clone())
        }
    }

    fn explain(&self, description: &str, outcome: &Outcome) -> String {
        let requested = match &outcome.proposals {
            Some(Ok(proposals)) => format!("asks for {}", proposals.replicas),
            Some(Err(error)) => format!("is unusable ({error})"),
            None => "is not evaluated".to_owned(),
        };
        let limited = self.state.conditions.get(ConditionType::ScalingLimited);
        let reason = limited.map_or(Reason::DesiredWithinRange, |Condition { reason, .. }| reason);
        format!("{description} {requested}: {} ({reason})", self.wanted)
    }
}

fn to_replicas(sets: u32) -> i32 {
    i32::try_from(sets).unwrap_or(i32::MAX)
}

fn to_milli_units(count: u64) -> i64 {
    i64::try_from(count.saturating_mul(1000)).unwrap_or(i64::MAX)
}

/// The `hpa` settings as a Kubernetes spec. It has a behavior if a window or the limit on scaling up is set.
fn spec(rules: &Rules, hpa: &HpaRules) -> Spec {
    let rules = match hpa.metric {
        HpaMetric::Queue => *rules,
        // Without pods there are no CPU samples, so Kubernetes refuses a minimum of zero here.
        HpaMetric::Cpu => rules.with_at_least_one_set(),
    };
    let mut spec = Spec::new(to_replicas(rules.min()), to_replicas(rules.max()));
    spec.tolerance = Tolerance {
        down: hpa.down_tolerance,
        up: hpa.up_tolerance,
    };
    spec.compat = match hpa.version {
        HpaVersion::V1_20 => Compat::V1_20,
        HpaVersion::V1_28 => Compat::V1_28,
        HpaVersion::V1_33 => Compat::V1_33,
        HpaVersion::V1_37 => Compat::V1_37,
    };

    if hpa.up_window.is_some() || hpa.up_pods.is_some() || hpa.down_window.is_some() {
        let mut behavior = Behavior::defaults(hpa.down_window.unwrap_or(Spec::DOWNSCALE_STABILIZATION));
        behavior.up.window = hpa.up_window.unwrap_or(behavior.up.window);
        if let Some(pods) = hpa.up_pods {
            behavior.up.policies = vec![ScalingPolicy {
                change: Change::Pods(to_replicas(pods)),
                period: HpaRules::UP_PERIOD,
            }];
        }
        spec.behavior = Some(behavior);
    }
    spec
}

impl Source {
    fn new(rules: &Rules, hpa: &HpaRules) -> Self {
        match hpa.metric {
            HpaMetric::Queue => {
                let target = hpa.target.unwrap_or_else(|| f64::from(rules.threshold));
                Self::Queue {
                    target: ((target * 1000.0) as i64).max(1),
                }
            }
            HpaMetric::Cpu => Self::Cpu(Cpu::new(hpa.target.unwrap_or(DEFAULT_CPU_PERCENT) as i32)),
        }
    }
}

impl Policy for HpaPolicy {
    fn name(&self) -> String {
        self.name.to_string()
    }

    fn start(&mut self, previous: Option<u32>) -> Decision {
        self.state = State::default();
        self.next_reconcile = None;
        let min_sets = u64::try_from(self.spec.min).unwrap_or(0);
        self.wanted = self.rules.clamp(previous.map_or(0, u64::from).max(min_sets));
        if self.wanted == 0 {
            // A layer that starts with no sets counts as scaled to zero, not as paused by a user.
            let conditions = &mut self.state.conditions;
            conditions.set(ConditionType::ScaledToZero, true, Reason::ScaledToZero);
        }
        let decision = Decision::first(self.wanted, previous);
        self.why.clone_from(&decision.why);
        decision
    }

    fn decide(&mut self, signal: &Signal) -> Decision {
        if let Source::Cpu(cpu) = &mut self.source {
            cpu.record(signal);
        }
        let backlog = match signal.backlog(self.rules.stale_after) {
            Ok(backlog) => backlog,
            Err(reason) => return Decision::hold(self.wanted, reason),
        };
        if self.next_reconcile.is_some_and(|next| signal.now < next) {
            return Decision::new(self.wanted, self.why.clone());
        }

        match &self.source {
            Source::Queue { target } => {
                let metric = Metric::External {
                    target: TotalTarget::AverageValue(*target),
                    reading: Ok(vec![to_milli_units(backlog)]),
                };
                let description = format!("depth {backlog} at {} per set", *target as f64 / 1000.0);
                self.run_reconcile(signal, &metric, &description)
            }
            Source::Cpu(cpu) => {
                let (metric, description) = cpu.metric(signal);
                self.run_reconcile(signal, &metric, &description)
            }
        }
    }
}
