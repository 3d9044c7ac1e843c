//! Recomputes the decisions of recorded live autoscalers with the model of the HorizontalPodAutoscaler.
//!
//! Each request to the metrics adapter is one reconcile of one autoscaler. If a reconcile did not reach the adapter, only
//! the status shows it, as a metric that could not be read.

mod recording;
#[cfg(test)]
mod tests;

use tally_history::HpaCondition;
use tally_model::Instant;
use tally_platform_history::HpaLine;
use tally_scaling::hpa::replay::{Decided, Live, Reconcile, replay};
use tally_scaling::hpa::{Compat, ConditionType, ExternalObject, Metric, Scale, Selector, parse_milli};

use super::{LiveAutoscaler, LiveReconcile};
use recording::{Object, RecordedReconcile, Recording, Status};

/// Compares every autoscaler of a record with the model.
pub fn compare_with_model(lines: &[HpaLine]) -> Vec<LiveAutoscaler> {
    let recording = Recording::of(lines);
    let replay_autoscaler = |object: &Object<'_>| {
        let replayed = replay_object(&recording, object);
        LiveAutoscaler {
            name: object.name.to_owned(),
            operation: object.operation,
            version: recording.version.to_owned(),
            problem: replayed.as_ref().err().cloned().unwrap_or_default(),
            reconciles: replayed.unwrap_or_default(),
        }
    };
    recording.objects.iter().map(replay_autoscaler).collect()
}

fn replay_object(recording: &Recording<'_>, object: &Object<'_>) -> Result<Vec<LiveReconcile>, String> {
    let compat = Compat::parse(recording.version).ok_or_else(|| {
        format!(
            "Kubernetes {:?} is not modelled: known are {}",
            recording.version,
            Compat::NAMES
        )
    })?;
    if object.has_spec_changed {
        return Err("its spec was changed while it was recorded".to_owned());
    }
    let external = ExternalObject::read(object.spec, compat).map_err(|error| error.to_string())?;
    let recorded = recording.reconciles(object, &external.metric, &external.target);
    let start = recorded.first().map_or(0, |recorded| recorded.at);
    let reconciles: Vec<Reconcile> = recorded
        .iter()
        .map(|recorded| model_input(recorded, &external, start))
        .collect();
    let decided = replay(&external.spec, &reconciles);
    Ok(recorded
        .iter()
        .zip(decided)
        .map(|(recorded, decided)| to_live_reconcile(recorded, decided))
        .collect())
}

/// Times count from `start`, the first reconcile, because the model's clock cannot be negative.
fn model_input(recorded: &RecordedReconcile<'_>, external: &ExternalObject, start: i64) -> Reconcile {
    let reading = match recorded.metric_value {
        // The model takes thousandths, as Kubernetes does. They represent every queue depth exactly.
        Some(value) => Ok(vec![(value * 1000.0).round() as i64]),
        None => Err("it was not answered".to_owned()),
    };
    Reconcile {
        at: Instant::from_nanos((recorded.at - start).unsigned_abs()),
        scale: Scale {
            requested: recorded.desired,
            existing: recorded.current,
            ready: recorded.ready,
            selector: Selector::Valid,
        },
        metrics: vec![Metric::External {
            target: external.metric_target,
            reading,
        }],
        live: recorded.status.map(live_decision),
    }
}

fn live_decision(status: &Status<'_>) -> Live {
    let average = |metric: &serde_json::Value| {
        let average = metric["external"]["current"]["averageValue"].as_str();
        average.and_then(|text| parse_milli(text).ok())
    };
    let condition = |recorded: &HpaCondition| {
        let kind = ConditionType::ALL
            .into_iter()
            .find(|kind| kind.to_string() == recorded.kind)?;
        Some((kind, format!("{}/{}", recorded.status, recorded.reason)))
    };
    Live {
        desired: i32::try_from(status.desired).unwrap_or(i32::MAX),
        averages: status
            .metrics
            .as_array()
            .into_iter()
            .flatten()
            .map(average)
            .collect(),
        conditions: status.conditions.iter().filter_map(condition).collect(),
    }
}

fn to_live_reconcile(recorded: &RecordedReconcile<'_>, decided: Decided) -> LiveReconcile {
    let describe = |mismatches: Vec<tally_scaling::hpa::replay::Mismatch>| {
        let lines = mismatches.into_iter().map(|mismatch| {
            format!(
                "{}: live {}, model {}",
                mismatch.field, mismatch.live, mismatch.model
            )
        });
        lines.collect()
    };
    LiveReconcile {
        at: recorded.at,
        read: recorded.metric_value,
        desired: recorded.desired,
        current: recorded.current,
        live: recorded
            .status
            .map(|status| i32::try_from(status.desired).unwrap_or(i32::MAX)),
        model: decided.desired,
        mismatches: decided.mismatches.map(describe),
    }
}
