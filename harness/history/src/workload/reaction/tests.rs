//! Tests how the stages of a reaction are derived, and that unobserved stages are left out.

use std::ops::Range;

use serde_json::Value;

use super::super::PodState;
use super::*;

fn size(at: i64, wanted: u32, ready: u32) -> WorkloadLine {
    let fact = WorkloadFact::Size {
        wanted,
        there: wanted,
        ready,
    };
    WorkloadLine {
        at: at * 1_000_000_000,
        fact,
    }
}

fn pod(at: i64, uid: &str, placed: bool, started: bool, ready: bool) -> WorkloadLine {
    let state = PodState {
        name: uid.into(),
        uid: uid.into(),
        node: placed.then(|| "n".into()),
        started,
        ready,
        ..PodState::default()
    };
    WorkloadLine {
        at: at * 1_000_000_000,
        fact: WorkloadFact::Pod(state),
    }
}

fn pulled(at: i64, uid: &str) -> WorkloadLine {
    WorkloadLine {
        at: at * 1_000_000_000,
        fact: WorkloadFact::Pulled { uid: uid.into() },
    }
}

fn saw(at: i64, pressure: f64) -> WorkloadLine {
    let fact = WorkloadFact::Status {
        desired: 2,
        pressure: Some(pressure),
        age: Some(Duration::from_nanos(9)),
        metrics: Value::Null,
        conditions: Vec::new(),
    };
    WorkloadLine {
        at: at * 1_000_000_000,
        fact,
    }
}

/// 60 seconds: 10 requests each, and 40 from the tenth on, which are slow until the 30th.
fn seconds() -> Vec<Second> {
    let one = |second: u64| {
        let offered = if second < 10 { 10 } else { 40 };
        let p99 = if (12..30).contains(&second) { 900 } else { 100 };
        Second {
            second,
            offered,
            answered: offered,
            p99,
            ..Second::default()
        }
    };
    (0..60).map(one).collect()
}

/// Each stage gets the time of its evidence; the middle stages come from the first new pod to become ready.
#[test]
fn a_reaction_is_read_in_stages() {
    let lines = [
        pod(-5, "old", true, true, true),
        size(-5, 1, 1),
        saw(5, 0.5),
        size(20, 3, 1),
        saw(21, 3.0),
        pod(21, "late", false, false, false),
        pod(22, "new", false, false, false),
        pod(23, "new", true, false, false),
        pulled(23, "new"),
        pulled(24, "late"),
        pod(24, "new", true, true, false),
        pod(26, "new", true, true, true),
        pulled(28, "new"),
        pod(29, "late", true, true, true),
        size(29, 3, 3),
    ];
    let summary = WorkloadSummary::of(&lines, &seconds(), &[]).unwrap();
    let [rise] = &summary.rises[..] else {
        panic!("{:?}", summary.rises)
    };
    assert_eq!(rise.at(WorkloadStage::ImageThere), Some(TrialTime::from_secs(23)));
    let stages = rise.stages.map(|at| at.map(TrialTime::second));
    assert_eq!(stages, [10, 20, 20, 22, 23, 24, 26, 30].map(Some));
    assert_eq!(
        (rise.from, rise.to, rise.metric_age, rise.latency_affected),
        (1, 3, Some(Duration::from_nanos(9)), true)
    );
    assert_eq!(summary.pod_seconds, 20.0 + 40.0 * 3.0);
    assert_eq!(summary.flaps, 0);
}

/// A rise without a reaction is reported without the missing stages; without a rise, nothing is reported.
#[test]
fn what_was_not_seen_is_not_told() {
    let summary = WorkloadSummary::of(&[size(-1, 2, 2)], &seconds(), &[]).unwrap();
    let [rise] = &summary.rises[..] else {
        panic!("{:?}", summary.rises)
    };
    assert_eq!((rise.from, rise.to), (2, 2));
    assert_eq!(rise.at(WorkloadStage::LoadRises), Some(TrialTime::from_secs(10)));
    assert_eq!(rise.at(WorkloadStage::Decision), None);
    let even: Vec<Second> = seconds().into_iter().take(10).collect();
    assert_eq!(
        WorkloadSummary::of(&[size(-1, 2, 2)], &even, &[]).unwrap().rises,
        []
    );
    assert_eq!(WorkloadSummary::of(&[], &even, &[]), None);
}

/// A flap is a change of direction, not a change.
#[test]
fn flaps_are_changes_of_direction() {
    let of = |wanted: &[u32]| {
        let lines: Vec<_> = wanted
            .iter()
            .enumerate()
            .map(|(at, wanted)| size(at as i64, *wanted, 1))
            .collect();
        WorkloadSummary::of(&lines, &seconds(), &[]).unwrap().flaps
    };
    assert_eq!(of(&[1, 2, 4, 4, 8]), 0);
    assert_eq!(of(&[1, 4, 2, 2, 1]), 1);
    assert_eq!(of(&[1, 4, 2, 4, 2]), 3);
}

/// Reverting an autoscaler during a trial invalidates the trial's times, so it must be detected.
#[test]
fn a_change_of_the_autoscaler_is_seen() {
    let rule = |at: i64, most: u32| {
        let spec = serde_json::json!({ "maxReplicas": most });
        let fact = WorkloadFact::Rule {
            name: "h".into(),
            spec,
        };
        WorkloadLine { at, fact }
    };
    let changed = |lines: &[WorkloadLine]| WorkloadSummary::of(lines, &seconds(), &[]).unwrap().changed;
    assert!(!changed(&[rule(-1, 5), rule(9, 5)]));
    assert!(changed(&[rule(-1, 5), rule(9, 4)]));
}

/// If latency degrades late, a single slow second before that does not make it count as recovered.
#[test]
fn one_slow_second_is_chance() {
    let back = |slow: &[u64]| {
        let mut seconds = seconds();
        for second in &mut seconds {
            second.p99 = if slow.contains(&second.second) { 900 } else { 100 };
        }
        let rise = WorkloadSummary::of(&[size(-1, 2, 2)], &seconds, &[])
            .unwrap()
            .rises
            .remove(0);
        (
            rise.latency_affected,
            rise.at(WorkloadStage::LatencyBack).map(TrialTime::second),
        )
    };
    assert_eq!(back(&[12]), (false, None));
    assert_eq!(back(&[12, 20, 21, 22, 24, 25]), (true, Some(26)));
}

#[test]
fn demand_is_ready_pods_times_the_metric_over_its_target() {
    let lines = [
        size(-1, 2, 2),
        saw(-1, 0.5),
        saw(15, 2.5),
        size(20, 5, 4),
        saw(30, 2.4),
        saw(45, 1.25),
    ];
    let summary = WorkloadSummary::of(&lines, &seconds(), &[]).unwrap();
    assert_eq!(
        summary.demand,
        [
            (TrialTime::START, 1.0),
            (TrialTime::from_secs(15), 5.0),
            (TrialTime::from_secs(45), 5.0)
        ]
    );
}

/// The first rise of a trial with a burst at 10 s, which is slow in the seconds `slow` and has a fault in the seconds `fault`.
fn rise_with_fault(lines: &[WorkloadLine], slow: &[Range<u64>], fault: Range<u64>) -> WorkloadRise {
    let mut seconds = seconds();
    for second in &mut seconds {
        let is_slow = slow.iter().any(|range| range.contains(&second.second));
        second.p99 = if is_slow { 900 } else { 100 };
    }
    let fault = Window {
        from: TrialTime::from_secs(fault.start),
        to: TrialTime::from_secs(fault.end),
    };
    WorkloadSummary::of(lines, &seconds, &[fault])
        .unwrap()
        .rises
        .remove(0)
}

#[test]
fn latency_that_a_fault_causes_is_not_the_reaction() {
    let lines = [size(-1, 2, 2), size(20, 3, 2), pod(21, "new", true, true, true)];
    let of = |own: Range<u64>, of_fault: Range<u64>| {
        let rise = rise_with_fault(&lines, &[own, of_fault.clone()], of_fault);
        let back = rise.at(WorkloadStage::LatencyBack).map(TrialTime::second);
        (rise.latency_affected, back, rise.latency_masked)
    };
    assert_eq!(
        of(0..0, 40..46),
        (false, None, false),
        "a harmless burst, then a rollout"
    );
    assert_eq!(
        of(12..25, 40..46),
        (true, Some(25), false),
        "back before the fault"
    );
    assert_eq!(
        of(12..25, 20..46),
        (true, None, true),
        "not back when the fault came"
    );
    assert_eq!(
        of(0..0, 11..30),
        (false, None, true),
        "the fault came with the burst"
    );
    assert_eq!(
        of(18..25, 9..13),
        (true, Some(25), false),
        "slow again after the fault"
    );
}

#[test]
fn a_replacement_is_not_the_pod_of_a_scale_up() {
    let lines = [
        size(-1, 2, 2),
        size(20, 3, 2),
        pod(20, "scaled", false, false, false),
        pod(30, "replacement", true, true, true),
        pod(50, "scaled", true, true, true),
    ];
    let rise = rise_with_fault(&lines, &[], 29..35);
    assert_eq!(rise.at(WorkloadStage::Ready), Some(TrialTime::from_secs(50)));
    assert!(!rise.decision_after_fault);
    assert!(rise_with_fault(&lines, &[], 15..18).decision_after_fault);
}

#[test]
fn latency_of_a_later_rise_is_not_that_of_an_earlier_one() {
    let lines = [size(-1, 2, 2), size(15, 3, 2), size(25, 2, 2), size(40, 3, 2)];
    let rise = rise_with_fault(&lines, &[41..44, 44..50], 0..0);
    assert_eq!(
        (rise.latency_affected, rise.at(WorkloadStage::LatencyBack)),
        (false, None)
    );
}

/// A Kubernetes workload has the same metrics, computed from its pods.
#[test]
fn a_workload_counts_its_pods() {
    use crate::metric::{Function, Metric};

    let mut stages = [None; 8];
    (stages[0], stages[2], stages[6]) = (
        Some(TrialTime::from_secs(5)),
        Some(TrialTime::from_secs(10)),
        Some(TrialTime::from_secs(14)),
    );
    let workload = WorkloadSummary {
        sizes: vec![
            (TrialTime::START, [1, 1, 1]),
            (TrialTime::from_secs(10), [3, 2, 1]),
            (TrialTime::from_secs(20), [1, 1, 1]),
        ],
        rises: vec![WorkloadRise {
            stages,
            ..WorkloadRise::default()
        }],
        ..WorkloadSummary::default()
    };
    let scaling = workload.scaling_until(TrialTime::from_secs(40));
    let number = |function, metric| scaling.number(function, metric, &[Window::ALWAYS]);
    assert_eq!(number(Function::Value, Metric::PodSeconds), Some(50.0));
    assert_eq!(number(Function::Value, Metric::ScaleFlaps), Some(1.0));
    assert_eq!(number(Function::Max, Metric::ScaleUpDelay), Some(9e9));
    assert_eq!(number(Function::Max, Metric::ScaleDecisionDelay), Some(5e9));
}
