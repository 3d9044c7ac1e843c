//! One reconcile: decides how many replicas the autoscaler's target should have, and records the reasons as status
//! conditions.

use tally_base::Instant;

use super::{
    ConditionType, Conditions, History, Metric, MetricError, Proposals, Reason, Scale, Spec, propose, rate,
    stabilize,
};

/// Everything that an autoscaler remembers from one reconcile to the next.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// Recommendations and scale events.
    pub history: History,
    /// Its status.
    pub conditions: Conditions,
    /// When it last changed the scale.
    pub last_scale: Option<Instant>,
}

/// What one reconcile decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The desired replicas; equal to `current` if the metrics were unusable.
    pub desired: i32,
    /// `spec.replicas` before this reconcile.
    pub current: i32,
    /// The proposals of the metrics, if they were read.
    pub proposals: Option<Result<Proposals, MetricError>>,
    /// True if this scales the target to zero, and the autoscaler may scale it up again.
    scales_to_zero: bool,
}

impl Outcome {
    /// True if the scale must be written; report the result with [`record_scale_write`].
    pub const fn rescales(&self) -> bool {
        self.desired != self.current
    }

    /// Why nothing was decided.
    pub fn error(&self) -> Option<&MetricError> {
        self.proposals
            .as_ref()
            .and_then(|proposals| proposals.as_ref().err())
    }
}

/// Decides for a target. `scale` is none if it could not be read; then nothing is decided.
pub fn reconcile(
    spec: &Spec,
    state: &mut State,
    now: Instant,
    scale: Option<&Scale>,
    metrics: &[Metric],
) -> Option<Outcome> {
    let Some(scale) = scale else {
        state
            .conditions
            .set(ConditionType::AbleToScale, false, Reason::FailedGetScale);
        return None;
    };
    state
        .conditions
        .set(ConditionType::AbleToScale, true, Reason::SucceededGetScale);

    let current = scale.requested;
    state.history.seed_recommendations(now, current);
    let has_podless_metric = metrics.iter().any(Metric::supports_scale_from_zero);
    let scaled_to_zero =
        spec.compat.tracks_scaled_to_zero() && state.conditions.holds(ConditionType::ScaledToZero);
    let mut outcome = Outcome {
        desired: current,
        current,
        proposals: None,
        scales_to_zero: false,
    };

    if current == 0 && !can_scale_from_zero(spec, scaled_to_zero, has_podless_metric) {
        state
            .conditions
            .set(ConditionType::ScalingActive, false, Reason::ScalingDisabled);
    } else if current != 0 && current > spec.max {
        outcome.desired = spec.max;
    } else if current != 0 && current < spec.min {
        outcome.desired = spec.min;
    } else {
        let proposals = propose(metrics, scale, &spec.calculation());
        outcome.desired = replicas_from_metrics(spec, state, now, current, &proposals);
        if current == 0 && scaled_to_zero && proposals.is_ok() {
            // The minimum may have been raised while the target was at zero.
            outcome.desired = outcome.desired.max(spec.min);
        }
        outcome.proposals = Some(proposals);
    }

    outcome.scales_to_zero = current > 0 && outcome.desired == 0 && spec.min == 0 && has_podless_metric;
    Some(outcome)
}

/// Whether a target without replicas is scaled at all; if not, it has been paused.
const fn can_scale_from_zero(spec: &Spec, scaled_to_zero: bool, has_podless_metric: bool) -> bool {
    if spec.compat.tracks_scaled_to_zero() {
        // Leaving zero takes either a raised minimum, or a metric that exists without pods.
        scaled_to_zero && (spec.min != 0 || has_podless_metric)
    } else {
        spec.min == 0
    }
}

/// The metrics' proposal, stabilised and rate-limited; the current size if they are unusable.
fn replicas_from_metrics(
    spec: &Spec,
    state: &mut State,
    now: Instant,
    current: i32,
    proposals: &Result<Proposals, MetricError>,
) -> i32 {
    let conditions = &mut state.conditions;
    let proposal = match proposals {
        Ok(proposals) => proposals.replicas.max(0),
        Err(error) => {
            conditions.set(ConditionType::ScalingActive, false, error.reason);
            return current;
        }
    };
    conditions.set(ConditionType::ScalingActive, true, Reason::ValidMetricFound);

    let (stabilized, stabilization_reason, limited) = match &spec.behavior {
        None => {
            let window = spec.downscale_stabilization;
            let stabilized = stabilize::down_only(&mut state.history, now, proposal, window);
            let limited = rate::without_behavior(current, stabilized, spec.min, spec.max);
            (stabilized, Reason::ScaleDownStabilized, limited)
        }
        Some(behavior) => {
            let (stabilized, stabilization_reason) =
                stabilize::both_directions(&mut state.history, now, current, proposal, behavior, spec.compat);
            let limited = rate::with_behavior(spec, behavior, &state.history, now, current, stabilized);
            (stabilized, stabilization_reason, limited)
        }
    };

    let able_to_scale_reason = if stabilized == proposal {
        Reason::ReadyForNewScale
    } else {
        stabilization_reason
    };
    conditions.set(ConditionType::AbleToScale, true, able_to_scale_reason);
    conditions.set(
        ConditionType::ScalingLimited,
        limited.replicas != stabilized,
        limited.reason,
    );
    limited.replicas
}

/// Records whether writing the scale succeeded, after an outcome that [`Outcome::rescales`].
pub fn record_scale_write(spec: &Spec, state: &mut State, now: Instant, outcome: &Outcome, succeeded: bool) {
    if !outcome.rescales() {
        return;
    }
    if !succeeded {
        state
            .conditions
            .set(ConditionType::AbleToScale, false, Reason::FailedUpdateScale);
        return;
    }

    state
        .conditions
        .set(ConditionType::AbleToScale, true, Reason::SucceededRescale);
    if let Some(behavior) = &spec.behavior {
        state
            .history
            .record_scale_event(now, behavior, outcome.current, outcome.desired);
    }
    state.last_scale = Some(now);

    if spec.compat.tracks_scaled_to_zero() {
        let reason = if outcome.scales_to_zero {
            Reason::ScaledToZero
        } else {
            Reason::NotScaledToZero
        };
        state
            .conditions
            .set(ConditionType::ScaledToZero, outcome.scales_to_zero, reason);
    }
}
