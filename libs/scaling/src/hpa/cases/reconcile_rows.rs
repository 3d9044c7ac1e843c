//! Parses the test cases for a reconcile.
//!
//! Parsing a row gives a closure that runs the model on its inputs.

use std::time::Duration;

use super::compare::{Evaluation, ModelResult};
use super::fields::Fields;
use super::history_rows::{now, parse_behavior, parse_bounds, parse_history, parse_recommendations};
use super::metric_rows::{parse_metric, parse_scale, parse_tolerance};
use crate::hpa::{Compat, ConditionType, Metric, Reason, Scale, Spec, State, reconcile, record_scale_write};

/// `kind = "reconcile"`.
pub(super) fn parse_reconcile_row(fields: &Fields<'_>, compat: Compat) -> Evaluation {
    let (min, max) = parse_bounds(fields);
    let mut spec = Spec::new(min, max);
    spec.compat = compat;
    spec.tolerance = parse_tolerance(fields);
    let max_window = Duration::from_secs(1_000_000_000);
    if let Some(window) = fields.optional_seconds("down_window", max_window) {
        spec.downscale_stabilization = window;
    }

    spec.behavior = fields.optional_object("behavior").map(|behavior_fields| {
        let behavior = parse_behavior(&behavior_fields, spec.downscale_stabilization);
        behavior_fields.record_unread();
        behavior
    });
    for problem in spec.behavior.iter().flat_map(|behavior| behavior.problems()) {
        fields.report_problem("behavior", problem);
    }

    let mut state = State {
        history: parse_history(fields, parse_recommendations(fields)),
        ..State::default()
    };
    if fields.optional_bool("scaled_to_zero") == Some(true) {
        state
            .conditions
            .set(ConditionType::ScaledToZero, true, Reason::ScaledToZero);
    }

    let mut scale = parse_scale(fields, fields.replicas("cur"));
    let metrics = parse_metrics(fields, &mut scale);
    Box::new(move || {
        let Some(outcome) = reconcile(&spec, &mut state, now(), Some(&scale), &metrics) else {
            return ModelResult::default();
        };
        let write_succeeded = true;
        record_scale_write(&spec, &mut state, now(), &outcome, write_succeeded);
        let limited = state.conditions.get(ConditionType::ScalingLimited);
        ModelResult {
            replicas: Some(outcome.desired),
            error: outcome.error().map(|error| error.message.clone()),
            reason: limited.map(|condition| condition.reason),
            conditions: state.conditions,
            ..ModelResult::default()
        }
    })
}

/// `metric` or `metrics`, then as many of an unknown type as `invalid_metrics` says.
fn parse_metrics(fields: &Fields<'_>, scale: &mut Scale) -> Vec<Metric> {
    let mut objects: Vec<Fields<'_>> = fields.optional_object("metric").into_iter().collect();
    objects.extend(fields.optional_objects("metrics").unwrap_or_default());
    let mut metrics: Vec<Metric> = objects
        .iter()
        .filter_map(|object| parse_metric(object, scale))
        .collect();
    let invalid_count = fields.optional_int("invalid_metrics", 0, 1000).unwrap_or(0);
    metrics.extend((0..invalid_count).map(|_| Metric::Unknown {
        name: "of no known type".to_owned(),
    }));
    metrics
}
