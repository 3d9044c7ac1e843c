//! Tests with written records: one that agrees with the model, and others that differ or cannot be recomputed.

use serde_json::{Value, json};
use tally_model::Layer;
use tally_platform_history::HpaFact;

use super::*;

const NAME: &str = "worker-mul-0123";

fn at(seconds: f64, fact: HpaFact) -> HpaLine {
    HpaLine {
        at: (seconds * 1e9) as i64,
        fact,
    }
}

fn reading(seconds: f64, operation: Layer, value: Option<f64>) -> HpaLine {
    let metric = "tally_layer_depth".to_owned();
    let fact = HpaFact::Answer {
        operation,
        metric,
        value,
    };
    at(seconds, fact)
}

fn status(seconds: f64, desired: u32, metrics: Value, conditions: &[(&str, &str)]) -> HpaLine {
    let condition = |(kind, text): &(&str, &str)| {
        let (status, reason) = text.split_once('/').unwrap();
        HpaCondition {
            kind: (*kind).to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: String::new(),
        }
    };
    let fact = HpaFact::Status {
        name: NAME.to_owned(),
        desired,
        current: 1,
        metrics,
        conditions: conditions.iter().map(condition).collect(),
        last_scale: None,
    };
    at(seconds, fact)
}

fn size(seconds: f64, wanted: u32, there: u32) -> HpaLine {
    let fact = HpaFact::Deployment {
        name: "worker-mul".to_owned(),
        wanted,
        there,
        ready: there,
    };
    at(seconds, fact)
}

fn object() -> HpaLine {
    let spec = json!({
        "scaleTargetRef": { "kind": "Deployment", "name": "worker-mul" }, "minReplicas": 1, "maxReplicas": 6,
        "metrics": [{ "type": "External", "external": {
            "metric": { "name": "tally_layer_depth", "selector": { "matchLabels": { "operation": "mul" } } },
            "target": { "type": "AverageValue", "averageValue": "4" } } }],
    });
    let fact = HpaFact::Object {
        name: NAME.to_owned(),
        operation: Layer::Mul,
        spec,
    };
    at(-40.0, fact)
}

/// Counts the reconciles that match the model, that differ, and whose live decision is unknown.
fn counts(autoscaler: &LiveAutoscaler) -> [usize; 3] {
    let counted = autoscaler.agreement();
    [counted.matching, counted.differing, counted.unknown]
}

/// A reconcile that could not reach the adapter, one of an idle layer (whose status was not repeated), and one of a surge.
fn record() -> Vec<HpaLine> {
    let average =
        |text: &str| json!([{ "type": "External", "external": { "current": { "averageValue": text } } }]);
    let all = |able| {
        [
            ("AbleToScale", able),
            ("ScalingActive", "True/ValidMetricFound"),
            ("ScalingLimited", "False/DesiredWithinRange"),
        ]
    };
    let metric_unavailable = [
        ("AbleToScale", "True/SucceededGetScale"),
        ("ScalingActive", "False/FailedGetExternalMetric"),
    ];
    let idle = all("True/ScaleDownStabilized");
    vec![
        at(-60.0, HpaFact::Server("v1.20.2".to_owned())),
        size(-50.0, 1, 1),
        object(),
        status(-40.0, 0, Value::Null, &[]),
        status(-35.0, 0, Value::Null, &metric_unavailable),
        reading(-20.0, Layer::Add, Some(99.0)),
        reading(-20.0, Layer::Mul, Some(0.0)),
        status(-19.9, 1, average("0"), &idle),
        reading(-5.0, Layer::Mul, Some(0.0)),
        reading(10.0, Layer::Mul, Some(10.0)),
        size(10.1, 3, 1),
        status(10.2, 3, average("10"), &all("True/SucceededRescale")),
    ]
}

/// Reconciles are found with or without a metric reading, with the state known at that time.
#[test]
fn reconciles_are_reconstructed_from_the_record() {
    let all = compare_with_model(&record());
    assert_eq!(all.len(), 1);
    assert_eq!(all[0].problem, "");
    let reported = |reconcile: &LiveReconcile| {
        (
            reconcile.at / 1_000_000_000,
            reconcile.read,
            reconcile.desired,
            reconcile.live,
            reconcile.model,
        )
    };
    let reconciles: Vec<_> = all[0].reconciles.iter().map(reported).collect();
    assert_eq!(
        reconciles,
        [
            (-35, None, 1, Some(0), None),
            (-20, Some(0.0), 1, Some(1), Some(1)),
            (-5, Some(0.0), 1, Some(1), Some(1)),
            (10, Some(10.0), 1, Some(3), Some(3)),
        ]
    );
    assert_eq!(counts(&all[0]), [4, 0, 0], "{:?}", all[0].reconciles);
}

/// A status whose metric reading is not in the record says nothing about the reconcile before it.
#[test]
fn a_status_without_a_metric_reading_is_ignored() {
    let mut lines = record();
    let average = json!([{ "type": "External", "external": { "current": { "averageValue": "0" } } }]);
    lines.push(status(
        25.0,
        6,
        average,
        &[("AbleToScale", "True/ScaleDownStabilized")],
    ));
    let all = compare_with_model(&lines);
    assert_eq!(counts(&all[0]), [4, 0, 0], "{:?}", all[0].reconciles);
}

/// A live decision that differs from the model is listed at its time.
#[test]
fn a_difference_is_listed() {
    let mut lines = record();
    for line in &mut lines {
        if let HpaFact::Status { desired, .. } = &mut line.fact
            && *desired == 3
        {
            *desired = 2;
        }
    }
    let all = compare_with_model(&lines);
    assert_eq!(counts(&all[0]), [3, 1, 0]);
    let found = all[0].reconciles[3].mismatches.clone().unwrap();
    assert_eq!(found, ["desiredReplicas: live 2, model 3"]);
}

/// Reconciles that cannot be recomputed are listed with the reason.
#[test]
fn a_record_that_cannot_be_replayed_reports_the_reason() {
    let mut lines = record();
    lines[0].fact = HpaFact::Server("v1.24.1".to_owned());
    assert!(compare_with_model(&lines)[0].problem.contains("v1.24.1"));
    let mut lines = record();
    let mut changed = object();
    if let HpaFact::Object { spec, .. } = &mut changed.fact {
        spec["maxReplicas"] = json!(7);
    }
    lines.push(changed);
    assert!(compare_with_model(&lines)[0].problem.contains("changed"));
    assert_eq!(compare_with_model(&[]), []);
}
