//! Tests other settings on a record of ten lines.

use serde_json::json;
use tally_history::{PodState, WorkloadFact, WorkloadLine};

use super::*;

const SECOND: i64 = 1_000_000_000;

/// An autoscaler on CPU utilisation.
fn spec(target: i32, max: i32) -> Value {
    json!({
        "scaleTargetRef": { "apiVersion": "apps/v1", "kind": "Deployment", "name": "checkout" },
        "minReplicas": 2, "maxReplicas": max,
        "metrics": [{ "type": "Resource", "resource": { "name": "cpu", "target": { "type": "Utilization", "averageUtilization": target } } }],
    })
}

fn sync(at: i64, desired: u32, percent: u32) -> WorkloadLine {
    let fact = WorkloadFact::Status {
        desired,
        pressure: None,
        age: None,
        metrics: json!([{ "type": "Resource", "resource": { "name": "cpu",
            "current": { "averageUtilization": percent, "averageValue": format!("{percent}m") } } }]),
        conditions: Vec::new(),
    };
    WorkloadLine {
        at: at * SECOND,
        fact,
    }
}

/// Two pods at 20 %, then at 120 % of their requests: the live autoscaler, which wants 60 %, makes them four.
fn record() -> Vec<WorkloadLine> {
    let line = |at: i64, fact| WorkloadLine {
        at: at * SECOND,
        fact,
    };
    let size = |wanted, ready| WorkloadFact::Size {
        wanted,
        there: wanted,
        ready,
    };
    let pod = |uid: &str, ready| {
        WorkloadFact::Pod(PodState {
            uid: uid.into(),
            ready,
            ..PodState::default()
        })
    };
    let tested = WorkloadFact::Tested {
        workload: "shop/deployment/checkout".into(),
        endpoint: "http://127.0.0.1:1/".into(),
        server: "v1.33.1".into(),
    };
    let rule = WorkloadFact::Rule {
        name: "checkout".into(),
        spec: spec(60, 8),
    };
    vec![
        line(-1, tested),
        line(-1, size(2, 2)),
        line(-1, rule),
        line(-1, pod("a", true)),
        line(-1, pod("b", true)),
        sync(-1, 2, 20),
        line(30, size(4, 2)),
        sync(30, 4, 120),
        line(30, pod("c", false)),
        line(30, pod("d", false)),
        line(32, pod("a", false)),
        line(34, pod("c", true)),
        line(34, pod("d", true)),
        line(34, size(4, 4)),
        sync(45, 4, 60),
        sync(60, 4, 59),
    ]
}

/// The model reproduces the live decisions, also with its simulated pods; a lower target yields more pods.
#[test]
fn other_settings_are_tried_on_the_same_load() {
    let lower = Settings {
        name: "lower.yaml".into(),
        spec: spec(30, 8),
    };
    let tried = try_settings(&record(), &only(lower)).unwrap();
    assert_eq!((tried.looks, tried.alike, tried.start), (4, 4, 4.0), "{tried:#?}");
    let [happened, same, lower] = &tried.rows[..] else {
        panic!("{tried:#?}");
    };
    assert_eq!((happened.grew, happened.most, happened.flaps), (Some(30.0), 4, 0));
    assert_eq!((same.grew, same.most), (Some(30.0), 4));
    assert!(
        (happened.pod_seconds - 180.0).abs() < 1e-6 && (same.pod_seconds - 180.0).abs() < 1e-6,
        "{tried:#?}"
    );
    assert!(
        (same.above_target - 4.0).abs() < 1e-6,
        "until the new pods were ready: {same:?}"
    );
    assert_eq!(lower.most, 8);
    assert!(lower.pod_seconds > same.pod_seconds, "{lower:?}");
}

/// Pods that are too busy to answer their probes are no reason to take some away, for the live autoscaler and for the model.
#[test]
fn busy_pods_are_not_taken_for_idle_ones() {
    let mut lines = record();
    lines.truncate(lines.len() - 2);
    for line in &mut lines {
        if let WorkloadFact::Rule { spec, .. } = &mut line.fact {
            spec["behavior"] = json!({ "scaleDown": { "stabilizationWindowSeconds": 0 } });
        }
    }
    // Together with the pod that became unready at 32 s, two of four do not answer.
    let busy = PodState {
        uid: "b".into(),
        ..PodState::default()
    };
    lines.push(WorkloadLine {
        at: 36 * SECOND,
        fact: WorkloadFact::Pod(busy),
    });
    lines.push(sync(45, 4, 70));
    let tried = try_settings(&lines, &Alternatives::default()).unwrap();
    assert_eq!((tried.looks, tried.alike), (3, 3), "{tried:#?}");
}

/// The error names what cannot be modelled.
#[test]
fn what_cannot_be_modelled_is_named() {
    let other = |spec| {
        let name = "other.yaml".into();
        try_settings(&record(), &only(Settings { name, spec }))
            .unwrap_err()
            .to_string()
    };
    let mut object = spec(60, 8);
    object["metrics"] = json!([{ "type": "Object", "object": {} }]);
    assert!(other(object).starts_with("other.yaml: a metric is of a type"));
    let mut memory = spec(60, 8);
    memory["metrics"][0]["resource"]["name"] = json!("memory");
    assert!(other(memory).contains("its metric was not recorded"));
    assert!(other(spec(60, 1)).contains("max is 1"));
    let without = record()
        .into_iter()
        .filter(|line| !matches!(line.fact, WorkloadFact::Rule { .. }));
    let problem = try_settings(&without.collect::<Vec<_>>(), &Alternatives::default()).unwrap_err();
    assert!(problem.to_string().contains("no HorizontalPodAutoscaler"));
}

fn only(settings: Settings) -> Alternatives {
    Alternatives {
        settings: vec![settings],
        ..Alternatives::default()
    }
}

/// A shorter period sees the rise sooner, but never before it can have happened; all settings reach the four pods that are
/// needed.
#[test]
fn shorter_periods_and_other_policies_are_tried() {
    let others = Alternatives {
        sync_period: Some(1),
        policies: vec![Scaler::Kalman, Scaler::Keda, Scaler::Kpa],
        ..Alternatives::default()
    };
    let rows = try_settings(&record(), &others).unwrap().rows;
    let grew: Vec<f64> = rows.iter().map(|row| row.grew.unwrap()).collect();
    assert_eq!(grew, [30.0, 30.0, 23.0, 23.0, 30.0, 28.0], "{rows:#?}");
    assert!(rows.iter().all(|row| (4..=8).contains(&row.most)), "{rows:#?}");
}

/// Pods that have just become ready count as idle, so a high use of the others is no reason for more.
#[test]
fn new_pods_have_no_sample_yet() {
    let mut lines = record();
    lines.truncate(lines.len() - 2);
    lines.retain(|line| line.at != 32 * SECOND);
    lines.push(sync(45, 4, 110));
    let tried = try_settings(&lines, &Alternatives::default()).unwrap();
    assert_eq!(
        (tried.looks, tried.alike, tried.rows[1].most),
        (3, 3, 4),
        "{tried:#?}"
    );
}
