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
use tally_scaling::hpa::{Compat, ConditionType, ExternalObject, Metric, Scale, Selector, milli};

use super::{LiveAutoscaler, LiveReconcile};
use recording::{Object, RecordedReconcile, Recording, Status};

/// Compares every autoscaler of a record with the model.
pub fn against_model(lines: &[HpaLine]) -> Vec<LiveAutoscaler> {
    let recording = Recording::of(lines);
    let one = |object: &Object<'_>| {
        let decided = decide(&recording, object);
        LiveAutoscaler {
            name: object.name.to_owned(),
            operation: object.operation,
            version: recording.version.to_owned(),
            problem: decided.as_ref().err().cloned().unwrap_or_default(),
            reconciles: decided.unwrap_or_default(),
        }
    };
    recording.objects.iter().map(one).collect()
}

fn decide(recording: &Recording<'_>, object: &Object<'_>) -> Result<Vec<LiveReconcile>, String> {
    let compat = Compat::parse(recording.version).ok_or_else(|| {
        format!(
            "Kubernetes {:?} is not modelled: known are {}",
            recording.version,
            Compat::NAMES
        )
    })?;
    if object.changed {
        return Err("its spec was changed while it was recorded".to_owned());
    }
    let external = ExternalObject::read(object.spec, compat)?;
    let seen = recording.reconciles(object, &external.metric, &external.target);
    let start = seen.first().map_or(0, |seen| seen.at);
    let reconciles: Vec<Reconcile> = seen.iter().map(|seen| input(seen, &external, start)).collect();
    let decided = replay(&external.spec, &reconciles);
    Ok(seen
        .iter()
        .zip(decided)
        .map(|(seen, decided)| line(seen, decided))
        .collect())
}

fn input(seen: &RecordedReconcile<'_>, external: &ExternalObject, start: i64) -> Reconcile {
    let reading = match seen.read {
        // Thousandths are exact for every depth there can be.
        Some(value) => Ok(vec![(value * 1000.0).round() as i64]),
        None => Err("it was not answered".to_owned()),
    };
    Reconcile {
        at: Instant::from_nanos((seen.at - start).unsigned_abs()),
        scale: Scale {
            spec: seen.desired,
            status: seen.current,
            ready: seen.ready,
            selector: Selector::Valid,
        },
        metrics: vec![Metric::External {
            target: external.wanted,
            reading,
        }],
        live: seen.status.map(live),
    }
}

fn live(status: &Status<'_>) -> Live {
    let average = |metric: &serde_json::Value| {
        let average = metric["external"]["current"]["averageValue"].as_str();
        average.and_then(|text| milli(text).ok())
    };
    let condition = |one: &HpaCondition| {
        let kind = ConditionType::ALL
            .into_iter()
            .find(|kind| kind.to_string() == one.kind)?;
        Some((kind, format!("{}/{}", one.status, one.reason)))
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

fn line(seen: &RecordedReconcile<'_>, decided: Decided) -> LiveReconcile {
    let describe = |found: Vec<tally_scaling::hpa::replay::Mismatch>| {
        let lines = found
            .into_iter()
            .map(|one| format!("{}: live {}, model {}", one.field, one.live, one.model));
        lines.collect()
    };
    LiveReconcile {
        at: seen.at,
        read: seen.read,
        desired: seen.desired,
        current: seen.current,
        live: seen
            .status
            .map(|status| i32::try_from(status.desired).unwrap_or(i32::MAX)),
        model: decided.desired,
        mismatches: decided.mismatches.map(describe),
    }
}
