//! What may be compared: refusals that name the field, differences that are shown, trials that belong together.

use serde_json::json;
use tally_reports::{Comparison, Pairing};

use crate::PLUGINS;
use crate::arms::three;

/// Arms with other phases or another workload are refused, and both reasons are named.
#[test]
fn other_phases_and_workloads_are_refused() {
    let mut arms = three(1);
    arms[1].runs[0].plan = "another".into();
    arms[1].runs[0].settings["phases"]["drain"] = json!({ "secs": 9, "nanos": 0 });
    let problems = Comparison::of(&arms, true, PLUGINS).unwrap_err().problems;
    assert_eq!(
        problems[0],
        "`phases.drain` differs: 5 ns on hpa, 9 s on kalman, 5 ns on threshold"
    );
    assert!(problems[1].contains("workload fingerprint"), "{problems:?}");
}

/// Trials are paired by their plan, whatever their order; a trial that others lack is left out and named.
#[test]
fn trials_are_paired_by_plan() {
    let mut arms = three(6);
    arms[1].runs.reverse();
    let straight = Comparison::of(&three(6), false, PLUGINS).unwrap();
    let turned = Comparison::of(&arms, false, PLUGINS).unwrap();
    assert_eq!(turned.numbers, straight.numbers);
    assert_eq!(turned.pairing, Pairing::Paired);
    arms[0].runs.pop();
    let short = Comparison::of(&arms, false, PLUGINS).unwrap();
    assert_eq!(short.arms[1].trials.len(), 5);
    assert!(
        short.notes.iter().any(|note| note.contains("left out")),
        "{:?}",
        short.notes
    );
    // Runs of one plan that were not interleaved are not paired.
    for arm in &mut arms {
        for run in &mut arm.runs {
            (run.seed, run.plan) = (1, "one".into());
        }
    }
    assert_eq!(
        Comparison::of(&arms, false, PLUGINS).unwrap().pairing,
        Pairing::Unpaired
    );
}
