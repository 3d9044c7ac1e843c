//! Rows about an autoscaler's history: stabilisation and rate limits.

use std::time::Duration;

use serde::Deserialize;
use tally_base::Instant;

use super::compare::ModelResult;
use super::fields::{FieldError, Fields};
use super::values::{Fraction, Int32, Integer, Replicas, Seconds};
use crate::hpa::{
    Behavior, Change, Compat, Event, History, Reason, Recommendation, ScalingPolicy, ScalingRules, Select,
    Spec, rate, stabilize,
};

/// The current time for rows that give ages: large enough to subtract any age.
pub(super) fn now() -> Instant {
    Instant::ZERO + Duration::from_secs(2_000_000_000)
}

type Window = Seconds<{ ScalingRules::MAX_WINDOW.as_secs() }>;
type PeriodSeconds = Integer<1, { ScalingRules::MAX_PERIOD.as_secs() as i64 }>;

#[derive(Deserialize)]
struct StepInput {
    cur: Replicas,
    /// What the metrics asked for.
    pre: Int32,
}

/// `kind = "rate"`: the limits of a step.
pub(super) fn rate_row(fields: &mut Fields<'_>, compat: Compat) -> Result<ModelResult, FieldError> {
    let (min, max) = read_bounds(fields)?;
    let mut spec = Spec::new(min, max);
    spec.compat = compat;
    let behavior = fields
        .read::<BehaviorInput>()?
        .with_defaults(spec.downscale_stabilization);
    let history = fields.read::<EventsInput>()?.into_history();
    let StepInput { cur, pre } = fields.read()?;
    let step = rate::with_behavior(&spec, &behavior, &history, now(), cur.get(), pre.get());
    Ok(rate_result(step))
}

/// `kind = "rate_legacy"`: the limits of a step without a behavior.
pub(super) fn legacy_rate_row(fields: &mut Fields<'_>) -> Result<ModelResult, FieldError> {
    let (min, max) = read_bounds(fields)?;
    let StepInput { cur, pre } = fields.read()?;
    Ok(rate_result(rate::without_behavior(
        cur.get(),
        pre.get(),
        min,
        max,
    )))
}

#[derive(Deserialize)]
struct StabilizeInput {
    up_window: Option<Window>,
    down_window: Option<Window>,
    recs: Option<Vec<RecommendationInput>>,
}

/// `kind = "stabilize"`: the windows of a behavior.
pub(super) fn stabilize_row(fields: &mut Fields<'_>, compat: Compat) -> Result<ModelResult, FieldError> {
    let input: StabilizeInput = fields.read()?;
    let StepInput { cur, pre } = fields.read()?;
    let mut behavior = Behavior::defaults(Spec::DOWNSCALE_STABILIZATION);
    behavior.up.window = input.up_window.map_or(behavior.up.window, |window| window.0);
    behavior.down.window = input.down_window.map_or(behavior.down.window, |window| window.0);
    let mut history = history_of_recommendations(input.recs);
    let (stable, reason) =
        stabilize::both_directions(&mut history, now(), cur.get(), pre.get(), &behavior, compat);
    Ok(stabilize_result(stable, pre.get(), reason, &history))
}

#[derive(Deserialize)]
struct LegacyStabilizeInput {
    /// The current size does not matter to this rule; rows may give it all the same.
    #[serde(rename = "cur")]
    _cur: Option<Replicas>,
    pre: Int32,
    down_window: Option<Seconds>,
    recs: Option<Vec<RecommendationInput>>,
}

/// `kind = "stabilize_legacy"`: the window of the controller's flag.
pub(super) fn legacy_stabilize_row(fields: &mut Fields<'_>) -> Result<ModelResult, FieldError> {
    let input: LegacyStabilizeInput = fields.read()?;
    let proposal = input.pre.get();
    let window = input
        .down_window
        .map_or(Spec::DOWNSCALE_STABILIZATION, |window| window.0);
    let mut history = history_of_recommendations(input.recs);
    let stable = stabilize::down_only(&mut history, now(), proposal, window);
    Ok(stabilize_result(
        stable,
        proposal,
        Reason::ScaleDownStabilized,
        &history,
    ))
}

fn history_of_recommendations(inputs: Option<Vec<RecommendationInput>>) -> History {
    History {
        recommendations: Some(to_recommendations(inputs.unwrap_or_default())),
        ..History::default()
    }
}

fn rate_result(step: rate::Limited) -> ModelResult {
    ModelResult {
        replicas: Some(step.replicas),
        reason: Some(step.reason),
        ..ModelResult::default()
    }
}

fn stabilize_result(
    stable: i32,
    proposal: i32,
    stabilization_reason: Reason,
    history: &History,
) -> ModelResult {
    let reason = if stable == proposal {
        Reason::ReadyForNewScale
    } else {
        stabilization_reason
    };
    ModelResult {
        replicas: Some(stable),
        reason: Some(reason),
        log_len: Some(history.recommended().len()),
        ..ModelResult::default()
    }
}

#[derive(Deserialize)]
struct BoundsInput {
    min: Option<Replicas>,
    max: Replicas,
}

/// `min` (1 if it is missing) and `max`.
pub(super) fn read_bounds(fields: &mut Fields<'_>) -> Result<(i32, i32), FieldError> {
    let input: BoundsInput = fields.read()?;
    let min = input.min.map_or(1, Replicas::get);
    let max = input.max.get();
    if max < min {
        return Err(fields.error("max", format!("is {max}, below min, which is {min}")));
    }
    Ok((min, max))
}

#[derive(Deserialize)]
pub(super) struct EventsInput {
    up_events: Option<Vec<EventInput>>,
    down_events: Option<Vec<EventInput>>,
}

#[derive(Deserialize)]
struct EventInput {
    n: Replicas,
    age: Seconds,
    outdated: Option<bool>,
}

impl EventsInput {
    pub(super) fn into_history(self) -> History {
        let to_event = |input: EventInput| Event {
            change: input.n.get(),
            at: now() - input.age.0,
            outdated: input.outdated.unwrap_or(false),
        };
        History {
            recommendations: None,
            ups: self.up_events.into_iter().flatten().map(to_event).collect(),
            downs: self.down_events.into_iter().flatten().map(to_event).collect(),
        }
    }
}

#[derive(Deserialize)]
pub(super) struct RecommendationInput {
    n: Replicas,
    age: Seconds,
}

pub(super) fn to_recommendations(inputs: Vec<RecommendationInput>) -> Vec<Recommendation> {
    inputs
        .into_iter()
        .map(|input| Recommendation {
            replicas: input.n.get(),
            at: now() - input.age.0,
        })
        .collect()
}

#[derive(Deserialize)]
pub(super) struct BehaviorInput {
    up: Option<RulesInput>,
    down: Option<RulesInput>,
}

impl BehaviorInput {
    pub(super) fn with_defaults(self, down_window: Duration) -> Behavior {
        Behavior {
            up: self.up.unwrap_or_default().with_defaults(ScalingRules::up()),
            down: self
                .down
                .unwrap_or_default()
                .with_defaults(ScalingRules::down(down_window)),
        }
    }
}

#[derive(Default, Deserialize)]
struct RulesInput {
    /// Each is written as `["Pods", 4, 15]`.
    policies: Option<Vec<(ChangeUnit, Int32<1>, PeriodSeconds)>>,
    select: Option<Select>,
    window: Option<Window>,
    tolerance: Option<Fraction>,
}

#[derive(Deserialize)]
enum ChangeUnit {
    Pods,
    Percent,
}

impl RulesInput {
    fn with_defaults(self, mut rules: ScalingRules) -> ScalingRules {
        if let Some(policies) = self.policies {
            rules.policies.clear();
            for (unit, amount, period) in policies {
                let change = match unit {
                    ChangeUnit::Pods => Change::Pods(amount.get()),
                    ChangeUnit::Percent => Change::Percent(amount.get()),
                };
                rules
                    .policies
                    .push(ScalingPolicy::per_seconds(change, period.0 as u64));
            }
        }
        rules.select = self.select.unwrap_or(rules.select);
        rules.window = self.window.map_or(rules.window, |window| window.0);
        rules.tolerance = self.tolerance.map(|tolerance| tolerance.0);
        rules
    }
}
