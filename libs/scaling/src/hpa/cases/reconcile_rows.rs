//! Rows about a whole reconcile.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::compare::ModelResult;
use super::fields::{FieldError, Fields};
use super::history_rows::{
    BehaviorInput, EventsInput, RecommendationInput, now, read_bounds, to_recommendations,
};
use super::kind::Kind;
use super::metric_rows::{ScaleInput, read_metric};
use super::values::{Integer, Replicas, Seconds};
use crate::hpa::{Compat, ConditionType, Metric, Reason, Scale, Spec, State, reconcile, written};

#[derive(Deserialize)]
struct ReconcileInput {
    down_window: Option<Seconds>,
    behavior: Option<BehaviorInput>,
    /// Missing or null is not the same as empty.
    recs: Option<Vec<RecommendationInput>>,
    scaled_to_zero: Option<bool>,
}

/// The metrics stay JSON objects here, because their fields depend on their kind.
#[derive(Deserialize)]
struct MetricsInput {
    metric: Option<Map<String, Value>>,
    metrics: Option<Vec<Map<String, Value>>>,
    /// How many metrics of an unknown type follow.
    invalid_metrics: Option<Integer<0, 1000>>,
}

#[derive(Deserialize)]
struct MetricHeader {
    kind: Kind,
    status: Option<Replicas>,
    ready: Option<Replicas>,
}

/// `kind = "reconcile"`.
pub(super) fn reconcile_row(fields: &mut Fields<'_>, compat: Compat) -> Result<ModelResult, FieldError> {
    let (min, max) = read_bounds(fields)?;
    let input: ReconcileInput = fields.read()?;
    let scale_input: ScaleInput = fields.read()?;
    let mut spec = Spec::new(min, max);
    spec.compat = compat;
    spec.tolerance = scale_input.tolerance();
    if let Some(Seconds(window)) = input.down_window {
        spec.downscale_stabilization = window;
    }
    if let Some(behavior) = input.behavior {
        let behavior = behavior.with_defaults(spec.downscale_stabilization);
        let problems = behavior.problems();
        if !problems.is_empty() {
            return Err(fields.error("behavior", problems.join("; ")));
        }
        spec.behavior = Some(behavior);
    }

    let mut state = State {
        history: fields.read::<EventsInput>()?.into_history(),
        ..State::default()
    };
    state.history.recommendations = input.recs.map(to_recommendations);
    if input.scaled_to_zero == Some(true) {
        state
            .conditions
            .set(ConditionType::ScaledToZero, true, Reason::ScaledToZero);
    }

    let mut scale = scale_input.scale();
    let metrics = read_metrics(fields, &mut scale)?;
    let Some(outcome) = reconcile(&spec, &mut state, now(), Some(&scale), &metrics) else {
        return Ok(ModelResult::default());
    };
    written(&spec, &mut state, now(), &outcome, true);
    let limited = state.conditions.get(ConditionType::ScalingLimited);
    Ok(ModelResult {
        replicas: Some(outcome.desired),
        error: outcome.error().map(|error| error.message.clone()),
        reason: limited.map(|condition| condition.reason),
        conditions: state.conditions,
        ..ModelResult::default()
    })
}

/// Reads the metrics of a row. Replica counts in a metric override those in `scale`.
fn read_metrics(fields: &mut Fields<'_>, scale: &mut Scale) -> Result<Vec<Metric>, FieldError> {
    let input: MetricsInput = fields.read()?;
    let single = input.metric.iter().map(|map| ("metric".to_owned(), map));
    let listed = input.metrics.iter().flatten().enumerate();
    let mut metrics = Vec::new();
    for (name, map) in single.chain(listed.map(|(index, map)| (format!("metrics[{index}]"), map))) {
        let mut metric_fields = fields.nested(&name, map);
        let header: MetricHeader = metric_fields.read()?;
        scale.status = header.status.map_or(scale.status, Replicas::get);
        scale.ready = header.ready.map_or(scale.ready, Replicas::get);
        metrics.push(read_metric(&mut metric_fields, header.kind)?);
        metric_fields.record_ignored();
    }

    let invalid = input.invalid_metrics.map_or(0, |count| count.0);
    metrics.extend((0..invalid).map(|_| Metric::Unknown {
        name: "of no known type".to_owned(),
    }));
    Ok(metrics)
}
