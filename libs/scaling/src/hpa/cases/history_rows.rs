//! Parses the test cases for stabilisation and rate limits, which depend on an autoscaler's history.
//!
//! Parsing a row gives a closure that runs the model on its inputs.

use std::time::Duration;

use serde_json::Value;
use tally_base::Instant;

use super::compare::{Evaluation, ModelResult};
use super::fields::{Fields, describe_value};
use crate::hpa::{
    Behavior, Change, Compat, Event, History, Reason, Recommendation, ScalingPolicy, ScalingRules, Select,
    Spec, rate, stabilize,
};

/// The current time for rows that give ages: large enough to subtract any age.
pub(super) fn now() -> Instant {
    Instant::ZERO + Duration::from_secs(2_000_000_000)
}

/// `kind = "rate"`: the limits of a step.
pub(super) fn parse_rate_row(fields: &Fields<'_>, compat: Compat) -> Evaluation {
    let (min, max) = parse_bounds(fields);
    let mut spec = Spec::new(min, max);
    spec.compat = compat;
    let behavior = parse_behavior(fields, spec.downscale_stabilization);
    let history = parse_history(fields, None);
    let (current, proposal) = (fields.replicas("cur"), parse_proposal(fields));
    Box::new(move || {
        let limited = rate::with_behavior(&spec, &behavior, &history, now(), current, proposal);
        rate_result(limited)
    })
}

/// `kind = "rate_legacy"`: the limits of a step without a behavior.
pub(super) fn parse_legacy_rate_row(fields: &Fields<'_>) -> Evaluation {
    let (min, max) = parse_bounds(fields);
    let (current, proposal) = (fields.replicas("cur"), parse_proposal(fields));
    Box::new(move || rate_result(rate::without_behavior(current, proposal, min, max)))
}

/// `kind = "stabilize"`: the windows of a behavior.
pub(super) fn parse_stabilize_row(fields: &Fields<'_>, compat: Compat) -> Evaluation {
    let window = |name| fields.optional_seconds(name, ScalingRules::MAX_WINDOW);
    let mut behavior = Behavior::defaults(Spec::DOWNSCALE_STABILIZATION);
    behavior.up.window = window("up_window").unwrap_or(behavior.up.window);
    behavior.down.window = window("down_window").unwrap_or(behavior.down.window);
    let mut history = parse_recommendation_history(fields);
    let (current, proposal) = (fields.replicas("cur"), parse_proposal(fields));
    Box::new(move || {
        let (stabilized, stabilization_reason) =
            stabilize::both_directions(&mut history, now(), current, proposal, &behavior, compat);
        stabilization_result(stabilized, proposal, stabilization_reason, &history)
    })
}

/// `kind = "stabilize_legacy"`: stabilisation without a behavior, which has only a scale-down window.
pub(super) fn parse_legacy_stabilize_row(fields: &Fields<'_>) -> Evaluation {
    // The current size does not matter to this rule; rows may give it all the same.
    let _ = fields.optional_replicas("cur");
    let (mut history, proposal) = (parse_recommendation_history(fields), parse_proposal(fields));
    let window = fields
        .optional_seconds("down_window", Duration::from_secs(1_000_000_000))
        .unwrap_or(Spec::DOWNSCALE_STABILIZATION);
    Box::new(move || {
        let stabilized = stabilize::down_only(&mut history, now(), proposal, window);
        stabilization_result(stabilized, proposal, Reason::ScaleDownStabilized, &history)
    })
}

/// A history with the past recommendations in `recs`, and no scale events.
fn parse_recommendation_history(fields: &Fields<'_>) -> History {
    History {
        recommendations: Some(parse_recommendations(fields).unwrap_or_default()),
        ..History::default()
    }
}

fn rate_result(limited: rate::Limited) -> ModelResult {
    ModelResult {
        replicas: Some(limited.replicas),
        reason: Some(limited.reason),
        ..ModelResult::default()
    }
}

fn stabilization_result(
    stabilized: i32,
    proposal: i32,
    stabilization_reason: Reason,
    history: &History,
) -> ModelResult {
    let reason = if stabilized == proposal {
        Reason::ReadyForNewScale
    } else {
        stabilization_reason
    };
    ModelResult {
        replicas: Some(stabilized),
        reason: Some(reason),
        recommendation_count: Some(history.recommended().len()),
        ..ModelResult::default()
    }
}

/// `min` (1 if it is missing) and `max`.
pub(super) fn parse_bounds(fields: &Fields<'_>) -> (i32, i32) {
    let (min, max) = (
        fields.optional_replicas("min").unwrap_or(1),
        fields.replicas("max"),
    );
    if fields.value("max").is_some() && max < min {
        fields.report_problem("max", format!("is {max}, below min, which is {min}"));
    }
    (min, max)
}

/// `up_events`, `down_events` and recommendations.
pub(super) fn parse_history(fields: &Fields<'_>, recommendations: Option<Vec<Recommendation>>) -> History {
    History {
        recommendations,
        scale_ups: parse_events(fields, "up_events"),
        scale_downs: parse_events(fields, "down_events"),
    }
}

/// Parses past scaling events: each changed the size by `n` replicas, `age` seconds ago.
fn parse_events(fields: &Fields<'_>, name: &'static str) -> Vec<Event> {
    let events = fields.optional_objects(name).unwrap_or_default();
    let read = |event: &Fields<'_>| {
        let parsed = Event {
            change: event.replicas("n"),
            at: now() - event.age("age"),
            outdated: event.optional_bool("outdated").unwrap_or(false),
        };
        event.record_unread();
        parsed
    };
    events.iter().map(read).collect()
}

/// Parses `recs`, the past recommendations: `n` replicas, `age` seconds ago. `None` if the field is missing or
/// null.
pub(super) fn parse_recommendations(fields: &Fields<'_>) -> Option<Vec<Recommendation>> {
    let entries = fields.optional_objects("recs")?;
    let read = |entry: &Fields<'_>| {
        let parsed = Recommendation {
            replicas: entry.replicas("n"),
            at: now() - entry.age("age"),
        };
        entry.record_unread();
        parsed
    };
    Some(entries.iter().map(read).collect())
}

/// Parses `pre`: the replicas that the metrics asked for, before stabilisation and limits.
fn parse_proposal(fields: &Fields<'_>) -> i32 {
    fields.required_int("pre", i64::from(i32::MIN), i64::from(i32::MAX)) as i32
}

/// `up` and `down`, each with the defaults for what it leaves out.
pub(super) fn parse_behavior(fields: &Fields<'_>, window: Duration) -> Behavior {
    let direction = |name: &'static str, defaults: ScalingRules| match fields.optional_object(name) {
        None => defaults,
        Some(inner) => parse_scaling_rules(&inner, defaults),
    };
    Behavior {
        up: direction("up", ScalingRules::default_up()),
        down: direction("down", ScalingRules::default_down(window)),
    }
}

fn parse_scaling_rules(fields: &Fields<'_>, mut rules: ScalingRules) -> ScalingRules {
    const SELECT: &[(&str, Select)] = &[
        ("Max", Select::Max),
        ("Min", Select::Min),
        ("Disabled", Select::Disabled),
    ];
    if let Some(policies) = fields.optional_array("policies") {
        let each = policies.iter().enumerate();
        rules.policies = each
            .filter_map(|(index, value)| parse_policy(fields, index, value))
            .collect();
    }
    if fields.value("select").is_some() {
        rules.select = fields.choice("select", SELECT).unwrap_or_default();
    }
    if let Some(window) = fields.optional_seconds("window", ScalingRules::MAX_WINDOW) {
        rules.window = window;
    }
    rules.tolerance = fields
        .value("tolerance")
        .and_then(|value| fields.fraction("tolerance", value));
    fields.record_unread();
    rules
}

/// `["Pods", 4, 15]`: type, value, seconds.
fn parse_policy(fields: &Fields<'_>, index: usize, value: &Value) -> Option<ScalingPolicy> {
    let at = format!("policies[{index}]");
    let Some([kind, amount, period]) = value.as_array().map(Vec::as_slice) else {
        fields.report_problem(
            &at,
            format!(
                "is {}: write [\"Pods\", 4, 15], type, value, seconds",
                describe_value(value)
            ),
        );
        return None;
    };
    let amount = fields.parse_int(&format!("{at}[1]"), amount, 1, i64::from(i32::MAX));
    let max_period = ScalingRules::MAX_PERIOD.as_secs() as i64;
    let period = fields.parse_int(&format!("{at}[2]"), period, 1, max_period);
    let change_of = match kind.as_str() {
        Some("Pods") => Change::Pods,
        Some("Percent") => Change::Percent,
        _ => {
            fields.report_problem(
                &format!("{at}[0]"),
                format!("is {}: give Pods or Percent", describe_value(kind)),
            );
            return None;
        }
    };
    Some(ScalingPolicy::per_seconds(
        change_of(amount? as i32),
        period? as u64,
    ))
}
