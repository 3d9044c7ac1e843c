//! Replays the recorded inputs of a live autoscaler through the model, reconcile by reconcile.
//!
//! Each reconcile gets the scale and the readings that the live controller had. Recommendations and steps are the model's
//! own memory from the first reconcile on. So a decision that differs does not change the inputs of the next one, only what
//! the model remembers.

use std::collections::BTreeMap;

use serde::Serialize;
use tally_base::Instant;

use super::{ConditionType, Metric, Outcome, Scale, Spec, State, reconcile, record_scale_write};

/// One reconcile of the live controller.
#[derive(Clone, Debug, PartialEq)]
pub struct Reconcile {
    /// When it happened; reconciles are in time order.
    pub at: Instant,
    /// The target as the controller found it.
    pub scale: Scale,
    /// The metrics that it read.
    pub metrics: Vec<Metric>,
    /// Its status afterwards; none if that was not recorded.
    pub live: Option<Live>,
}

/// The status of a live autoscaler after a reconcile.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Live {
    /// `desiredReplicas`.
    pub desired: i32,
    /// Milli-units per replica in `currentMetrics`, one for each metric that reports them.
    pub averages: Vec<Option<i64>>,
    /// Status and reason of every condition: `True/ReadyForNewScale`.
    pub conditions: BTreeMap<ConditionType, String>,
}

/// Where the model and the live controller disagree.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Mismatch {
    /// `desiredReplicas`, `currentMetrics[0]`, or a condition.
    pub field: String,
    /// The live controller's value.
    pub live: String,
    /// The model's value.
    pub model: String,
}

/// The model's decision for one reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decided {
    /// The desired replicas; none if no metric was usable.
    pub desired: Option<i32>,
    /// Empty if the live controller agrees; none if its status was not recorded.
    pub mismatches: Option<Vec<Mismatch>>,
}

/// Replays every reconcile in turn and returns the decisions in the same order. Where the model changes the scale, the write is
/// assumed to succeed.
pub fn replay(spec: &Spec, reconciles: &[Reconcile]) -> Vec<Decided> {
    let mut state = State::default();
    let decide = |recorded: &Reconcile| {
        let outcome = reconcile(
            spec,
            &mut state,
            recorded.at,
            Some(&recorded.scale),
            &recorded.metrics,
        );
        if let Some(outcome) = &outcome {
            let write_succeeded = true;
            record_scale_write(spec, &mut state, recorded.at, outcome, write_succeeded);
        }
        let live = recorded.live.as_ref();
        Decided {
            desired: outcome.as_ref().and_then(desired),
            mismatches: live.map(|live| mismatches(live, outcome.as_ref(), &state)),
        }
    };
    reconciles.iter().map(decide).collect()
}

/// The desired replicas, if a metric was usable.
fn desired(outcome: &Outcome) -> Option<i32> {
    outcome.error().is_none().then_some(outcome.desired)
}

/// The fields that both the live controller and the model have, and in which they differ.
fn mismatches(live: &Live, outcome: Option<&Outcome>, state: &State) -> Vec<Mismatch> {
    // Each entry is a field's name, its live value and the model's value.
    let mut compared: Vec<(String, String, String)> = Vec::new();
    // A controller that read no metric leaves the previous number in its status.
    if let Some(desired) = outcome.and_then(desired) {
        compared.push((
            "desiredReplicas".to_owned(),
            live.desired.to_string(),
            desired.to_string(),
        ));
    }

    if let Some(Ok(proposals)) = outcome.and_then(|outcome| outcome.proposals.as_ref()) {
        let each = proposals.per_metric.iter().zip(&live.averages).enumerate();
        compared.extend(each.filter_map(|(index, (proposal, average))| {
            let proposal = proposal.as_ref().ok()?;
            let average = (*average)?;
            let field = format!("currentMetrics[{index}]");
            Some((field, format!("{average}m"), format!("{}m", proposal.usage)))
        }));
    }

    // `ScaledToZero` is newer than the versions whose status can be compared.
    let types = [
        ConditionType::AbleToScale,
        ConditionType::ScalingActive,
        ConditionType::ScalingLimited,
    ];
    for condition in types {
        let live = live.conditions.get(&condition).cloned();
        let model = state.conditions.get(condition).map(|set| set.to_string());
        let or_unset = |text: Option<String>| text.unwrap_or_else(|| "not set".to_owned());
        compared.push((condition.to_string(), or_unset(live), or_unset(model)));
    }

    let differing = compared.into_iter().filter(|(_, live, model)| live != model);
    differing
        .map(|(field, live, model)| Mismatch { field, live, model })
        .collect()
}
